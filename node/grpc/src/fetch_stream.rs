//! One fetch stream: control messages change the cursors, queued cursors are read into frames, and
//! cursors at their high watermark wait to be woken. Owns the stream's single task. `cursors`
//! decides which cursor is read, and how much.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::future::{AbortHandle, Abortable, BoxFuture};
use futures::stream::FuturesUnordered;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tonic::{Status, Streaming};
use waymark_node_broker::access::{Guard, Rate};
use waymark_node_broker::logs::{Freshness, SharedLogs, Watermarks};
use waymark_node_budget::{Lease, POLL_CHECK};
use waymark_proto::failure::Failure;
use waymark_proto::ids::TopicPartition;
use waymark_proto::v1;

use super::budget::MessageSender;
use super::convert::fetch::{
    FetchLimits, MAX_CURSORS, control, data, failed, freshness, limit_too_small, marks,
    stream_limits,
};
use super::cursors::{Cursors, DueCursor};
use super::frame::{FetchFrameBuilder, Fit, size_of_read};
use super::read_consistency::{follower_rack, new_enough};
use super::status::{translated, whole_call};
use super::throttling::charge_consume;
use super::{Api, draining_notice};

/// Interval at which an idle stream reports its partitions' watermarks.
const IDLE_FRAME: Duration = Duration::from_secs(5);
/// Maximum number of cursors per idle frame; the rest follow in later frames.
const IDLE_CURSORS: usize = 1_000;
/// Maximum reads per frame, so that many empty reads do not starve control messages.
const TURNS: usize = 256;

/// Resolves to the cursor to wake; aborted with its cursor.
type CursorWait = FuturesUnordered<Abortable<BoxFuture<'static, i32>>>;

/// Serves a stream until the client ends it.
pub(super) fn open(api: &Api, controls: Streaming<v1::FetchControl>, out: MessageSender) {
    let (guard, draining) = (Arc::clone(&api.guard), api.draining());
    tokio::spawn(async move {
        // An error means that the client is gone, so there is nobody to report it to.
        let _ = serve(guard, controls, out, draining).await;
    });
}

/// The stream has ended: the client disconnected or was sent the reason.
struct StreamEnded;

async fn serve(
    guard: Arc<Guard>,
    mut controls: Streaming<v1::FetchControl>,
    out: MessageSender,
    draining: CancellationToken,
) -> Result<(), StreamEnded> {
    let Ok(Some(first)) = controls.message().await else { return Err(StreamEnded) };
    let asked = freshness(first.consistency.as_ref());
    let (limits, asked) = match stream_limits(&first).and_then(|limits| Ok((limits, asked?))) {
        Ok(given) => given,
        Err(failure) => return refuse(&out, failure).await,
    };
    let mut access_changes = guard.access_changes();
    let mut session = FetchSession::new(guard, limits, asked, &first.rack, out);
    session.control(first).await?;
    let (mut open, mut reported) = (true, false);
    loop {
        let idle_at = session.last_frame + IDLE_FRAME;
        let held_until = session.held.as_ref().map_or(session.last_frame, |held| held.check_at);
        tokio::select! {
            biased;
            () = session.out.closed() => return Err(StreamEnded),
            () = draining.cancelled(), if !reported => {
                reported = true;
                session.send(v1::FetchFrame { notice: Some(draining_notice()), ..Default::default() }).await?;
            }
            next = controls.message(), if open => match next {
                Ok(Some(next)) => session.control(next).await?,
                Ok(None) => open = false,
                Err(status) => return broken(&session.out, &status).await,
            },
            Some(woken) = session.waiting.next(), if !session.waiting.is_empty() => {
                session.wake(woken.ok());
            }
            _ = access_changes.next() => session.wake_all(),
            () = session.guard.until_paid(Rate::Consume), if session.cursors.has_turn() => {
                session.frame().await?;
            }
            () = tokio::time::sleep_until(held_until), if session.held.is_some() => {
                session.check_held().await?;
            }
            () = tokio::time::sleep_until(idle_at) => session.idle_frame().await?,
        }
        // The client has closed its side, so no more credit can arrive.
        if !open && session.cursors.is_spent() {
            return Ok(());
        }
    }
}

async fn refuse(out: &MessageSender, failure: Failure) -> Result<(), StreamEnded> {
    out.fail(whole_call(failure)).await;
    Err(StreamEnded)
}

/// Reports an invalid message to the client. Connection errors are not reported.
async fn broken(out: &MessageSender, status: &Status) -> Result<(), StreamEnded> {
    if let Some(status) = translated(status) {
        out.fail(status).await;
    }
    Err(StreamEnded)
}

