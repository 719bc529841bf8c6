//! Changes committed offsets and records each change in the ledger: commits, final offsets of a
//! hand-off, resets, undo, deletion, expiry. Checks whether the committer is authorized; `offsets`
//! then checks the commit's own conditions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use waymark_proto::ids::{TopicId, TopicPartition};

use super::command::{GroupReset, Release};
use super::events::{Event, EventKind};
use super::group::{Actor, Group};
use super::handoff::ChangeContext;
use super::ledger::{ChangeKind, LedgerFact, PastOffset};
use super::{Groups, MemberId};
use crate::command::{CommitOffsets, Committer, OffsetCommit};
use crate::leader::LeaderId;
use crate::offsets::Offsets;
use crate::reply::Refusal;
use crate::transactions::TransactionalWrite;

/// The wire value of the commit cause for a hand-off.
const CAUSE_REVOKE: i32 = 4;

/// The fields of a ledger fact other than the old and new offset.
struct OffsetChange<'a> {
    kind: ChangeKind,
    cause: i32,
    note: &'a str,
    change: &'a ChangeContext,
}

impl Groups {
    /// Commits offsets and returns a verdict per item. Refuses the whole commit if the committer is
    /// not authorized at all. The offsets of a transaction become pending instead.
    pub(crate) fn commit(
        &mut self,
        leader: LeaderId,
        commit: CommitOffsets,
        transaction: Option<&TransactionalWrite>,
        is_gone: impl Fn(TopicId) -> bool,
    ) -> Result<Vec<Result<(), Refusal>>, Refusal> {
        let name = commit.group.clone();
        self.by_name.get(&name).map_or(Ok(()), |group| group.check_share(false))?;
        let time_ms = commit.commit_time_ms;
        let known = self.by_name.remove(&name);
        let made = known.is_none();
        let mut group = known.unwrap_or_else(|| Group::new(self.made.saturating_add(1), time_ms));
        let change = ChangeContext { time_ms, actor: Arc::new(commit.actor.clone()) };
        let from = group.events.next_number();
        let before = group.last_leader;
        group.note_leader(leader, &change, made);
        let revived = group.expires_ms.take().is_some();
        group.events.stamp(from, group.generation);
        let outcome = group.commit(commit, transaction, &is_gone, &change, &mut self.offsets);
        let stored = outcome.iter().flatten().any(Result::is_ok);
        let header = made || revived || before != Some(leader);
        if made && !stored {
            return outcome;
        }
        if header {
            self.put(name, group, made);
        } else {
            // An ordinary commit leaves the group's own row as it is.
            self.dirty.history_of(&name, &mut group, self.is_packed);
            self.by_name.insert(name, group);
        }
        outcome
    }

    /// Deletes a group's offsets, or all of them if `partitions` is empty. Returns the count.
    pub(crate) fn delete_offsets(
        &mut self,
        name: &str,
        partitions: &[TopicPartition],
        time_ms: i64,
        actor: Actor,
    ) -> Result<u64, Refusal> {
        let all = self.offsets.partitions_of(name);
        let named: BTreeSet<&TopicPartition> = partitions.iter().collect();
        let gone: Vec<TopicPartition> =
            all.into_iter().filter(|at| named.is_empty() || named.contains(at)).collect();
        // Members would commit the deleted offsets again, or resume at an unexpected offset.
        let in_use = |group: &Group| {
            gone.iter().any(|at| {
                group.holdings.contains_key(at)
                    || group.is_share() && group.has_subscriber(at.topic)
            })
        };
        if self.by_name.get(name).is_some_and(in_use) {
            return Err(Refusal::TopicInUse);
        }
        let Some(mut group) = self.by_name.remove(name) else { return Ok(0) };
        let goes = |at: &TopicPartition| named.is_empty() || named.contains(at);
        self.offsets.pending.drop_where(name, |at| goes(at) && !group.holdings.contains_key(at));
        let change = ChangeContext { time_ms, actor: Arc::new(actor) };
        let offset_change =
            OffsetChange { kind: ChangeKind::Delete, cause: 0, note: "", change: &change };
        group.remove_offsets(name, &gone, &offset_change, &mut self.offsets);
        let from = group.events.next_number();
        if !gone.is_empty() {
            group.events.push(change.event(EventKind::Deleted).about(&gone));
        }
        group.events.stamp(from, group.generation);
        self.put(name.to_owned(), group, false);
        Ok(gone.len() as u64)
    }
}

impl Group {
    fn commit(
        &mut self,
        commit: CommitOffsets,
        transaction: Option<&TransactionalWrite>,
        is_gone: &dyn Fn(TopicId) -> bool,
        change: &ChangeContext,
        offsets: &mut Offsets,
    ) -> Result<Vec<Result<(), Refusal>>, Refusal> {
        let mut forbidden = match (&commit.committer, transaction) {
            // As in Kafka: some clients never name the member of a transaction.
            (Committer::Outside { .. }, Some(_)) => self.ahead_of_group(&commit),
            _ => self.forbidden(&commit, offsets)?,
        };
        // Refuse items that raced with a topic's deletion: nothing would remove their offsets.
        let gone = commit.items.iter().enumerate().filter(|(_, item)| is_gone(item.at.topic));
        forbidden.extend(gone.map(|(n, item)| (n, Refusal::NoTopic(item.at.topic))));
        let actor = match &commit.committer {
            Committer::Member { id, .. } => self.actor_of(id, &change.actor),
            _ => Arc::clone(&change.actor),
        };
        if let Some(write) = transaction {
            return Ok(self.add_pending(commit, write, (&forbidden, &actor), offsets));
        }
        let change = ChangeContext { time_ms: change.time_ms, actor };
        Ok(self.record_commit(commit, &forbidden, &change, offsets))
    }

