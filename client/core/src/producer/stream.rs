//! One produce stream to one node: a bounded request channel, and a task that forwards responses
//! and the stream's end to the driver as events. Never retries and never inspects a batch.

use std::sync::Arc;

use tokio::sync::{Notify, mpsc};
use tokio::task::AbortHandle;
use tokio_stream::StreamExt as _;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;
use waymark_proto::v1 as wire;
use waymark_proto::v1::produce_service_client::ProduceServiceClient;

use super::identity::ProducerIdentity;
use crate::connections::{NodeLink, StreamId};
use crate::error::{Error, Result};

/// An event for the driver.
#[derive(Debug)]
pub(crate) enum SenderEvent {
    /// A response with receipts.
    Answer { stream: StreamId, answer: wire::ProduceResponse },
    /// A stream has ended; the outcome of its batches in flight is unknown.
    Broken { stream: StreamId, error: Error },
    /// The result of a metadata refresh.
    Refreshed(Result<()>),
    /// A new producer id for a partition whose epoch is exhausted.
    Renewed { index: u32, identity: Result<ProducerIdentity> },
}

/// Requests queued for the transport. A longer queue would only close batches earlier.
const REQUESTS_AHEAD: usize = 2;

/// The driver's handle to a stream. Dropping it ends the stream.
#[derive(Debug)]
pub(crate) struct ProduceStream {
    requests: mpsc::Sender<wire::ProduceRequest>,
    reader: AbortHandle,
}

impl Drop for ProduceStream {
    fn drop(&mut self) {
        self.reader.abort();
    }
}

impl ProduceStream {
    /// Opens a stream; events carry its id. `room` is notified whenever the transport took a
    /// request.
    pub(crate) fn open(
        link: NodeLink,
        stream: StreamId,
        events: mpsc::Sender<SenderEvent>,
        room: Arc<Notify>,
    ) -> Self {
        let (requests, receiver) = mpsc::channel(REQUESTS_AHEAD);
        let outgoing = ReceiverStream::new(receiver).map(move |request| {
            room.notify_one();
            request
        });
        let reader = tokio::spawn(async move {
            let outcome = read(&link, outgoing, stream, &events).await;
            let error = link.end_of_stream(outcome, "the node ended the stream");
            // The send fails only if the producer has stopped.
            let _ = events.send(SenderEvent::Broken { stream, error }).await;
        });
        Self { requests, reader: reader.abort_handle() }
    }

    /// Reserves room for one request, or returns `None` under back-pressure.
    pub(crate) fn reserve(&self) -> Option<mpsc::Permit<'_, wire::ProduceRequest>> {
        self.requests.try_reserve().ok()
    }
}

async fn read(
    link: &NodeLink,
    outgoing: impl futures::Stream<Item = wire::ProduceRequest> + Send + 'static,
    stream: StreamId,
    events: &mpsc::Sender<SenderEvent>,
) -> std::result::Result<(), Status> {
    let mut client = ProduceServiceClient::new(link.channel.clone())
        .max_decoding_message_size(waymark_proto::transport::MAX_MESSAGE)
        .max_encoding_message_size(waymark_proto::transport::MAX_MESSAGE);
    let mut answers = client.produce_stream(link.stream(outgoing)).await?.into_inner();
    link.note_answer();
    while let Some(answer) = answers.message().await? {
        if events.send(SenderEvent::Answer { stream, answer }).await.is_err() {
            break;
        }
    }
    Ok(())
}