/// A frame that waits for more bytes.
struct Held {
    frame: FetchFrameBuilder,
    lease: Lease,
    until: Instant,
    /// When to check whether the wait is over, or others need the frame's memory.
    check_at: Instant,
}

struct FetchSession {
    guard: Arc<Guard>,
    /// The same, as the interface that reads take.
    logs: SharedLogs,
    limits: FetchLimits,
    /// The freshness required of a cursor's first read.
    asked: Freshness,
    rack: Option<Arc<str>>,
    cursors: Cursors,
    /// One future per parked cursor, aborted when the cursor is removed.
    waiting: CursorWait,
    /// Handles of `waiting`, by cursor.
    handles: BTreeMap<i32, AbortHandle>,
    /// A frame that has not reached the client's `min_bytes` yet. Its cursors have already
    /// advanced, so it must be sent before any other report on them.
    held: Option<Held>,
    out: MessageSender,
    last_frame: Instant,
    /// The last cursor reported in an idle frame.
    last_idle: i32,
}

impl FetchSession {
    fn new(
        guard: Arc<Guard>,
        limits: FetchLimits,
        asked: Freshness,
        rack: &str,
        out: MessageSender,
    ) -> Self {
        Self {
            logs: Arc::clone(&guard) as _,
            guard,
            limits,
            rack: follower_rack(rack, &asked),
            asked,
            cursors: Cursors::new(MAX_CURSORS),
            waiting: FuturesUnordered::new(),
            handles: BTreeMap::new(),
            held: None,
            out,
            last_frame: Instant::now(),
            last_idle: -1,
        }
    }

    /// Applies a control message. A message that adds or removes cursors is acknowledged at once,
    /// even if there is no data to send.
    async fn control(&mut self, given: v1::FetchControl) -> Result<(), StreamEnded> {
        let mut given = match control(given) {
            Ok(given) => given,
            Err(failure) => return refuse(&self.out, failure).await,
        };
        let (cursors, positions): (Vec<_>, Vec<_>) = given.add.into_iter().unzip();
        let positions = new_enough(&self.logs, positions.into_iter(), &self.asked).await;
        given.add = cursors.into_iter().zip(positions).collect();
        let moves = !(given.remove.is_empty() && given.add.is_empty());
        if moves || !given.pause.is_empty() {
            self.release().await?;
        }
        for cursor in given.remove.iter().chain(given.add.iter().map(|(cursor, _)| cursor)) {
            if let Some(handle) = self.handles.remove(cursor) {
                handle.abort();
            }
        }
        let refused = self.cursors.apply(given);
        if !refused.is_empty() || (moves && !self.cursors.has_turn()) {
            let data = refused.into_iter().map(|(cursor, failure)| failed(cursor, failure));
            let data = data.collect();
            self.send(v1::FetchFrame { data, ..Default::default() }).await?;
        }
        Ok(())
    }

    fn wake(&mut self, cursor: Option<i32>) {
        let Some(cursor) = cursor else { return };
        self.handles.remove(&cursor);
        self.cursors.wake(cursor);
    }

    fn wake_all(&mut self) {
        for (cursor, handle) in std::mem::take(&mut self.handles) {
            handle.abort();
            self.cursors.wake(cursor);
        }
    }

    /// Reads cursors in turn until the frame is full, the credit is used up or all cursors have
    /// caught up.
    async fn frame(&mut self) -> Result<(), StreamEnded> {
        let (mut frame, mut lease, until) = match self.held.take() {
            Some(held) => (held.frame, held.lease, held.until),
            None => (self.empty_frame(), self.out.lease(), Instant::now() + self.limits.max_wait),
        };
        let mut full = false;
        for _ in 0..TURNS {
            let Some(room) = frame.room() else { break };
            let Some(turn) = self.cursors.take() else { break };
            let wanted =
                turn.position.read(turn.budget.min(room), self.rack.as_ref(), self.limits.view);
            let read = tokio::select! {
                biased;
                read = lease.read(&self.logs, frame.bytes, wanted) => read,
                () = self.out.closed() => return Err(StreamEnded),
            };
            match read.map(|read| read.map(|read| (frame.fits(size_of_read(&read)), read))) {
                Ok(Some((Fit::Yes, read))) => self.served(&mut frame, &turn, read),
                Ok(Some((Fit::Later, _)) | None) => {
                    self.cursors.put_back(turn.cursor);
                    full = true;
                    break;
                }
                Ok(Some((Fit::Never(needed), _))) => {
                    self.end(&mut frame, &turn, limit_too_small(needed))
                }
                Err(failure) => self.end(&mut frame, &turn, failure),
            }
        }
        if frame.data.is_empty() {
            return Ok(());
        }
        let enough = full || frame.room().is_none() || self.is_enough(&frame);
        if !enough && Instant::now() < until {
            let check_at = until.min(Instant::now() + POLL_CHECK);
            self.held = Some(Held { frame, lease, until, check_at });
            return Ok(());
        }
        self.send_with(v1::FetchFrame { data: frame.data, ..Default::default() }, lease).await
    }

