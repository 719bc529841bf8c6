//! Loads the groups that entries and requests need, and evicts idle ones after each checkpoint
//! (S40). A group is evicted only once a durable checkpoint has its rows, so it can always be read
//! again: from the tables, or else from that checkpoint.

use std::io;
use std::sync::atomic::Ordering;

use tokio::task::yield_now;
use tokio::time::{Duration, sleep};
use waymark_macros::boxed;
use waymark_node_base::coverage_marks::mark;
use waymark_node_state::groups::GroupView;
use waymark_node_state::rows::UnpackedGroup;
use waymark_node_state::{NotApplied, NotLoaded, Reply, ShardState};
use waymark_node_storage::shard_store::StoreError;

use super::replica_state::{CHECKPOINT_GROUPS, ReplicaState, until_read};
use super::types::Entry;

/// Apply may continue after so many groups were evicted.
const EVICTED_AT_ONCE: usize = 64;
/// The pause after an entry that outruns eviction. Apply never waits for the checkpoint itself,
/// which may fail for as long as the disk is full.
const CROWDED_PAUSE: Duration = Duration::from_millis(1);

impl ReplicaState {
    /// Applies an entry, after loading the groups that it needs. An error stops the replica.
    pub(super) async fn load_and_apply(&self, entry: &Entry) -> io::Result<Reply> {
        let (before, mut loaded) = (self.loaded_groups.load(Ordering::Relaxed), Vec::new());
        loop {
            let missing = match self.apply(entry, std::mem::take(&mut loaded)) {
                Ok(reply) if self.outruns_eviction(before) => {
                    Box::pin(sleep(CROWDED_PAUSE)).await;
                    return Ok(reply);
                }
                Ok(reply) => return Ok(reply),
                Err(NotApplied::NotLoaded(missing)) => missing,
                Err(NotApplied::Later(later)) => {
                    let _first = self.later_entry.set(later.clone());
                    return Err(io::Error::other(later));
                }
            };
            for group in &missing {
                let read = Box::pin(until_read(|| self.read_evicted(group))).await;
                loaded.extend(read.map_err(io::Error::other)?);
            }
        }
    }

    /// Returns whether the last entry has added a group to far more than a checkpoint should leave.
    /// A replica that catches up applies entries much faster than checkpoints can evict groups.
    fn outruns_eviction(&self, loaded_before: usize) -> bool {
        let loaded = self.loaded_groups.load(Ordering::Relaxed);
        let most = self.kept_groups.load(Ordering::Relaxed) + 2 * CHECKPOINT_GROUPS;
        loaded > loaded_before.max(most) && self.store.may_pack_groups()
    }

    /// Shows the state together with one group, which is read for this call if it is evicted.
    pub(crate) async fn read_group<T>(
        &self,
        name: &str,
        look: impl FnOnce(&ShardState, Option<GroupView<'_>>) -> T,
    ) -> Result<T, StoreError> {
        let mut read: Option<UnpackedGroup> = None;
        loop {
            let evicted = {
                let state = &self.read().state;
                match (state.loaded_group(name), &read) {
                    (Ok(group), _) => return Ok(look(state, group)),
                    (Err(evicted), Some(read)) if read.is(&evicted) => {
                        return Ok(look(state, Some(read.view())));
                    }
                    (Err(evicted), _) => evicted,
                }
            };
            read = match Box::pin(self.store.try_read_group_in_turn(&evicted)).await {
                None => self.read_from_checkpoint(&evicted).await?,
                found => found,
            };
        }
    }

    /// Reads an evicted group for an entry, which waits for no request. Returns `None` if the group
    /// has been loaded or has changed meanwhile.
    #[boxed]
    async fn read_evicted(&self, group: &NotLoaded) -> Result<Option<UnpackedGroup>, StoreError> {
        match self.store.try_read_group(group).await {
            None => self.read_from_checkpoint(group).await,
            found => Ok(found),
        }
    }

    #[boxed]
    async fn read_from_checkpoint(
        &self,
        group: &NotLoaded,
    ) -> Result<Option<UnpackedGroup>, StoreError> {
        // A checkpoint or an install may be replacing the rows. Afterwards they fit the summaries.
        let _turn = self.writing.lock().await;
        if self.read().state.not_loaded(&group.name).as_ref() != Some(group) {
            return Ok(None);
        }
        self.store.group_in_checkpoint(group).await.map(Some)
    }

    /// Copies some more groups to the tables, after a start or an install.
    pub(crate) async fn fill_table(&self) {
        let _turn = self.writing.lock().await;
        if let Err(error) = self.store.fill_table().await {
            tracing::debug!(shard = %self.shard, %error, "cannot copy groups to the offsets table");
        }
    }

    /// Evicts the groups for which the cache has no room. The caller holds `writing`, and has just
    /// written a checkpoint of all drained rows.
    pub(super) async fn evict_idle_groups(&self) {
        let most_bytes = self.store.group_cache_bytes();
        let surplus = self.read().state.surplus_groups(most_bytes);
        for (number, names) in surplus.chunks(EVICTED_AT_ONCE).enumerate() {
            if number > 0 {
                yield_now().await;
            }
            let state = &mut self.change().state;
            if names.iter().filter(|name| state.evict_group(name)).count() > 0 {
                mark!("group-evicted");
            }
        }
        let loaded = self.read().state.loaded_group_count();
        self.checkpoint_at_groups.store(loaded + CHECKPOINT_GROUPS, Ordering::Relaxed);
        // Groups that are only waiting for the next checkpoint do not count as kept.
        let changed = self.read().state.changed_groups().len();
        self.kept_groups.store(loaded.saturating_sub(changed), Ordering::Relaxed);
    }
}
