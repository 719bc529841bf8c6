//! Checks in every step how shards change their members, and compares those with the catalog and
//! the disks (S25 to S27). Never modifies a node.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use waymark_node_consensus::RaftMembers;
use waymark_node_state::Catalog;
use waymark_node_storage::raft_record::LogId;
use waymark_proto::ids::{NodeId, ReplicaId, ShardId};

use crate::oracle::Violation;
use crate::replica_snapshot::ReplicaSnapshot;
use crate::sim_cluster::SimCluster;

/// A replica has caught up if it has what was applied so many seconds ago.
const RECENT_SECONDS: usize = 4;
const STEPS_OF_A_SECOND: u64 = 1_000;

type Checked = Result<(), Violation>;

macro_rules! require {
    ($id:literal, $holds:expr, $($evidence:tt)*) => {
        let holds: bool = $holds;
        if !holds {
            return Err(Violation { id: $id, evidence: format!($($evidence)*) });
        }
    };
}

/// What was last seen of a replica.
#[derive(Debug, Default)]
struct MemberRecord {
    life: u32,
    step: u64,
    /// The highest index that its log has ever had.
    end: Option<u64>,
    members: Option<(LogId, RaftMembers)>,
    /// It has stopped while its node runs, and had files then.
    is_watched: bool,
}

/// What was seen of a shard.
#[derive(Debug, Default)]
struct ShardRecord {
    replicas: BTreeMap<ReplicaId, MemberRecord>,
    committed: Option<(LogId, RaftMembers)>,
    /// Those members were committed in this term or an earlier one.
    committed_in: u64,
    applied: u64,
    /// `applied` in each recent second, oldest first.
    applied_before: VecDeque<u64>,
    /// Whether `committed` has yet to be compared with the catalog.
    has_changed: bool,
}

/// All observations of a run.
#[derive(Debug)]
pub(crate) struct MembershipChecker {
    step: u64,
    shards: BTreeMap<ShardId, ShardRecord>,
    catalog: Arc<Catalog>,
    /// The greatest incarnation that each node was assigned.
    greatest: BTreeMap<NodeId, u32>,
}

impl MembershipChecker {
    pub(crate) fn new(cluster: &SimCluster) -> Self {
        Self {
            step: 0,
            shards: BTreeMap::new(),
            catalog: cluster.catalog(),
            greatest: BTreeMap::new(),
        }
    }

    /// Checks one step.
    pub(crate) fn check(&mut self, cluster: &SimCluster, snapshots: &[ReplicaSnapshot]) -> Checked {
        self.step += 1;
        for snapshot in snapshots {
            self.shards.entry(snapshot.shard).or_default().observe(cluster, snapshot, self.step)?;
        }
        let before = std::mem::replace(&mut self.catalog, cluster.catalog());
        let is_new = !Arc::ptr_eq(&before, &self.catalog);
        if is_new {
            self.check_assignments(cluster, &before)?;
        }
        for (shard, record) in &mut self.shards {
            if self.step.is_multiple_of(STEPS_OF_A_SECOND) {
                record.applied_before.push_back(record.applied);
                if record.applied_before.len() > RECENT_SECONDS {
                    record.applied_before.pop_front();
                }
            }
            if std::mem::take(&mut record.has_changed) || is_new {
                record.check_voters(*shard, &self.catalog)?;
            }
            record.check_files(cluster, *shard, &self.catalog, self.step)?;
        }
        Ok(())
    }

    /// Checks that a move's ids are new, and that no lagging node takes an assigned id for dropped.
    fn check_assignments(&mut self, cluster: &SimCluster, before: &Catalog) -> Checked {
        let begun = self.catalog.moves().filter(|it| before.moves().all(|old| old.id != it.id));
        for id in begun.filter(|it| it.shard != ShardId::CATALOG).flat_map(|it| &it.adding) {
            let is_new = self.greatest.get(&id.node) < Some(&id.incarnation);
            require!("S26", is_new, "a move assigns {id}, an incarnation that is not new");
        }
        let catalogs: Vec<_> = cluster.replicas_of(ShardId::CATALOG).collect();
        for assigned in self.shards.keys().filter_map(|shard| self.catalog.assignment(*shard)) {
            let shard = assigned.shard;
            for id in assigned.replicas.into_values() {
                let greatest = self.greatest.entry(id.node).or_default();
                *greatest = id.incarnation.max(*greatest);
                for local in &catalogs {
                    let drops =
                        local.read(|it| it.catalog().is_some_and(|it| it.has_dropped(shard, id)));
                    let node = local.replica().node;
                    require!("S27", !drops, "shard {shard} needs {id}, which node {node} drops");
                }
            }
        }
        Ok(())
    }
}

