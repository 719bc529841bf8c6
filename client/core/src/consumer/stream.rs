//! One fetch stream from one node: sends control messages, merged in order, and forwards frames as
//! events. Never decides what is fetched.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc};
use tokio::task::AbortHandle;
use tonic::Status;
use waymark_proto::v1 as wire;
use waymark_proto::v1::fetch_service_client::FetchServiceClient;

use crate::config::{ClientConfig, ConsumerConfig};
use crate::connections::{NodeLink, StreamId};
use crate::error::{Error, Result};

/// An event for the driver.
#[derive(Debug)]
pub(super) enum DriverEvent {
    Frame { stream: StreamId, frame: wire::FetchFrame },
    Broken { stream: StreamId, error: Error },
    Refreshed(Result<()>),
}

/// The soft size of a frame: large enough to cost little, small enough to interleave partitions.
const FRAME_BYTES: i32 = 1 << 20;

/// Builds the first control message, which carries the settings for the whole stream.
pub(super) fn first_control(
    config: &ConsumerConfig,
    client: &ClientConfig,
    credit: i64,
) -> wire::FetchControl {
    let wait = i32::try_from(config.fetch_max_wait.as_millis()).unwrap_or(i32::MAX);
    let hard = waymark_proto::transport::MAX_MESSAGE - (64 << 10);
    wire::FetchControl {
        credit_bytes: credit,
        max_wait_ms: Some(wait),
        min_bytes: i32::try_from(config.fetch_min_bytes).unwrap_or(i32::MAX),
        max_bytes: FRAME_BYTES,
        max_message_bytes: i32::try_from(hard).unwrap_or(i32::MAX),
        isolation: config.isolation().into(),
        rack: client.rack.clone().unwrap_or_default(),
        ..wire::FetchControl::default()
    }
}

/// Unsent control messages, merged into one and so bounded by the number of cursors.
#[derive(Debug)]
struct Outbox {
    /// The driver merges into it, the stream takes it.
    next: Mutex<Option<wire::FetchControl>>,
    notify: Notify,
}

/// The driver's handle to a stream. Dropping it ends the stream.
#[derive(Debug)]
pub(super) struct FetchStream {
    outbox: Arc<Outbox>,
    reader: AbortHandle,
}

impl Drop for FetchStream {
    fn drop(&mut self) {
        self.reader.abort();
    }
}

impl FetchStream {
    /// Opens a stream; events carry its id.
    pub(super) fn open(
        link: NodeLink,
        stream: StreamId,
        first: wire::FetchControl,
        events: mpsc::Sender<DriverEvent>,
    ) -> Self {
        let outbox = Arc::new(Outbox { next: Mutex::new(Some(first)), notify: Notify::new() });
        let controls = outgoing(Arc::clone(&outbox));
        let reader = tokio::spawn(async move {
            let outcome = read(&link, controls, stream, &events).await;
            let error = link.end_of_stream(outcome, "the node ended the stream");
            // The send fails only if the consumer has stopped.
            let _ = events.send(DriverEvent::Broken { stream, error }).await;
        });
        Self { outbox, reader: reader.abort_handle() }
    }

    /// Queues a control message. It may be merged with others, which does not change its effect.
    pub(super) fn control(&self, control: wire::FetchControl) {
        let mut next = self.outbox.next.lock();
        match next.as_mut() {
            Some(waiting) => merge(waiting, control),
            None => *next = Some(control),
        }
        drop(next);
        self.outbox.notify.notify_one();
    }
}

/// Merges `control` into `waiting`. Cursor ids are never reused, so a message can add and remove
/// the same id only if the addition is still unsent. Such a cursor is omitted entirely.
fn merge(waiting: &mut wire::FetchControl, control: wire::FetchControl) {
    let mut removed = control.remove;
    removed.retain(|id| {
        let before = waiting.add.len();
        waiting.add.retain(|add| add.cursor != *id);
        waiting.pause.retain(|paused| paused != id);
        waiting.resume.retain(|resumed| resumed != id);
        before == waiting.add.len()
    });
    waiting.remove.extend(removed);
    waiting.add.extend(control.add);
    waiting.pause.retain(|id| !control.resume.contains(id));
    waiting.resume.retain(|id| !control.pause.contains(id));
    waiting.pause.extend(control.pause);
    waiting.resume.extend(control.resume);
    waiting.credit_bytes += control.credit_bytes;
}

fn outgoing(
    outbox: Arc<Outbox>,
) -> impl futures::Stream<Item = wire::FetchControl> + Send + 'static {
    futures::stream::unfold((outbox, 0i64), |(outbox, sequence)| async move {
        loop {
            let next = outbox.next.lock().take();
            if let Some(mut control) = next {
                control.control_seq = sequence + 1;
                return Some((control, (outbox, sequence + 1)));
            }
            outbox.notify.notified().await;
        }
    })
}

async fn read(
    link: &NodeLink,
    controls: impl futures::Stream<Item = wire::FetchControl> + Send + 'static,
    stream: StreamId,
    events: &mpsc::Sender<DriverEvent>,
) -> std::result::Result<(), Status> {
    let mut client = FetchServiceClient::new(link.channel.clone())
        .max_decoding_message_size(waymark_proto::transport::MAX_MESSAGE);
    let mut frames = client.fetch_stream(link.stream(controls)).await?.into_inner();
    link.note_answer();
    while let Some(frame) = frames.message().await? {
        if events.send(DriverEvent::Frame { stream, frame }).await.is_err() {
            break;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(cursor: i32) -> wire::FetchControl {
        let add = vec![wire::CursorAdd { cursor, ..wire::CursorAdd::default() }];
        wire::FetchControl { add, credit_bytes: 10, ..wire::FetchControl::default() }
    }

    fn remove(cursor: i32) -> wire::FetchControl {
        wire::FetchControl { remove: vec![cursor], ..wire::FetchControl::default() }
    }

    #[test]
    fn merged_controls_grant_the_sum_of_their_credit() {
        let mut waiting = add(1);
        merge(&mut waiting, add(2));
        assert_eq!((waiting.add.len(), waiting.credit_bytes), (2, 20));
    }

    #[test]
    fn a_cursor_removed_before_it_was_sent_is_never_mentioned() {
        let mut waiting = add(1);
        merge(&mut waiting, remove(1));
        assert!(waiting.add.is_empty() && waiting.remove.is_empty());
        merge(&mut waiting, remove(7));
        assert_eq!(waiting.remove, [7]);
    }

    #[test]
    fn the_last_of_pause_and_resume_stands() {
        let mut waiting = wire::FetchControl { pause: vec![3], ..wire::FetchControl::default() };
        let resume = wire::FetchControl { resume: vec![3], ..wire::FetchControl::default() };
        merge(&mut waiting, resume);
        assert_eq!((waiting.pause.len(), waiting.resume.as_slice()), (0, [3].as_slice()));
    }
}
