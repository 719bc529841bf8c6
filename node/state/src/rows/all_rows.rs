//! Encodes all rows of a state, dirty or not, so that replicas can be compared. Works in chunks, so
//! that other tasks can run while a large state is encoded. Never modifies a live state.

use bytes::Bytes;
use waymark_proto::ids::{NodeId, ShardId, TopicId, TopicPartition};

use crate::access::AccessRow;
use crate::catalog::Topology;
use crate::reply::Row;
use crate::schemas::RegistryRow;
use crate::shard::ShardState;
use crate::share::ShareKey;
use crate::standby::PairingKey;

/// Rows per chunk.
const PART: usize = 1_024;

/// Identifies a row.
enum About {
    Leaders,
    Partition(TopicPartition),
    Producer(TopicPartition, i64),
    Bundle(TopicPartition, i64),
    Deleted(TopicId),
    Offset(String, TopicPartition),
    GroupsMade,
    Group(String),
    Event(String, u64),
    Fact(String, TopicPartition, u64),
    Catalog,
    Features,
    Topic(TopicId),
    Shard(ShardId),
    Incarnations(NodeId),
    Successor(String),
    Access(AccessRow),
    Topology,
    Registry(RegistryRow),
    TransactionalId(String),
    Participant(i64),
    ForgottenMarkers,
    PendingOffsets(String, TopicPartition),
    SharePartition(ShareKey),
    GroupConfigs(String),
    Pairing(PairingKey),
    MoveRecord(TopicPartition),
    Carried(TopicPartition, Bytes),
    PartitionMoves(TopicPartition),
    Placement,
}

impl ShardState {
    /// Returns all rows in a deterministic order, except for the packed rows of groups.
    pub fn into_rows(mut self) -> impl Iterator<Item = Vec<Row>> + Send {
        // Discard the pending dirty rows: the full listing includes them.
        self.drain_rows();
        let mut all = self.all().into_iter();
        std::iter::from_fn(move || {
            let part: Vec<About> = all.by_ref().take(PART).collect();
            let is_last = part.is_empty();
            part.into_iter().for_each(|row| self.mark(row));
            let mut rows = self.drain_rows();
            // Marking a pending offset has marked the summary of its group too.
            rows.retain(|row| !super::is_packed(&row.key));
            (!is_last).then_some(rows)
        })
    }

    fn all(&self) -> Vec<About> {
        let mut all: Vec<About> = self.leaders.last.map(|_| About::Leaders).into_iter().collect();
        for (at, partition) in &self.partitions.by_id {
            all.push(About::Partition(*at));
            all.extend(partition.producers.keys().map(|id| About::Producer(*at, *id)));
            let bundles = partition.remote.iter().flat_map(|remote| &remote.bundles);
            all.extend(bundles.map(|bundle| About::Bundle(*at, bundle.base_offset)));
        }
        for (at, record) in self.move_records() {
            all.push(About::MoveRecord(at));
            all.extend(record.rows.keys().map(|key| About::Carried(at, key.clone())));
        }
        all.extend(self.deleted.topics.keys().map(|topic| About::Deleted(*topic)));
        self.all_of_groups(&mut all);
        self.all_of_transactions(&mut all);
        all.extend(self.shares.by_key.keys().cloned().map(About::SharePartition));
        if let Some(catalog) = &self.catalog {
            all.extend(catalog.bootstrap.map(|_| About::Catalog));
            all.extend((!catalog.features.is_empty()).then_some(About::Features));
            all.extend(catalog.topics.keys().map(|id| About::Topic(*id)));
            all.extend(catalog.shards.keys().map(|id| About::Shard(*id)));
            all.extend(catalog.incarnations.keys().map(|id| About::Incarnations(*id)));
            all.extend(catalog.successors.keys().cloned().map(About::Successor));
            all.extend(catalog.access.rows().map(About::Access));
            all.extend((catalog.topology != Topology::default()).then_some(About::Topology));
            all.extend(catalog.schemas.rows().map(About::Registry));
            all.extend(catalog.group_configs.keys().cloned().map(About::GroupConfigs));
            all.extend(catalog.pairing.rows().map(About::Pairing));
            let moves = &catalog.partition_moves;
            all.extend(moves.partitions().into_iter().map(About::PartitionMoves));
            all.extend(moves.has_placement().then_some(About::Placement));
        }
        all
    }

