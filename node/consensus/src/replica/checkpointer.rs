//! Checkpoints a replica and purges its log below the checkpoint (S6). Triggered by applied bytes
//! or entries, by time, by a sync that it can share, or when the journal has grown and this replica
//! pins its oldest file. In between, it has the offsets table filled. Never touches files itself.

use std::collections::VecDeque;
use std::sync::atomic::Ordering;

use openraft::async_runtime::WatchReceiver;
use tokio::sync::Notify;
use tokio::time::{Duration, Instant, sleep, sleep_until, timeout};
use waymark_node_base::coverage_marks::mark;
use waymark_node_config::ConsensusSection;
use waymark_proto::ids::ShardId;

use super::shard::Shard;
use crate::raft::replica_state::CHECKPOINT_ENTRIES;
use crate::raft::snapshot::CheckpointError;

/// Timeout for announcing a checkpoint to openraft, which normally takes milliseconds. A missed
/// purge is covered by the next one.
const ANNOUNCE_PATIENCE: Duration = Duration::from_secs(5);
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// The pause between two steps of filling the offsets table, which is never urgent.
const FILL_PAUSE: Duration = Duration::from_secs(1);
/// `catchup_log_bytes` keeps one entry for so many bytes. Its default would otherwise keep a
/// million offset commits for each shard, in 100 MB of memory.
const BYTES_PER_KEPT_ENTRY: u64 = 4 << 10;

/// Why a replica can write no further checkpoint.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CheckpointerStopped {
    #[error("shard {0}: segments cannot be synced")]
    Unsynced(ShardId),
    #[error("shard {0}: {1}")]
    Failed(ShardId, CheckpointError),
    /// Only this replica has to stop.
    #[error(transparent)]
    Damaged(CheckpointError),
}

/// A checkpoint's position: its index, the bytes applied up to it, and its time.
struct Mark {
    index: u64,
    bytes: u64,
    at: Instant,
}

/// Checkpoints that the log still reaches back to.
struct Marks {
    catchup_log_bytes: u64,
    catchup_log_time: Duration,
    /// Oldest first.
    marks: VecDeque<Mark>,
}

impl Marks {
    /// Returns the newest checkpoint up to which the log may be purged. Keeps all entries after any
    /// manifest that is being pulled, and `catchup_log_bytes`. If the log pins a full journal file,
    /// those bytes expire: in an idle shard they would keep the space of removed records for ever
    /// (S7).
    fn purgeable(&mut self, bytes: u64, pulled: Option<u64>, pins_file: bool) -> Option<u64> {
        let newest = self.marks.back()?.index;
        let kept_entries = CHECKPOINT_ENTRIES.max(self.catchup_log_bytes / BYTES_PER_KEPT_ENTRY);
        let may_go = |mark: &Mark| {
            let is_beyond = mark.bytes.saturating_add(self.catchup_log_bytes) <= bytes
                || mark.index + kept_entries <= newest;
            let is_expired = pins_file && mark.at.elapsed() >= self.catchup_log_time;
            (is_beyond || is_expired) && pulled.is_none_or(|pin| mark.index <= pin)
        };
        let mut upto = None;
        while self.marks.front().is_some_and(may_go) {
            upto = self.marks.pop_front().map(|mark| mark.index);
        }
        upto
    }
}

/// The most bytes and time between two checkpoints.
struct Period {
    bytes: u64,
    time: Duration,
}

impl Period {
    /// Whether half of the bytes have been applied, or half of the time until `due` has passed.
    fn is_half_over(&self, applied: u64, due: Instant) -> bool {
        applied >= self.bytes / 2 || due <= Instant::now() + self.time / 2
    }
}

/// Checkpoints one replica until it ends.
pub(crate) struct Checkpointer {
    shard: Shard,
    period: Period,
    marks: Marks,
    last: Option<u64>,
    last_bytes: u64,
    /// Whether the last attempt failed. The failure has been logged.
    is_failing: bool,
}

