//! Receiving: [`Consumer`] returns the records of assigned partitions in the caller's task. One
//! background task prefetches, and another commits.
//!
//! - `state` is shared by the caller and the tasks: positions, fetched bytes and pauses.
//! - `driver` keeps a cursor per partition on its leader's `stream`; `decode` turns bytes into
//!   records when asked for.
//! - `start_offsets` finds where to begin; `commit` keeps commits in order; `inputs` are the
//!   records that an atomic write commits instead.
//! - `membership` joins a group and assigns what its coordinator says; without it
//!   [`Consumer::assign`] does.
//! - `notice` defines events that are reported to the application without stopping it.
//! - `offsets` and `subscribe` are the rest of [`Consumer`]; `core` is what it shares with a
//!   rebalance listener.
//! - `share` is the consumer of share groups.

mod commit;
mod core;
mod decode;
mod driver;
#[cfg(test)]
mod fuzz;
mod inputs;
mod membership;
mod membership_status;
mod notice;
mod offsets;
mod share;
mod start_offsets;
mod state;
mod stream;
mod subscribe;
mod subscription;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::Stream;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, DropGuard};

pub use commit::CommitFuture;
pub(crate) use commit::{first_sequence, member_id};
pub(crate) use decode::Decoder;
pub(crate) use inputs::Inputs;
pub use membership::{OwnedPartition, RebalanceContext, RebalanceListener};
pub use membership_status::GroupMetadata;
pub use notice::Notice;
pub use share::{
    AcknowledgeFuture, ShareCommit, ShareConsumer, ShareRecord, UnconfirmedAcknowledgement,
};
pub use start_offsets::StartAt;
pub use subscription::Subscription;

use self::core::ConsumerCore;
use crate::client::Client;
use crate::config::{AutoCommit, CommitAfter, ConsumerConfig, OffsetReset, capped};
use crate::error::{Error, Result};
use crate::record::{ConsumerRecord, TopicPartition};
use commit::{CommitCause, Committer, OffsetsToCommit};
use driver::Driver;
use membership::Handle;
use membership_status::MembershipStatus;
use state::SharedState;

/// Reads topics together with the other members of its group ([`Self::subscribe`]), or partitions
/// of the caller's choice ([`Self::assign`]).
///
/// Records of a partition arrive in offset order; a position advances only when a record is
/// returned. All waiting methods are cancel safe: the next call returns the records that a
/// cancelled call did not. Share the consumer by reference or `Arc`; several tasks may receive, and
/// each record goes to one of them.
///
/// With a `group.id`, reading starts at the committed offsets. Commit after processing for
/// at-least-once delivery, or before it for at-most-once.
///
/// # Finished records
///
/// Polling again, or closing, marks all previously returned records as finished. Automatic commits
/// cover them, and a reassigned partition is handed over after them, so planned membership changes
/// repeat no record. An application that processes records in several tasks, or buffers them,
/// should set `enable_auto_commit(false)` and commit processed records itself, at the latest in
/// [`RebalanceListener::revoked`]. If processing fails halfway, drop the consumer instead of
/// closing it.
///
/// ```no_run
/// # use waymark_client_core as waymark_client;
/// # async fn example(client: waymark_client::Client) -> waymark_client::Result<()> {
/// use waymark_client::{ConsumerConfig, OffsetReset};
/// let config = ConsumerConfig::default().group_id("billing").auto_offset_reset(OffsetReset::Earliest);
/// let consumer = client.consumer(config.enable_auto_commit(false))?;
/// consumer.subscribe(["orders"]).await?;
/// loop {
///     let record = consumer.recv().await?;
///     println!("{}/{} {}: {:?}", record.topic, record.partition, record.offset, record.value);
///     consumer.commit_async();
/// }
/// # }
/// ```
#[derive(Debug)]
pub struct Consumer {
    core: ConsumerCore,
    /// Held while the application joins or leaves; `None`: not subscribed.
    membership: tokio::sync::Mutex<Option<Handle>>,
    /// Records finished since the last commit triggered by `CommitAfter::EveryN`.
    uncommitted: AtomicU64,
    stop: CancellationToken,
    _stop: DropGuard,
}

/// The capacity of the channel from the streams to the driver. Credit bounds the bytes in it.
const EVENTS: usize = 256;

impl Client {
    /// Creates a consumer, which reads nothing until partitions are assigned. Must be called within
    /// a tokio runtime.
    ///
    /// # Errors
    /// When the configuration is invalid.
    pub fn consumer(&self, config: ConsumerConfig) -> Result<Consumer> {
        Consumer::start(self.clone(), config)
    }
}