    fn all_of_groups(&self, all: &mut Vec<About>) {
        if self.groups.is_packed {
            return all.extend((self.groups.made > 0).then_some(About::GroupsMade));
        }
        for (name, partitions) in &self.groups.offsets.groups {
            all.extend(partitions.keys().map(|at| About::Offset(name.clone(), *at)));
        }
        all.extend((self.groups.made > 0).then_some(About::GroupsMade));
        for (name, group) in &self.groups.by_name {
            all.push(About::Group(name.clone()));
            all.extend(group.events.iter().map(|(number, _)| About::Event(name.clone(), number)));
            let facts = group.ledger.iter();
            all.extend(facts.map(|(at, fact)| About::Fact(name.clone(), at, fact.sequence)));
        }
    }

    fn all_of_transactions(&self, all: &mut Vec<About>) {
        let participant = &self.participant;
        all.extend(self.coordinator.ids.keys().cloned().map(About::TransactionalId));
        let producers = participant.open.keys().chain(participant.ended.keys());
        all.extend(producers.copied().map(About::Participant));
        all.extend((participant.forgotten > 0).then_some(About::ForgottenMarkers));
        for (name, partitions) in &self.groups.offsets.pending.groups {
            all.extend(partitions.keys().map(|at| About::PendingOffsets(name.clone(), *at)));
        }
    }

    /// Marks a row dirty, so that the next drain writes it.
    fn mark(&mut self, row: About) {
        let groups = &mut self.groups;
        match (row, &mut self.catalog) {
            (About::Leaders, _) => self.leaders.dirty = true,
            (About::Partition(at), _) => self.partitions.dirty.extend([at]),
            (About::Producer(at, id), _) => self.partitions.dirty_producers.extend([(at, id)]),
            (About::Bundle(at, base), _) => self.partitions.dirty_bundles.extend([(at, base)]),
            (About::MoveRecord(at), _) => self.partitions.moves.dirty.extend([at]),
            (About::Carried(at, key), _) => self.partitions.moves.dirty_rows.extend([(at, key)]),
            (About::Deleted(topic), _) => self.deleted.dirty.extend([topic]),
            (About::Offset(name, at), _) => {
                groups.offsets.dirty.entry(name).or_default().extend([at]);
            }
            (About::GroupsMade, _) => groups.dirty.made = true,
            (About::Group(name), _) => groups.dirty.groups.extend([name]),
            (About::Event(name, number), _) => {
                groups.dirty.events.entry(name).or_default().extend([number]);
            }
            (About::Fact(name, at, number), _) => {
                groups.dirty.facts.entry(name).or_default().extend([((at, number), false)]);
            }
            (About::TransactionalId(id), _) => self.coordinator.dirty.extend([id]),
            (About::Participant(producer), _) => self.participant.dirty.extend([producer]),
            (About::ForgottenMarkers, _) => self.participant.is_forgotten_dirty = true,
            (About::PendingOffsets(name, at), _) => {
                groups.offsets.pending.dirty.extend([(name, at)])
            }
            (About::SharePartition(key), _) => self.shares.dirty.extend([key]),
            (About::GroupConfigs(name), Some(catalog)) => {
                catalog.dirty.group_configs.extend([name])
            }
            (About::Catalog, Some(catalog)) => catalog.dirty.root = true,
            (About::Features, Some(catalog)) => catalog.dirty.features = true,
            (About::Topic(id), Some(catalog)) => catalog.dirty.topics.extend([id]),
            (About::Shard(id), Some(catalog)) => catalog.dirty.shards.extend([id]),
            (About::Incarnations(id), Some(catalog)) => catalog.dirty.incarnations.extend([id]),
            (About::Successor(name), Some(catalog)) => catalog.dirty.successors.extend([name]),
            (About::Access(row), Some(catalog)) => catalog.access.dirty.extend([row]),
            (About::Topology, Some(catalog)) => catalog.dirty.topology = true,
            (About::Registry(row), Some(catalog)) => catalog.schemas.dirty.extend([row]),
            (About::Pairing(row), Some(catalog)) => catalog.pairing.dirty.extend([row]),
            (About::PartitionMoves(at), Some(catalog)) => {
                catalog.partition_moves.dirty.extend([at])
            }
            (About::Placement, Some(catalog)) => catalog.partition_moves.is_placement_dirty = true,
            // Only shard 0 lists them.
            (_, None) => {}
        }
    }
}
