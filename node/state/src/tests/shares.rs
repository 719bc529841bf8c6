//! Share partitions agree with a model that keeps each record, and late entries change nothing.

use std::collections::BTreeMap;
use std::ops::Range;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::TestCaseResult;
use waymark_node_base::mutants::{holds_unless, plant};
use waymark_proto::ids::{PartitionId, ShardId, TopicPartition};

use super::arbitrary::topic;
use super::arbitrary_shares::outcome;
use crate::batch::tests::batch;
use crate::command::{CatalogCommand, Command, CommitOffsets, LogStartRise, Produce, ProduceItem};
use crate::groups::{
    Actor, ChangeKind, ExpelCause, GroupChange, GroupEntry, GroupReset, Join, Limits, TopicFacts,
};
use crate::producer::SequenceRule;
use crate::reply::{Refusal, Reply};
use crate::shard::{EntryAt, ShardState};
use crate::share::{
    GiveUpCause, LetterBatch, RangeOutcome, Settlement, ShareChange, ShareEntry, ShareKey,
    ShareOpening, SharePartition, ShareReport, ShareStart, Unfinished,
};
use crate::topic_config::TopicConfig;

const RECORDS: i32 = 12;
const DEAD: Option<Unfinished> =
    Some(Unfinished { failures: 1, given_up: Some(GiveUpCause::Rejected) });

fn key(partition: i32) -> ShareKey {
    ShareKey {
        at: TopicPartition { topic: topic(1), partition: PartitionId(partition) },
        group: "g".into(),
    }
}

fn join(member: &str, partitions: i32) -> Join {
    Join {
        member: member.into(),
        instance: None,
        takes_over: false,
        rack: String::new(),
        subscription: Default::default(),
        topics: [(topic(1), TopicFacts { name: "jobs".to_owned(), partitions })].into(),
        assignor: None,
        limits: Limits { session_ms: 1, processing_ms: 1, drain_ms: 0 },
        protocol: None,
    }
}

fn reset(to: Option<i64>) -> GroupReset {
    GroupReset {
        items: vec![(key(0).at, to)],
        kind: ChangeKind::Reset,
        note: String::new(),
        seen: None,
    }
}

/// A shard with a partition of twelve records, and a share partition at epoch 1.
struct QueueShard {
    state: ShardState,
    term: u64,
}

impl QueueShard {
    fn new() -> Self {
        let mut shard = Self { state: ShardState::new(ShardId::CATALOG), term: 1 };
        let settings = TopicConfig::default().settings(1);
        shard.apply(Command::OpenPartitions {
            topic: topic(1),
            settings,
            partitions: vec![0],
            inheritance: None,
        });
        let item = ProduceItem {
            at: key(0).at,
            expected_base_offset: None,
            batch: batch(None, RECORDS, 100),
            sequence_rule: SequenceRule::Strict,
            transaction: None,
        };
        shard.apply(Command::Produce(Produce { append_time_ms: 1, items: vec![item] }));
        shard.open(None, Some((1, 0)));
        shard
    }

    fn apply(&mut self, command: Command) -> Reply {
        self.state
            .apply(EntryAt { index: 1, term: self.term, leader: Default::default() }, command)
            .reply
    }

    fn share(&self) -> Option<&SharePartition> {
        self.state.share_partition(&key(0))
    }

    fn start_offset(&self) -> Option<i64> {
        self.share().map(|share| share.start().offset)
    }

    fn open(&mut self, dropped_epoch: Option<i64>, start: Option<(i64, i64)>) {
        let start = start.map(|(epoch, offset)| ShareStart { epoch, offset });
        self.apply(Command::Share(ShareEntry::Open(vec![ShareOpening {
            key: key(0),
            dropped_epoch,
            start,
        }])));
    }

    /// Returns whether a decision of the first leader about epoch 1 is taken.
    fn change(&mut self, change: ShareChange) -> bool {
        let leader = crate::LeaderId { term: 1, replica: Default::default() };
        let items = vec![Settlement { key: key(0), epoch: 1, leader, change }];
        self.apply(Command::Share(ShareEntry::Settle(items))) == Reply::Committed(vec![Ok(())])
    }

    fn settle(&mut self, offsets: Range<i64>, outcome: Option<Unfinished>) -> bool {
        self.change(ShareChange::Outcomes(vec![(offsets, outcome)]))
    }

