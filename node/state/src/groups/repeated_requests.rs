//! Recognises retries of requests that were already applied. When a response is lost, the member
//! retries a release for partitions that it no longer holds. The result is derived from the events
//! and the ledger, so every coordinator gives the same response. Never changes state.

use waymark_proto::ids::TopicPartition;

use super::events::{EventKind, ExpelCause};
use super::group::Group;
use super::ledger::{ChangeKind, LedgerFact};
use crate::command::OffsetCommit;

impl Group {
    /// Returns whether the retained events show that a former member left voluntarily, either
    /// permanently or temporarily.
    #[must_use]
    pub fn has_left(&self, member: &str) -> bool {
        let last = self.events.iter().rev().find(|(_, event)| event.member == member);
        let has_left = matches!(
            last.map(|(_, event)| event.kind),
            Some(EventKind::Left | EventKind::Away | EventKind::Expelled(ExpelCause::DidNotReturn))
        );
        has_left && !waymark_node_base::mutants::planted!("repeated-release-refused")
    }

    /// Returns whether `item` matches the offset at which the member gave up the partition.
    /// `member_epoch` is the generation that it had adopted; `committed` is the current offset.
    #[must_use]
    pub fn is_where_left(
        &self,
        item: &OffsetCommit,
        member: &str,
        member_epoch: i32,
        committed: Option<i64>,
    ) -> bool {
        let since =
            item.fencing_epoch.map_or(Some(member_epoch), |epoch| self.generation_of(epoch));
        let left = since.and_then(|since| self.left_at(item.at, member, since, committed));
        left == Some(item.offset)
            && !waymark_node_base::mutants::planted!("repeated-release-refused")
    }

    /// Returns the generation in which this group issued a fencing epoch.
    fn generation_of(&self, fencing_epoch: i64) -> Option<i32> {
        let generation = fencing_epoch.checked_sub(self.incarnation << 32)?;
        i32::try_from(generation).ok().filter(|generation| *generation >= 0)
    }

    /// Returns the generation that ended the ownership begun in `since`, or `i32::MAX` if unknown.
    fn ended(&self, at: TopicPartition, since: i32) -> i32 {
        let changes = self.events.iter().map(|(_, event)| event);
        let changes = changes.filter(|event| {
            event.kind == EventKind::Assigned
                && event.partitions.contains(&at)
                && event.generation > since
        });
        let holding = self.holdings.get(&at).map(|held| held.since).filter(|start| *start > since);
        changes.map(|event| event.generation).chain(holding).min().unwrap_or(i32::MAX)
    }

    /// Returns the committed offset at the end of the member's ownership that began in `since`.
    /// Returns `None` if there was none or the ledger no longer covers it.
    fn left_at(
        &self,
        at: TopicPartition,
        member: &str,
        since: i32,
        committed: Option<i64>,
    ) -> Option<i64> {
        let ended = self.ended(at, since);
        // The member's later facts belong to another ownership, but its final offset may be in the
        // entry that began the next ownership.
        let is_own = |fact: &LedgerFact| {
            let is_last = fact.generation == ended && fact.kind == ChangeKind::Handoff;
            fact.actor.member == member && (fact.generation < ended || is_last)
        };
        // Generation `since` also contains the fact that began this ownership: the previous owner's
        // final offset, or a reset.
        let is_later = |fact: &LedgerFact| {
            fact.generation > since
                || fact.generation == since && (fact.kind == ChangeKind::Commit || is_own(fact))
        };
        for fact in self.ledger.of(at).filter(is_later) {
            if !is_own(&fact) {
                let is_known = !self.ledger.is_cut_before(at, &fact);
                return fact.before.filter(|_| is_known);
            }
            if fact.kind == ChangeKind::Handoff && fact.generation > since {
                return fact.after;
            }
        }
        committed
    }
}
