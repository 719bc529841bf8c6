//! Decides whether a leader may accept records (S19): only while a majority of the shard's replicas
//! has space for them, and never while its own disk is below the critical threshold. Never
//! proposes, and considers nothing but disk space.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use waymark_node_base::compute::Compute;
use waymark_node_base::mutants;
use waymark_node_state::majority;
use waymark_node_storage::sort::Scratch;
use waymark_proto::ids::NodeId;

use super::context::Consensus;
use crate::network::{DiskSpace, SpaceLevel};
use crate::replica::shard::Shard;

/// The full disks that block a write, by node.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub struct DiskFull(Vec<(NodeId, Arc<DiskSpace>)>);

impl fmt::Display for DiskFull {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the disks are full")?;
        self.0.iter().try_for_each(|(node, disk)| write!(f, "; node {node} has {disk}"))
    }
}

/// Whether a leader may accept records.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WriteAdmission {
    /// Records are accepted.
    Open,
    /// This node is full but a majority has space. Leadership is about to move, and the next leader
    /// will accept the waiting records.
    Moving(DiskFull),
    /// Records are rejected: too few of the shard's replicas have space.
    Closed(DiskFull),
}

impl Consensus {
    /// Returns whether this node, as the shard's leader, may accept records.
    #[must_use]
    pub fn records_gate(&self, shard: &Shard) -> WriteAdmission {
        let full = self.context.free_space.full_disks();
        if full.is_empty() || mutants::planted!("full-disk-accepted") {
            return WriteAdmission::Open;
        }
        gate(self.context.node, &shard.voters(), full)
    }

    /// Checks that a majority of these nodes has space for records, for a shard that another node
    /// may lead.
    ///
    /// # Errors
    /// With the disks that lack it.
    pub fn check_room_on(&self, voters: Vec<NodeId>) -> Result<(), DiskFull> {
        let mut full = self.context.free_space.full_disks();
        full.retain(|node, _| voters.contains(node));
        let has_room = majority::in_each(&[voters], |node| !full.contains_key(node));
        if has_room { Ok(()) } else { Err(DiskFull(full.into_iter().collect())) }
    }

    /// Checks that this node and a majority of the shard's replicas have room for a rewritten
    /// segment above the critical threshold. Compaction frees space, so it may use the reserve.
    ///
    /// # Errors
    /// With the disks that lack the room.
    pub fn check_room_for_segment(&self, shard: &Shard, bytes: u64) -> Result<(), DiskFull> {
        let mut full = self.context.free_space.full_disks();
        full.retain(|_, disk| disk.free_bytes.saturating_sub(disk.critical_free_bytes) < bytes);
        let has_room = majority::in_each(&shard.voters(), |node| !full.contains_key(node));
        if has_room && !full.contains_key(&self.context.node) {
            return Ok(());
        }
        Err(DiskFull(full.into_iter().collect()))
    }

    /// Returns this node's scratch space.
    #[must_use]
    pub fn scratch(&self, compute: Compute) -> Scratch {
        self.context.parts.store.scratch(compute)
    }

    /// Returns this node's disk space, once it has been measured.
    #[must_use]
    pub fn disk_room(&self) -> Option<Arc<DiskSpace>> {
        self.context.free_space.own()
    }
}

/// Decides admission for the leader `own` of these voters.
fn gate(
    own: NodeId,
    voters: &[Vec<NodeId>],
    full: BTreeMap<NodeId, Arc<DiskSpace>>,
) -> WriteAdmission {
    let has_room = majority::in_each(voters, |node| !full.contains_key(node));
    let may_write = full.get(&own).is_none_or(|disk| disk.level != SpaceLevel::Nothing);
    if has_room && may_write {
        return WriteAdmission::Open;
    }
    let is_voter = |node: &NodeId| voters.iter().any(|half| half.contains(node));
    let no_room = DiskFull(full.into_iter().filter(|(node, _)| is_voter(node)).collect());
    if has_room && !mutants::planted!("full-leader-refuses") {
        WriteAdmission::Moving(no_room)
    } else {
        WriteAdmission::Closed(no_room)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn disk(level: SpaceLevel) -> Arc<DiskSpace> {
        let (folder, free_bytes) = ("data".to_owned(), 5);
        Arc::new(DiskSpace { folder, free_bytes, min_free_bytes: 7, critical_free_bytes: 6, level })
    }

    /// Decides admission for node 1, which leads nodes 1 to `of`.
    fn of_first(of: u32, full: &[(u32, SpaceLevel)]) -> WriteAdmission {
        let full = full.iter().map(|(node, level)| (NodeId(*node), disk(*level)));
        gate(NodeId(1), &[(1..=of).map(NodeId).collect()], full.collect())
    }

    fn a_full_leader_s_records_wait_for_the_next_one() -> bool {
        matches!(of_first(3, &[(1, SpaceLevel::Nothing)]), WriteAdmission::Moving(_))
    }

    #[test]
    fn records_need_room_on_a_majority_of_any_number_of_voters() {
        majority::judge(|with_room, of| {
            let full = with_room + 1..=of;
            let full: Vec<_> =
                full.map(|node| (u32::try_from(node).unwrap(), SpaceLevel::Entries)).collect();
            of_first(u32::try_from(of).unwrap(), &full) == WriteAdmission::Open
        });
    }

    #[test]
    fn a_leader_below_its_last_mark_writes_none_itself() {
        assert!(a_full_leader_s_records_wait_for_the_next_one());
        let low = of_first(3, &[(1, SpaceLevel::Entries)]);
        assert_eq!(low, WriteAdmission::Open, "what is left is for the time until it has moved");
        let two = of_first(3, &[(1, SpaceLevel::Nothing), (2, SpaceLevel::Entries)]);
        assert!(matches!(two, WriteAdmission::Closed(_)), "nobody takes them: {two:?}");
        let elsewhere = of_first(3, &[(4, SpaceLevel::Nothing), (5, SpaceLevel::Nothing)]);
        assert_eq!(elsewhere, WriteAdmission::Open, "who holds no replica does not count");
    }

    #[test]
    fn a_planted_refusal_by_a_full_leader_is_caught() {
        let _planted = mutants::plant("full-leader-refuses");
        assert!(!a_full_leader_s_records_wait_for_the_next_one());
    }
}
