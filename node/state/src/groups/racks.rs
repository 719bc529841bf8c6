//! Records which racks have the replicas of a group's partitions, and moves partitions to members
//! in those racks. A group that has no such record assigns without regard to racks.

use waymark_proto::ids::TopicPartition;

use super::assign::PartitionRacks;
use super::events::{Event, EventKind};
use super::group::{Group, Reason};
use super::handoff::ChangeContext;

impl Group {
    /// Replaces the racks of the partitions. Returns whether that moves any partition.
    pub(super) fn set_racks(&mut self, mut racks: PartitionRacks, change: &ChangeContext) -> bool {
        // A late entry may name topics that the group has given up.
        for partitions in racks.values_mut() {
            partitions.retain(|at| self.topics.contains_key(&at.topic));
        }
        racks.retain(|_, partitions| !partitions.is_empty());
        self.racks = racks;
        let stays = |at: &TopicPartition, to: &str| {
            self.holdings.get(at).is_some_and(|held| match &held.revoke {
                Some(revoke) => revoke.to.as_deref() == Some(to),
                None => &*held.owner == to,
            })
        };
        if self.assignment().iter().all(|(at, to)| stays(at, to)) {
            return false;
        }
        let detail = "the racks of their replicas".to_owned();
        self.events.push(Event { detail, ..change.event(EventKind::Topics) });
        self.rebalance(Reason::Topics, change);
        true
    }
}
