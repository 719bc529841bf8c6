//! Notes in the offset history when a committed offset lay outside of its partition's log. Kafka's
//! protocol accepts such a commit, and once the log has grown past the offset, nothing else shows
//! that records were skipped.
//!
//! Only a partition's leader knows the end of the log, and no commit should wait for that. So a
//! background task asks the leaders right after a commit, for many commits at once.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, sleep_until};
use waymark_node_state::Feature;
use waymark_node_state::groups::{GroupChange, LedgerFact, OffsetNote};
use waymark_proto::ids::TopicPartition;

use super::Coordination;
use super::positions::{Position, positions};
use super::progress::{GroupLag, PartitionLag};
use crate::refusal::read_group;

/// The average time between two checks, which bounds their cost. The sooner a check follows a
/// commit, the more exact its note is, so a coordinator that was idle may check in a burst.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
const BURST: Duration = Duration::from_secs(2);
/// The time after which the leaders are asked again.
const RECHECK: Duration = Duration::from_millis(250);
const ANSWER_TIME: Duration = Duration::from_secs(1);
/// The most groups that wait for a check or for notes, and the most that get notes after one check.
const MOST_WAITING: usize = 20_000;
const GROUPS_AT_ONCE: usize = 32;
/// So many checks may wait for their second look.
const WAITING_ROUNDS: usize = 4;
/// The most notes in one entry.
const NOTES_PER_ENTRY: usize = 1_000;
/// The most such notes in a partition's history. A change with a note is never merged with others,
/// so a client whose every commit is wrong would otherwise push all older changes out.
const NOTES_PER_PARTITION: usize = 8;
/// How each such note begins.
const OUT_OF_RANGE: &str = "out of range: ";

type Offsets = BTreeMap<TopicPartition, i64>;

/// The committed offsets that have not been compared with their logs, by group.
#[derive(Debug, Default)]
pub(super) struct UncheckedOffsets {
    by_group: Mutex<BTreeMap<String, Offsets>>,
    arrived: Notify,
}

/// An offset that seems to lie outside of its log.
#[derive(Debug)]
struct Suspect {
    at: TopicPartition,
    offset: i64,
    log: Position,
    /// When the leader was asked. Later commits of the same offset may have met another log.
    checked_ms: i64,
}

impl Suspect {
    fn previous_offset(&self) -> i64 {
        (self.offset - 1).max(0)
    }

    /// Returns the note for the first of the newest changes that lie outside of the log, unless one
    /// of them has such a note. `appended_ms` is when the record before the offset was appended.
    fn note(&self, facts: &[LedgerFact], appended_ms: Option<i64>) -> Option<OffsetNote> {
        let Position { log_start: start, high_watermark: end, .. } = self.log;
        let is_beyond = self.offset > end;
        let is_outside = |fact: &&LedgerFact| {
            fact.after.is_some_and(|after| if is_beyond { after > end } else { after < start })
        };
        let has_note = |fact: &&LedgerFact| fact.note.starts_with(OUT_OF_RANGE);
        let newest = facts.iter().rposition(|fact| {
            fact.after == Some(self.offset) && fact.first_time_ms <= self.checked_ms
        })?;
        let outside = || facts[..=newest].iter().rev().take_while(is_outside);
        // Earlier offsets that are below the start now may have been fine in their time.
        let fact = if is_beyond { outside().last()? } else { &facts[newest] };
        // The first answer came from a leader that was behind.
        let existed = is_beyond && appended_ms.is_some_and(|time| time < fact.time_ms);
        let notes = facts.iter().filter(has_note).count();
        if existed || notes >= NOTES_PER_PARTITION || outside().any(|fact| has_note(&fact)) {
            return None;
        }
        let offset = fact.after?;
        let finding = match is_beyond {
            true => {
                format!("the log ended at {end}, so records {end} to {} are skipped", offset - 1)
            }
            false => format!(
                "the log started at {start}, so records {offset} to {} no longer exist, and \
                 auto.offset.reset decides where a consumer resumes",
                start - 1
            ),
        };
        let given = if fact.note.is_empty() { String::new() } else { format!("; {}", fact.note) };
        let note = format!("{OUT_OF_RANGE}{finding}{given}");
        Some(OffsetNote { at: self.at, sequence: fact.sequence, time_ms: fact.time_ms, note })
    }
}

