//! Says which members are in a rack with a replica of which partitions (KIP-881). Never assigns.

use std::collections::{BTreeMap, BTreeSet};

use waymark_proto::ids::TopicPartition;

use super::MemberId;

/// Partitions, by the racks that have their replicas.
pub type PartitionRacks = BTreeMap<BTreeSet<String>, BTreeSet<TopicPartition>>;

/// Returns whether a rack has replicas of some partitions, but not of all. Only a member in such a
/// rack can get a better or a worse choice of them.
#[must_use]
pub fn is_partial_rack(rack: &str, racks: &PartitionRacks) -> bool {
    racks.keys().any(|set| set.contains(rack)) && racks.keys().any(|set| !set.contains(rack))
}

/// The racks of a group's members and partitions. A rack without a replica counts as none.
pub(crate) struct Locality<'a> {
    members: BTreeMap<&'a MemberId, &'a str>,
    partitions: BTreeMap<TopicPartition, &'a BTreeSet<String>>,
}

impl<'a> Locality<'a> {
    /// Returns `None` if racks make no difference to these members.
    pub(crate) fn of(
        members: impl Iterator<Item = (&'a MemberId, &'a str)>,
        racks: &'a PartitionRacks,
    ) -> Option<Self> {
        let with_replicas: BTreeSet<&str> = racks.keys().flatten().map(String::as_str).collect();
        let members: BTreeMap<_, _> =
            members.filter(|(_, rack)| with_replicas.contains(rack)).collect();
        if !members.values().any(|rack| is_partial_rack(rack, racks)) {
            return None;
        }
        let partitions = racks
            .iter()
            .flat_map(|(set, partitions)| partitions.iter().map(move |at| (*at, set)))
            .collect();
        Some(Self { members, partitions })
    }

    pub(super) fn rack_of(&self, member: &MemberId) -> Option<&'a str> {
        self.members.get(member).copied()
    }

    /// Returns the racks of a partition's replicas; none if the group has not heard of them yet.
    pub(super) fn racks_of(&self, at: TopicPartition) -> &'a BTreeSet<String> {
        static UNKNOWN: BTreeSet<String> = BTreeSet::new();
        self.partitions.get(&at).copied().unwrap_or(&UNKNOWN)
    }

    pub(super) fn is_near(&self, rack: Option<&str>, at: TopicPartition) -> bool {
        rack.is_some_and(|rack| self.racks_of(at).contains(rack))
    }
}
