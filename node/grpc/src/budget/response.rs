//! Counts gRPC responses until the kernel has taken them. Streams with large messages encode them
//! here, because tonic would keep the buffer of a stream's largest message until the stream ends.

use std::sync::Arc;

use bytes::Bytes;
use futures::StreamExt as _;
use http::HeaderMap;
use http_body::Frame;
use http_body_util::{BodyExt as _, StreamBody};
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;
use tonic::body::Body;
use waymark_node_budget::Account;
use waymark_node_budget::Lease;
use waymark_node_budget::Pool;
use waymark_proto::transport::MAX_MESSAGE;

/// Bytes before each message: a flag for compression, and the length, big-endian.
const PREFIX: usize = 5;
/// Messages queued for the transport: one in flight and one behind it keep a fast client busy.
const MESSAGES_WAITING: usize = 2;

/// A message with its prefix, or the status that ends its stream.
type EncodedMessage = Result<Bytes, Status>;

/// The messages of a stream, on their way from its handler to [`counted_response`].
#[derive(Debug, Clone)]
struct EncodedMessages(Arc<Mutex<Option<mpsc::Receiver<EncodedMessage>>>>);

/// Sends the messages of a response stream, which ends when this is dropped.
#[derive(Debug)]
pub struct MessageSender {
    account: Arc<Account>,
    out: mpsc::Sender<EncodedMessage>,
}

/// A message that its sender encodes.
#[derive(Debug)]
pub struct MessageBuffer(Vec<u8>);

impl MessageBuffer {
    /// Returns an empty message with room for so many bytes.
    #[must_use]
    pub fn with_capacity(bytes: usize) -> Self {
        let mut buffer = Vec::with_capacity(PREFIX + bytes);
        buffer.resize(PREFIX, 0);
        Self(buffer)
    }

    /// Returns the bytes to which fields are appended. Those that are there must stay.
    pub fn fields(&mut self) -> &mut Vec<u8> {
        &mut self.0
    }
}

/// Returns a response stream. The stream that tonic sees is empty.
pub fn response_stream<M>(
    account: Arc<Account>,
) -> (MessageSender, tonic::Response<ReceiverStream<M>>) {
    let (out, messages) = mpsc::channel(MESSAGES_WAITING);
    let mut response = tonic::Response::new(ReceiverStream::new(mpsc::channel(1).1));
    response.extensions_mut().insert(EncodedMessages(Arc::new(Mutex::new(Some(messages)))));
    (MessageSender { account, out }, response)
}

impl MessageSender {
    pub(crate) fn account(&self) -> &Arc<Account> {
        &self.account
    }

    /// Returns an empty lease for a message.
    pub fn lease(&self) -> Lease {
        self.account.lease(Pool::Responses)
    }

    /// Sends a message, whose memory `lease` may already hold. Returns whether the stream goes on.
    pub async fn send(&self, message: impl prost::Message, lease: Lease) -> bool {
        let mut buffer = MessageBuffer::with_capacity(message.encoded_len());
        // A vector grows as needed, so encoding cannot fail.
        let _ = message.encode(buffer.fields());
        drop(message);
        self.send_buffer(buffer, lease).await
    }

    /// Like [`Self::send`], for a message that is encoded already.
    pub async fn send_buffer(&self, MessageBuffer(mut bytes): MessageBuffer, lease: Lease) -> bool {
        let size = bytes.len() - PREFIX;
        let Some(length) = u32::try_from(size).ok().filter(|_| size <= MAX_MESSAGE) else {
            let why = format!("a response has {size} bytes, and the limit is {MAX_MESSAGE}");
            self.fail(Status::out_of_range(why)).await;
            return false;
        };
        bytes[1..PREFIX].copy_from_slice(&length.to_be_bytes());
        self.out.send(Ok(lease.hold(bytes.capacity(), bytes.into()))).await.is_ok()
    }

    /// Resolves once a message can be sent without a wait, or the client is gone.
    pub async fn until_room(&self) {
        drop(self.out.reserve().await);
    }

    /// Ends the stream with an error, unless the client is gone.
    pub async fn fail(&self, status: Status) {
        let _ = self.out.send(Err(status)).await;
    }

    /// Resolves once the client is gone.
    pub async fn closed(&self) {
        self.out.closed().await;
    }
}

/// Gives a response a body whose bytes count for `account`.
pub(crate) fn counted_response(
    mut response: http::Response<Body>,
    account: Arc<Account>,
) -> http::Response<Body> {
    let encoded = response.extensions_mut().remove::<EncodedMessages>();
    if let Some(messages) = encoded.and_then(|encoded| encoded.0.lock().take()) {
        // The transport stops at the first trailers.
        let end = futures::stream::iter([Err(Status::ok(""))]);
        let frames = ReceiverStream::new(messages).chain(end).map(frame);
        return response.map(|_| Body::new(StreamBody::new(frames)));
    }
    let hold = move |data: Bytes| account.lease(Pool::Responses).hold(data.len(), data);
    response.map(|body| match http_body::Body::is_end_stream(&body) {
        true => body,
        false => Body::new(body.map_frame(move |frame| frame.map_data(&hold))),
    })
}

fn frame(message: EncodedMessage) -> Result<Frame<Bytes>, Status> {
    message.map(Frame::data).or_else(|status| last_frame(&status))
}

/// Returns the trailers that end a stream with this status.
pub(crate) fn last_frame(status: &Status) -> Result<Frame<Bytes>, Status> {
    let mut trailers = HeaderMap::new();
    status.add_header(&mut trailers).map(|()| Frame::trailers(trailers))
}
