//! Which nodes a move keeps busy, and how many moves a node takes part in at a time (S29).

use waymark_node_state::command::MoveReason;
use waymark_proto::ids::NodeId;

/// A node's part in a move.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum MoveRole {
    /// It leads the shard, and so sends the bytes. The replica that leaves sends none.
    Sender(NodeId),
    Target(NodeId),
}

impl MoveRole {
    /// Returns the number of moves in this role at which a node takes no further one. The shards
    /// of one node have few leaders, which would otherwise bound its removal.
    pub(super) fn limit(self, reason: MoveReason) -> usize {
        match (self, reason) {
            (Self::Sender(_), MoveReason::Removal) => 2,
            _ => 1,
        }
    }
}

/// Returns the roles of a move. One without data has none, and a repair waits for no sender.
pub(super) fn roles(reason: MoveReason, leader: Option<NodeId>, to: &[NodeId]) -> Vec<MoveRole> {
    if reason == MoveReason::Catalog || to.is_empty() {
        return Vec::new();
    }
    let sender = leader.filter(|_| reason != MoveReason::Repair).map(MoveRole::Sender);
    sender.into_iter().chain(to.iter().copied().map(MoveRole::Target)).collect()
}

/// The roles of the moves that run.
#[derive(Debug, Default)]
pub(super) struct Occupancy(Vec<(MoveRole, MoveReason)>);

impl Occupancy {
    pub(super) fn add(&mut self, roles: Vec<MoveRole>, reason: MoveReason) {
        self.0.extend(roles.into_iter().map(|role| (role, reason)));
    }

    /// Adds a move if it may begin, and returns whether it may.
    pub(super) fn try_add(&mut self, roles: Vec<MoveRole>, reason: MoveReason) -> bool {
        let has_room = self.has_room(&roles, reason);
        if has_room {
            self.add(roles, reason);
        }
        has_room
    }

    /// Returns whether a further move may begin. A repair waits only for other repairs.
    fn has_room(&self, roles: &[MoveRole], reason: MoveReason) -> bool {
        let counts = |other: MoveReason| reason != MoveReason::Repair || other == reason;
        roles.iter().all(|role| {
            let running = self.0.iter().filter(|(taken, other)| taken == role && counts(*other));
            running.count() < role.limit(reason)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns which of these moves begin together. Each is a reason, a leader and a target.
    fn begun<const COUNT: usize>(moves: [(MoveReason, u32, u32); COUNT]) -> [bool; COUNT] {
        let mut occupancy = Occupancy::default();
        moves.map(|(reason, leader, target)| {
            occupancy.try_add(roles(reason, Some(NodeId(leader)), &[NodeId(target)]), reason)
        })
    }

    #[test]
    fn a_leader_sends_two_replicas_of_a_removal_and_a_target_takes_one() {
        let moves = [(1, 3), (1, 4), (1, 5), (2, 3), (2, 5)];
        let moves = moves.map(|(leader, target)| (MoveReason::Removal, leader, target));
        assert_eq!(begun(moves), [true, true, false, false, true]);
    }

    #[test]
    fn a_leader_sends_one_replica_for_the_balance_and_a_repair_waits_only_for_repairs() {
        use MoveReason::{Balance, Repair};
        let moves = [(Balance, 1, 3), (Balance, 1, 4), (Repair, 1, 3), (Repair, 2, 3)];
        assert_eq!(begun(moves), [true, false, true, false]);
    }
}
