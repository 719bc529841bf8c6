//! Raises the counters of a shard that has lost its newest entries. Other shards and clients still
//! know the lost values, and would refuse or ignore lower ones.

use super::ShardState;
use crate::catalog::Catalog;
use crate::feature::Feature;
use crate::groups::Groups;
use crate::reply::{Effect, Reply};

impl ShardState {
    pub(super) fn skip_lost_values(&mut self, skipped: u32, effects: &mut Vec<Effect>) -> Reply {
        // Clients ignore a leader whose epoch is lower than one that they have seen.
        self.leaders.seen = self.leaders.seen.saturating_add(skipped.into());
        self.leaders.dirty = true;
        self.coordinator.outdate_producer_ids();
        self.shares.forget_producer_ids();
        skip_fencing_epochs(&mut self.groups, skipped);
        if let Some(catalog) = &mut self.catalog {
            skip_versions(catalog, skipped);
            effects.push(Effect::CatalogChanged);
        }
        Reply::Done
    }
}

/// A partition's next owner must outrank the lost ones wherever their fencing epochs are stored.
fn skip_fencing_epochs(groups: &mut Groups, skipped: u32) {
    groups.made = groups.made.saturating_add(skipped.into());
    groups.dirty.made = true;
    for (name, group) in &mut groups.by_name {
        group.generation = group.generation.saturating_add_unsigned(skipped);
        groups.dirty.groups.insert(name.clone());
    }
    // The summary's row holds the generation, so that no group has to be loaded for this.
    for (name, summary) in &mut groups.evicted {
        summary.generation = summary.generation.saturating_add_unsigned(skipped);
        groups.dirty.groups.insert(name.to_string());
    }
}

/// Clients ignore older metadata, and partitions older settings. Records name schemas by ids.
fn skip_versions(catalog: &mut Catalog, skipped: u32) {
    catalog.metadata_version = catalog.metadata_version.saturating_add(skipped.into());
    catalog.dirty.root = true;
    for topic in catalog.topics.values_mut() {
        topic.version = topic.version.saturating_add(skipped.into());
        catalog.dirty.topics.insert(topic.id);
    }
    if catalog.features.contains(Feature::Schemas) {
        catalog.schemas.skip_ids();
    }
}
