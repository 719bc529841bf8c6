//! Converts the state to table rows and back, with one file per key family. A key is a tag followed
//! by big-endian fields, so keys sort like their fields. Rows are encoded when drained, once for
//! many changes, never while an entry is applied. Never writes a row: storage does.
//!
//! | tag | key | row | lives |
//! |---|---|---|---|
//! | 1 | – | leaders seen | from the first entry |
//! | 2 | topic, partition | a partition | while the partition is open |
//! | 3 | topic, partition, producer | a producer's recent batches | until evicted, or the partition is closed |
//! | 4 | group, topic, partition | a committed offset | until deleted or forgotten |
//! | 5 | – | the catalog's root | shard 0, from the bootstrap on |
//! | 6 | topic | a topic | shard 0, until its deletion is done |
//! | 7 | shard | a shard | shard 0 |
//! | 8 | topic | a topic's deletion | until newer deletions evict it |
//! | 9 | – | how many groups were ever made | from the first group |
//! | 10 | group | its members and holdings | until it is deleted |
//! | 11 | group, number | an event | until newer events evict it |
//! | 12 | group, topic, partition, sequence | a change of a committed offset | by the ledger's rule |
//! | 13 | node | the incarnations of a node that ever lost a replica | shard 0 |
//! | 14 | – | the features that are active | shard 0, from the first one on |
//! | 15 | name | the first leader epoch of a deleted name | shard 0, until newer deletions evict it |
//! | 16 | the ACL | – | shard 0, until it is removed |
//! | 17 | name | a user's credentials | shard 0, until it is removed |
//! | 18 | entity | its quotas | shard 0, until it is removed |
//! | 19 | number | a record of the history | shard 0, until newer records evict it |
//! | 37 | | the audit topic, and how far the history is copied | shard 0, until that topic is deleted |
//! | 40 | a prefix or a user | its allowances | shard 0, while it has a limit or a quota |
//! | 34 | prefix | the limits of a tenant | shard 0, until they are removed |
//! | 20 | – | the phases of nodes, and the moves of replicas | shard 0, from their first change on |
//! | 21 | transactional id | its producer and latest transaction | until it expires |
//! | 22 | producer | its latest transaction in this shard | until newer markers evict it |
//! | 23 | – | the highest index of an evicted marker | from the first eviction |
//! | 24 | group, topic, partition | the pending offsets | until their markers |
//! | 25 | – | the schema registry's counters and settings | shard 0, from its first change on |
//! | 26 | id | a schema | shard 0, while a version has it |
//! | 27 | subject | its settings | shard 0, while it has a version or a setting |
//! | 28 | subject, version | a version | shard 0, until it is deleted permanently |
//! | 29 | topic, partition, group | a share partition | until its offset or its partition is deleted |
//! | 30 | group | its settings | shard 0, while one is set |
//! | 31 | topic, partition, base offset | a bundle | until it expires or is replaced, or the partition is closed |
//! | 41 | – | the role and the term in a pair | shard 0, from the first pair on |
//! | 42 | source, mirror | its last report | shard 0, until newer reports evict it |
//! | 43, 44 | a row of the main cluster | its value, or its change | shard 0, until the promotion, or the import's end |
//! | 48 | topic, partition | its newest move from or to this shard | until the topic is deleted |
//! | 49 | topic, partition, a key | a row of a hidden copy | until that is installed or dropped |
//! | 50 | topic, partition | its running and its queued move | shard 0, until they end |
//! | 51 | – | the placed shards, and the throttle | shard 0, while there is either |
//! | 52 | group | its summary | until the group is deleted |
//! | 53 | group | its members, holdings and events | until the group is deleted |
//! | 53 | group, topic, first partition | a page of offsets, with their history | while it has either |
//!
//! The packed rows 52 and 53 take the place of 4, 10, 11 and 12 once `offsets-table` is active.
//!
//! Tags from 64 upward are reserved for other layers.

mod access;
mod all_rows;
mod bundle;
mod catalog;
mod compaction;
mod copied;
mod deleted;
mod features;
mod group;
mod group_history;
mod group_summary;
mod incarnations;
mod key;
mod leaders;
mod move_record;
mod offset;
mod packed_group;
mod packed_keys;
mod pairing;
mod partition;
mod partition_moves;
mod partition_transactions;
mod producer;
mod rotation;
mod schemas;
mod shard_entry;
mod share;
mod successor;
mod topic;
mod topology;
mod transactions;

