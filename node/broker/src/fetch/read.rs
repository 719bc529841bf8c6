//! Serves a read from the local replica, and wakes a reader that waits for new records.

use std::sync::Arc;

use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::time::{Instant, timeout};
use waymark_node_base::mutants;
use waymark_node_consensus::Shard;
use waymark_node_storage::shard_store::StoreError;
use waymark_proto::failure::{FailureCode, Result};
use waymark_proto::ids::TopicPartition;

use super::LogReader;
use super::committed_reads::nothing_at;
use super::read_position::{check_read, is_mirror};
use crate::core::FetchWait;
use crate::logs::{Batches, ReadAt, Watermarks};
use crate::refusal::{out_of_range, unfollowed, unread};

/// Returns whether a later leader may have removed both a value that this replica still has and
/// its tombstone, so that a reader would never learn of the deletion (G9).
fn may_have_deleted_keys(shard: &Shard, at: TopicPartition) -> bool {
    shard.read(|state| state.partition(at).is_some_and(|view| view.compaction.is_some()))
        && !mutants::planted!("unfollowed-serves-compacted")
}

impl LogReader {
    /// Reads as a follower in the reader's rack, or else as the leader.
    pub(crate) async fn read(&self, at: &ReadAt) -> Result<Batches> {
        let began = Instant::now();
        let read = match self.read_as_follower(at).await {
            Some(read) => read,
            None => match self.read_here(at).await {
                Err(failure) => Err(self.core.redirect_after_switch(at.at, failure).await),
                read => read,
            },
        };
        self.core.count_read(at, &read, began.elapsed());
        read
    }

    /// Reads from the local replica, if it leads.
    async fn read_here(&self, at: &ReadAt) -> Result<Batches> {
        let core = &self.core;
        let shard = core.serving_known(at.at).await?;
        let seen = check_read(core, &shard, at);
        // The caller may be ahead of a deposed leader, so confirm the leadership before rejecting
        // its position.
        let is_final = match &seen {
            Ok(marks) => at.offset <= marks.high_watermark,
            Err(failure) => failure.code != FailureCode::LogDiverged,
        };
        let marks = if is_final || mutants::planted!("stale-out-of-range") {
            seen?
        } else {
            core.confirm_leader(&shard).await?;
            self.check_read_past_hidden(&shard, at).await?
        };
        let from_the_start;
        let mut at = at;
        if at.offset < marks.log_start && mutants::planted!("gone-is-skipped") {
            from_the_start = ReadAt { offset: marks.log_start, ..at.clone() };
            at = &from_the_start;
        }
        let is_beyond =
            at.offset > marks.high_watermark && !shard.read(|state| is_mirror(state, at.at));
        if at.offset < marks.log_start || is_beyond {
            return Err(out_of_range(marks.log_start, marks.high_watermark));
        }
        let is_at_end = at.offset >= marks.end_for(at.view.isolation);
        if !shard.leadership().followed && (is_at_end || may_have_deleted_keys(&shard, at.at)) {
            return Err(unfollowed());
        }
        let preferred_replica = self.preferred_replica(&shard, at);
        if is_at_end {
            return Ok(Batches { preferred_replica, ..nothing_at(at, marks) });
        }
        match self.fetch_stored(&shard, at, marks).await {
            // Compaction has removed what was the last record when the read began.
            Ok(None) if self.marks(at.at) != Some(marks) => Box::pin(self.read_here(at)).await,
            Ok(read) => {
                let mut read = read.unwrap_or_else(|| nothing_at(at, marks));
                if mutants::planted!("read-skips-records") && !read.is_at_end() {
                    read.next_offset += 1;
                }
                Ok(Batches { preferred_replica, ..read })
            }
            Err(error @ (StoreError::OutOfRange { .. } | StoreError::NoPartition(_))) => {
                // Retention may have overtaken the read, or the topic may be gone.
                let now =
                    check_read(core, &shard, &ReadAt { last_fetched_epoch: None, ..at.clone() })?;
                let passed = at.offset < now.log_start;
                Err(if passed {
                    out_of_range(now.log_start, now.high_watermark)
                } else {
                    unread(&error)
                })
            }
            Err(error @ StoreError::Bucket(_)) => {
                // A later leader may have replaced the bundle, and swept it.
                core.confirm_leader(&shard).await?;
                Err(unread(&error))
            }
            Err(error) => Err(unread(&error)),
        }
    }

    /// See [`RecordLogs::changed`](crate::logs::RecordLogs::changed).
    pub(crate) fn changed(
        self: &Arc<Self>,
        at: TopicPartition,
        seen: Watermarks,
    ) -> BoxFuture<'static, ()> {
        let reader = Arc::clone(self);
        async move {
            if let Some((download, store)) = seen.download.zip(reader.core.consensus.bundles()) {
                let _waiting = FetchWait::begin(&reader.core);
                return store.until_ended(download).await;
            }
            let Ok(shard) = reader.core.shard_of(at) else { return };
            let waiter = reader.core.notifier.wait(shard, at);
            let mut waiting = None;
            loop {
                // Register before checking, so that no later change is missed.
                let change = waiter.next();
                let led = reader.core.serving(shard).ok().map(|replica| replica.leadership());
                let same = led.is_none_or(|led| led.followed)
                    && reader.marks(at).is_some_and(|now| {
                        now.high_watermark <= seen.high_watermark
                            && now.last_stable_offset <= seen.last_stable_offset
                            && now.leader_epoch == seen.leader_epoch
                    });
                if !same {
                    return;
                }
                waiting.get_or_insert_with(|| FetchWait::begin(&reader.core));
                if led.is_some() {
                    change.await;
                } else {
                    // Each check renews a follower's lease, or notices its end.
                    let _ = timeout(reader.core.consensus.election_timeout() / 3, change).await;
                }
            }
        }
        .boxed()
    }

    /// Returns a partition's watermarks, if this node serves it.
    pub(crate) fn marks(&self, at: TopicPartition) -> Option<Watermarks> {
        let shard = self.core.shard_of(at).ok()?;
        let shard = self.core.serving(shard).ok().or_else(|| self.serving_as_follower(shard))?;
        shard.read(|state| state.partition(at).map(Watermarks::from))
    }
}