/// The suspects that wait for their notes, by group. They are not checked again while they wait,
/// so the cost of a check does not grow with their number.
#[derive(Debug, Default)]
struct WaitingSuspects {
    by_group: BTreeMap<String, BTreeMap<TopicPartition, Suspect>>,
    /// The groups in the order of their arrival, so that none waits behind later ones.
    order: VecDeque<String>,
}

impl WaitingSuspects {
    /// Adds a group's suspects, each of which replaces an earlier one of its partition.
    fn add(&mut self, group: String, suspects: Vec<Suspect>) {
        let by_partition = suspects.into_iter().map(|suspect| (suspect.at, suspect));
        if let Some(known) = self.by_group.get_mut(&group) {
            known.extend(by_partition);
        } else if self.order.len() < MOST_WAITING {
            self.by_group.insert(group.clone(), by_partition.collect());
            self.order.push_back(group);
        }
    }

    /// Removes and returns the suspects of the groups that get notes next.
    fn take_next(&mut self) -> Vec<(String, Vec<Suspect>)> {
        let next = self.order.drain(..self.order.len().min(GROUPS_AT_ONCE));
        let groups = next.filter_map(|group| self.by_group.remove_entry(&group));
        groups
            .map(|(group, all)| (group, all.into_values().take(NOTES_PER_ENTRY).collect()))
            .collect()
    }
}

impl Coordination {
    /// Has offsets that were just committed compared with their logs.
    pub(super) fn check_offsets(
        &self,
        group: &str,
        offsets: impl Iterator<Item = (TopicPartition, i64)>,
    ) {
        let mut offsets = offsets.filter(|(_, offset)| *offset >= 0).peekable();
        if offsets.peek().is_none() {
            return;
        }
        let mut by_group = self.unchecked.by_group.lock();
        if let Some(known) = by_group.get_mut(group) {
            known.extend(offsets);
        } else if by_group.len() < MOST_WAITING {
            by_group.insert(group.to_owned(), offsets.collect());
            self.unchecked.arrived.notify_one();
        }
    }

    /// Checks the offsets that a measurement has newly found beyond the end. That covers those
    /// which no plain commit has stored, and those whose check a change of the coordinator has cut
    /// off.
    pub(super) fn check_offsets_beyond_end(&self, before: Option<&GroupLag>, lag: &GroupLag) {
        let was_beyond = |partition: &PartitionLag| {
            let known = before.map_or(&[][..], |before| &before.partitions);
            let found = known.binary_search_by_key(&partition.at, |known| known.at);
            found.is_ok_and(|position| known[position].is_beyond_end())
        };
        let new = lag
            .partitions
            .iter()
            .filter(|partition| partition.is_beyond_end() && !was_beyond(partition));
        self.check_offsets(
            &lag.group,
            new.filter_map(|partition| Some((partition.at, partition.committed?))),
        );
    }

    /// Takes the unchecked offsets, and returns those outside of their logs, by group.
    async fn suspects(&self) -> Vec<(String, Vec<Suspect>)> {
        let unchecked = std::mem::take(&mut *self.unchecked.by_group.lock());
        if !self.core.is_active(Feature::OffsetNotes) {
            return Vec::new();
        }
        let checked_ms = self.core.env.clock.now_ms();
        // For an offset beyond the end, a leader reads nothing from its disk.
        let asked: BTreeSet<_> =
            unchecked.values().flat_map(Offsets::keys).map(|at| (*at, i64::MAX)).collect();
        let logs =
            positions(&self.core, &Vec::from_iter(asked), Instant::now() + ANSWER_TIME).await;
        let suspect = |(at, offset): (TopicPartition, i64)| {
            let log = *logs.get(&(at, i64::MAX))?;
            (!(log.log_start..=log.high_watermark).contains(&offset)).then_some(Suspect {
                at,
                offset,
                log,
                checked_ms,
            })
        };
        let mut found = Vec::new();
        for (group, offsets) in unchecked {
            let suspects: Vec<Suspect> =
                offsets.into_iter().filter_map(suspect).take(NOTES_PER_ENTRY).collect();
            if !suspects.is_empty() {
                found.push((group, suspects));
            }
        }
        found
    }