    /// Whether to send the frame now. A frame is never held if it has no batches, contains a
    /// failure or uses up the credit.
    fn is_enough(&self, frame: &FetchFrameBuilder) -> bool {
        frame.bytes == 0
            || frame.bytes >= self.limits.min_bytes
            || self.cursors.is_spent()
            || frame.data.iter().any(|data| data.failure.is_some())
    }

    fn empty_frame(&self) -> FetchFrameBuilder {
        let most = self.guard.fetch_limit(self.limits.max_bytes);
        FetchFrameBuilder::new(most, self.limits.max_message_bytes)
    }

    /// Sends the held frame, if any.
    async fn release(&mut self) -> Result<(), StreamEnded> {
        let Some(held) = self.held.take() else { return Ok(()) };
        self.send_with(v1::FetchFrame { data: held.frame.data, ..Default::default() }, held.lease)
            .await
    }

    async fn check_held(&mut self) -> Result<(), StreamEnded> {
        match &mut self.held {
            Some(held) if held.check_at < held.until && !self.out.account().holds_others_up() => {
                held.check_at = held.until.min(Instant::now() + POLL_CHECK);
                Ok(())
            }
            _ => self.release().await,
        }
    }

    fn served(
        &mut self,
        frame: &mut FetchFrameBuilder,
        turn: &DueCursor,
        read: waymark_node_broker::logs::Batches,
    ) {
        let (bytes, seen) = (read.bytes.len(), read.marks);
        // A cursor also parks until its records have come from the bucket.
        let parks = read.is_at_end();
        let moved = read.next_offset != turn.position.offset || bytes > 0 || !turn.reported;
        if !self.cursors.served(turn.cursor, bytes, read.next_offset, parks) {
            return;
        }
        if parks {
            self.wait(turn.cursor, turn.position.at, seen);
        }
        // After a spurious wakeup, the cursor is reported only in an idle frame.
        if moved {
            frame.push(data(turn.cursor, read));
        }
    }

    fn end(&mut self, frame: &mut FetchFrameBuilder, turn: &DueCursor, failure: Failure) {
        if self.cursors.end(turn.cursor) {
            frame.push(failed(turn.cursor, failure));
        }
    }

    /// Wakes the cursor once its partition changes.
    fn wait(&mut self, cursor: i32, at: TopicPartition, seen: Watermarks) {
        let changed = self.logs.changed(at, seen);
        let woken: BoxFuture<'static, i32> = Box::pin(async move {
            changed.await;
            cursor
        });
        let (handle, registration) = AbortHandle::new_pair();
        self.handles.insert(cursor, handle);
        self.waiting.push(Abortable::new(woken, registration));
    }

    async fn idle_frame(&mut self) -> Result<(), StreamEnded> {
        if self.held.is_some() {
            return self.release().await;
        }
        let parked = self.cursors.parked_after(self.last_idle).take(IDLE_CURSORS);
        let mut frame = self.empty_frame();
        let mut last = self.last_idle;
        for (cursor, position) in parked {
            if !frame.has_entry_room() {
                break;
            }
            last = cursor;
            let Some(now) = self.logs.marks(position.at) else { continue };
            let caught_up = position.offset >= now.end_for(self.limits.view.isolation);
            let next_offset = Some(position.offset);
            frame.push(v1::CursorData { next_offset, caught_up, ..marks(cursor, now) });
        }
        self.last_idle = last;
        self.send(v1::FetchFrame { data: frame.data, ..Default::default() }).await
    }

    async fn send(&mut self, frame: v1::FetchFrame) -> Result<(), StreamEnded> {
        self.send_with(frame, self.out.lease()).await
    }

    async fn send_with(
        &mut self,
        mut frame: v1::FetchFrame,
        lease: Lease,
    ) -> Result<(), StreamEnded> {
        frame.applied_control_seq = self.cursors.applied();
        frame.throttle_ms = charge_consume(&self.guard, &frame);
        self.last_frame = Instant::now();
        self.out.send(frame, lease).await.then_some(()).ok_or(StreamEnded)
    }
}
