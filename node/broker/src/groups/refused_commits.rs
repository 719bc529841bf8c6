//! The refusals in a group's description, and the bounded list of its newest refused commits.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;
use waymark_node_state::groups::Actor;
use waymark_proto::ids::PartitionId;

/// The most refused commits, and the most unreadable topics, in a group's description.
pub(super) const MOST_REFUSALS: usize = 16;
/// How long a refusal stays in the description after its last occurrence.
const KEPT: Duration = Duration::from_secs(300);

/// Why a client of a group is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GroupRefusalKind {
    /// A member commits for partitions that it was told are not its own.
    NotOwner,
    /// A client that has not joined commits while the group has members.
    NotMember,
    /// A member subscribes to a topic that it may not read.
    Unreadable,
}

/// The refusals of one kind, client and topic.
#[derive(Debug, Clone)]
pub struct GroupRefusal {
    /// The reason.
    pub kind: GroupRefusalKind,
    /// The client.
    pub actor: Actor,
    /// The topic's name.
    pub topic: String,
    /// The first partitions of the last refused commit.
    pub partitions: Vec<PartitionId>,
    /// The number of refused commits.
    pub count: i64,
    /// The time of the last refused commit, Unix ms.
    pub last_ms: Option<i64>,
}

/// A group's newest refused commits, oldest first. A new coordinator begins without any.
#[derive(Debug, Default)]
pub(super) struct RefusedCommits(VecDeque<(GroupRefusal, Instant)>);

impl RefusedCommits {
    pub(super) fn record(&mut self, mut refusal: GroupRefusal, now: Instant) {
        let is_same = |known: &GroupRefusal| {
            (known.kind, &known.actor.member, &known.actor.client_id, &known.topic)
                == (refusal.kind, &refusal.actor.member, &refusal.actor.client_id, &refusal.topic)
        };
        let position = self.0.iter().position(|(known, _)| is_same(known));
        if let Some((known, _)) = position.and_then(|position| self.0.remove(position)) {
            refusal.count += known.count;
        }
        if self.0.len() == MOST_REFUSALS {
            self.0.pop_front();
        }
        self.0.push_back((refusal, now));
    }

    pub(super) fn recent(&self, now: Instant) -> Vec<GroupRefusal> {
        let recent = self.0.iter().filter(|(_, last)| now.saturating_duration_since(*last) < KEPT);
        recent.map(|(refusal, _)| refusal.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_group_counts_repeated_refusals_and_keeps_the_newest_for_a_while() {
        let refusal = |member: usize| GroupRefusal {
            kind: GroupRefusalKind::NotOwner,
            actor: Actor { member: member.to_string(), ..Actor::default() },
            topic: "orders".to_owned(),
            partitions: Vec::new(),
            count: 1,
            last_ms: None,
        };
        let now = Instant::now();
        let mut refused = RefusedCommits::default();
        for member in (0..=MOST_REFUSALS).chain([1]) {
            refused.record(refusal(member), now);
        }
        let kept = refused.recent(now);
        assert_eq!((kept.len(), &*kept[0].actor.member), (MOST_REFUSALS, "2"));
        assert_eq!(kept.last().map(|last| (&*last.actor.member, last.count)), Some(("1", 2)));
        assert!(refused.recent(now + KEPT).is_empty());
    }
}
