//! Which hosts form the cluster, and which nodes and replicas it has now. Reads the nodes' internal
//! state, and never changes it.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use waymark_node_consensus::{Consensus, Shard};
use waymark_node_state::catalog::{Move, NodePhase};
use waymark_node_state::{Catalog, ShardState};
use waymark_proto::ids::{NodeId, ReplicaId, ShardId};

use super::SimCluster;
use super::settings::Needs;

/// How a cluster begins, and how it changes by itself.
#[derive(Debug, Clone, Copy, Default)]
pub struct Elasticity {
    /// So many of the last hosts run no node at first. They join by `cluster.seeds`.
    pub(crate) spares: u32,
    /// The other hosts have seeds too, in place of a list of nodes.
    pub(crate) seeds: bool,
    /// Shards have three replicas, and the cluster settles within a second.
    pub(crate) scripted: bool,
    /// The cluster removes a node that is silent.
    pub(crate) replaces: bool,
}

impl Elasticity {
    /// All hosts run a node from the start, and none leaves by itself.
    pub(crate) const FIXED: Self =
        Self { spares: 0, seeds: false, scripted: false, replaces: false };
}

/// How far a move has come (S26).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum MoveStage {
    Assigned,
    Learning,
    Joint,
    Switched,
}

/// The newest catalog so far, after its index.
#[derive(Debug)]
pub(super) struct NewestCatalog(Option<u64>, Arc<Catalog>);

impl Default for NewestCatalog {
    fn default() -> Self {
        Self(None, catalog_of(&ShardState::new(ShardId::CATALOG)))
    }
}

fn catalog_of(state: &ShardState) -> Arc<Catalog> {
    Arc::new(state.catalog().expect("shard 0 has the catalog").clone())
}

/// Returns which of three racks a node is in, if nodes have racks.
pub(crate) fn rack_of(node: u32) -> String {
    format!("rack-{}", (node + 2) % 3 + 1)
}

impl SimCluster {
    /// Sets how the cluster begins.
    #[must_use]
    pub fn with_elasticity(self, elasticity: Elasticity) -> Self {
        for machine in self.machines.iter().rev().take(elasticity.spares as usize) {
            machine.is_spare.store(true, Ordering::SeqCst);
        }
        Self { needs: Needs { elasticity, ..self.needs }, ..self }
    }

    /// Lets a host run a node from its next start. Returns whether it was a spare.
    pub(crate) fn install(&self, node: u32) -> bool {
        self.machine(node).is_spare.swap(false, Ordering::SeqCst)
    }

    /// Returns a running node. The caller must drop it before the next step.
    pub(crate) fn running(&self, node: u32) -> Option<Consensus> {
        self.machine(node).replicas().clone()
    }

    /// Returns how often a node has started, if it runs.
    pub(crate) fn life(&self, node: u32) -> Option<u32> {
        self.running(node).map(|_| self.machine(node).lives.load(Ordering::SeqCst))
    }

    pub(crate) fn replicas_of(&self, shard: ShardId) -> impl Iterator<Item = Shard> {
        self.machines.iter().filter_map(move |it| it.replicas().as_ref()?.shard(shard))
    }

    /// Returns the newest catalog that any node has had, even if that node is down now.
    pub(crate) fn catalog(&self) -> Arc<Catalog> {
        let mut newest = self.catalog.lock();
        for replica in self.replicas_of(ShardId::CATALOG) {
            if replica.applied_index() > newest.0 {
                *newest = NewestCatalog(replica.applied_index(), replica.read(catalog_of));
            }
        }
        Arc::clone(&newest.1)
    }

    pub(crate) fn phase(&self, node: u32) -> Option<NodePhase> {
        self.catalog().node_phase(NodeId(node))
    }

    /// Returns the term and the node of a shard's newest leader.
    pub(crate) fn leadership(&self, shard: ShardId) -> Option<(u64, u32)> {
        let ready = self.replicas_of(shard).filter(|it| it.leadership().ready);
        ready.map(|it| (it.leadership().term, it.replica().node.0)).max()
    }

    /// Returns the last stage of a move that a follower knows of, and that so outlives the leader.
    pub(crate) fn stage(&self, moving: &Move) -> MoveStage {
        let followers = self.replicas_of(moving.shard).filter(|it| !it.leadership().ready);
        let stages = followers.filter_map(|follower| {
            let (members, target) = (follower.raft_members(), moving.adding.first()?);
            match &members.voters[..] {
                [voters] if voters.contains(target) => Some(MoveStage::Switched),
                [_, new] if new.contains(target) => Some(MoveStage::Joint),
                _ => members.all.contains(target).then_some(MoveStage::Learning),
            }
        });
        stages.max().unwrap_or(MoveStage::Assigned)
    }

    /// Returns whether a node would have an identity after a power cut.
    pub(crate) fn has_durable_identity(&self, node: u32) -> bool {
        self.machine(node).disk.has_durable("identity", 1)
    }

    pub(crate) fn has_files(&self, shard: ShardId, replica: ReplicaId) -> bool {
        let folder = format!("shards/{shard}-{}/", replica.incarnation);
        self.machine(replica.node.0).disk.files().iter().any(|(path, _)| path.starts_with(&folder))
    }
}
