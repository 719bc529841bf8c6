//! Keeps track of the offloaded offsets that cannot be read. A node's own reads find them, and the
//! partition's leader writes them into the shard's state, where they outlast a restart (S36).

use std::collections::BTreeMap;
use std::ops::Range;

use rangemap::RangeSet;
use tokio::time::Instant;
use waymark_node_base::mutants;
use waymark_node_consensus::{Note, Shard};
use waymark_node_state::tiering::{Bundle, RemoteLog, TieringEntry, TieringStep};
use waymark_node_state::{Command, Feature, InactiveFeature};
use waymark_node_storage::bucket::BucketError;
use waymark_node_storage::bucket::names::PartitionFolder;
use waymark_node_storage::bundles::{
    BundleStore, ChunkCheck, DamagedBundle, PartitionListing, SizeCheck,
};
use waymark_proto::ids::TopicPartition;
use waymark_proto::suggested_command::SuggestedCommand;

use super::Tiering;
use crate::core::{BrokerCore, PROPOSAL_TIME};

/// The most partitions that a node's report names, and the most ranges of each.
const MOST_NOTES: usize = 32;
const MOST_NAMED_RANGES: usize = 4;

/// The bundles of a partition with a replica on this node.
#[derive(Debug, Clone)]
pub(super) struct PartitionBundles<'a> {
    pub(super) core: &'a BrokerCore,
    pub(super) tiering: &'a Tiering,
    pub(super) store: &'a BundleStore,
    pub(super) shard: Shard,
    pub(super) folder: PartitionFolder,
}

impl<'a> PartitionBundles<'a> {
    /// Returns `None` if this node has no bucket, or no replica of the partition.
    pub(super) fn of(tiering: &'a Tiering, at: TopicPartition) -> Option<Self> {
        let core = &tiering.core;
        let (store, folder) = core.folder_of(at).ok()?;
        Some(Self {
            core,
            tiering,
            store,
            shard: core.consensus.shard(core.shard_of(at).ok()?)?,
            folder,
        })
    }

    /// Reads the remote log. A partition without one gives the default.
    pub(super) fn remote<T: Default>(&self, look: impl FnOnce(&RemoteLog) -> T) -> T {
        self.shard
            .read(|state| state.partition(self.folder.at)?.remote.map(look))
            .unwrap_or_default()
    }

    /// Returns whether a mirror still fills the partition, so that its source may have the records.
    pub(super) fn is_live_copy(&self) -> bool {
        let at = self.folder.at;
        let is_unpromoted = self.core.catalog(|catalog| {
            let mirror = catalog.topic(at.topic).and_then(|topic| topic.mirror.as_ref());
            mirror.is_some_and(|mirror| !mirror.is_promoted)
        });
        let has_stopped = self.shard.read(|state| state.mirror_progress(at)?.stop).is_some();
        is_unpromoted.unwrap_or(true) && !has_stopped
    }

    pub(super) fn bundles(&self) -> Vec<Bundle> {
        self.remote(|remote| remote.bundles().clone().into())
    }

    /// Returns the damage that the shard remembers or this node has met.
    pub(super) fn known_damage(&self) -> RangeSet<i64> {
        let mut damaged = self.remote(|remote| remote.damaged().clone());
        let own = met(self.core, self.store).into_iter().filter(|met| met.folder == self.folder);
        damaged.extend(own.map(|met| met.offsets));
        damaged
    }

    /// Lists the folder, and checks that it has the objects of these bundles in their sizes.
    pub(super) async fn check_sizes(
        &self,
        bundles: Vec<Bundle>,
    ) -> Result<(PartitionListing, SizeCheck), BucketError> {
        let listing = self.store.list_partition(self.folder).await?;
        let check = listing.check_sizes(bundles).await?;
        for (bundle, offsets) in &check.damaged {
            self.mark(bundle, offsets.clone(), true).await;
        }
        Ok((listing, check))
    }

    /// Reads the first few chunks with any of these offsets. Returns none if no bundle has one.
    pub(super) async fn check_chunks(
        &self,
        offsets: Range<i64>,
    ) -> Result<Vec<ChunkCheck>, BucketError> {
        let first_bundle = || {
            self.remote(|remote| {
                let start = offsets.start.max(remote.bundles().front()?.base_offset);
                remote.holding(start).filter(|_| start < offsets.end).copied()
            })
        };
        while let Some(bundle) = first_bundle() {
            let checks = self.store.check_chunks(self.folder, &bundle, offsets.clone()).await?;
            // Otherwise a sweep may have deleted its objects with good reason.
            if first_bundle().is_some_and(|now| now.generation == bundle.generation) {
                for check in &checks {
                    self.mark(&bundle, check.offsets.clone(), check.is_damaged).await;
                }
                return Ok(checks);
            }
        }
        Ok(Vec::new())
    }

