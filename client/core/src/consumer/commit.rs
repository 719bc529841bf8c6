//! Orders commits: one task sends them sequentially and merges queued ones. Each has a higher
//! `commit_seq`, so that a delayed commit can never undo a newer one. Never decides which records
//! are processed.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;
use waymark_proto::v1 as wire;

use super::membership_status::MembershipStatus;
use super::state::{ConsumerState, SharedState};
use crate::client::Client;
use crate::config::{AutoCommit, ConsumerConfig};
use crate::error::{Error, ErrorCode, Result};
use crate::record::{OffsetAndMetadata, TopicPartition};
use crate::retry::Repeat;
use crate::rpc;

pub(super) type OffsetsToCommit = BTreeMap<TopicPartition, OffsetAndMetadata>;

/// The id of the topic from which each manually assigned partition was read. No fencing epoch keeps
/// the offset of such a partition from reaching a new topic with the same name.
#[derive(Debug, Default)]
pub(super) struct SourceTopics(BTreeMap<TopicPartition, [u8; 16]>);

impl SourceTopics {
    pub(super) fn of(state: &ConsumerState, offsets: &OffsetsToCommit) -> Self {
        let manual = state.slots().iter().filter(|slot| slot.fencing_epoch.is_none());
        let committed = manual.filter(|slot| offsets.contains_key(&slot.at));
        Self(committed.map(|slot| (slot.at.clone(), slot.topic_id)).collect())
    }

    /// Returns the items of a commit, each with the id of its topic if that is known.
    pub(super) fn items(&self, offsets: &OffsetsToCommit) -> Vec<wire::OffsetCommit> {
        let item = |(at, offset)| {
            let mut item = rpc::offset_commit(at, offset);
            if let Some((topic, id)) = item.topic.as_mut().zip(self.0.get(at)) {
                topic.topic_id = Bytes::copy_from_slice(id);
            }
            item
        };
        offsets.iter().map(item).collect()
    }
}

/// The outcome of a commit, to be awaited or dropped.
#[derive(Debug)]
pub struct CommitFuture(std::result::Result<oneshot::Receiver<Result<()>>, Option<Error>>);

impl Future for CommitFuture {
    type Output = Result<()>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<()>> {
        match &mut self.0 {
            Ok(receiver) => Pin::new(receiver)
                .poll(cx)
                .map(|outcome| outcome.unwrap_or(Err(Error::Closed("the consumer")))),
            Err(error) => Poll::Ready(Err(error.take().unwrap_or(Error::Closed("the consumer")))),
        }
    }
}

/// The reason for a commit, which the cluster records in its history. A merged commit takes the
/// greatest variant.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum CommitCause {
    #[default]
    Auto,
    Async,
    Sync,
    /// A commit of revoked partitions, made before or instead of sending their final offsets.
    Revoke,
}

#[derive(Debug, Default)]
struct PendingCommit {
    offsets: OffsetsToCommit,
    topics: SourceTopics,
    cause: CommitCause,
    callers: Vec<oneshot::Sender<Result<()>>>,
}

impl PendingCommit {
    /// Merges in later offsets. The later offset wins unless its fencing epoch is older.
    fn merge(&mut self, offsets: OffsetsToCommit) {
        for (at, offset) in offsets {
            let newer = self.offsets.get(&at).map(|waiting| waiting.fencing_epoch);
            if newer.is_none_or(|waiting| waiting <= offset.fencing_epoch) {
                self.offsets.insert(at, offset);
            }
        }
    }
}

/// Queues a consumer's commits and sends them in order.
#[derive(Debug)]
pub(super) struct Committer {
    group: Option<Arc<str>>,
    /// The member id used with manual assignment, because the cluster orders each member's commits
    /// by `commit_seq`. Such a consumer is not a group member and has no epoch.
    own_id: String,
    member_status: Arc<MembershipStatus>,
    shared: Arc<SharedState>,
    /// The sequence number of the latest commit, or of a hand-off's final offsets.
    sequence: AtomicI64,
    /// Merged commits queued behind the commit in flight. Bounded by the number of partitions and
    /// of waiting callers.
    waiting: Mutex<Option<PendingCommit>>,
    notify: Notify,
    /// The cluster throttles commits until this time.
    quiet_until: Mutex<Instant>,
}