    fn fix_letter(&mut self, offset: i64, destination: u8, producer_epoch: i16) -> bool {
        let destination = TopicPartition { topic: topic(destination), partition: PartitionId(0) };
        self.change(ShareChange::Letters(LetterBatch {
            offsets: vec![offset],
            destination,
            producer_id: 7,
            producer_epoch,
        }))
    }

    fn group(&mut self, change: GroupChange) -> Reply {
        self.apply(Command::Group(GroupEntry {
            group: "g".to_owned(),
            time_ms: 1,
            actor: Actor::default(),
            change,
        }))
    }

    fn expel(&mut self, member: &str) {
        let members = vec![(member.into(), ExpelCause::Operator, 0)];
        self.group(GroupChange::Expel { members, note: String::new() });
    }

    /// Reports, and proposes to start at offset 9.
    fn report(
        &mut self,
        partition: i32,
        start: Option<ShareStart>,
        committed: Option<i64>,
    ) -> Option<ShareStart> {
        let items =
            vec![ShareReport { key: key(partition), first_offset: Some(9), start, committed }];
        match self.apply(Command::Share(ShareEntry::Report { time_ms: 1, items })) {
            Reply::ShareStarts(starts) => starts[0],
            other => panic!("{other:?}"),
        }
    }
}

#[derive(Debug, Clone)]
enum ModelStep {
    Settle(RangeOutcome),
    Reopen(i64),
    Trim(i64),
}

fn agrees_with_the_model(steps: Vec<ModelStep>) -> TestCaseResult {
    let mut shard = QueueShard::new();
    let end = i64::from(RECORDS);
    let mut model: BTreeMap<i64, Unfinished> =
        (0..end).map(|offset| (offset, Unfinished::default())).collect();
    let mut log_start = 0;
    let mut lost = 0;
    for step in steps {
        match step {
            ModelStep::Settle((offsets, outcome)) => {
                let is_legal = !offsets.is_empty() && offsets.end <= end;
                prop_assert_eq!(shard.settle(offsets.clone(), outcome), is_legal);
                for offset in offsets.filter(|_| is_legal) {
                    let before = model.remove(&offset);
                    let after = before
                        .zip(outcome)
                        .map(|(old, new)| if old.given_up.is_some() { old } else { new });
                    model.extend(after.map(|record| (offset, record)));
                }
            }
            ModelStep::Reopen(offset) => {
                shard.change(ShareChange::Reopen { offsets: vec![offset], max_unfinished: end });
                if offset >= log_start {
                    model.entry(offset).or_default();
                }
            }
            ModelStep::Trim(to) => {
                let items = vec![LogStartRise { at: key(0).at, to, floor_seen: None }];
                shard.apply(Command::AdvanceLogStart { items });
                log_start = to.max(log_start);
                lost += model.extract_if(..to, |_, record| record.given_up.is_none()).count();
            }
        }
        let share = shard.share().unwrap();
        let unfinished = (0..end).filter(|offset| !share.is_finished(*offset));
        let records = unfinished
            .map(|offset| (offset, share.unfinished.get(&offset).copied().unwrap_or_default()));
        prop_assert_eq!(&BTreeMap::from_iter(records), &model);
        prop_assert_eq!(share.start().offset, model.keys().next().copied().unwrap_or(end));
        prop_assert_eq!(usize::try_from(share.lost), Ok(lost));
    }
    let rows: Vec<_> = shard
        .state
        .drain_rows()
        .into_iter()
        .filter_map(|row| Some((row.key, row.value?)))
        .collect();
    prop_assert_eq!(ShardState::from_rows(ShardId::CATALOG, &rows), Ok(shard.state));
    Ok(())
}

#[test]
fn a_share_partition_agrees_with_a_model_of_each_record() {
    let step = prop_oneof![
        8 => outcome().prop_map(ModelStep::Settle),
        2 => (0..12_i64).prop_map(ModelStep::Reopen),
        1 => (0..8_i64).prop_map(ModelStep::Trim),
    ];
    let logs = vec(step, 0..30);
    super::runner().run(&logs, agrees_with_the_model).unwrap();
    let _bug = plant("skipped-range-finished");
    assert!(super::some_case_fails(&logs, agrees_with_the_model));
}