pub use bundle::bundle_of;
pub use group_summary::read_summary;
pub use packed_group::UnpackedGroup;
pub use packed_keys::{
    CONTENT_PREFIX, PackedKey, RowChecksum, SUMMARY_PREFIX, content_prefix, is_packed,
    is_unpacked_group,
};
pub use partition::{PartitionExtent, RememberedDamage, damage_of};
use waymark_proto::ids::ShardId;

use super::codec::DecodeError;
use super::feature::UnknownFeature;
use super::reply::Row;
use super::shard::ShardState;
use super::topic_config::TopicConfigError;

/// A row that is corrupt or was written by another version.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RowError {
    /// No family has this tag.
    #[error("a row is of a family that is not known: {}", .0.map_or(String::from("none"), |tag| tag.to_string()))]
    UnknownFamily(Option<u8>),
    /// The key is malformed for its family.
    #[error("the key of a {0} row is malformed")]
    Key(&'static str),
    /// The value is malformed for its family.
    #[error("a {family} row is malformed: {source}")]
    Value {
        /// The family.
        family: &'static str,
        /// The decoding error.
        source: DecodeError,
    },
    /// The value violates an invariant of the state.
    #[error("a {family} row is not possible: {what}")]
    Impossible {
        /// The family.
        family: &'static str,
        /// The violated invariant.
        what: &'static str,
    },
    /// A newer release wrote the table.
    #[error(transparent)]
    Feature(#[from] UnknownFeature),
    /// A topic's configuration is not legal any more.
    #[error(transparent)]
    Config(#[from] TopicConfigError),
}

impl ShardState {
    /// Rows changed since the last call, each once with its value now, sorted by key.
    pub fn drain_rows(&mut self) -> Vec<Row> {
        let mut rows = Vec::new();
        leaders::drain(&mut self.leaders, &mut rows);
        partition::drain(&mut self.partitions, &mut rows);
        producer::drain(&mut self.partitions, &mut rows);
        let mut packed = Vec::new();
        if self.groups.is_packed {
            packed_group::drain(&mut self.groups, &mut packed);
        }
        offset::drain(&mut self.groups.offsets, &mut rows);
        if let Some(state) = &mut self.catalog {
            catalog::drain(state, &mut rows);
            topic::drain(state, &mut rows);
            shard_entry::drain(state, &mut rows);
        }
        deleted::drain(&mut self.deleted, &mut rows);
        group::drain_counter(&mut self.groups, &mut rows);
        group::drain(&mut self.groups, &mut rows);
        group_history::drain(&mut self.groups, &mut rows);
        if let Some(state) = &mut self.catalog {
            incarnations::drain(state, &mut rows);
            features::drain(state, &mut rows);
            successor::drain(state, &mut rows);
            access::drain(&mut state.access, &mut rows);
            topology::drain(state, &mut rows);
        }
        transactions::drain(self, &mut rows);
        if let Some(state) = &mut self.catalog {
            schemas::drain(&mut state.schemas, &mut rows);
            pairing::drain(&mut state.pairing, &mut rows);
            partition_moves::drain(&mut state.partition_moves, &mut rows);
        }
        share::drain(self, &mut rows);
        bundle::drain(&mut self.partitions, &mut rows);
        move_record::drain(&mut self.partitions.moves, &mut rows);
        if self.catalog.is_some() {
            // Access control has a second range of tags, above all others.
            rows.sort_by(|one, other| one.key.cmp(&other.key));
        }
        rows.append(&mut packed);
        rows
    }

    /// Returns the groups whose packed rows have changed since they were last drained.
    #[must_use]
    pub fn changed_groups(&self) -> Vec<String> {
        let names = self.groups.is_packed.then(|| packed_group::changed_names(&self.groups));
        names.into_iter().flatten().collect()
    }

    /// Drains one of the [`Self::changed_groups`] ahead of [`Self::drain_rows`], which then has
    /// less to do. These rows must be stored together with those, and a later row replaces an
    /// earlier one.
    pub fn drain_group(&mut self, name: &str) -> Vec<Row> {
        let mut rows = Vec::new();
        packed_group::drain_group(&mut self.groups, name, &mut rows);
        rows
    }

    /// Rebuilds a state from the latest value of every row ever drained, given in any order. A
    /// group of which only the summary is given counts as evicted.
    ///
    /// # Errors
    /// When a row is not one that a state of this version writes.
    pub fn from_rows(shard: ShardId, rows: &[(Vec<u8>, Vec<u8>)]) -> Result<Self, RowError> {
        let mut state = Self::new(shard);
        // By key: partitions come before their producers, the root before its topics.
        let mut sorted: Vec<&(Vec<u8>, Vec<u8>)> = rows.iter().collect();
        sorted.sort();
        let is_content = |row: &&(Vec<u8>, Vec<u8>)| row.0.first() == Some(&key::GROUP_CONTENT);
        let (contents, others): (Vec<_>, Vec<_>) = sorted.into_iter().partition(is_content);
        for (key, value) in others {
            state.load_row(key, value)?;
        }
        packed_group::load_all(&mut state.groups, &contents)?;
        if let Some(catalog) = &mut state.catalog {
            shard_entry::complete(catalog);
        }
        Ok(state)
    }

    fn load_row(&mut self, key: &[u8], value: &[u8]) -> Result<(), RowError> {
        let Some((tag, key)) = key.split_first() else { return Err(RowError::UnknownFamily(None)) };
        let misplaced = RowError::Impossible { family: "catalog", what: "only shard 0 has one" };
        match (*tag, &mut self.catalog) {
            (key::LEADERS, _) => leaders::load(&mut self.leaders, key, value),
            (key::PARTITION, _) => partition::load(&mut self.partitions, key, value),
            (key::PRODUCER, _) => producer::load(&mut self.partitions, key, value),
            (key::BUNDLE, _) => bundle::load(&mut self.partitions, key, value),
            (key::DELETED, _) => deleted::load(&mut self.deleted, key, value),
            (key::OFFSET, _) => offset::load(&mut self.groups.offsets, key, value),
            (key::GROUPS, _) => group::load_counter(&mut self.groups, key, value),
            (key::GROUP, _) => group::load(&mut self.groups, key, value),
            (key::GROUP_EVENT, _) => group_history::load_event(&mut self.groups, key, value),
            (key::GROUP_SUMMARY, _) => group_summary::load(&mut self.groups, key, value),
            (key::FACT, _) => group_history::load_fact(&mut self.groups, key, value),
            (key::TRANSACTIONAL_ID..=key::PENDING_OFFSETS, _) => {
                transactions::load(self, *tag, key, value)
            }
            (key::SHARE_PARTITION, _) => share::load(&mut self.shares, key, value),
            (key::MOVE_RECORD | key::CARRIED_ROW, _) => {
                move_record::load(&mut self.partitions.moves, *tag, key, value)
            }
            (key::PARTITION_MOVES | key::PLACEMENT, Some(state)) => {
                partition_moves::load(&mut state.partition_moves, *tag, key, value)
            }
            (key::GROUP_CONFIGS, Some(state)) => share::load_configs(state, key, value),
            (key::CATALOG, Some(state)) => catalog::load(state, key, value),
            (key::TOPIC, Some(state)) => topic::load(state, key, value),
            (key::SHARD_ENTRY, Some(state)) => shard_entry::load(state, key, value),
            (key::INCARNATIONS, Some(state)) => incarnations::load(state, key, value),
            (key::FEATURES, Some(state)) => features::load(state, key, value),
            (key::SUCCESSOR, Some(state)) => successor::load(state, key, value),
            (key::TOPOLOGY, Some(state)) => topology::load(state, key, value),
            (
                key::ACL..=key::AUDIT_RECORD | key::OWNERS_DENIAL..=37 | key::ALLOWANCES,
                Some(state),
            ) => access::load(&mut state.access, *tag, key, value),
            (key::PAIRING..=key::STAGED, Some(state)) => pairing::load(state, *tag, key, value),
            (key::REGISTRY..=key::SCHEMA_VERSION, Some(state)) => {
                schemas::load(&mut state.schemas, *tag, key, value)
            }
            (
                key::CATALOG
                | key::TOPIC
                | key::SHARD_ENTRY
                | key::INCARNATIONS
                | key::FEATURES
                | key::GROUP_CONFIGS
                | key::SUCCESSOR..=key::TOPOLOGY
                | key::REGISTRY..=key::SCHEMA_VERSION,
                None,
            ) => Err(misplaced),
            (other, _) => Err(RowError::UnknownFamily(Some(other))),
        }
    }
}

/// A row's value read as its message.
fn read<M: prost::Message + Default>(family: &'static str, value: &[u8]) -> Result<M, RowError> {
    let malformed = |source| RowError::Value { family, source };
    M::decode(value).map_err(|error| malformed(DecodeError::Malformed(error)))
}

/// Builds a row that stores `message`, or a deletion if it is `None`.
fn row<M: prost::Message>(key: Vec<u8>, message: Option<M>) -> Row {
    Row { key, value: message.map(|message| message.encode_to_vec()) }
}

#[cfg(test)]
mod tests;
