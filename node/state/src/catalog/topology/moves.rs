//! Moves of replicas between nodes (S26, S27). A move begins here, and ends only when the shard's
//! leader reports what the shard has committed. Until then both ends keep their replicas.

use std::collections::{BTreeMap, BTreeSet};

use waymark_node_base::mutants;
use waymark_proto::ids::{NodeId, ReplicaId, ShardId};

use super::{NodePhase, refuse};
use crate::catalog::Catalog;
use crate::command::{MoveReason, PlannedMove};
use crate::reply::Refusal;

/// A change of a shard's voters that has begun. A shard has at most one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Move {
    /// Its id, which is never used again.
    pub id: u64,
    /// The shard.
    pub shard: ShardId,
    /// The replicas that become voters.
    pub adding: Vec<ReplicaId>,
    /// The nodes whose replicas go. In shard 0 they stay, as learners.
    pub removing: Vec<NodeId>,
    /// Why.
    pub reason: MoveReason,
    /// Whether the shard's leader should abandon it, if it still can.
    pub is_cancelled: bool,
}

impl Move {
    /// Returns the nodes that get a voter.
    pub fn targets(&self) -> impl Iterator<Item = NodeId> + Clone {
        self.adding.iter().map(|replica| replica.node)
    }

    /// Returns whether a node gets a voter.
    #[must_use]
    pub fn adds(&self, node: NodeId) -> bool {
        self.targets().any(|target| target == node)
    }
}

/// The members that the catalog wants a shard to have.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ShardAssignment {
    /// The shard.
    pub shard: ShardId,
    /// The newest replica of each node that has one.
    pub replicas: BTreeMap<NodeId, ReplicaId>,
    /// The nodes that vote, as of the last move that has ended.
    pub voters: Vec<NodeId>,
    /// The nodes whose replica has yet to replace an older one on the same node.
    pub replacing: BTreeSet<NodeId>,
    /// The move that has not ended.
    pub moving: Option<Move>,
}

impl Catalog {
    pub(super) fn start_move(&mut self, planned: PlannedMove) -> Result<(), Refusal> {
        let (shard, reason) = (planned.shard, planned.reason);
        if !self.allows(&planned) {
            return refuse(format!("shard {shard} or its nodes have changed since the plan"));
        }
        let mut adding = Vec::new();
        for node in planned.adding {
            let incarnation = match self.replica_on(shard, node) {
                Some(learner) => learner.incarnation,
                None if mutants::planted!("incarnation-reused") => self.disk_of(node),
                None => {
                    self.dirty.incarnations.insert(node);
                    self.allot(node)?
                }
            };
            adding.push(ReplicaId { node, incarnation });
        }
        self.topology.last_move += 1;
        let (id, removing) = (self.topology.last_move, planned.removing);
        let started = Move { id, shard, adding, removing, reason, is_cancelled: false };
        self.topology.moves.insert(shard, started);
        Ok(())
    }

    fn allows(&self, PlannedMove { shard, adding, removing, .. }: &PlannedMove) -> bool {
        let voters = self.voters_of(*shard);
        let is_target = |node: &NodeId| {
            !voters.contains(node) && self.node_phase(*node).is_some_and(NodePhase::takes_replicas)
        };
        let named: BTreeSet<&NodeId> = adding.iter().chain(removing).collect();
        let after = (voters.len() + adding.len()).saturating_sub(removing.len());
        let keeps_factor = match self.shards.get(shard) {
            Some(it) => it.initialized && [voters.len(), self.wanted_replicas(it)].contains(&after),
            None => *shard == ShardId::CATALOG && after > 0,
        };
        keeps_factor
            && self.move_of(*shard).is_none()
            && !named.is_empty()
            && named.len() == adding.len() + removing.len()
            && adding.iter().all(is_target)
            && removing.iter().all(|node| voters.contains(node))
    }

    /// Only marks the moves: their new replicas may vote already.
    pub(super) fn cancel_moves(&mut self, is_meant: impl Fn(&Move) -> bool) {
        for moving in self.topology.moves.values_mut().filter(|it| is_meant(it)) {
            moving.is_cancelled = true;
        }
        if mutants::planted!("withdrawn-voter-deleted") {
            self.topology.moves.retain(|_, it| !it.is_cancelled);
        }
    }

