//! Turns an open partition into the rows that a move carries, and those rows back into one.

use std::collections::BTreeMap;

use bytes::Bytes;
use waymark_proto::ids::{ShardId, TopicPartition};

use crate::partition::Partition;
use crate::reply::{Effect, Refusal};
use crate::shard::ShardState;
use crate::share::{ShareKey, SharePartition};

/// Any shard without a catalog would do.
const ALONE: ShardId = ShardId(1);
/// A node may have announced the epoch of a leader whose first entry it had not applied.
const EPOCH_RISE: i64 = 2;

/// A partition with all that belongs to it, outside of any shard. Its leader epoch is that of a
/// shard which has seen no leader.
#[derive(Debug)]
pub(super) struct CarriedPartition {
    at: TopicPartition,
    pub(super) partition: Partition,
    shares: BTreeMap<ShareKey, SharePartition>,
}

impl CarriedPartition {
    pub(super) fn into_rows(self) -> BTreeMap<Bytes, Bytes> {
        let mut alone = ShardState::new(ALONE);
        alone.partitions.by_id.insert(self.at, self.partition);
        alone.shares.by_key = self.shares;
        let rows = alone.into_rows().flatten();
        rows.filter_map(|row| Some((row.key.into(), row.value?.into()))).collect()
    }

    pub(super) fn from_rows(
        at: TopicPartition,
        rows: &BTreeMap<Bytes, Bytes>,
    ) -> Result<Self, Refusal> {
        let rows = Vec::from_iter(rows.iter().map(|(key, value)| (key.to_vec(), value.to_vec())));
        let alone = ShardState::from_rows(ALONE, &rows);
        let mut alone = alone.map_err(|error| Refusal::Invalid(error.to_string()))?;
        let partition = alone.partitions.by_id.remove(&at).ok_or(Refusal::NoPartition(at))?;
        Ok(Self { at, partition, shares: alone.shares.take_all_of(at) })
    }
}

fn shifted(epoch_base: i64, by: i64) -> i64 {
    epoch_base.saturating_add(by).max(-i64::from(i32::MAX))
}

impl ShardState {
    /// Takes an open partition out of the shard, at the entry with this index.
    pub(super) fn take_out(&mut self, at: TopicPartition, index: u64) -> Option<CarriedPartition> {
        let mut partition = self.partitions.remove(at)?;
        partition.epoch_base = shifted(partition.epoch_base, -self.leaders.seen - EPOCH_RISE);
        if let Some(remote) = &mut partition.remote {
            remote.generation_base = remote.generation_base.saturating_add(index);
        }
        let shares = self.shares.take_all_of(at);
        Some(CarriedPartition { at, partition, shares })
    }

    /// Opens a carried partition in this shard.
    pub(super) fn put_in(&mut self, carried: CarriedPartition, effects: &mut Vec<Effect>) {
        let CarriedPartition { at, mut partition, shares } = carried;
        partition.epoch_base = shifted(partition.epoch_base, self.leaders.seen);
        self.partitions.insert(at, partition);
        self.partitions.has_raised_epoch = true;
        self.shares.dirty.extend(shares.keys().cloned());
        self.shares.by_key.extend(shares);
        effects.extend([Effect::Opened(at), Effect::Resumed(at)]);
    }
}