#[test]
fn a_late_opening_neither_rewinds_nor_drops_a_share_partition() {
    for bug in ["repeated-open-rewinds", "drop-ignores-epoch"] {
        holds_unless(bug, || {
            let mut shard = QueueShard::new();
            shard.settle(0..5, None);
            shard.open(Some(0), Some((1, 0)));
            shard.open(None, Some((0, 2)));
            shard.start_offset() == Some(5)
        });
    }
}

#[test]
fn a_share_partition_starts_within_the_log_and_ends_with_its_epoch_or_topic() {
    let mut shard = QueueShard::new();
    shard.open(Some(1), Some((0, 99)));
    assert_eq!(shard.start_offset(), Some(12));
    shard.open(Some(0), None);
    assert_eq!(shard.start_offset(), None);
    shard.open(None, Some((2, -5)));
    assert_eq!(shard.start_offset(), Some(0));
    assert!(!shard.settle(0..1, None), "the locks were of another epoch");
    shard.apply(Command::ClosePartitions { topic: topic(1) });
    shard.open(None, Some((3, 0)));
    assert_eq!(shard.start_offset(), None);
}

#[test]
fn the_locks_of_an_earlier_term_settle_nothing() {
    holds_unless("old-term-settles", || {
        !QueueShard { term: 2, ..QueueShard::new() }.settle(0..1, None)
    });
}

#[test]
fn a_redrive_beyond_the_limit_reopens_nothing() {
    let mut shard = QueueShard::new();
    shard.settle(1..5, None);
    assert!(!shard.change(ShareChange::Reopen { offsets: vec![2, 3], max_unfinished: 2 }));
    assert!(shard.change(ShareChange::Reopen { offsets: vec![0, 2], max_unfinished: 2 }));
    assert_eq!(shard.share().unwrap().unfinished_count(), 2);
}

#[test]
fn a_batch_of_letters_stays_until_it_is_finished_or_its_topic_is_replaced() {
    let mut shard = QueueShard::new();
    shard.settle(1..3, DEAD);
    assert!(!shard.fix_letter(0, 2, 0), "the record is not dead");
    assert!(shard.fix_letter(1, 2, 0));
    assert!(!shard.fix_letter(1, 2, 1), "the first may be stored already");
    assert!(shard.fix_letter(1, 3, 1));
    shard.settle(1..2, None);
    assert!(!shard.fix_letter(2, 3, 1), "the destination would take it for a repeat");
    assert!(shard.fix_letter(2, 3, 2));
    shard.apply(Command::SkipLostValues { skipped: 10 });
    assert_eq!(shard.share().unwrap().letters, None, "lost entries may have used later epochs");
}

#[test]
fn a_late_report_undoes_neither_progress_nor_a_reset() {
    holds_unless("old-report-undoes-reset", || {
        let mut shard = QueueShard::new();
        shard.group(GroupChange::JoinShare(join("a", 1)));
        let first = shard.report(0, None, None).unwrap();
        let at = |offset| Some(ShareStart { offset, ..first });
        assert_eq!(shard.report(0, at(11), Some(9)), at(11));
        let is_kept = shard.report(0, at(10), Some(9)) == at(11);
        shard.group(GroupChange::ResetInPlace(reset(Some(9))));
        let after = shard.report(0, at(11), Some(9)).unwrap();
        is_kept && after.offset == 9 && after.epoch > first.epoch
    });
}

#[test]
fn only_a_subscriber_gets_a_start_and_an_added_partition_starts_at_0() {
    holds_unless("added-partition-at-end", || {
        let mut shard = QueueShard::new();
        assert_eq!(shard.report(0, None, None), None);
        shard.group(GroupChange::JoinShare(join("a", 1)));
        assert_eq!(shard.report(0, None, None).unwrap().offset, 9);
        shard.expel("a");
        assert_eq!(shard.report(1, None, None), None);
        shard.group(GroupChange::JoinShare(join("a", 2)));
        shard.report(1, None, None).unwrap().offset == 0
    });
}

