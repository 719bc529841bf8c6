//! Queues and cancels the moves that operators ask for.

use std::collections::{BTreeMap, BTreeSet};

use waymark_proto::ids::{PartitionId, ShardId, TopicId, TopicPartition};

use super::{QueuedMove, refuse};
use crate::catalog::{Catalog, TopicEntry, TopicPhase};
use crate::command::PartitionMoveReason;
use crate::partition_table::topic_range;
use crate::reply::Refusal;

impl Catalog {
    pub(super) fn queue_moves(
        &mut self,
        topic: TopicId,
        reason: PartitionMoveReason,
        targets: &[(i32, ShardId)],
    ) -> Result<bool, Refusal> {
        let mut checked = Vec::with_capacity(targets.len());
        for &(number, to) in targets {
            let at = TopicPartition { topic, partition: PartitionId(number) };
            let target = self.shards.get(&to).filter(|_| !self.topology.unopened.contains(&to));
            let Some(target) = target else { return refuse(format!("shard {to} is gone")) };
            checked.push((at, self.check_move(at, target.replication)?, QueuedMove { to, reason }));
        }
        let queued = checked.into_iter().map(|(at, from, wanted)| self.queue(at, from, wanted));
        Ok(queued.filter(|has_changed| *has_changed).count() > 0)
    }

    /// Checks that a partition may have so many replicas, and returns its shard.
    pub(super) fn check_move(&self, at: TopicPartition, factor: u32) -> Result<ShardId, Refusal> {
        let topic = self.topic(at.topic).filter(|topic| topic.phase != TopicPhase::Deleting);
        let topic = topic.ok_or(Refusal::NoTopic(at.topic))?;
        let from = topic.shard_of(at.partition).ok_or(Refusal::NoPartition(at))?;
        match topic.config.check_replication(factor) {
            Ok(()) => Ok(from),
            Err(error) => refuse(format!("change topic {:?} first: {error}", topic.name)),
        }
    }

    /// A move that is cancelled may still switch, so even the way back to `from` is queued.
    pub(super) fn queue(&mut self, at: TopicPartition, from: ShardId, wanted: QueuedMove) -> bool {
        self.partition_moves.edit(at, |running, queued| {
            let is_met = match running {
                Some(own) if own.is_switched => own.to == wanted.to,
                Some(own) => {
                    own.is_cancelled |= own.to != wanted.to;
                    !own.is_cancelled
                }
                None => from == wanted.to,
            };
            *queued = (!is_met).then_some(wanted);
        })
    }

    fn moving_partitions(&self, topic: TopicId) -> BTreeSet<TopicPartition> {
        let running = self.partition_moves.running.range(topic_range(topic)).map(|(at, _)| *at);
        let queued = self.partition_moves.queued.range(topic_range(topic)).map(|(at, _)| *at);
        running.chain(queued).collect()
    }

    pub(super) fn cancel(&mut self, topic: TopicId, partition: Option<i32>) -> bool {
        let mut named = self.moving_partitions(topic);
        named.retain(|at| partition.is_none_or(|number| at.partition.0 == number));
        let cancelled = named.into_iter().map(|at| {
            self.partition_moves.edit(at, |running, queued| {
                running.iter_mut().for_each(|own| own.is_cancelled |= !own.is_switched);
                *queued = None;
            })
        });
        cancelled.filter(|has_changed| *has_changed).count() > 0
    }

    /// Forgets the moves of a deleted topic. Closing its partitions frees their hidden copies too.
    pub(in crate::catalog) fn forget_moves_of(&mut self, topic: TopicId) {
        for at in self.moving_partitions(topic) {
            self.partition_moves.edit(at, |running, queued| (*running, *queued) = (None, None));
        }
        self.drop_unused_placed_shards();
    }

    /// Returns the shards that a topic's partitions are in, or are going to be in.
    pub(in crate::catalog) fn homes_of(&self, topic: &TopicEntry) -> BTreeSet<ShardId> {
        let running = self.partition_moves.running.range(topic_range(topic.id));
        let queued = self.partition_moves.queued.range(topic_range(topic.id));
        let targets = running.map(|(_, own)| own.to).chain(queued.map(|(_, own)| own.to));
        topic.partition_shards.iter().copied().chain(targets).collect()
    }

    /// Returns the future shard of each partition that is going to have the topic's most frequent
    /// factor, or the higher of two. Returns none for a topic of one factor that no move concerns.
    pub(in crate::catalog) fn usual_shards(&self, id: TopicId) -> Vec<ShardId> {
        let Some(topic) = self.topic(id) else { return Vec::new() };
        let mut by_factor: BTreeMap<u32, Vec<ShardId>> = BTreeMap::new();
        for (number, shard) in (0..).zip(&topic.partition_shards) {
            let pending =
                self.pending_move(TopicPartition { topic: id, partition: PartitionId(number) });
            if let Some(entry) = self.shards.get(&pending.map_or(*shard, |target| target.to)) {
                by_factor.entry(entry.replication).or_default().push(entry.shard);
            }
        }
        let has_moves = !topic.past_shards.is_empty() || !self.moving_partitions(id).is_empty();
        match has_moves || by_factor.len() > 1 {
            true => by_factor.into_values().max_by_key(Vec::len).unwrap_or_default(),
            false => Vec::new(),
        }
    }

    /// Returns the lowest factor that a topic has, or is going to have.
    pub(in crate::catalog) fn lowest_factor(&self, id: TopicId) -> Option<u32> {
        let topic = self.topic(id)?;
        let targets = self.moving_partitions(id).into_iter().filter_map(|at| self.pending_move(at));
        let factors = targets.filter_map(|target| Some(self.shards.get(&target.to)?.replication));
        factors.chain([topic.replication]).min()
    }
}
