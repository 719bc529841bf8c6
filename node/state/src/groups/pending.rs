//! The offsets of transactions in a group: they become pending, and a marker commits or drops them.
//! Meanwhile a partition's next owner must not begin, or it would repeat that transaction's work.

use std::collections::BTreeMap;
use std::sync::Arc;

use waymark_node_base::mutants;
use waymark_proto::ids::TopicPartition;

use super::Groups;
use super::group::{Actor, Group, Reason};
use super::handoff::ChangeContext;
use crate::command::{CommitOffsets, Committer, OffsetCommit};
use crate::offsets::Offsets;
use crate::pending_offsets::PendingOffset;
use crate::reply::Refusal;
use crate::transactions::{Marker, TransactionalWrite};

impl Groups {
    /// Commits or drops a producer's pending offsets. Returns whether members must be notified.
    pub(crate) fn end_pending(&mut self, name: &str, marker: &Marker) -> bool {
        let Some(group) = self.by_name.get_mut(name) else { return false };
        let is_own = |it: &PendingOffset| it.producer_id == marker.producer.id;
        let all = self.offsets.pending.of_group(name);
        let own = all.filter_map(|(at, all)| Some((*at, all.iter().position(is_own)?)));
        let mut freed = Vec::new();
        for (at, position) in own.collect::<Vec<_>>() {
            let was_withheld = group.withholds(name, at, &self.offsets);
            let mut others = self.offsets.pending.take(name, at);
            let own = others.remove(position);
            if marker.commits && !mutants::planted!("marker-skips-offsets") {
                others.drain(..position);
                group.commit_pending(name, own, marker, &mut self.offsets);
            }
            self.offsets.pending.put(name, at, others);
            if was_withheld && !group.withholds(name, at, &self.offsets) {
                freed.push(at);
            }
        }
        if !freed.is_empty() {
            // The owners have never heard of these partitions, so they get them as new ones.
            (group.generation, group.reason) =
                (group.generation.saturating_add(1), Reason::HandedOver);
            freed.iter().for_each(|at| group.restart(*at));
            self.dirty.groups.insert(name.to_owned());
        }
        self.dirty.history_of(name, group, self.is_packed);
        !freed.is_empty()
    }
}

impl Group {
    /// Returns whether a partition has changed its owner since one of its offsets became pending.
    /// Where a member assigns, the new owner itself waits for a stable offset.
    pub(crate) fn withholds(&self, name: &str, at: TopicPartition, offsets: &Offsets) -> bool {
        let Some(oldest) = offsets.pending.of(name, at).first() else { return false };
        self.client_assigned.is_none()
            && self.holdings.get(&at).is_some_and(|held| held.since > oldest.generation)
            && !mutants::planted!("handoff-ignores-pending")
    }

    /// Makes all offsets of a commit pending, or none.
    pub(super) fn add_pending(
        &self,
        commit: CommitOffsets,
        write: &TransactionalWrite,
        (forbidden, actor): (&BTreeMap<usize, Refusal>, &Actor),
        offsets: &mut Offsets,
    ) -> Vec<Result<(), Refusal>> {
        let (producer_id, number) = (write.producer.id, write.number);
        let verdicts = offsets.judge_all(&commit, forbidden, Some(producer_id));
        let accepted = commit.items.into_iter().zip(&verdicts).filter(|(_, it)| it.is_ok());
        for (item, _) in accepted {
            let at = item.at;
            let mut all = offsets.pending.take(&commit.group, at);
            // A partition that waits for this producer goes on waiting.
            let generation = all.first().map_or(self.generation, |oldest| oldest.generation);
            all.retain(|it| it.producer_id != producer_id);
            let (offset, actor) = (OffsetCommit { expected_offset: None, ..item }, actor.clone());
            all.push(PendingOffset { producer_id, number, generation, commit: offset, actor });
            offsets.pending.put(&commit.group, at, all);
        }
        verdicts
    }

    fn commit_pending(
        &mut self,
        name: &str,
        PendingOffset { commit, actor, .. }: PendingOffset,
        marker: &Marker,
        offsets: &mut Offsets,
    ) {
        let commit = CommitOffsets {
            group: name.to_owned(),
            committer: Committer::Outside { name: actor.member.clone(), in_line: false },
            items: vec![commit],
            all_or_nothing: false,
            commit_seq: 0,
            commit_time_ms: marker.time_ms,
            cause: 0,
            note: marker.id.clone(),
            actor: Actor::default(),
            allows_negative: true,
        };
        let change = ChangeContext { time_ms: marker.time_ms, actor: Arc::new(actor) };
        self.record_commit(commit, &BTreeMap::new(), &change, offsets);
    }
}