impl Consumer {
    fn start(client: Client, config: ConsumerConfig) -> Result<Self> {
        config.validate()?;
        let shared = SharedState::new(config.check_crcs);
        let stop = CancellationToken::new();
        let (events, receiver) = mpsc::channel(EVENTS);
        let member_status = Arc::new(MembershipStatus::default());
        let driver = Driver::new(
            client.clone(),
            config.clone(),
            Arc::clone(&shared),
            Arc::clone(&member_status),
            stop.clone(),
            events,
        );
        tokio::spawn(driver.run(receiver));
        let (state, status) = (Arc::clone(&shared), Arc::clone(&member_status));
        let committer = Committer::start(&client, &config, state, status, stop.clone());
        let core =
            ConsumerCore { client, config: Arc::new(config), shared, member_status, committer };
        let (membership, uncommitted) = (tokio::sync::Mutex::default(), AtomicU64::new(0));
        let guard = stop.clone().drop_guard();
        Ok(Self { core, membership, uncommitted, stop, _stop: guard })
    }

    /// Replaces the assignment. A partition that is already assigned keeps its position; a new one
    /// starts at the group's committed offset, or according to `auto.offset.reset`.
    ///
    /// # Errors
    /// When a partition does not exist or the lookup of its start offset times out;
    /// [`Error::NoOffset`] if the reset policy is `none`; [`Error::SubscriptionConflict`] while
    /// subscribed. On error, the assignment is unchanged.
    pub async fn assign<P: Into<TopicPartition>>(
        &self,
        partitions: impl IntoIterator<Item = P>,
    ) -> Result<()> {
        self.assign_from(partitions, StartAt::Committed).await
    }

    /// As [`Self::assign`], but new partitions begin at `start`.
    ///
    /// # Errors
    /// As [`Self::assign`].
    pub async fn assign_from<P: Into<TopicPartition>>(
        &self,
        partitions: impl IntoIterator<Item = P>,
        start: StartAt,
    ) -> Result<()> {
        self.assigned_by_hand()?;
        let mut assignment = Vec::new();
        let mut fresh = Vec::new();
        for at in partitions.into_iter().map(Into::into) {
            let topic_id = start_offsets::topic_id(&self.core.client, &at).await?;
            if self.core.shared.lock().slot(&at).is_ok_and(|slot| slot.topic_id == topic_id) {
                assignment.push((at, topic_id, None));
            } else {
                fresh.push(at.clone());
                assignment.push((at, topic_id, Some(0)));
            }
        }
        let (client, config) = (&self.core.client, &self.core.config);
        let starts = start_offsets::resolve(client, config, &fresh, start).await?;
        for (at, _, offset) in assignment.iter_mut().filter(|(_, _, offset)| offset.is_some()) {
            *offset = starts.get(at).copied();
        }
        let uncommitted = self.starts_to_commit(start, starts).await?;
        self.assigned_by_hand()?;
        let mut state = self.core.shared.lock();
        state.assign(assignment);
        if !uncommitted.is_empty() {
            // Under the lock, so that it cannot overtake a commit of the first records.
            let topics = commit::SourceTopics::of(&state, &uncommitted);
            drop(self.core.committer.submit_from(topics, uncommitted, CommitCause::Auto));
        }
        if let StartAt::Offset(offset) = start {
            for at in &fresh {
                state.seek(at, offset)?;
            }
        }
        drop(state);
        self.core.shared.changed.notify_one();
        Ok(())
    }

    /// Returns the start offsets that `latest` chose, if commits are automatic. Without a commit, a
    /// restart before the first record would begin at a later end and skip records.
    async fn starts_to_commit(
        &self,
        start: StartAt,
        starts: BTreeMap<TopicPartition, i64>,
    ) -> Result<OffsetsToCommit> {
        let config = &self.core.config;
        let commits = config.group_id.is_some() && config.auto_commit != AutoCommit::Disabled;
        let latest = start == StartAt::Committed && config.auto_offset_reset == OffsetReset::Latest;
        if !commits || !latest || starts.is_empty() {
            return Ok(OffsetsToCommit::new());
        }
        let known = self.core.committed(starts.keys().cloned().collect()).await?;
        let new = starts.into_iter().filter(|(at, _)| !known.contains_key(at));
        Ok(new.map(|(at, offset)| (at, offset.into())).collect())
    }

    fn assigned_by_hand(&self) -> Result<()> {
        let words = "the group assigns partitions to this consumer: unsubscribe before assigning";
        let subscribed = self.core.member_status.is_subscribed();
        if subscribed { Err(Error::SubscriptionConflict(words)) } else { Ok(()) }
    }

    /// Returns the assigned partitions.
    #[must_use]
    pub fn assignment(&self) -> Vec<TopicPartition> {
        self.core.assignment()
    }

    /// Waits for the next record.
    ///
    /// # Errors
    /// When a partition cannot be read further ([`Error::NoOffset`], corruption); other partitions
    /// continue, and this one resumes after a seek. When the last topic was deleted; while other
    /// topics remain, a [`Notice`] reports the deletion instead. Every call returns
    /// [`Error::InstanceFenced`], or any other error that has ended the membership.
    /// [`Error::Closed`] once closed.
    pub async fn recv(&self) -> Result<ConsumerRecord> {
        let mut one = Vec::with_capacity(1);
        self.receive(1, &mut one).await?;
        one.pop().ok_or(Error::Closed("the consumer"))
    }

