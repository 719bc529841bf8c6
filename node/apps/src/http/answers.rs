//! Writes answers and errors as JSON. Bytes are text if they are UTF-8, and otherwise Base64 in a
//! field of another name, so that no reader takes one for the other.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::StatusCode;
use serde::ser::SerializeMap;
use serde::{Serialize, Serializer};
use serde_json::json;
use tonic::{Code, Status};
use waymark_node_grpc::app_status;
use waymark_proto::failure::{Failure, FailureCode};
use waymark_proto::v1;

/// gRPC's codes, with their names and their statuses. The retriable ones all get 503.
const CODES: [(Code, &str, StatusCode); 11] = [
    (Code::InvalidArgument, "INVALID_ARGUMENT", StatusCode::BAD_REQUEST),
    (Code::OutOfRange, "OUT_OF_RANGE", StatusCode::BAD_REQUEST),
    (Code::Unauthenticated, "UNAUTHENTICATED", StatusCode::UNAUTHORIZED),
    (Code::PermissionDenied, "PERMISSION_DENIED", StatusCode::FORBIDDEN),
    (Code::NotFound, "NOT_FOUND", StatusCode::NOT_FOUND),
    (Code::Aborted, "ABORTED", StatusCode::CONFLICT),
    (Code::FailedPrecondition, "FAILED_PRECONDITION", StatusCode::PRECONDITION_FAILED),
    (Code::DataLoss, "DATA_LOSS", StatusCode::GONE),
    (Code::Unimplemented, "UNIMPLEMENTED", StatusCode::NOT_IMPLEMENTED),
    (Code::Unavailable, "UNAVAILABLE", StatusCode::SERVICE_UNAVAILABLE),
    (Code::DeadlineExceeded, "DEADLINE_EXCEEDED", StatusCode::SERVICE_UNAVAILABLE),
];

#[derive(Debug)]
pub(super) struct HttpError {
    pub(super) status: StatusCode,
    code: Code,
    message: String,
}

impl HttpError {
    pub(super) fn new(status: StatusCode, code: Code, message: &str) -> Self {
        Self { status, code, message: message.to_owned() }
    }

    pub(super) fn line(&self) -> Bytes {
        let name =
            CODES.iter().find(|(code, ..)| *code == self.code).map_or("UNKNOWN", |row| row.1);
        line(&json!({ "code": name, "message": self.message }))
    }
}

impl From<Status> for HttpError {
    fn from(status: Status) -> Self {
        let row = CODES.iter().find(|(code, ..)| *code == status.code());
        let http = row.map_or(StatusCode::INTERNAL_SERVER_ERROR, |row| row.2);
        Self::new(http, status.code(), status.message())
    }
}

impl From<Failure> for HttpError {
    fn from(failure: Failure) -> Self {
        let is_large =
            matches!(failure.code, FailureCode::RequestTooLarge | FailureCode::BatchTooLarge);
        let error = Self::from(app_status(failure));
        Self {
            status: if is_large { StatusCode::PAYLOAD_TOO_LARGE } else { error.status },
            ..error
        }
    }
}

pub(super) fn line(answer: &impl Serialize) -> Bytes {
    let mut text = serde_json::to_vec(answer).unwrap_or_default();
    text.push(b'\n');
    text.into()
}

pub(super) fn ticket(answer: &v1::Ticket) -> Bytes {
    line(&json!({ "ticket": answer.ticket }))
}

pub(super) fn settled(answer: &v1::Settled) -> Bytes {
    line(&json!({ "confirmed": answer.confirmed, "unconfirmed": answer.unconfirmed }))
}

pub(super) fn published(answer: &v1::Published) -> Bytes {
    #[derive(Serialize)]
    struct JsonPlacement {
        partition: i32,
        offset: Option<i64>,
        duplicate: bool,
    }
    #[derive(Serialize)]
    struct JsonPublished<'a> {
        #[serde(skip_serializing_if = "str::is_empty")]
        ticket: &'a str,
        placements: Vec<JsonPlacement>,
    }
    let placement = |&v1::Placement { partition, offset, duplicate }| JsonPlacement {
        partition,
        offset,
        duplicate,
    };
    let placements = answer.placements.iter().map(placement).collect();
    line(&JsonPublished { ticket: &answer.ticket, placements })
}