    pub(super) fn record_commit(
        &mut self,
        commit: CommitOffsets,
        forbidden: &BTreeMap<usize, Refusal>,
        change: &ChangeContext,
        offsets: &mut Offsets,
    ) -> Vec<Result<(), Refusal>> {
        let (cause, note) = (commit.cause, commit.note.clone());
        let offset_change = OffsetChange { kind: ChangeKind::Commit, cause, note: &note, change };
        self.record(commit, forbidden, &offset_change, offsets)
    }

    /// Returns the items with an epoch that this group has not reached: it would fence future
    /// owners.
    fn ahead_of_group(&self, commit: &CommitOffsets) -> BTreeMap<usize, Refusal> {
        let reached = (self.incarnation << 32) + i64::from(self.generation);
        let ahead = |item: &OffsetCommit| item.fencing_epoch.is_some_and(|epoch| epoch > reached);
        let items = commit.items.iter().enumerate().filter(|(_, item)| ahead(item));
        items.map(|(n, item)| (n, Refusal::NotOwner(item.at))).collect()
    }

    /// Returns the items that the committer may not commit, keyed by their index.
    fn forbidden(
        &self,
        commit: &CommitOffsets,
        offsets: &Offsets,
    ) -> Result<BTreeMap<usize, Refusal>, Refusal> {
        let not_owner = |(n, item): (usize, &OffsetCommit)| (n, Refusal::NotOwner(item.at));
        let Committer::Member { id, epoch, instance } = &commit.committer else {
            // A non-member is unaware of the members and would overwrite their progress.
            if !self.members.is_empty() {
                return Err(Refusal::GroupNotEmpty);
            }
            return Ok(self.ahead_of_group(commit));
        };
        self.check_member(id, instance.as_deref())?;
        let items = commit.items.iter().enumerate();
        if let Some(state) = &self.client_assigned {
            state.check_commit(*epoch)?;
            return Ok(items
                .filter(|(_, it)| !self.is_open_to(it.at, id))
                .map(not_owner)
                .collect());
        }
        let owns = |item: &OffsetCommit| {
            self.may_commit(item, id, *epoch) && !self.withholds(&commit.group, item.at, offsets)
        };
        Ok(items.filter(|(_, item)| !owns(item)).map(not_owner).collect())
    }

    /// Stores the accepted offsets and records a fact for each offset that changed.
    fn record(
        &mut self,
        commit: CommitOffsets,
        forbidden: &BTreeMap<usize, Refusal>,
        offset_change: &OffsetChange<'_>,
        offsets: &mut Offsets,
    ) -> Vec<Result<(), Refusal>> {
        let group = commit.group.clone();
        // A partition that the commit names twice has moved once.
        let before: BTreeMap<TopicPartition, Option<i64>> =
            commit.items.iter().map(|item| (item.at, offsets.get(&group, item.at))).collect();
        let verdicts = offsets.commit(commit, forbidden);
        for (at, before) in before {
            let after = offsets.get(&group, at);
            // A negative commit removes the offset. As a deletion it is never folded, so that an
            // undo finds the offset before it.
            let kind = if after.is_none() { ChangeKind::Delete } else { offset_change.kind };
            self.note_move(at, before, after, &OffsetChange { kind, ..*offset_change });
        }
        verdicts
    }

    fn note_move(
        &mut self,
        at: TopicPartition,
        before: Option<i64>,
        after: Option<i64>,
        offset_change: &OffsetChange<'_>,
    ) {
        if before == after {
            return;
        }
        let OffsetChange { kind, cause, note, change } = offset_change;
        let fact = LedgerFact {
            sequence: 0,
            time_ms: change.time_ms,
            first_time_ms: change.time_ms,
            count: 1,
            before,
            after,
            kind: *kind,
            cause: *cause,
            actor: Arc::clone(&change.actor),
            generation: self.generation,
            note: (*note).to_owned(),
        };
        self.ledger.record(at, fact);
    }

