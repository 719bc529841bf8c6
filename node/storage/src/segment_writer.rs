//! The node's background task that writes and syncs segments after apply, a short run at a time,
//! ahead of the checkpoint. Never decides a checkpoint's content, and keeps neither a replica nor
//! the disk alive.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;
use tokio::time::{Duration, Instant, sleep_until, timeout};
use tokio_util::sync::CancellationToken;
use waymark_proto::ids::ReplicaKey;

use super::segment::{Reclaimer, ReplicaStore, StoreContext, WritePass};

/// Interval between checks of free space, and between reclaim passes while it is low.
const LOW_DISK_PAUSE: Duration = Duration::from_secs(10);
/// A sweep waits for one `segment_write_after` for each so many segments that it has to write, so
/// that the writes of a second do not grow with the partitions.
const SEGMENTS_PER_INTERVAL: usize = 250;

/// Replicas that are open. A clone is the same list.
#[derive(Debug, Clone, Default)]
pub(super) struct OpenReplicas(Arc<Mutex<Vec<Weak<ReplicaStore>>>>);

impl OpenReplicas {
    fn lock(&self) -> MutexGuard<'_, Vec<Weak<ReplicaStore>>> {
        self.0.lock()
    }

    pub(super) fn add(&self, replica: &Arc<ReplicaStore>) {
        self.lock().push(Arc::downgrade(replica));
    }

    /// Ends all instances of this replica's store that are still referenced.
    pub(super) async fn end(&self, key: ReplicaKey) {
        for replica in self.alive().into_iter().filter(|replica| replica.key == key) {
            replica.end().await;
        }
    }

    /// Returns the number of unrepaired damaged ranges.
    pub(super) fn damaged(&self) -> usize {
        self.alive().iter().map(|replica| replica.damaged().len()).sum()
    }

    /// Returns weak references to the replicas that are currently open.
    pub(super) fn open_now(&self) -> Vec<Weak<ReplicaStore>> {
        self.alive().iter().map(Arc::downgrade).collect()
    }

    pub(super) fn alive(&self) -> Vec<Arc<ReplicaStore>> {
        let mut open = self.lock();
        open.retain(|replica| replica.strong_count() > 0);
        open.iter().filter_map(Weak::upgrade).collect()
    }

    /// Writes the pending frames of all replicas.
    pub(super) async fn write_all(&self, pass: WritePass) {
        for replica in self.alive() {
            write_replica(&replica, pass).await;
        }
    }

    /// Writes replicas in turn until there is room, and counts them in `turns`. Each has then
    /// collected twice as much as if all were written at once, which halves the writes. Returns
    /// whether a round of all replicas has ended.
    async fn make_room(&self, context: &StoreContext, turns: &mut usize) -> bool {
        let replicas = self.alive();
        let (first, count) = (*turns, replicas.len().max(1));
        for replica in replicas.iter().cycle().skip(first % count).take(count) {
            // While apply is blocked, do not wait for the journal's sync.
            write_replica(replica, WritePass::ALL).await;
            *turns += 1;
            if !context.is_full() {
                break;
            }
        }
        *turns / count > first / count
    }

    /// Syncs long runs, one at a time, so that the journal's syncs get their turn.
    async fn sync_long_runs(&self) {
        for replica in self.alive() {
            if let Err(error) = replica.sync_long_runs().await {
                // Nothing is lost: the journal has it all. If it was a sync that failed, the
                // checkpointers stop the node (S4).
                tracing::error!(%error, "segments cannot be synced");
            }
        }
    }

    fn waiting_segments(&self) -> usize {
        self.alive().iter().map(|replica| replica.waiting_segments()).sum()
    }
}

async fn write_replica(replica: &ReplicaStore, pass: WritePass) {
    let written = replica.write_waiting(pass).await;
    let was_refused = replica.refused.swap(written.is_err(), Ordering::Relaxed);
    match written {
        // The data stays readable from memory and is safe in the journal; the checkpoint reports
        // the error too. Log once: the write is retried many times a second.
        Err(error) if !was_refused => tracing::error!(%error, "segments cannot be written"),
        Ok(()) if was_refused => {
            tracing::info!(shard = %replica.key.shard, "segments can be written again");
        }
        _ => {}
    }
}