    /// Writes a finding into the state, if it is new and this node leads.
    pub(super) async fn mark(&self, bundle: &Bundle, offsets: Range<i64>, is_damaged: bool) {
        let generation = bundle.generation;
        if !self.core.is_active(Feature::BundleRepair)
            || !self.shard.leadership().ready
            || mutants::planted!("damage-forgotten")
            || !self.remote(|remote| remote.takes_mark(generation, &offsets, is_damaged))
        {
            return;
        }
        if is_damaged {
            let (topic, partition) = (self.folder.at.topic, self.folder.at.partition.0);
            tracing::warn!(
                topic = self.core.topic_name(topic),
                partition,
                ?offsets,
                "offloaded records are missing or corrupt in the bucket, so consumers cannot read \
                 them: see `waymark cluster health`"
            );
        }
        let step = TieringStep::MarkDamage {
            generation,
            base_offset: offsets.start,
            next_offset: offsets.end,
            is_damaged,
        };
        let command = Command::Tiering(TieringEntry { at: self.folder.at, step });
        if let Err(error) = self.shard.propose(command, Instant::now() + PROPOSAL_TIME).await {
            tracing::debug!(%error, "cannot record the result of checking a bundle");
        }
    }
}

/// Returns the damage that this node has met in the bundles which its replicas still name.
pub(super) fn met(core: &BrokerCore, store: &BundleStore) -> Vec<DamagedBundle> {
    store.damage().retain(|DamagedBundle { folder, bundle, offsets, .. }| {
        let shard = core.shard_of(folder.at).ok().and_then(|id| core.consensus.shard(id));
        let now = shard.and_then(|shard| shard.bundle_holding(folder.at, offsets.start));
        now.is_some_and(|now| now.generation == bundle.generation)
    })
}

/// Returns the partitions in which this node has met damage, with a cause, and the damaged ones
/// that it leads.
pub(super) fn damaged_partitions(
    core: &BrokerCore,
    store: &BundleStore,
) -> BTreeMap<TopicPartition, Option<String>> {
    let mut all = BTreeMap::new();
    for shard in core.led_shards() {
        shard.read(|state| {
            let damaged = state
                .partitions()
                .filter(|(_, view)| view.remote.is_some_and(|remote| !remote.damaged().is_empty()));
            all.extend(damaged.map(|(at, _)| (at, None)));
        });
    }
    all.extend(met(core, store).into_iter().map(|met| (met.folder.at, Some(met.what))));
    all
}

/// Describes the damaged partitions for `cluster health`.
pub(super) fn problems(tiering: &Tiering, store: &BundleStore) -> Vec<Note> {
    let core = &tiering.core;
    let describe = |(at, cause): (TopicPartition, Option<String>)| {
        let partition = PartitionBundles::of(tiering, at)?;
        let damaged = Some(partition.known_damage()).filter(|damaged| !damaged.is_empty())?;
        let named = damaged.iter().take(MOST_NAMED_RANGES);
        let mut ranges: Vec<String> =
            named.map(|offsets| format!("{} to {}", offsets.start, offsets.end - 1)).collect();
        ranges.extend((damaged.len() > MOST_NAMED_RANGES).then(|| "and others".to_owned()));
        let topic = core.topic_name(at.topic)?;
        let message = format!(
            "offsets {} cannot be read from the bucket: {}. Restore the objects from an earlier \
             bucket or object version, if there is one. {}",
            ranges.join(", "),
            cause.as_deref().unwrap_or("an object is missing or corrupt"),
            last_resort(&partition, &topic),
        );
        Some(Note { subject: format!("partition {} of topic {topic}", at.partition), message })
    };
    damaged_partitions(core, store).into_iter().take(MOST_NOTES).filter_map(describe).collect()
}

fn last_resort(partition: &PartitionBundles<'_>, topic: &str) -> String {
    if !partition.core.is_active(Feature::BundleRepair) {
        return format!(
            "A repair is not possible yet, because {}",
            InactiveFeature(Feature::BundleRepair)
        );
    }
    if !partition.shard.leadership().ready && partition.remote(|remote| remote.damaged().is_empty())
    {
        let verify = SuggestedCommand::new("cluster verify").operand(topic).flag("offloaded");
        return format!("Run `{verify}` to have the partition's leader check them");
    }
    if partition.is_live_copy() {
        return advice_for_a_damaged_copy(topic);
    }
    let repair = SuggestedCommand::new("cluster bucket repair").operand(topic);
    format!(
        "Otherwise, `{repair}` shows which records are lost, and lets you accept the loss of only \
         those records"
    )
}

/// A repair would leave a gap that nothing reports, although the source may have the records.
pub(crate) fn advice_for_a_damaged_copy(topic: &str) -> String {
    let delete = SuggestedCommand::new("topic delete").operand(topic);
    format!(
        "Otherwise, if the source can still read the topic, copy it again: run `{delete}` on the \
         cluster with the copy, not on the source. If the source is lost, fail over or promote \
         the topic with --force, and then repair it"
    )
}