impl ShardRecord {
    fn observe(&mut self, cluster: &SimCluster, snapshot: &ReplicaSnapshot, step: u64) -> Checked {
        let (shard, id, status) = (snapshot.shard, snapshot.replica, &snapshot.raft_status);
        let known = self.replicas.entry(id).or_default();
        if known.life != snapshot.life {
            (known.life, known.members) = (snapshot.life, None);
            let is_durable = !snapshot.honest_disk || cluster.has_durable_identity(snapshot.node);
            require!("S25", is_durable, "shard {shard}: {id} runs before its identity is durable");
        }
        (known.step, known.is_watched) = (step, false);
        known.end = known.end.max(status.last.map(|it| it.index));
        self.applied = self.applied.max(status.applied.map_or(0, |it| it.index));
        let Some(at) = status.members_at else { return Ok(()) };
        let mut before = None;
        if known.members.as_ref().is_none_or(|(seen, _)| *seen != at) {
            let replica = cluster.running(snapshot.node).and_then(|it| it.shard(shard));
            before =
                std::mem::replace(&mut known.members, replica.map(|it| (at, it.raft_members())));
        }
        if self.committed.as_ref().is_none_or(|(old, _)| old.index < at.index)
            && status.applied.is_some_and(|it| it.index >= at.index)
            && (snapshot.entry)(at.index).is_none_or(|it| it == at)
        {
            (self.committed, self.has_changed) = (known.members.clone(), true);
            self.committed_in = status.vote.map_or(at.term, |vote| vote.term);
        }
        if let Some((_, members)) = self.committed.as_ref().filter(|_| status.leads) {
            let may_lead =
                status.believed_vote.term <= self.committed_in || members.all.contains(&id);
            require!("S27", may_lead, "shard {shard}: {id} was elected after its removal");
        }
        match (before, &self.replicas[&id].members) {
            (Some(before), Some((_, after))) if status.leads && at.leader == id => {
                self.check_change(snapshot, &before, after)
            }
            _ => Ok(()),
        }
    }

    /// Checks a change that this leader has just written.
    fn check_change(
        &self,
        leader: &ReplicaSnapshot,
        (since, before): &(LogId, RaftMembers),
        after: &RaftMembers,
    ) -> Checked {
        let (Some(old), Some(new)) = (before.voters.last(), after.voters.last()) else {
            return Ok(());
        };
        let change =
            format!("shard {}: {} changes {before:?} to {after:?}", leader.shard, leader.replica);
        require!("S26", self.applied >= since.index, "{change} before the former is committed");
        if before.voters.len() > 1 {
            let only_ends = after.voters == [old.clone()] && after.all.is_subset(&before.all);
            require!("S26", only_ends, "{change}, and does not finish the joint change first");
            return Ok(());
        }
        require!("S26", after.voters[0] == *old, "{change} without a joint configuration");
        require!("S26", new.contains(&leader.replica), "{change}, and so removes itself");
        let goal = Some(self.applied_before.front().copied().unwrap_or(0));
        let keeps_up = |id: &ReplicaId| self.replicas.get(id).is_some_and(|it| it.end >= goal);
        require!("S26", new.difference(old).all(keeps_up), "{change} while a new voter lags");
        for voters in [old, new].into_iter().filter(|_| old != new) {
            let count = voters.iter().filter(|id| keeps_up(id)).count();
            require!("S26", 2 * count > voters.len(), "{change} while most voters lag");
        }
        Ok(())
    }

    /// Checks that the catalog names the committed voters, apart from the two ends of a move.
    fn check_voters(&self, shard: ShardId, catalog: &Catalog) -> Checked {
        let (Some((_, members)), Some(assigned)) = (&self.committed, catalog.assignment(shard))
        else {
            return Ok(());
        };
        let voting: BTreeSet<NodeId> = members.voters.iter().flatten().map(|id| id.node).collect();
        let named = BTreeSet::from_iter(assigned.voters);
        let moves = |node: &NodeId| {
            assigned.moving.as_ref().is_some_and(|it| it.adds(*node) || it.removing.contains(node))
        };
        let agree = voting.symmetric_difference(&named).all(moves);
        require!("S27", agree, "shard {shard}: {voting:?} vote, and the catalog names {named:?}");
        Ok(())
    }

    /// Checks that no node deletes a replica which the newest catalog assigns.
    fn check_files(
        &mut self,
        cluster: &SimCluster,
        shard: ShardId,
        catalog: &Catalog,
        step: u64,
    ) -> Checked {
        for (id, known) in &mut self.replicas {
            if known.step + 1 != step && !known.is_watched {
                continue;
            }
            let must_stay = cluster.life(id.node.0) == Some(known.life)
                && catalog.replica_on(shard, id.node) == Some(*id);
            let had_files = known.is_watched;
            known.is_watched = must_stay && cluster.has_files(shard, *id);
            let is_deleted = must_stay && had_files && !known.is_watched;
            require!("S27", !is_deleted, "shard {shard}: {id} is assigned, and was deleted");
        }
        Ok(())
    }
}
