//! Read-only queries of the catalog.

use waymark_proto::ids::{ClusterId, ShardId, TopicId};

use super::{Catalog, Pool, TopicEntry};
use crate::access::AccessState;
use crate::command::{NodeEntry, ShardEntry};
use crate::feature::Features;
use crate::group_slot::{GROUP_SLOTS, group_slot, scattered};
use crate::schemas::SchemaRegistry;
use crate::standby::Pairing;
use crate::tiering::BucketClaim;

impl Catalog {
    /// The cluster; `None` until it is bootstrapped.
    #[must_use]
    pub fn cluster(&self) -> Option<ClusterId> {
        self.bootstrap.map(|bootstrap| bootstrap.cluster)
    }

    /// Returns the version, which increases with each change that is visible in metadata.
    #[must_use]
    pub fn metadata_version(&self) -> u64 {
        self.metadata_version
    }

    /// The features whose entries nodes may write.
    #[must_use]
    pub fn features(&self) -> Features {
        self.features
    }

    /// The ACLs, users and quotas, and the history of changes.
    #[must_use]
    pub fn access(&self) -> &AccessState {
        &self.access
    }

    /// The schemas and their subjects.
    #[must_use]
    pub fn schemas(&self) -> &SchemaRegistry {
        &self.schemas
    }

    /// The cluster's role in its pair, and the reports of mirrors.
    #[must_use]
    pub fn pairing(&self) -> &Pairing {
        &self.pairing
    }

    /// The cluster's claim on its bucket.
    #[must_use]
    pub fn bucket_claim(&self) -> BucketClaim {
        self.bucket_claim
    }

    /// The nodes by id, without the removed ones.
    pub fn nodes(&self) -> impl Iterator<Item = &NodeEntry> {
        self.nodes.values()
    }

    /// The shards of all pools, by id; shard 0 is not among them.
    pub fn shards(&self) -> impl Iterator<Item = &ShardEntry> {
        self.shards.values()
    }

    /// One shard of a pool.
    #[must_use]
    pub fn shard(&self, shard: ShardId) -> Option<&ShardEntry> {
        self.shards.get(&shard)
    }

    /// Whether the cluster has its first shards: with them its bootstrap is complete.
    #[must_use]
    pub fn has_pools(&self) -> bool {
        !self.pools.is_empty()
    }

    /// The pool of a replication factor.
    #[must_use]
    pub fn pool(&self, replication: u32) -> Option<&Pool> {
        self.pools.get(&replication)
    }

    /// The shard that serves a slot; `None` until there is a pool.
    #[must_use]
    pub fn slot_shard(&self, slot: u16) -> Option<ShardId> {
        let slot = slot % GROUP_SLOTS;
        let position = if self.scatters_slots { scattered(slot) } else { slot };
        let index = usize::from(position).checked_rem(self.slot_shards.len())?;
        self.slot_shards.get(index).copied()
    }

    /// The shard that serves a group; `None` until there is a pool.
    #[must_use]
    pub fn group_shard(&self, group: &str) -> Option<ShardId> {
        self.slot_shard(group_slot(group))
    }

    /// One topic, also while it is being deleted.
    #[must_use]
    pub fn topic(&self, topic: TopicId) -> Option<&TopicEntry> {
        self.topics.get(&topic)
    }

    /// The topic that has this name now.
    #[must_use]
    pub fn topic_named(&self, name: &str) -> Option<&TopicEntry> {
        self.topics.get(self.names.get(name)?)
    }

    /// Topics in the order of their names, without those being deleted.
    pub fn topics(&self) -> impl Iterator<Item = &TopicEntry> {
        self.topics_from("")
    }

    /// Like [`Catalog::topics`], but starts at `name`, for pagination.
    pub fn topics_from(&self, name: &str) -> impl Iterator<Item = &TopicEntry> {
        self.names.range(name.to_owned()..).filter_map(|(_, id)| self.topics.get(id))
    }
}
