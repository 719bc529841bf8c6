//! Imports the committed offsets of a group. Local progress wins: an import replaces only an
//! earlier import, and only the one that its process has seen.

use waymark_node_base::mutants;

use super::command::{ImportOffsets, OffsetImport, OffsetOrigin};
use crate::command::{CommitOffsets, OffsetCommit};
use crate::groups::{ChangeKind, GroupChange, GroupEntry, GroupReset};
use crate::reply::{Effect, Refusal, Reply};
use crate::shard::{EntryAt, ShardState};
use crate::transactions::TransactionRefusal;

/// What the ledger says about an import.
const NOTE: &str = "copied by a mirror";

impl ShardState {
    pub(super) fn import_offsets(
        &mut self,
        at: EntryAt,
        import: ImportOffsets,
    ) -> Result<Reply, Refusal> {
        let mut verdicts: Vec<_> =
            import.items.iter().map(|item| self.judge_import(&import, item)).collect();
        let ImportOffsets { group, items, source_has_members, time_ms, actor, .. } = import;
        let mut passed: Vec<_> =
            items.iter().zip(&mut verdicts).filter(|(_, verdict)| verdict.is_ok()).collect();
        if passed.is_empty() {
            return Ok(Reply::Committed(verdicts));
        }
        let commit = CommitOffsets {
            group: group.clone(),
            items: passed.iter().map(|(item, _)| commit_of(item)).collect(),
            commit_time_ms: time_ms,
            note: NOTE.to_owned(),
            actor,
            ..CommitOffsets::default()
        };
        let is_gone = |topic| self.deleted.contains(topic);
        let outcomes = self.groups.commit(at.leader_id(), commit, None, is_gone)?;
        for ((item, verdict), outcome) in passed.iter_mut().zip(outcomes) {
            if outcome.is_ok() {
                self.note_origin(&group, item, source_has_members);
            }
            **verdict = outcome;
        }
        Ok(Reply::Committed(verdicts))
    }

    /// Resets a share group, which forgets what it had finished above its old start offsets.
    pub(super) fn import_starts(
        &mut self,
        at: EntryAt,
        import: ImportOffsets,
        effects: &mut Vec<Effect>,
    ) -> Result<Reply, Refusal> {
        let judge = |item: &OffsetImport| match self.deleted.contains(item.at.topic) {
            true => Err(Refusal::NoTopic(item.at.topic)),
            false => self.judge_import(&import, item),
        };
        let verdicts: Vec<_> = import.items.iter().map(judge).collect();
        let ImportOffsets { group, items, source_has_members, time_ms, actor, .. } = import;
        let passed = || items.iter().zip(&verdicts).filter(|(_, verdict)| verdict.is_ok());
        let starts = Vec::from_iter(passed().map(|(item, _)| (item.at, Some(item.offset))));
        if !starts.is_empty() {
            let note = NOTE.to_owned();
            let reset = GroupReset { items: starts, kind: ChangeKind::Reset, note, seen: None };
            let change = GroupChange::ResetShare(reset);
            self.groups.change(
                at.leader_id(),
                GroupEntry { group: group.clone(), time_ms, actor, change },
            )?;
            passed().for_each(|(item, _)| self.note_origin(&group, item, source_has_members));
            effects.push(Effect::GroupChanged(group));
        }
        Ok(Reply::Committed(verdicts))
    }

    fn note_origin(&mut self, group: &str, item: &OffsetImport, source_has_members: bool) {
        let offsets = self.groups.offsets.groups.get_mut(group);
        if let Some(stored) = offsets.and_then(|offsets| offsets.get_mut(&item.at)) {
            stored.origin =
                Some(OffsetOrigin { source_offset: item.source_offset, source_has_members });
        }
    }

    fn judge_import(&self, import: &ImportOffsets, item: &OffsetImport) -> Result<(), Refusal> {
        let offsets = &self.groups.offsets;
        if !offsets.pending.of(&import.group, item.at).is_empty() {
            return Err(TransactionRefusal::OffsetPending.into());
        }
        let stored = offsets.groups.get(&import.group).and_then(|group| group.get(&item.at));
        let actual = stored.map(|stored| stored.offset);
        // Members alone prove nothing: a consumer that assigns its partitions itself is none.
        let is_local = stored.is_some_and(|stored| stored.origin.is_none())
            && !mutants::planted!("empty-group-overwritten");
        let is_seen = actual == item.expected_offset || mutants::planted!("stale-process-commits");
        if (is_local && !import.takes_over) || !is_seen {
            return Err(Refusal::ConditionFailed { actual });
        }
        Ok(())
    }
}

/// The source's leader epoch stays behind: the offset may be lower than the one that it belongs to.
fn commit_of(item: &OffsetImport) -> OffsetCommit {
    let metadata = item.metadata.clone();
    OffsetCommit { at: item.at, offset: item.offset, metadata, ..OffsetCommit::default() }
}
