//! A Kafka protocol connection to a node. Requests are pipelined, and responses arrive in request
//! order.

use std::io;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use kafka_protocol::messages::RequestHeader;
use kafka_protocol::protocol::{
    Decodable as _, HeaderVersion as _, Request, StrBytes, encode_request_header_into_buffer,
};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use waymark_proto::transport::{BoxedIo, Dial as _};

use super::super::KAFKA_PORT;
use super::super::translation::failed;
use super::reader_session::ReaderSession;
use crate::net::SimDial;
use crate::node_start::host;

/// A Kafka protocol connection to one node.
#[derive(Debug)]
pub struct KafkaConnection {
    stream: BoxedIo,
    /// The fetch session on this connection.
    pub(super) session: ReaderSession,
    sent: i32,
    answered: i32,
}

impl KafkaConnection {
    pub(crate) async fn open(dial: &SimDial, node: u32) -> io::Result<Self> {
        connect(dial, node).await.map(Self::over)
    }

    /// Speaks over a stream that is already open.
    pub fn over(stream: BoxedIo) -> Self {
        Self { stream, session: ReaderSession::default(), sent: 0, answered: 0 }
    }

    pub(super) async fn send<R: Request>(&mut self, request: &R, version: i16) -> io::Result<()> {
        self.sent += 1;
        self.stream.write_all(&framed(request, version, self.sent)?).await
    }

    /// Sends a request of a connection that its client has given up, and ignores the response.
    pub(super) async fn deliver_late(mut self, request: Bytes) -> io::Result<()> {
        self.stream.write_all(&request).await?;
        read_frame(&mut self.stream).await.map(drop)
    }

    /// Reads the response to the oldest request in flight.
    pub(super) async fn answer<R: Request>(&mut self, version: i16) -> io::Result<R::Response> {
        let frame = read_frame(&mut self.stream).await?;
        self.answered += 1;
        decoded::<R>(frame, version, self.answered)
    }

    /// Sends a request and waits for its response.
    ///
    /// # Errors
    /// If the connection breaks or the response cannot be decoded.
    pub async fn call<R: Request>(&mut self, request: &R, version: i16) -> io::Result<R::Response> {
        self.send(request, version).await?;
        self.answer::<R>(version).await
    }
}

pub(super) async fn connect(dial: &SimDial, node: u32) -> io::Result<BoxedIo> {
    dial.connect(&format!("{}:{KAFKA_PORT}", host(node))).await
}

/// Encodes a request with its length and header.
pub(super) fn framed<R: Request>(request: &R, version: i16, correlation: i32) -> io::Result<Bytes> {
    let header = RequestHeader::default()
        .with_request_api_key(R::KEY)
        .with_request_api_version(version)
        .with_correlation_id(correlation)
        .with_client_id(Some(StrBytes::from_static_str("sim")));
    let mut body = BytesMut::new();
    encode_request_header_into_buffer(&mut body, &header).map_err(failed)?;
    request.encode(&mut body, version).map_err(failed)?;
    let mut frame = BytesMut::with_capacity(body.len() + size_of::<u32>());
    frame.put_u32(u32::try_from(body.len()).map_err(failed)?);
    frame.put(body);
    Ok(frame.freeze())
}

/// Reads the next response, without its length.
pub(super) async fn read_frame(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Bytes> {
    let length = stream.read_u32().await?;
    let mut frame = vec![0; usize::try_from(length).map_err(failed)?];
    stream.read_exact(&mut frame).await?;
    Ok(Bytes::from(frame))
}

/// Decodes the response to the request with this correlation id.
pub(super) fn decoded<R: Request>(
    mut frame: Bytes,
    version: i16,
    correlation: i32,
) -> io::Result<R::Response> {
    let of = frame.get_i32();
    if of != correlation {
        tracing::error!(of, waits_for = correlation, "an answer came out of its order");
    }
    if R::Response::header_version(version) > 0 {
        frame.advance(1);
    }
    R::Response::decode(&mut frame, version).map_err(failed)
}
