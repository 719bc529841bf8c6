//! Reads a replica's groups, whether they are in memory or only in the offsets table (S40).

use waymark_node_state::ShardState;
use waymark_node_state::groups::GroupView;
use waymark_node_storage::shard_store::StoreError;

use super::shard::Shard;

impl Shard {
    /// Like [`Self::read`], with any group, or `None` if it does not exist. An evicted group is
    /// read from the offsets table for this one call, so that reads displace no group from memory.
    ///
    /// # Errors
    /// If the group is evicted and cannot be read.
    pub async fn read_group<T>(
        &self,
        name: &str,
        look: impl FnOnce(&ShardState, Option<GroupView<'_>>) -> T,
    ) -> Result<T, StoreError> {
        self.core.applied.read_group(name, look).await
    }
}
