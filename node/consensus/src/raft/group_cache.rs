//! Loads the groups that entries and requests need, and evicts idle ones after each checkpoint
//! (S40). A group is evicted only once a durable checkpoint has its rows, so it can always be read
//! again: from the tables, or else from that checkpoint.

use std::io;
use std::sync::atomic::Ordering;

use tokio::task::yield_now;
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

impl ReplicaState {
    /// Applies an entry, after loading the groups that it needs. An error stops the replica.
    pub(super) async fn load_and_apply(&self, entry: &Entry) -> io::Result<Reply> {
        let mut loaded = Vec::new();
        loop {
            let missing = match self.apply(entry, std::mem::take(&mut loaded)) {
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
            read = self.read_evicted(&evicted).await?;
        }
    }

    /// Reads an evicted group. Returns `None` if it has been loaded or has changed meanwhile.
    #[boxed]
    async fn read_evicted(&self, group: &NotLoaded) -> Result<Option<UnpackedGroup>, StoreError> {
        if let Some(found) = self.store.group_in_tables(group).await {
            return Ok(Some(found));
        }
        // A checkpoint or an install may be replacing the rows. Afterwards they fit the summaries.
        let _turn = self.writing.lock().await;
        if self.read().state.not_loaded(&group.name).as_ref() != Some(group) {
            return Ok(None);
        }
        self.store.group_in_checkpoint(group).await.map(Some)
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
    }
}