#[test]
fn the_first_size_that_is_noted_after_a_reset_tells_which_partitions_were_added() {
    let note = |size| {
        let sizes = [(topic(1), size)].into();
        Command::Share(ShareEntry::TopicSizes { group: "g".to_owned(), sizes })
    };
    let mut shard = QueueShard::new();
    shard.apply(note(1));
    shard.group(GroupChange::ResetShare(reset(None)));
    shard.apply(note(1));
    shard.group(GroupChange::ResetShare(reset(Some(4))));
    shard.apply(note(2));
    shard.apply(note(3));
    shard.group(GroupChange::JoinShare(join("a", 3)));
    let starts = [0, 1, 2].map(|partition| shard.report(partition, None, None).unwrap().offset);
    assert_eq!(starts, [4, 9, 0]);
}

#[test]
fn a_start_after_any_deletion_has_a_higher_epoch() {
    let delete_offsets = || Command::DeleteOffsets {
        group: "g".to_owned(),
        partitions: Vec::new(),
        time_ms: 1,
        actor: Actor::default(),
    };
    for deletion in [None, Some(GroupChange::Delete), Some(GroupChange::ResetShare(reset(None)))] {
        holds_unless("new-group-inherits-row", || {
            let mut shard = QueueShard::new();
            shard.group(GroupChange::JoinShare(join("a", 1)));
            let old = shard.report(0, None, None).unwrap();
            assert_eq!(shard.apply(delete_offsets()), Reply::Refused(Refusal::TopicInUse));
            shard.expel("a");
            match deletion.clone() {
                Some(change) => shard.group(change),
                None => shard.apply(delete_offsets()),
            };
            shard.group(GroupChange::JoinShare(join("a", 1)));
            shard.report(0, Some(old), None).unwrap().epoch > old.epoch
        });
    }
}

#[test]
fn a_name_is_a_share_group_or_a_consumer_group_until_it_is_deleted() {
    let is_other_kind = |reply| matches!(reply, Reply::Refused(Refusal::InconsistentProtocol(_)));
    let mut shard = QueueShard::new();
    shard.group(GroupChange::ResetShare(reset(Some(1))));
    assert!(is_other_kind(shard.group(GroupChange::Join(join("a", 1)))));
    let commit = CommitOffsets { group: "g".to_owned(), ..CommitOffsets::default() };
    assert!(is_other_kind(shard.apply(Command::CommitOffsets(commit))));
    shard.group(GroupChange::Delete);
    shard.group(GroupChange::Join(join("a", 1)));
    assert!(is_other_kind(shard.group(GroupChange::JoinShare(join("b", 1)))));
    assert!(is_other_kind(shard.group(GroupChange::ResetShare(reset(Some(1))))));
    assert_eq!(shard.report(0, None, None), None);
}

#[test]
fn every_member_has_a_partition_and_every_partition_two_members() {
    for partitions in 1..8 {
        let mut shard = QueueShard::new();
        for members in 1..20 {
            shard.group(GroupChange::JoinShare(join(&format!("m{members}"), partitions)));
            let group = shard.state.group("g").unwrap();
            let all: Vec<_> = group.members.keys().map(|id| group.share_assignment(id)).collect();
            assert!(all.iter().all(|own| !own.is_empty() && own.len().abs_diff(all[0].len()) <= 1));
            for partition in 0..partitions {
                let readers = all.iter().filter(|own| own.contains(&key(partition).at)).count();
                assert!(readers >= members.min(2), "{members} members, {partitions} partitions");
            }
        }
    }
}

#[test]
fn members_and_groups_with_settings_are_bounded() {
    let mut shard = QueueShard::new();
    let joins = (0..=1_000)
        .chain([0])
        .map(|number| shard.group(GroupChange::JoinShare(join(&number.to_string(), 1))));
    assert_eq!(joins.filter(|reply| matches!(reply, Reply::Refused(_))).count(), 1);
    shard.apply(Command::Catalog(super::arbitrary::bootstrap(3)));
    let mut alter = |number: i32, value: Option<&str>| {
        let ops = vec![("key".to_owned(), value.map(str::to_owned))];
        shard.apply(Command::Catalog(CatalogCommand::AlterGroup { group: number.to_string(), ops }))
            == Reply::Done
    };
    assert_eq!((0..=10_000).filter(|number| alter(*number, Some("a"))).count(), 10_000);
    assert!(alter(0, Some("b")) && alter(0, None) && alter(10_000, Some("a")));
}
