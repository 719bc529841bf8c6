//! One session stream to the coordinator: sends the member's latest message and forwards updates as
//! events. Each message carries the full state, so a newer message replaces an unsent one. Never
//! decides a message's content.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc};
use tokio::task::AbortHandle;
use tokio::time::Instant;
use tonic::Status;
use waymark_proto::v1 as wire;
use waymark_proto::v1::group_service_client::GroupServiceClient;

use crate::connections::NodeLink;
use crate::error::Error;

/// An event from a session stream.
#[derive(Debug)]
pub(super) enum CoordinatorEvent {
    Update(Box<wire::CoordinatorUpdate>),
    Broken(Error),
}

/// The state of the connection to the coordinator.
#[derive(Debug)]
pub(super) enum CoordinatorLink {
    Down {
        not_before: Instant,
        hint: Option<Arc<str>>,
    },
    Finding,
    Up(SessionStream),
    /// Membership has ended, and does not restart until the application acts.
    Closed,
}

impl CoordinatorLink {
    /// Returns a disconnected state that looks up the coordinator at `not_before`.
    pub(super) fn retry_at(not_before: Instant) -> Self {
        Self::Down { not_before, hint: None }
    }
}

#[derive(Debug)]
struct Outbox {
    /// Replaced by the membership task, taken by the stream.
    next: Mutex<NextUpdate>,
    notify: Notify,
}

/// The next item for the outgoing stream.
#[derive(Debug)]
enum NextUpdate {
    /// No message is queued.
    Wait,
    Message(Box<wire::MemberUpdate>),
    /// Ends the stream. The transport keeps a stream open until its sending half ends.
    End,
}

impl Outbox {
    fn put(&self, next: NextUpdate) {
        *self.next.lock() = next;
        self.notify.notify_one();
    }

    fn take(&self) -> NextUpdate {
        let mut next = self.next.lock();
        std::mem::replace(&mut *next, NextUpdate::Wait)
    }
}

/// A handle to a session stream. Dropping it ends the stream but does not leave the group.
#[derive(Debug)]
pub(super) struct SessionStream {
    pub(super) address: Arc<str>,
    outbox: Arc<Outbox>,
    reader: AbortHandle,
}

impl Drop for SessionStream {
    fn drop(&mut self) {
        self.outbox.put(NextUpdate::End);
        self.reader.abort();
    }
}

impl SessionStream {
    /// Opens a stream. Events carry `number`, so that late events of earlier streams can be
    /// ignored.
    pub(super) fn open(
        link: NodeLink,
        number: u64,
        first: wire::MemberUpdate,
        events: mpsc::Sender<(u64, CoordinatorEvent)>,
    ) -> Self {
        let outbox = Arc::new(Outbox {
            next: Mutex::new(NextUpdate::Message(Box::new(first))),
            notify: Notify::new(),
        });
        let messages = outgoing(Arc::clone(&outbox));
        let address = Arc::clone(&link.address);
        let reader = tokio::spawn(async move {
            let outcome = read(&link, messages, number, &events).await;
            let error = link.end_of_stream(outcome, "the coordinator ended the session's stream");
            // The send fails only if the membership task has ended.
            let _ = events.send((number, CoordinatorEvent::Broken(error))).await;
        });
        Self { address, outbox, reader: reader.abort_handle() }
    }

    pub(super) fn send(&self, message: wire::MemberUpdate) {
        self.outbox.put(NextUpdate::Message(Box::new(message)));
    }
}

fn outgoing(
    outbox: Arc<Outbox>,
) -> impl futures::Stream<Item = wire::MemberUpdate> + Send + 'static {
    futures::stream::unfold(outbox, |outbox| async move {
        loop {
            match outbox.take() {
                NextUpdate::Message(message) => return Some((*message, outbox)),
                NextUpdate::Wait => outbox.notify.notified().await,
                NextUpdate::End => return None,
            }
        }
    })
}

async fn read(
    link: &NodeLink,
    messages: impl futures::Stream<Item = wire::MemberUpdate> + Send + 'static,
    number: u64,
    events: &mpsc::Sender<(u64, CoordinatorEvent)>,
) -> Result<(), Status> {
    let mut client = GroupServiceClient::new(link.channel.clone())
        .max_decoding_message_size(waymark_proto::transport::MAX_MESSAGE);
    let mut updates = client.session(link.stream(messages)).await?.into_inner();
    link.note_answer();
    while let Some(update) = updates.message().await? {
        if events.send((number, CoordinatorEvent::Update(Box::new(update)))).await.is_err() {
            break;
        }
    }
    Ok(())
}