    async fn write_notes(
        &self,
        group: &str,
        suspects: &[Suspect],
        logs: &BTreeMap<(TopicPartition, i64), Position>,
    ) {
        let Ok(shard) = self.core.coordinating(group) else { return };
        let notes = read_group(&shard, group, |_, view| {
            let note = |suspect: &Suspect| {
                let appended_ms =
                    logs.get(&(suspect.at, suspect.previous_offset()))?.append_time_ms;
                suspect.note(&view?.group.ledger.of(suspect.at).collect::<Vec<_>>(), appended_ms)
            };
            suspects.iter().filter_map(note).collect::<Vec<OffsetNote>>()
        });
        let notes = notes.await.unwrap_or_default();
        let Some(first) = notes.first() else { return };
        if self.refusal_log.is_new(None, &format!("{OUT_OF_RANGE}{group}"), Instant::now()) {
            tracing::warn!(
                group,
                topic = self.core.topic_name(first.at.topic).unwrap_or_default(),
                partition = first.at.partition.0,
                partitions = notes.len(),
                finding = first.note,
                "a committed offset lies outside of the log"
            );
        }
        self.change_group_now(&shard, group, GroupChange::NoteOffsets(notes)).await;
    }
}

/// Checks committed offsets, forever.
pub(super) async fn run(coordination: &Coordination) {
    let (sender, mut receiver) = mpsc::channel(WAITING_ROUNDS);
    let find = async {
        let (started, mut due) = (Instant::now(), Duration::ZERO);
        let mut waiting = WaitingSuspects::default();
        loop {
            if waiting.order.is_empty() {
                coordination.unchecked.arrived.notified().await;
            }
            for (group, suspects) in coordination.suspects().await {
                waiting.add(group, suspects);
            }
            let found = waiting.take_next();
            if !found.is_empty() {
                let _the_receiver_lives_as_long = sender.send((Instant::now(), found)).await;
            }
            due = due.max(started.elapsed().saturating_sub(BURST)) + CHECK_INTERVAL;
            sleep_until(started + due).await;
        }
    };
    // A note is permanent, so the leaders are asked a second time.
    let confirm = async {
        while let Some((found_at, found)) = receiver.recv().await {
            sleep_until(found_at + RECHECK).await;
            let suspects = found.iter().flat_map(|(_, suspects)| suspects);
            let asked: BTreeSet<_> =
                suspects.map(|suspect| (suspect.at, suspect.previous_offset())).collect();
            let deadline = Instant::now() + ANSWER_TIME;
            let logs = &positions(&coordination.core, &Vec::from_iter(asked), deadline).await;
            let writes = found
                .iter()
                .map(|(group, suspects)| coordination.write_notes(group, suspects, logs));
            join_all(writes).await;
        }
    };
    futures::join!(find, confirm);
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use waymark_node_state::groups::ChangeKind;
    use waymark_proto::ids::{PartitionId, TopicId};

    use super::*;

    /// Offset 20, in a log that ended at 10 when it was checked at time 100.
    fn suspect() -> Suspect {
        let log = Position {
            leader_epoch: 0,
            log_start: 0,
            high_watermark: 10,
            append_time_ms: None,
            loss_in_ms: None,
            held: false,
            hidden: 0,
            hidden_below_start: 0,
            epoch_of_offset: None,
        };
        let at = TopicPartition { topic: TopicId([1; 16]), partition: PartitionId(0) };
        Suspect { at, offset: 20, log, checked_ms: 100 }
    }

    fn commit((sequence, (offset, time_ms)): (u64, (i64, i64))) -> LedgerFact {
        LedgerFact {
            sequence,
            time_ms,
            first_time_ms: time_ms,
            count: 1,
            before: None,
            after: Some(offset),
            kind: ChangeKind::Commit,
            cause: 0,
            actor: Arc::default(),
            generation: 0,
            note: String::new(),
        }
    }

    #[test]
    fn a_commit_that_came_after_the_check_gets_no_note_for_it() {
        let commits = [(20, 90), (10, 110), (15, 120), (20, 130)];
        let facts: Vec<_> = (0..).zip(commits).map(commit).collect();
        let noted = |facts| suspect().note(facts, Some(125)).map(|note| note.sequence);
        assert_eq!(noted(&facts), Some(0));
        assert_eq!(noted(&facts[2..]), None, "the group was deleted and created again");
    }

    #[test]
    fn groups_that_keep_committing_do_not_overtake_a_waiting_one() {
        let mut waiting = WaitingSuspects::default();
        let add_busy = |waiting: &mut WaitingSuspects| {
            (0..GROUPS_AT_ONCE).for_each(|n| waiting.add(format!("a{n}"), vec![suspect()]));
        };
        add_busy(&mut waiting);
        waiting.add("z".to_owned(), vec![suspect()]);
        assert_eq!(waiting.take_next().len(), GROUPS_AT_ONCE);
        add_busy(&mut waiting);
        assert_eq!(waiting.take_next()[0].0, "z");
    }
}