/// Periodically frees journal file space that no segment needs, more often while the disk is nearly
/// full. Also repeats a failed probe, whose cause may pass. Runs until `stopping` is cancelled or
/// the store is dropped.
pub(super) async fn reclaim_all(
    context: Weak<StoreContext>,
    replicas: OpenReplicas,
    stopping: CancellationToken,
) {
    let mut reclaimer = Reclaimer::default();
    let mut waited = Duration::ZERO;
    while let Some(alive) = context.upgrade() {
        if alive.probe_failed() {
            alive.probe().await;
        }
        let (settings, space) = (alive.settings.clone(), alive.disk.space().await);
        drop(alive);
        let is_low = space.is_ok_and(|space| space.free < 2 * settings.min_free_bytes.0);
        let pause = next_pause(settings.reclaim_interval, waited);
        if timeout(pause, stopping.cancelled()).await.is_ok() {
            return;
        }
        waited += pause;
        if is_low || waited >= settings.reclaim_interval {
            waited = Duration::ZERO;
            let open = replicas.alive();
            tokio::select! {
                biased;
                () = stopping.cancelled() => return,
                () = reclaimer.run_pass(&open) => {}
            }
        }
    }
}

/// Splits the reclaim interval into short pauses, because the disk may fill up during it.
fn next_pause(interval: Duration, waited: Duration) -> Duration {
    interval.saturating_sub(waited).min(LOW_DISK_PAUSE)
}

/// Writes and syncs until `stopping` is cancelled, or the store and all its replicas are dropped.
pub(super) fn behind_apply(
    context: &Arc<StoreContext>,
    replicas: OpenReplicas,
    stopping: CancellationToken,
) -> impl Future<Output = ()> + Send + use<> {
    let unsynced = Arc::clone(&context.unsynced);
    let (context, enough) = (Arc::downgrade(context), Arc::clone(&context.enough));
    async move {
        tokio::select! {
            () = write(&context, &enough, &replicas, &stopping) => {}
            () = sync(&context, &unsynced, &replicas) => {}
        }
    }
}

/// Writes pending frames: long runs immediately, the rest in a periodic sweep or to make room.
async fn write(
    context: &Weak<StoreContext>,
    enough: &Notify,
    replicas: &OpenReplicas,
    stopping: &CancellationToken,
) {
    // Since the last sweep: the intervals that have passed, and `released` as it was then.
    let (mut ticked, mut intervals, mut released) = (Instant::now(), 0, 0);
    let mut turns = 0;
    while let Some(settings) = context.upgrade().map(|context| context.settings.clone()) {
        let is_tick = tokio::select! {
            () = stopping.cancelled() => return,
            () = enough.notified() => false,
            () = sleep_until(ticked + settings.segment_write_after) => true,
        };
        let Some(context) = context.upgrade() else { return };
        // Many short runs can also reach the limit of pending bytes.
        let is_full = context.is_full();
        if is_tick || is_full {
            (ticked, intervals) = (Instant::now(), intervals + 1);
        }
        // A short run keeps the whole message that it arrived in alive, with the long runs in it.
        let kept_alive = context.released.load(Ordering::Relaxed) - released;
        let is_due = || {
            kept_alive >= settings.pending_bytes.0
                || replicas.waiting_segments() <= intervals * SEGMENTS_PER_INTERVAL
        };
        let has_swept = if is_full {
            replicas.make_room(&context, &mut turns).await
        } else if is_tick && is_due() {
            replicas.write_all(WritePass { least: 1, unsynced_too: false }).await;
            true
        } else {
            let least = settings.segment_write_bytes.0;
            replicas.write_all(WritePass { least, unsynced_too: false }).await;
            continue;
        };
        if has_swept {
            (intervals, released) = (0, context.released.load(Ordering::Relaxed));
        }
        context.unsynced.notify_one();
    }
}

/// Syncs long runs and writes short ones back, in a loop. Cancelled when the write loop returns.
async fn sync(context: &Weak<StoreContext>, unsynced: &Notify, replicas: &OpenReplicas) {
    loop {
        unsynced.notified().await;
        replicas.sync_long_runs().await;
        let Some(context) = context.upgrade() else { return };
        if let Err(error) = context.write_back_ahead().await {
            tracing::error!(%error, "segments cannot be synced");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_reclaim_interval_is_split_into_short_pauses_and_ends_on_time() {
        let secs = Duration::from_secs;
        assert_eq!(next_pause(secs(305), Duration::ZERO), LOW_DISK_PAUSE);
        assert_eq!(next_pause(secs(305), secs(301)), secs(4));
    }
}