    pub(super) fn end_move(&mut self, shard: ShardId, id: u64, has_switched: bool) {
        let Some(ended) = self.move_of(shard).filter(|it| it.id == id).cloned() else { return };
        self.topology.moves.remove(&shard);
        let Some(entry) = self.shards.get_mut(&shard) else {
            if has_switched {
                self.topology.learners.retain(|node| !ended.adds(*node));
                self.topology.learners.extend(ended.removing);
            }
            return;
        };
        if !has_switched {
            return ended.targets().for_each(|node| self.forget_swap(shard, node));
        }
        entry.replicas.retain(|replica| !ended.removing.contains(&replica.node));
        entry.replicas.extend(ended.adding);
        if let Some(newest) = entry.replicas.last()
            && ended.removing.contains(&entry.initializer)
        {
            entry.initializer = newest.node;
            self.topology.pinned.remove(&shard);
        }
        self.dirty.shards.insert(shard);
        ended.removing.into_iter().for_each(|node| self.forget_swap(shard, node));
    }

    pub(super) fn forget_swap(&mut self, shard: ShardId, node: NodeId) {
        if self.incarnations.get_mut(&node).and_then(|it| it.swaps.remove(&shard)).is_some() {
            self.dirty.incarnations.insert(node);
        }
    }
}

/// Read-only queries.
impl Catalog {
    /// Returns the moves that have not ended, by shard.
    pub fn moves(&self) -> impl Iterator<Item = &Move> {
        self.topology.moves.values()
    }

    /// Returns a shard's move.
    #[must_use]
    pub fn move_of(&self, shard: ShardId) -> Option<&Move> {
        self.topology.moves.get(&shard)
    }

    /// Returns the nodes that vote in a shard, which may be shard 0. A move counts once it ends.
    #[must_use]
    pub fn voters_of(&self, shard: ShardId) -> Vec<NodeId> {
        if shard == ShardId::CATALOG {
            let nodes = self.nodes.keys().copied();
            return nodes.filter(|node| !self.topology.learners.contains(node)).collect();
        }
        self.shards.get(&shard).iter().flat_map(|it| &it.replicas).map(|id| id.node).collect()
    }

    /// Returns the members that a shard should have, or `None` if the shard is not known.
    #[must_use]
    pub fn assignment(&self, shard: ShardId) -> Option<ShardAssignment> {
        let voters = Some(self.voters_of(shard)).filter(|voters| !voters.is_empty())?;
        let moving = self.move_of(shard).cloned();
        let learners = self.topology.learners.iter().filter(|_| shard == ShardId::CATALOG);
        let nodes =
            voters.iter().chain(learners).copied().chain(moving.iter().flat_map(Move::targets));
        let replicas: BTreeMap<NodeId, ReplicaId> =
            nodes.filter_map(|node| Some((node, self.replica_on(shard, node)?))).collect();
        let replacing =
            replicas.keys().copied().filter(|node| self.swap(shard, *node).is_some()).collect();
        Some(ShardAssignment { shard, replicas, voters, replacing, moving })
    }

    /// Returns whether a node has any replica but a learner of shard 0.
    #[must_use]
    pub fn has_replicas(&self, node: NodeId) -> bool {
        let mut shards = self.shards.keys().chain([&ShardId::CATALOG]);
        shards.any(|shard| self.voters_of(*shard).contains(&node))
            || self.moves().any(|it| it.adds(node))
    }

    /// Returns whether this catalog has assigned a replica and has since taken its shard from its
    /// node (S27). That stays true for ever, so even a catalog that lags may say it.
    #[must_use]
    pub fn has_dropped(&self, shard: ShardId, replica: ReplicaId) -> bool {
        let greatest = self.incarnations.get(&replica.node).map_or(0, |known| known.greatest);
        let is_known = self.bootstrap.is_some()
            && shard.0 < self.next_shard
            && (replica.incarnation <= greatest || mutants::planted!("stale-catalog-deletes"));
        let leaves = || self.move_of(shard).is_some_and(|it| it.removing.contains(&replica.node));
        is_known
            && (self.replica_on(shard, replica.node).is_none()
                || (mutants::planted!("removed-before-replaced")
                    && shard != ShardId::CATALOG
                    && leaves()))
    }
}
