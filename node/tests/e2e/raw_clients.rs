//! Clients that write the bytes of both protocols themselves, so that they can stop at any byte.

use std::time::Duration;

use bytes::{Buf as _, Bytes, BytesMut};
use kafka_protocol::messages::RequestHeader;
use kafka_protocol::protocol::{
    Decodable as _, HeaderVersion as _, Request, encode_request_header_into_buffer,
};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use socket2::SockRef;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream};
use tokio::task::JoinSet;
use tokio::time::sleep;
use waymark_proto::transport::Io;

/// The first bytes of an HTTP/2 client, with an empty SETTINGS frame.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
/// HTTP/2's frame types.
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const SETTINGS: u8 = 4;
const WINDOW_UPDATE: u8 = 8;
/// HTTP/2's flags.
const ACK: u8 = 1;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;

/// Connects with small buffers, as over a slow network. On loopback, the kernel would otherwise
/// hold megabytes for each connection.
async fn connect_narrow(address: &str) -> TcpStream {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_recv_buffer_size(4 << 10).unwrap();
    socket.set_send_buffer_size(32 << 10).unwrap();
    SockRef::from(&socket).set_tcp_mss(1_400).unwrap();
    socket.connect(address.parse().unwrap()).await.unwrap()
}

/// Sends `bytes`. After HTTP/2's preface, waits until the node has widened its window.
async fn send(stream: &mut TcpStream, bytes: &[u8]) -> std::io::Result<()> {
    let Some(frames) = bytes.strip_prefix(PREFACE) else { return stream.write_all(bytes).await };
    stream.write_all(PREFACE).await?;
    let mut header = [0; 9];
    while header[3] != WINDOW_UPDATE {
        stream.read_exact(&mut header).await?;
        stream.read_exact(&mut vec![0; header[2].into()]).await?;
    }
    stream.write_all(frames).await
}

/// Opens `count` connections that each send `bytes`, and then read a kilobyte a second. A task ends
/// when the node closes its connection.
pub(crate) async fn slow_clients(address: &str, count: usize, bytes: Bytes) -> JoinSet<()> {
    let limit = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: limit, maximum: limit }).unwrap();
    let mut all = JoinSet::new();
    for _ in 0..count {
        let (mut stream, bytes) = (connect_narrow(address).await, bytes.clone());
        all.spawn(async move {
            let mut is_open = send(&mut stream, &bytes).await.is_ok();
            while is_open {
                is_open = matches!(stream.read(&mut [0; 1 << 10]).await, Ok(1..));
                sleep(Duration::from_secs(1)).await;
            }
        });
    }
    all
}

/// Encodes a request of Kafka's protocol, with its length.
pub(crate) fn kafka_frame<R: Request>(request: &R, version: i16) -> Bytes {
    let header =
        RequestHeader::default().with_request_api_key(R::KEY).with_request_api_version(version);
    let mut frame = BytesMut::new();
    encode_request_header_into_buffer(&mut frame, &header).unwrap();
    request.encode(&mut frame, version).unwrap();
    [&u32::try_from(frame.len()).unwrap().to_be_bytes(), &frame[..]].concat().into()
}

/// Makes one call of Kafka's protocol on a new connection.
pub(crate) async fn kafka_call<R: Request>(
    address: &str,
    request: &R,
    version: i16,
) -> std::io::Result<R::Response> {
    kafka_call_on(&mut TcpStream::connect(address).await?, request, version).await
}

/// Makes one call of Kafka's protocol.
pub(crate) async fn kafka_call_on<R: Request>(
    stream: &mut impl Io,
    request: &R,
    version: i16,
) -> std::io::Result<R::Response> {
    stream.write_all(&kafka_frame(request, version)).await?;
    stream.flush().await?;
    let mut frame = vec![0; stream.read_u32().await? as usize];
    stream.read_exact(&mut frame).await?;
    let mut body = Bytes::from(frame);
    body.advance(size_of::<i32>() + usize::from(R::Response::header_version(version) > 0));
    Ok(R::Response::decode(&mut body, version).unwrap())
}

/// Returns the bytes of a new HTTP/2 connection with one call. The client never widens its window,
/// so the node can send 64 KiB.
pub(crate) fn grpc_connection(method: &str, message: &impl prost::Message, ends: bool) -> Bytes {
    let frame = |kind: u8, flags: u8, stream: u8, payload: &[u8]| {
        let length = u32::try_from(payload.len()).unwrap().to_be_bytes();
        [&length[1..], &[kind, flags, 0, 0, 0, stream], payload].concat()
    };
    let path = format!("/waymark.v1.{method}");
    let text = |text: &str| [&[u8::try_from(text.len()).unwrap()], text.as_bytes()].concat();
    let headers = [
        (":method", "POST"),
        (":scheme", "http"),
        (":authority", "node"),
        (":path", &path),
        ("content-type", "application/grpc"),
    ];
    let headers = headers.map(|(name, value)| [vec![0], text(name), text(value)].concat());
    let message = message.encode_to_vec();
    let length = u32::try_from(message.len()).unwrap().to_be_bytes();
    let mut bytes = PREFACE.to_vec();
    bytes.extend(frame(SETTINGS, ACK, 0, &[]));
    bytes.extend(frame(HEADERS, END_HEADERS, 1, &headers.concat()));
    for piece in [&[0], &length[..], &message].concat().chunks(16 << 10) {
        bytes.extend(frame(DATA, 0, 1, piece));
    }
    if ends {
        bytes.extend(frame(DATA, END_STREAM, 1, &[]));
    }
    bytes.into()
}
