//! Begins, switches and ends the moves of partitions.

use std::collections::BTreeSet;

use waymark_proto::ids::{ShardId, TopicId, TopicPartition};

use super::{PartitionMove, QueuedMove, refuse};
use crate::catalog::{Catalog, TopicPhase};
use crate::command::PartitionMoveReason;
use crate::reply::Refusal;

/// Beyond so many past shards, a topic forgets those that the catalog has dropped.
const MOST_PAST_SHARDS: usize = 1_024;

impl Catalog {
    pub(super) fn begin(
        &mut self,
        at: TopicPartition,
        from: ShardId,
        wanted: QueuedMove,
    ) -> Result<bool, Refusal> {
        let QueuedMove { to, reason } = wanted;
        let is_wanted = match self.partition_moves.queued.get(&at) {
            Some(queued) => *queued == wanted,
            None => reason == PartitionMoveReason::Balance && !self.topology.balance.is_paused,
        };
        let is_open = self.shards.get(&to).is_some_and(|target| target.initialized)
            && !self.topology.unopened.contains(&to);
        let may_begin = is_wanted && is_open && from != to && self.partition_move(at).is_none();
        let topic = self.topics.get_mut(&at.topic).filter(|topic| {
            topic.phase == TopicPhase::Ready && topic.shard_of(at.partition) == Some(from)
        });
        let Some(topic) = topic.filter(|_| may_begin) else {
            return refuse(format!("partition {at} or its shards have changed since the plan"));
        };
        if topic.past_shards.len() >= MOST_PAST_SHARDS {
            topic.past_shards.retain(|shard, _| self.shards.contains_key(shard));
        }
        for shard in [from, to] {
            topic.past_shards.entry(shard).or_default().insert(at.partition.0);
        }
        self.dirty.topics.insert(at.topic);
        // Moves of replicas count on from here, so an id names one move of either kind.
        let id = self.metadata_version + 1;
        self.topology.last_move = self.topology.last_move.max(id);
        self.dirty.topology = true;
        let begun =
            PartitionMove { id, at, from, to, reason, is_cancelled: false, is_switched: false };
        Ok(self
            .partition_moves
            .edit(at, |running, queued| (*running, *queued) = (Some(begun), None)))
    }

    pub(super) fn postpone(&mut self, at: TopicPartition, id: u64) -> bool {
        self.partition_moves.edit(at, |running, queued| {
            let own = running.as_mut().filter(|own| own.id == id);
            let Some(own) = own.filter(|own| !own.is_cancelled && !own.is_switched) else { return };
            own.is_cancelled = true;
            if own.reason != PartitionMoveReason::Balance {
                queued.get_or_insert(QueuedMove { to: own.to, reason: own.reason });
            }
        })
    }

    pub(super) fn switch(&mut self, at: TopicPartition, id: u64) -> Result<bool, Refusal> {
        let Some(own) = self.partition_move(at).filter(|own| own.id == id) else {
            return refuse(format!("move {id} has ended"));
        };
        if own.is_switched {
            return Ok(false);
        }
        // The frozen copy may be the only whole one.
        if !self.shards.contains_key(&own.to) || self.has_lost_majority(own.to) {
            return refuse(format!("shard {} has lost its disks", own.to));
        }
        let topic = self.live_topic(at.topic)?;
        let number = usize::try_from(at.partition.0).ok();
        let shard = number.and_then(|number| topic.partition_shards.get_mut(number));
        *shard.ok_or(Refusal::NoPartition(at))? = own.to;
        self.follow_shards(at.topic);
        let switched = PartitionMove { is_switched: true, ..own };
        Ok(self.partition_moves.edit(at, |running, _| *running = Some(switched)))
    }

    /// Gives a topic the lowest factor of its shards.
    pub(in crate::catalog) fn follow_shards(&mut self, id: TopicId) {
        let Some(topic) = self.topics.get_mut(&id) else { return };
        let shards = BTreeSet::from_iter(&topic.partition_shards);
        let factors = shards.iter().filter_map(|shard| Some(self.shards.get(shard)?.replication));
        topic.replication = factors.min().unwrap_or(topic.replication);
        self.dirty.topics.insert(id);
    }

    pub(super) fn end(&mut self, at: TopicPartition, id: u64) -> bool {
        let present = self.shard_of(at);
        self.partition_moves.edit(at, |running, queued| {
            if running.take_if(|own| own.id == id).is_some() {
                queued.take_if(|next| Some(next.to) == present);
            }
        })
    }

    /// Follows the drop of a shard that has no partition. A move to it is cancelled, even if its
    /// source is frozen, and a move from it has nothing left to free.
    pub(in crate::catalog) fn forget_moves_with(&mut self, shard: ShardId) {
        self.partition_moves.is_placement_dirty |= self.partition_moves.placed.remove(&shard);
        for at in self.partition_moves.partitions() {
            self.partition_moves.edit(at, |running, queued| {
                queued.take_if(|next| next.to == shard);
                running.iter_mut().for_each(|own| own.is_cancelled |= own.to == shard);
            });
            if let Some(own) = self.partition_move(at).filter(|own| own.from == shard) {
                self.end(at, own.id);
            }
        }
    }
}
