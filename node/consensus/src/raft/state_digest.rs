//! Digest of a replica's state at one entry. Covers all table rows, including groups, committed
//! offsets and the catalog. Replicas with different digests have applied some entry differently.
//! Apply continues while the digest is computed.

use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::task::yield_now;
use waymark_node_state::{Row, ShardState};
use waymark_node_storage::digest::Digest;

/// Other tasks may run after so many summaries.
const SUMMARIES_AT_ONCE: usize = 1_024;

/// A waiter for the state at an entry that is not applied yet. A new waiter replaces the previous
/// one.
#[derive(Debug)]
pub(crate) struct AwaitedState {
    index: AtomicU64,
    waiter: Mutex<Option<oneshot::Sender<ShardState>>>,
}

impl Default for AwaitedState {
    fn default() -> Self {
        Self { index: AtomicU64::new(u64::MAX), waiter: Mutex::default() }
    }
}

impl AwaitedState {
    /// Registers a waiter. The caller holds the state lock, so the entry is not applied meanwhile.
    pub(super) fn begin(&self, index: u64) -> oneshot::Receiver<ShardState> {
        let (tell, reported) = oneshot::channel();
        let mut waiter = self.waiter.lock();
        *waiter = Some(tell);
        self.index.store(index, Ordering::Relaxed);
        reported
    }

    /// Reports that everything up to `index` is applied. Installing a manifest may skip past the
    /// awaited index.
    pub(crate) fn reached(&self, index: u64, state: &ShardState) {
        if index < self.index.load(Ordering::Relaxed) {
            return;
        }
        let mut waiter = self.waiter.lock();
        let awaited = self.index.swap(u64::MAX, Ordering::Relaxed);
        if let Some(waiter) = waiter.take()
            && awaited == index
        {
            drop(waiter.send(state.clone()));
        }
    }
}

/// Until groups may be packed, the digest is the one that earlier releases compute. Afterwards a
/// group counts by its summary, which has the checksum of its content, so none has to be loaded.
pub(super) async fn digest_of(mut state: ShardState, is_packed: bool) -> [u8; 16] {
    let mut digest = Digest::default();
    if is_packed || state.packs_groups() {
        state.pack_groups();
        state.drain_rows();
        for (number, (name, summary)) in state.group_summaries(None).enumerate() {
            add(&mut digest, summary.row(name));
            if number % SUMMARIES_AT_ONCE == 0 {
                yield_now().await;
            }
        }
    }
    for part in state.into_rows() {
        part.into_iter().for_each(|row| add(&mut digest, row));
        yield_now().await;
    }
    digest.finish()
}

fn add(digest: &mut Digest, row: Row) {
    let value = row.value.unwrap_or_default();
    digest.add(&(row.key.len() as u64).to_be_bytes());
    digest.add(&row.key);
    digest.add(&(value.len() as u64).to_be_bytes());
    digest.add(&value);
}

#[cfg(test)]
mod tests {
    use waymark_proto::ids::ShardId;

    use super::*;

    #[tokio::test]
    async fn who_waits_for_an_entry_gets_the_state_as_of_it_or_nothing() {
        let (awaited, state) = (AwaitedState::default(), ShardState::new(ShardId(3)));
        let reported = awaited.begin(7);
        awaited.reached(6, &state);
        awaited.reached(7, &state);
        assert_eq!(reported.await, Ok(state.clone()));
        let reported = awaited.begin(9);
        awaited.reached(12, &state);
        assert!(reported.await.is_err(), "a manifest has gone past it");
    }
}