    /// Commits a member's final offsets for the partitions that it releases.
    pub(super) fn final_offsets(
        &mut self,
        name: &str,
        release: &Release,
        change: &ChangeContext,
        offsets: &mut Offsets,
    ) -> Result<Vec<Result<(), Refusal>>, Refusal> {
        if !self.members.contains_key(&release.member) {
            return Err(Refusal::UnknownMember);
        }
        // Such a member leaves in any phase, and names no generation.
        if self.client_assigned.is_some() && release.offsets.is_empty() {
            return Ok(Vec::new());
        }
        if waymark_node_base::mutants::planted!("handoff-in-two-entries") {
            return Ok(vec![Ok(()); release.offsets.len()]);
        }
        let commit = CommitOffsets {
            group: name.to_owned(),
            committer: Committer::Member {
                id: release.member.to_string(),
                epoch: release.member_epoch,
                instance: None,
            },
            items: release.offsets.clone(),
            commit_seq: release.commit_seq,
            commit_time_ms: change.time_ms,
            cause: CAUSE_REVOKE,
            // No `..Default::default()`, so that a new field forces a decision here.
            all_or_nothing: false,
            note: String::new(),
            actor: Actor::default(),
            allows_negative: false,
        };
        let forbidden = self.forbidden(&commit, offsets)?;
        let actor = self.actor_of(&release.member, &change.actor);
        let change = ChangeContext { time_ms: change.time_ms, actor };
        let (kind, cause) = (ChangeKind::Handoff, CAUSE_REVOKE);
        let offset_change = OffsetChange { kind, cause, note: "", change: &change };
        Ok(self.record(commit, &forbidden, &offset_change, offsets))
    }

    /// Resets offsets and calls `restart` for each partition. Returns the previous offsets, or
    /// refuses if another reset has happened since generation `seen`.
    pub(super) fn reset(
        &mut self,
        name: &str,
        GroupReset { items, kind, note, seen }: &GroupReset,
        restart: fn(&mut Self, TopicPartition),
        change: &ChangeContext,
        offsets: &mut Offsets,
    ) -> Result<Vec<Option<i64>>, Refusal> {
        self.check_unmoved(*seen)?;
        let offset_change = OffsetChange { kind: *kind, cause: 0, note, change };
        let mut all_before = Vec::with_capacity(items.len());
        for (at, to) in items {
            let before = offsets.get(name, *at);
            if !waymark_node_base::mutants::planted!("reset-moves-nobody") {
                offsets.put(name, *at, *to, change.time_ms);
            }
            if self.is_share() {
                offsets.set_fencing_epoch(name, *at, self.share_epoch());
            }
            self.note_move(*at, before, *to, &offset_change);
            restart(self, *at);
            all_before.push(before);
        }
        let kind = if *kind == ChangeKind::Undo { EventKind::Undone } else { EventKind::Reset };
        let partitions: Vec<TopicPartition> = items.iter().map(|(at, _)| *at).collect();
        let mut event = change.event(kind).about(&partitions);
        if !note.is_empty() {
            note.clone_into(&mut event.detail);
        }
        self.events.push(event);
        self.reason = super::Reason::Reset;
        // The generation was already incremented for this change.
        self.moved = self.generation;
        Ok(all_before)
    }

    /// Returns the undo target of each partition: its committed offset at `to_ms`.
    #[must_use]
    pub fn undo_plan(&self, to_ms: i64) -> Vec<(TopicPartition, PastOffset)> {
        self.ledger.partitions().map(|at| (at, self.ledger.at_time(at, to_ms))).collect()
    }

    pub(super) fn announce_expiry(&mut self, at_ms: Option<i64>, change: &ChangeContext) {
        if !self.members.is_empty() || self.expires_ms == at_ms {
            return;
        }
        self.expires_ms = at_ms;
        if let Some(at_ms) = at_ms {
            let event = change.event(EventKind::ExpiryAnnounced);
            let left = at_ms.saturating_sub(change.time_ms);
            self.events.push(Event { took_ms: Some(left), ..event });
        }
    }

    /// Deletes the offsets of an empty group, but only if an announced expiry is due.
    pub(super) fn expire(&mut self, name: &str, change: &ChangeContext, offsets: &mut Offsets) {
        let due = self.expires_ms.is_some_and(|at_ms| at_ms <= change.time_ms);
        if !due || !self.members.is_empty() {
            return;
        }
        self.expires_ms = None;
        offsets.pending.drop_where(name, |_| true);
        let gone = offsets.partitions_of(name);
        let offset_change = OffsetChange { kind: ChangeKind::Expiry, cause: 0, note: "", change };
        self.remove_offsets(name, &gone, &offset_change, offsets);
        self.events.push(change.event(EventKind::Expired).about(&gone));
    }

    fn remove_offsets(
        &mut self,
        name: &str,
        gone: &[TopicPartition],
        offset_change: &OffsetChange<'_>,
        offsets: &mut Offsets,
    ) {
        for at in gone {
            let before = offsets.get(name, *at);
            self.note_move(*at, before, None, offset_change);
        }
        if !gone.is_empty() {
            offsets.delete(name, gone);
        }
    }
}

impl Group {
    /// Checks that the caller is a current member.
    ///
    /// # Errors
    /// When the member is unknown, or another process has taken over its instance id.
    pub fn check_member(&self, member: &str, instance: Option<&str>) -> Result<&MemberId, Refusal> {
        if let Some((id, _)) = self.members.get_key_value(member) {
            return Ok(id);
        }
        match instance.and_then(|instance| self.static_member(instance)) {
            Some(_) => Err(Refusal::InstanceFenced),
            None => Err(Refusal::UnknownMember),
        }
    }
}