impl Checkpointer {
    pub(crate) fn new(shard: Shard, settings: &ConsensusSection) -> Self {
        let last = shard.store().checkpoint().map(|checkpoint| checkpoint.applied.index);
        let mut marks = VecDeque::new();
        marks.extend(last.map(|index| Mark { index, bytes: 0, at: Instant::now() }));
        Self {
            shard,
            period: Period {
                bytes: settings.checkpoint_bytes.0.max(1),
                time: settings.checkpoint_interval,
            },
            marks: Marks {
                catchup_log_bytes: settings.catchup_log_bytes.0,
                catchup_log_time: settings.catchup_log_time,
                marks,
            },
            last,
            last_bytes: 0,
            is_failing: false,
        }
    }

    /// Runs until no further checkpoint is possible, and returns the reason. The node must then
    /// stop, or the journal would fill the disk (S4). `urged` signals that the journal needs this
    /// replica's oldest entries purged.
    pub(crate) async fn run(mut self, urged: &Notify) -> CheckpointerStopped {
        let mut due = Instant::now() + self.period.time;
        let mut fill_due = Instant::now() + FILL_PAUSE;
        loop {
            let applied = &self.shard.core.applied;
            let give_all_up = tokio::select! {
                () = applied.until_applied_bytes(self.last_bytes + self.period.bytes) => false,
                () = applied.checkpoint_due.notified() => false,
                () = sleep_until(due) => false,
                () = self.until_worth_sharing(due) => false,
                () = urged.notified() => true,
                () = sleep_until(fill_due), if self.shard.store().has_unfilled_table() => {
                    applied.fill_table().await;
                    fill_due = Instant::now() + FILL_PAUSE;
                    continue;
                }
                () = self.shard.store().until_sync_fails() => {
                    return CheckpointerStopped::Unsynced(self.shard.id());
                }
            };
            due = Instant::now() + self.period.time;
            self.shard.store().notice_emptied_table();
            let is_current = self.shard.applied_index() == self.last && !applied.must_rewrite();
            if is_current && !give_all_up && !self.is_failing {
                self.purge_idle_log().await;
                continue;
            }
            let done = self.checkpoint(give_all_up).await;
            let was_failing = std::mem::replace(&mut self.is_failing, done.is_err());
            match done {
                Ok(()) if was_failing => {
                    tracing::info!(shard = %self.shard.id(), "checkpoints can be written again");
                }
                Ok(()) => {}
                Err(error @ CheckpointError::Unrepairable(_)) => {
                    return CheckpointerStopped::Damaged(error);
                }
                Err(error) => {
                    // Log only once: on a full disk, this fails every second.
                    if !was_failing {
                        tracing::error!(shard = %self.shard.id(), %error, "checkpoint failed, the previous one stays valid");
                    }
                    if self.shard.store().sync_failed() {
                        return CheckpointerStopped::Failed(self.shard.id(), error);
                    }
                    sleep(RETRY_PAUSE).await;
                }
            }
        }
    }

    /// Resolves when this replica can share another one's sync, and is halfway to its checkpoint.
    async fn until_worth_sharing(&self, due: Instant) {
        loop {
            self.shard.store().until_sync_can_be_shared().await;
            let bytes = self.shard.core.applied.applied_bytes.load(Ordering::Relaxed);
            if self.period.is_half_over(bytes.saturating_sub(self.last_bytes), due) {
                return;
            }
        }
    }

    async fn checkpoint(&mut self, give_all_up: bool) -> Result<(), CheckpointError> {
        let applied = &self.shard.core.applied;
        if self.shard.applied_index().is_none() {
            return Ok(());
        }
        let bytes = applied.applied_bytes.load(Ordering::Relaxed);
        let started = Instant::now();
        let checkpoint = applied.checkpoint().await?;
        let index = checkpoint.applied.index;
        tracing::debug!(
            shard = %self.shard.id(), index, micros = started.elapsed().as_micros(), "wrote a checkpoint"
        );
        mark!("checkpoint");
        if self.last != Some(index) {
            self.marks.marks.push_back(Mark { index, bytes, at: Instant::now() });
        }
        (self.last, self.last_bytes) = (Some(index), bytes);
        let upto = if give_all_up { Some(index) } else { self.purgeable() };
        self.announce(index, upto).await;
        Ok(())
    }