    /// Returns up to `max.poll.records` records as soon as any is available, or none after
    /// `timeout`.
    ///
    /// # Errors
    /// As [`Self::recv`].
    pub async fn poll(&self, timeout: Duration) -> Result<Vec<ConsumerRecord>> {
        let most = self.core.config.max_poll_records;
        let mut records = Vec::new();
        let deadline = Instant::now() + capped(timeout);
        match tokio::time::timeout_at(deadline, self.receive(most, &mut records)).await {
            Ok(Err(error)) => Err(error),
            Ok(Ok(())) | Err(_) => Ok(records),
        }
    }

    /// Returns an endless stream of records. Dropping the stream loses no record.
    pub fn stream(&self) -> impl Stream<Item = Result<ConsumerRecord>> + '_ {
        futures::stream::unfold(
            self,
            |consumer| async move { Some((consumer.recv().await, consumer)) },
        )
    }

    /// Waits for records. Cancel safe: never awaits after it has taken a record.
    async fn receive(&self, most: usize, into: &mut Vec<ConsumerRecord>) -> Result<()> {
        let shared = &self.core.shared;
        let _waiting = self.begin_poll();
        loop {
            if self.stop.is_cancelled() {
                return Err(Error::Closed("the consumer"));
            }
            let (outcome, piece_ended) = {
                let mut state = shared.lock();
                (state.hand_out(most, into), state.take_piece_ended())
            };
            if piece_ended {
                self.commit_after(CommitAfter::Batch);
            }
            if outcome.is_err() || !into.is_empty() {
                // More may be left for another receiver, and the driver may have credit to return.
                shared.data.notify_one();
                shared.changed.notify_one();
                return outcome;
            }
            tokio::select! {
                () = shared.data.notified() => {}
                () = self.stop.cancelled() => {}
            }
        }
    }

    /// Starts a poll, which marks all previously returned records as finished.
    fn begin_poll(&self) -> RecordWait<'_> {
        let shared = &self.core.shared;
        let (finished, watched) = {
            let mut state = shared.lock();
            let watched = state.begin_waiting();
            (state.finish_handed(), watched)
        };
        if watched {
            shared.returned.notify_one();
        }
        if finished > 0 {
            self.commit_after(CommitAfter::Each);
            if let AutoCommit::After(every @ CommitAfter::EveryN(least)) =
                self.core.config.auto_commit
                && self.uncommitted.fetch_add(finished, Ordering::Relaxed) + finished
                    >= least.into()
            {
                self.uncommitted.store(0, Ordering::Relaxed);
                self.commit_after(every);
            }
        }
        RecordWait(shared)
    }

    /// Commits finished records asynchronously, if `occasion` is the configured trigger.
    fn commit_after(&self, occasion: CommitAfter) {
        let core = &self.core;
        if core.config.auto_commit == AutoCommit::After(occasion) && core.config.group_id.is_some()
        {
            let finished = core.shared.lock().take_finished();
            if !finished.is_empty() {
                drop(core.committer.submit(finished, CommitCause::Auto));
            }
        }
    }

    /// Closes the consumer and marks all returned records as finished (see [`Consumer`]). Commits
    /// them if commits are automatic, releases a subscription's partitions and leaves the group,
    /// all within `deadline`. A member with a `group.instance.id` keeps its partitions until its
    /// session expires, so that it can return. Dropping a consumer instead neither waits nor leaves
    /// the group.
    ///
    /// # Errors
    /// When the final commit fails or times out, or the coordinator is not notified in time. The
    /// coordinator then removes this member when its session expires.
    pub async fn close(&self, deadline: Duration) -> Result<()> {
        let within = Instant::now() + capped(deadline);
        drop(self.begin_poll());
        let outcome = match tokio::time::timeout_at(within, self.membership.lock()).await {
            Ok(mut membership) => match membership.take() {
                Some(member) => member.leave(within).await,
                None => self.last_commit(within, deadline).await,
            },
            Err(_) => Err(late(deadline)),
        };
        self.stop.cancel();
        outcome
    }

    async fn last_commit(&self, within: Instant, deadline: Duration) -> Result<()> {
        if self.core.config.group_id.is_none() {
            return Ok(());
        }
        let by_itself = self.core.config.auto_commit != AutoCommit::Disabled;
        let positions =
            if by_itself { self.core.shared.lock().positions(true) } else { BTreeMap::new() };
        let last = self.core.committer.submit(positions, CommitCause::Auto);
        tokio::time::timeout_at(within, last).await.unwrap_or_else(|_| Err(late(deadline)))
    }
}

fn late(deadline: Duration) -> Error {
    Error::Timeout { what: "closing the consumer", after: deadline, last: None, ambiguous: true }
}

/// Counts a receiver as waiting until dropped, which also covers cancellation.
struct RecordWait<'a>(&'a SharedState);

impl Drop for RecordWait<'_> {
    fn drop(&mut self) {
        self.0.lock().end_waiting();
    }
}
