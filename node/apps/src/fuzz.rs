//! Fuzz targets: a caller's strings and JSON are read or refused, and never cause a panic.

use waymark_fuzzing::check;
use waymark_proto::ids::ClusterId;

use crate::http::parse_as_any;
use crate::opaque::{JobAck, Opaque, PublishTicket, ReadCursor, RecordAck, WriterTicket};

/// Random text would never pass the checksum, so the bytes also become a message that is sealed.
fn read<T: Opaque + PartialEq + std::fmt::Debug>(bytes: &[u8]) {
    let cluster = ClusterId([7; 16]).into();
    drop(T::parse(&[T::PREFIX, &String::from_utf8_lossy(bytes)].concat(), cluster));
    if let Ok(message) = T::decode(bytes) {
        assert_eq!(T::parse(&message.text(cluster), cluster), Ok(message));
    }
}

#[test]
fn no_ticket_ack_id_or_cursor_makes_a_node_panic() {
    check!().for_each(|bytes: &[u8]| {
        let bytes = &bytes[..bytes.len().min(1_024)];
        read::<PublishTicket>(bytes);
        read::<WriterTicket>(bytes);
        read::<RecordAck>(bytes);
        read::<JobAck>(bytes);
        read::<ReadCursor>(bytes);
    });
}

#[test]
fn no_json_makes_a_node_panic() {
    assert_eq!(parse_as_any(br#"{"topic":"orders"}"#), 4);
    check!().for_each(|bytes: &[u8]| {
        for start in ["", "{\"", "{\"records\":[{\"value_base64\":\""] {
            parse_as_any(&[start.as_bytes(), bytes].concat());
        }
    });
}