impl Committer {
    pub(super) fn start(
        client: &Client,
        config: &ConsumerConfig,
        shared: Arc<SharedState>,
        member_status: Arc<MembershipStatus>,
        stop: CancellationToken,
    ) -> Arc<Self> {
        let first = first_sequence(client);
        let committer = Arc::new(Self {
            group: config.group_id.as_deref().map(Into::into),
            own_id: member_id(client.config().random.next_id()),
            member_status,
            shared,
            sequence: AtomicI64::new(first),
            waiting: Mutex::default(),
            notify: Notify::new(),
            quiet_until: Mutex::new(Instant::now()),
        });
        if config.group_id.is_some() {
            tokio::spawn(Arc::clone(&committer).run(client.clone(), config.clone(), stop));
        }
        committer
    }

    /// Allocates the next commit sequence number.
    pub(super) fn next_sequence(&self) -> i64 {
        self.sequence.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// Queues a commit behind the commit in flight. Even an empty commit waits for that one.
    pub(super) fn submit(&self, offsets: OffsetsToCommit, cause: CommitCause) -> CommitFuture {
        let topics = SourceTopics::of(&self.shared.lock(), &offsets);
        self.submit_from(topics, offsets, cause)
    }

    /// Like [`Self::submit`], for a caller that holds the lock of the consumer's state.
    pub(super) fn submit_from(
        &self,
        topics: SourceTopics,
        offsets: OffsetsToCommit,
        cause: CommitCause,
    ) -> CommitFuture {
        if self.group.is_none() {
            return CommitFuture(Err(Some(Error::NoGroup)));
        }
        let (caller, outcome) = oneshot::channel();
        let mut waiting = self.waiting.lock();
        let merged = waiting.get_or_insert_default();
        merged.merge(offsets);
        merged.topics.0.extend(topics.0);
        merged.cause = merged.cause.max(cause);
        // Remove callers that dropped their future, or per-record commits would pile them up.
        merged.callers.retain(|caller| !caller.is_closed());
        merged.callers.push(caller);
        drop(waiting);
        self.notify.notify_one();
        CommitFuture(Ok(outcome))
    }

    /// Fills in missing fencing epochs with those under which the caller received its records.
    pub(super) fn owned(&self, mut offsets: OffsetsToCommit) -> Result<OffsetsToCommit> {
        if self.member_status.is_subscribed() {
            let mut state = self.shared.lock();
            for (at, offset) in offsets.iter_mut().filter(|(_, o)| o.fencing_epoch.is_none()) {
                offset.fencing_epoch = state.epoch_in_hand(at)?;
            }
        }
        Ok(offsets)
    }

    async fn run(self: Arc<Self>, client: Client, config: ConsumerConfig, stop: CancellationToken) {
        let by_time = config.auto_commit == AutoCommit::Interval;
        // The interval may be zero if commits are not periodic.
        let interval = config.auto_commit_interval.max(Duration::from_millis(1));
        let mut tick = tokio::time::interval(interval);
        tick.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        // Skip the immediate first tick. On a busy machine it would commit records before the
        // interval has elapsed.
        tick.tick().await;
        let mut committed = OffsetsToCommit::new();
        loop {
            let quiet_until = *self.quiet_until.lock();
            tokio::select! {
                biased;
                () = stop.cancelled() => return,
                () = self.notify.notified() => {}
                () = sleep_until(quiet_until), if Instant::now() < quiet_until => {}
                _ = tick.tick(), if by_time => {
                    let finished = self.shared.lock().positions(true);
                    committed.retain(|at, _| finished.contains_key(at));
                    if finished != committed {
                        drop(self.submit(finished, CommitCause::Auto));
                    }
                }
            }
            // A hand-off has a deadline, so its commit ignores the throttle.
            let quiet = Instant::now() < quiet_until;
            let due = |commit: &mut PendingCommit| !quiet || commit.cause == CommitCause::Revoke;
            let next = self.waiting.lock().take_if(due);
            let Some(next) = next else { continue };
            let outcome = self.send(&client, next.offsets.clone(), &next.topics, next.cause).await;
            match &outcome {
                Ok(()) => committed.extend(next.offsets),
                Err(error) => {
                    tracing::warn!(
                        target: "waymark_client::consumer::commit",
                        group = self.group.as_deref(), %error, "offsets not committed"
                    );
                }
            }
            for caller in next.callers {
                // The caller may have dropped its future.
                let _ = caller.send(outcome.clone());
            }
        }
    }

    /// Sends a commit and retries until it has an outcome. Omits partitions that this member no
    /// longer owns, and commits the rest.
    async fn send(
        &self,
        client: &Client,
        mut offsets: OffsetsToCommit,
        topics: &SourceTopics,
        cause: CommitCause,
    ) -> Result<()> {
        let mut outcome = Ok(());
        while !offsets.is_empty() {
            let (sequence, these) = (self.next_sequence(), &offsets);
            let taken = client
                .call("committing offsets", Repeat::Harmless, |link, timeout| {
                    // Rebuilt for each attempt, because the generation may have changed.
                    let request = self.request(topics.items(these), cause, sequence);
                    async move { rpc::commit(&link, request?, timeout).await }
                })
                .await
                .map_err(|error| self.as_member(error))?;
            *self.quiet_until.lock() = Instant::now() + taken.throttle;
            if let Some(actual) = taken.behind {
                self.sequence.fetch_max(actual, Ordering::Relaxed);
                continue;
            }
            if taken.disowned.is_empty() {
                break;
            }
            let all: Vec<TopicPartition> = offsets.keys().cloned().collect();
            for at in taken.disowned.into_iter().filter_map(|location| all.get(location)) {
                let offset = offsets.remove(at);
                outcome = outcome.and(self.disowned(at, offset.and_then(|o| o.fencing_epoch)));
            }
        }
        outcome
    }

    /// Handles a refused commit of one partition. A refusal after a reset is expected.
    fn disowned(&self, at: &TopicPartition, epoch: Option<i64>) -> Result<()> {
        let now = self.shared.lock().slot(at).ok().and_then(|slot| slot.fencing_epoch);
        if now > epoch {
            tracing::debug!(
                target: "waymark_client::consumer::commit",
                %at, epoch, now, "commit rejected: the partition's offset was reset in the meantime"
            );
            return Ok(());
        }
        if let (Some(epoch), true) = (epoch, now.is_some()) {
            self.member_status.disown(at.clone(), epoch);
            self.shared.returned.notify_one();
        }
        Err(Error::PartitionLost { at: at.clone() })
    }

    /// Converts a refusal of the whole member into an error that says what to do.
    fn as_member(&self, error: Error) -> Error {
        let group = || self.group.clone().unwrap_or_default();
        if !self.member_status.is_subscribed() {
            return error;
        }
        match error.code() {
            Some(ErrorCode::UnknownMember | ErrorCode::MemberFenced) => {
                Error::MemberFenced { group: group() }
            }
            Some(ErrorCode::InstanceFenced) => {
                let metadata = self.member_status.metadata();
                let instance = metadata.and_then(|known| known.instance_id).unwrap_or_default();
                Error::InstanceFenced { group: group(), instance }
            }
            _ => error,
        }
    }

    pub(super) fn member(&self) -> Result<wire::MemberRef> {
        if !self.member_status.is_subscribed() {
            let member_id = self.own_id.clone();
            return Ok(wire::MemberRef { member_id, ..wire::MemberRef::default() });
        }
        let known = self.member_status.metadata().filter(|known| known.generation.is_some());
        let fenced = || Error::MemberFenced { group: self.group.clone().unwrap_or_default() };
        let known = known.ok_or_else(fenced)?;
        Ok(wire::MemberRef {
            member_id: known.member_id.to_string(),
            member_epoch: known.generation,
            instance_id: known.instance_id.map(|id| id.to_string()),
        })
    }

    fn request(
        &self,
        offsets: Vec<wire::OffsetCommit>,
        cause: CommitCause,
        sequence: i64,
    ) -> Result<wire::CommitOffsetsRequest> {
        Ok(wire::CommitOffsetsRequest {
            group_id: self.group.as_deref().unwrap_or_default().to_owned(),
            member: Some(self.member()?),
            offsets,
            all_or_nothing: Some(true),
            commit_seq: sequence,
            commit_seq_in_line: !self.member_status.is_subscribed(),
            cause: match cause {
                CommitCause::Auto => wire::CommitCause::Auto,
                CommitCause::Async => wire::CommitCause::Async,
                CommitCause::Sync => wire::CommitCause::Sync,
                CommitCause::Revoke => wire::CommitCause::Revoke,
            }
            .into(),
            ..wire::CommitOffsetsRequest::default()
        })
    }
}

/// Returns a consumer's initial commit sequence, from the clock, so that a later consumer of the
/// group starts higher. If its clock lags, the cluster responds with the sequence to exceed.
pub(crate) fn first_sequence(client: &Client) -> i64 {
    client.config().clock.now_ms().max(1).saturating_mul(1 << 20)
}

/// Builds a UUID from bytes of the client's random number generator.
pub(crate) fn member_id(random: [u8; 16]) -> String {
    uuid::Builder::from_random_bytes(random).into_uuid().to_string()
}