pub(super) fn deliveries(answer: &v1::Deliveries) -> Bytes {
    #[derive(Serialize)]
    struct JsonDeliveries<'a> {
        records: Vec<JsonDelivery<'a>>,
        #[serde(skip_serializing_if = "str::is_empty")]
        cursor: &'a str,
        #[serde(skip_serializing_if = "Option::is_none")]
        lock_ms: Option<i32>,
    }
    line(&JsonDeliveries {
        records: answer.records.iter().map(JsonDelivery).collect(),
        cursor: &answer.cursor,
        lock_ms: Some(answer.lock_ms).filter(|ms| *ms > 0),
    })
}

struct JsonDelivery<'a>(&'a v1::Delivery);

struct AnsweredHeader<'a>(&'a v1::Header);

fn write_bytes<M: SerializeMap>(
    map: &mut M,
    field: &str,
    bytes: Option<&Bytes>,
) -> Result<(), M::Error> {
    match bytes.map(|bytes| str::from_utf8(bytes).map_err(|_| bytes)).transpose() {
        Ok(text) => map.serialize_entry(field, &text),
        Err(bytes) => map.serialize_entry(&format!("{field}_base64"), &STANDARD.encode(bytes)),
    }
}

impl Serialize for JsonDelivery<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let v1::Delivery { topic, partition, record, ack_id, delivery_count } = self.0;
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("topic", topic)?;
        map.serialize_entry("partition", partition)?;
        if let Some(record) = record {
            map.serialize_entry("offset", &record.offset)?;
            map.serialize_entry("timestamp_ms", &record.timestamp_ms)?;
            write_bytes(&mut map, "key", record.key.as_ref())?;
            write_bytes(&mut map, "value", record.value.as_ref())?;
            map.serialize_entry(
                "headers",
                &Vec::from_iter(record.headers.iter().map(AnsweredHeader)),
            )?;
        }
        if !ack_id.is_empty() {
            map.serialize_entry("ack_id", ack_id)?;
            map.serialize_entry("delivery_count", delivery_count)?;
        }
        map.end()
    }
}

impl Serialize for AnsweredHeader<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("key", &self.0.key)?;
        write_bytes(&mut map, "value", self.0.value.as_ref())?;
        map.end()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_is_one_line_whatever_its_bytes_are() {
        let record = v1::LogRecord {
            key: Some("a\n\"b".into()),
            value: Some(Bytes::from_static(&[0xff])),
            headers: vec![v1::Header { key: "h".to_owned(), value: None }],
            timestamp_ms: Some(5),
            offset: Some(7),
        };
        let delivery =
            v1::Delivery { topic: "t".to_owned(), record: Some(record), ..Default::default() };
        let written = deliveries(&v1::Deliveries { records: vec![delivery], ..Default::default() });
        let expected = concat!(
            r#"{"records":[{"topic":"t","partition":0,"offset":7,"timestamp_ms":5,"key":"a\n\"b","#,
            r#""value_base64":"/w==","headers":[{"key":"h","value":null}]}]}"#,
            "\n"
        );
        assert_eq!(written, expected);
    }

    #[test]
    fn only_a_failure_that_may_pass_gets_a_status_that_curl_retries() {
        let status = |code| HttpError::from(Failure::new(code, "why")).status.as_u16();
        assert_eq!([FailureCode::Throttled, FailureCode::OutcomeUnknown].map(status), [503; 2]);
        let fatal =
            [FailureCode::DataLost, FailureCode::ProducerFenced, FailureCode::BatchTooLarge];
        assert_eq!(fatal.map(status), [410, 412, 413]);
    }
}
