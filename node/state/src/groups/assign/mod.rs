//! Assigns partitions to the members of a group. Pure functions of members, topics and present
//! owners, so that every replica gives the same answer. Never decides when to assign, nor when a
//! partition that moves may be taken from its owner.
//!
//! | file | owns |
//! |---|---|
//! | `subscribers` | subscribers by topic, in Kafka's order of members and topics |
//! | `range`, `round_robin` | Kafka's assignors, partition by partition the same |
//! | `sticky` | the default: balanced first, then the least movement |
//! | `locality`, `range_by_rack`, `sticky_by_rack` | both assignors for members with racks |
//! | `subscription_classes`, `current_owners` | sticky's input: equivalent members and topics, and current ownership |
//! | `load_bounds` | the best achievable balance |
//! | `retain` | the number of partitions that each member keeps |
//! | `distribute` | owners for the remaining partitions |
//! | `min_cost_flow` | the minimum-cost flow solver |
//!
//! Every assignor gives each partition of a subscribed topic to exactly one of its subscribers.

mod current_owners;
mod distribute;
mod load_bounds;
mod locality;
mod min_cost_flow;
mod range;
mod range_by_rack;
mod retain;
mod round_robin;
mod sticky;
mod sticky_by_rack;
mod subscribers;
mod subscription_classes;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(super) use locality::Locality;
pub use locality::{PartitionRacks, is_partial_rack};
use waymark_proto::ids::{TopicId, TopicPartition};

/// A member's id; shared because every partition names its owner.
pub type MemberId = Arc<str>;

/// The strategy that assigns a group's partitions.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Assignor {
    /// Splits each topic into contiguous ranges; the first members get one extra partition. Topics
    /// with equal partition counts are aligned, as joins require.
    Range,
    /// Assigns all partitions to the members in turn.
    RoundRobin,
    /// As balanced as the subscriptions allow and, of all such assignments, one that moves the
    /// fewest partitions.
    #[default]
    Sticky,
}

impl Assignor {
    /// The name by which clients ask for it.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Range => "range",
            Self::RoundRobin => "roundrobin",
            Self::Sticky => "sticky",
        }
    }

    /// The assignor of this name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        [Self::Range, Self::RoundRobin, Self::Sticky].into_iter().find(|known| known.name() == name)
    }
}

/// An assignor's view of a member.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Candidate {
    /// The instance id of a static member. Unlike a member id it survives restarts, so the member
    /// keeps its position in Kafka's order.
    pub instance: Option<String>,
    /// The subscribed topics, with patterns resolved. Unknown ids are ignored.
    pub topics: BTreeSet<TopicId>,
}

/// An assignor's view of a topic.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TopicFacts {
    /// Kafka's assignors go through topics in the order of their names.
    pub name: String,
    /// How many partitions it has, numbered from 0.
    pub partitions: i32,
}

/// Everything an assignment depends on.
#[derive(Debug, Clone, Copy)]
pub struct AssignmentInput<'a> {
    /// The members of the group.
    pub members: &'a BTreeMap<MemberId, Candidate>,
    /// The available topics. Topics without a subscriber are omitted from the result.
    pub topics: &'a BTreeMap<TopicId, TopicFacts>,
    /// The current owners, used only by the sticky assignor. Owners that have left or unsubscribed
    /// are ignored.
    pub owners: &'a BTreeMap<TopicPartition, MemberId>,
}

/// Assigns each partition of each subscribed topic to one of its subscribers.
#[must_use]
pub fn assign(
    assignor: Assignor,
    input: &AssignmentInput<'_>,
) -> BTreeMap<TopicPartition, MemberId> {
    match assignor {
        Assignor::Range => range::assign(input),
        Assignor::RoundRobin => round_robin::assign(input),
        Assignor::Sticky => sticky::assign(input),
    }
}

/// Like [`assign`], and prefers subscribers in a rack that has a replica of the partition.
pub(super) fn assign_by_rack(
    assignor: Assignor,
    input: &AssignmentInput<'_>,
    locality: &Locality<'_>,
) -> BTreeMap<TopicPartition, MemberId> {
    match assignor {
        Assignor::Range => range_by_rack::assign(input, locality),
        // As in Kafka: programs choose it for its fixed order.
        Assignor::RoundRobin => round_robin::assign(input),
        Assignor::Sticky => sticky_by_rack::assign(input, locality),
    }
}