    /// Purges the entries that have expired since the last checkpoint.
    async fn purge_idle_log(&mut self) {
        if let (Some(last), Some(upto)) = (self.last, self.purgeable()) {
            mark!("idle-log-purged");
            self.announce(last, Some(upto)).await;
        }
    }

    fn purgeable(&mut self) -> Option<u64> {
        let core = &self.shard.core;
        let pins_file = core.applied.journal.shard(core.applied.key()).pins_full_file();
        self.marks.purgeable(self.last_bytes, core.log_pins.lowest(), pins_file)
    }

    /// Announces the checkpoint to openraft, and only then triggers the purge.
    async fn announce(&self, index: u64, purge_upto: Option<u64>) {
        let core = &self.shard.core;
        core.applied.unannounced.store(true, Ordering::SeqCst);
        let known = async {
            core.raft.trigger().snapshot().await.ok()?;
            let mut metrics = core.raft.metrics();
            while metrics.borrow_watched().snapshot.is_none_or(|id| id.index < index) {
                metrics.changed().await.ok()?;
            }
            core.raft.trigger().purge_log(purge_upto?).await.ok()
        };
        let _ = timeout(ANNOUNCE_PATIENCE, known).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEPT_TIME: Duration = Duration::from_secs(300);

    /// A checkpoint every 100 bytes, and 150 bytes kept.
    fn marks() -> Marks {
        let mark = |n: u64| Mark { index: n * 10, bytes: n * 100, at: Instant::now() };
        Marks {
            catchup_log_bytes: 150,
            catchup_log_time: KEPT_TIME,
            marks: (0..=5).map(mark).collect(),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_replica_joins_a_sync_only_from_halfway_to_its_own_checkpoint() {
        let period = Period { bytes: 100, time: Duration::from_secs(60) };
        let joins = |(applied, seconds_left)| {
            period.is_half_over(applied, Instant::now() + Duration::from_secs(seconds_left))
        };
        assert_eq!([(49, 31), (50, 60), (0, 30)].map(joins), [false, true, true]);
    }

    fn purged_at(bytes: u64, pulled: Option<u64>) -> Option<u64> {
        marks().purgeable(bytes, pulled, true)
    }

    async fn purged_once_expired(pulled: Option<u64>, pins_file: bool) -> Option<u64> {
        let mut marks = marks();
        sleep(KEPT_TIME).await;
        marks.purgeable(550, pulled, pins_file)
    }

    #[tokio::test(start_paused = true)]
    async fn the_margin_expires_if_it_keeps_a_journal_file_but_never_under_a_pull() {
        assert_eq!(purged_once_expired(None, true).await, Some(50));
        assert_eq!(purged_once_expired(None, false).await, Some(40));
        assert_eq!(purged_once_expired(Some(20), true).await, Some(20));
    }

    #[test]
    fn the_log_keeps_a_margin_and_whatever_follows_a_manifest_that_is_pulled() {
        assert_eq!(purged_at(100, None), None);
        assert_eq!(purged_at(550, None), Some(40));
        assert_eq!(purged_at(550, Some(20)), Some(20));
        assert_eq!(purged_at(550, Some(25)), Some(20));
        assert_eq!(purged_at(550, Some(70)), Some(40));
    }

    #[test]
    fn the_margin_keeps_a_bounded_number_of_small_entries() {
        let purged = |mebibytes: u64, pulled| {
            let mark = |n| Mark { index: n * 10_000, bytes: n, at: Instant::now() };
            let (catchup_log_bytes, small) = (mebibytes << 20, (0..=9).map(mark).collect());
            Marks { catchup_log_bytes, marks: small, ..marks() }.purgeable(9, pulled, false)
        };
        assert_eq!(purged(1, None), Some(70_000));
        assert_eq!(purged(64, None), Some(70_000));
        assert_eq!(purged(256, None), Some(20_000));
        assert_eq!(purged(64, Some(15_000)), Some(10_000));
    }
}
