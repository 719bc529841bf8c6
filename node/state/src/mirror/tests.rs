//! Tests mirror topics on one shard that is the catalog too.

use bytes::{Bytes, BytesMut};
use waymark_node_base::mutants::holds_unless;
use waymark_proto::batch::filler;
use waymark_proto::batch::header::field;
use waymark_proto::ids::{PartitionId, ShardId};
use waymark_proto::mirror::MirrorProblemKind;

use super::*;
use crate::batch::tests::{SequenceStart, batch};
use crate::command::{
    CatalogCommand, Command, CommitOffsets, LogStartRise, OffsetCommit, Produce, ProduceItem,
};
use crate::tests::arbitrary::{bootstrap, create, pool, topic};
use crate::topic_config::KeySet;
use crate::transactions::{ProducerIdAndEpoch, marker};
use crate::{PartitionView, SequenceRule};

const PRODUCER: SequenceStart = SequenceStart { producer: 7, epoch: 0, first: 0 };
const DAY_MS: i64 = 86_400_000;

/// A batch of the source, or a filler.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Piece {
    /// So many records, of this leader epoch.
    Records(i32, i32),
    Gap(i32),
    Marker,
}
use Piece::{Gap, Marker, Records};

pub(crate) fn batches_from(mut offset: i64, pieces: &[Piece]) -> Vec<Bytes> {
    let build = |piece: &Piece| {
        let producer = ProducerIdAndEpoch { id: 7, epoch: 0 };
        let (bytes, offsets, epoch) = match *piece {
            Records(count, epoch) => (batch(Some(PRODUCER), count, 80), count, epoch),
            Gap(offsets) => (filler(0, offsets), offsets, -1),
            Marker => (marker::encode(producer, true, 5, &[]), 1, 0),
        };
        let mut bytes = BytesMut::from(bytes);
        bytes[field::BASE_OFFSET].copy_from_slice(&offset.to_be_bytes());
        bytes[field::LEADER_EPOCH].copy_from_slice(&epoch.to_be_bytes());
        offset += i64::from(offsets);
        bytes.freeze()
    };
    pieces.iter().map(build).collect()
}

fn at() -> TopicPartition {
    TopicPartition { topic: topic(1), partition: PartitionId(0) }
}

fn source() -> MirrorSource {
    MirrorSource { mirror_name: "old".to_owned(), cluster_id: "c".to_owned(), topic_id: None }
}

fn import(expected_end: i64, pieces: &[Piece]) -> Import {
    let batches = batches_from(expected_end, pieces);
    Import { at: at(), link: 1, expected_end, batches, ..Import::default() }
}

fn refusal(refusal: MirrorRefusal) -> Reply {
    Reply::Refused(refusal.into())
}

struct Destination(ShardState);

impl Destination {
    fn with(first: CatalogCommand) -> Self {
        let mut this = Self(ShardState::new(ShardId::CATALOG));
        for command in [bootstrap(3), pool(3, 1), first] {
            this.change(command);
        }
        this
    }

    fn mirroring(configs: &[(&str, &str)]) -> Self {
        let configs = configs.iter().map(|&(key, value)| (key.into(), value.into())).collect();
        let change = MirrorChange::Create {
            name: "a".to_owned(),
            partitions: 1,
            replication: 3,
            configs,
            time_ms: 0,
            source: source(),
        };
        Self::with(CatalogCommand::Mirror { topic: topic(1), change })
    }

    fn apply(&mut self, command: Command) -> Reply {
        self.0.apply(EntryAt { index: 1, term: 1, leader: Default::default() }, command).reply
    }

    /// Changes the catalog, and takes the topic's step.
    fn change(&mut self, command: CatalogCommand) -> Reply {
        let reply = self.apply(Command::Catalog(command));
        for step in Vec::from_iter(self.0.catalog().unwrap().unfinished_steps()) {
            let commands = step.commands.iter().map(|(_, command)| command.clone());
            commands.chain([step.done()]).for_each(|command| drop(self.apply(command)));
        }
        reply
    }

    fn mirror(&mut self, change: MirrorChange) -> Reply {
        self.change(CatalogCommand::Mirror { topic: topic(1), change })
    }

    fn set(&mut self, key: &str, value: &str) -> Reply {
        let ops = vec![(key.to_owned(), Some(value.to_owned()))];
        let keys = KeySet::ReadOnly;
        self.change(CatalogCommand::AlterTopic {
            topic: topic(1),
            ops,
            keys,
            expected_version: None,
        })
    }

    fn import(&mut self, import: Import) -> Reply {
        self.apply(Command::Mirror(MirrorEntry::Import(import)))
    }

    /// Returns the base offset of a batch of one record.
    fn produce(&mut self) -> Result<i64, Refusal> {
        let item = ProduceItem {
            at: at(),
            expected_base_offset: None,
            batch: batch(Some(PRODUCER), 1, 80),
            sequence_rule: SequenceRule::Strict,
            transaction: None,
        };
        match self.apply(Command::Produce(Produce { append_time_ms: 0, items: vec![item] })) {
            Reply::Produced(mut verdicts) => verdicts.remove(0).map(|receipt| receipt.base_offset),
            other => panic!("{other:?}"),
        }
    }

    /// Returns the group's offset afterwards.
    fn import_offset(
        &mut self,
        offset: i64,
        expected_offset: Option<i64>,
        takes_over: bool,
    ) -> i64 {
        let items = vec![OffsetImport { at: at(), offset, expected_offset, ..Default::default() }];
        let import = ImportOffsets { group: "g".into(), items, takes_over, ..Default::default() };
        self.apply(Command::Mirror(MirrorEntry::ImportOffsets(import)));
        self.0.committed("g", at()).unwrap().offset
    }

    fn commit(&mut self, offset: i64) {
        let items = vec![OffsetCommit { at: at(), offset, ..OffsetCommit::default() }];
        let commit = CommitOffsets { group: "g".to_owned(), items, ..CommitOffsets::default() };
        self.apply(Command::CommitOffsets(commit));
    }

    fn view(&self) -> PartitionView<'_> {
        self.0.partition(at()).unwrap()
    }

    fn progress(&self) -> MirrorProgress {
        self.0.mirror_progress(at()).unwrap()
    }
}

#[test]
fn a_repeated_import_is_refused_with_the_true_end() {
    holds_unless("import-ignores-end", || {
        let mut destination = Destination::mirroring(&[]);
        destination.import(import(0, &[Gap(4), Records(2, 0)]));
        let repeat = destination.import(import(0, &[Gap(4), Records(2, 0)]));
        repeat == Reply::Refused(Refusal::ConditionFailed { actual: Some(6) })
    });
}

#[test]
fn an_import_with_a_gap_or_an_overlap_changes_nothing() {
    for second in [1, 3] {
        let mut destination = Destination::mirroring(&[]);
        let mut import = import(0, &[Records(2, 5)]);
        import.batches.extend(batches_from(second, &[Records(2, 5)]));
        let before = destination.0.clone();
        assert!(matches!(destination.import(import), Reply::Refused(Refusal::Invalid(_))));
        assert_eq!(destination.0, before);
    }
}

#[test]
fn a_log_never_ends_with_a_filler_that_a_reader_would_meet() {
    holds_unless("filler-at-end", || {
        Destination::mirroring(&[]).import(import(0, &[Records(1, 0), Gap(3)])) != Reply::Done
    });
}

#[test]
fn the_log_start_follows_the_source_and_only_a_later_jump_misses_records() {
    let mut destination = Destination::mirroring(&[("cleanup.policy", "compact")]);
    destination.import(Import { log_start: 100, ..import(0, &[Gap(100)]) });
    assert_eq!((destination.view().log_start, destination.progress().missed), (100, 0));
    destination.import(import(100, &[Records(5, 0)]));
    destination.import(Import { log_start: 112, ..import(105, &[Gap(7)]) });
    assert_eq!((destination.view().log_start, destination.progress().missed), (112, 7));
    holds_unless("idle-start-stays", || {
        let mut destination = Destination::mirroring(&[]);
        destination.import(import(0, &[Records(5, 0)]));
        destination.import(Import { log_start: 9, ..import(5, &[]) });
        destination.view().log_start == 5
    });
}

#[test]
fn imported_markers_are_hidden_and_count_as_no_lag() {
    holds_unless("imported-marker-served", || {
        let mut destination = Destination::mirroring(&[]);
        destination.import(import(0, &[Records(2, 0), Marker, Gap(3), Marker]));
        let view = destination.view();
        view.last_stable_offset == 7
            && view.transactions.is_some_and(|index| index.records_from(1) == 1)
    });
}

#[test]
fn batches_keep_their_epochs_below_that_of_the_partition_and_a_promotion_leaps() {
    let mut destination = Destination::mirroring(&[]);
    destination.import(import(0, &[Records(2, 4), Records(2, 9), Records(1, 3), Records(1, -1)]));
    assert_eq!((destination.view().leader_epoch, destination.0.epoch_raises()), (10, 1));
    assert_eq!(destination.progress().source_epoch, None);
    destination.mirror(MirrorChange::Promote { link: 1 });
    assert_eq!((destination.view().leader_epoch, destination.0.epoch_raises()), (1_010, 2));
    assert_eq!(destination.produce(), Ok(6));
    let end_of = |epoch| destination.0.epoch_end_offset(at(), epoch).unwrap().end_offset;
    assert_eq!([4, 9, 12].map(end_of), [2, 6, 6], "epoch 12 is the source's alone");
}

#[test]
fn only_the_source_changes_a_mirror_topic() {
    let mut destination = Destination::mirroring(&[("retention.ms", "5")]);
    destination.import(import(0, &[Records(2, 0)]));
    let is_mirror = Refusal::Mirror(MirrorRefusal::MirrorTopic);
    assert_eq!(destination.produce(), Err(is_mirror.clone()));
    let items = vec![LogStartRise { at: at(), to: 1, floor_seen: None }];
    let deleted = destination.apply(Command::AdvanceLogStart { items });
    assert_eq!(deleted, Reply::LogStarts(vec![Err(is_mirror)]));
    let grown = destination.change(CatalogCommand::AddPartitions { topic: topic(1), total: 2 });
    assert_eq!(
        [grown, destination.set("retention.ms", "6")],
        [(); 2].map(|()| refusal(MirrorRefusal::MirrorTopic))
    );
    assert!(matches!(destination.set("segment.bytes", "65536"), Reply::Topic { .. }));
    let configs = vec![("retention.ms".to_owned(), "6".to_owned())];
    destination.mirror(MirrorChange::Follow { link: 1, partitions: 2, configs });
    assert_eq!(
        (destination.0.partitions().count(), destination.view().settings.retention_ms),
        (2, None)
    );
    destination.mirror(MirrorChange::Promote { link: 1 });
    assert_eq!(destination.view().settings.retention_ms, Some(6));
}

#[test]
fn a_promotion_is_final() {
    holds_unless("import-after-promotion", || {
        let mut destination = Destination::mirroring(&[]);
        destination.mirror(MirrorChange::Promote { link: 1 });
        destination.import(import(0, &[Records(1, 0)])) == refusal(MirrorRefusal::NotMirrored)
    });
}

#[test]
fn a_new_producer_with_the_id_of_an_imported_one_is_no_duplicate() {
    holds_unless("imported-producer-deduplicates", || {
        let mut destination = Destination::mirroring(&[]);
        destination.import(import(0, &[Records(1, 0)]));
        destination.mirror(MirrorChange::Promote { link: 1 });
        destination.produce() == Ok(1)
    });
}

#[test]
fn a_divergence_is_final_and_another_stop_ends_with_the_next_batch() {
    for (kind, goes_on) in
        [(MirrorProblemKind::Diverged, false), (MirrorProblemKind::Corrupt, true)]
    {
        let mut destination = Destination::mirroring(&[]);
        let stop = Some(StopCause { kind: kind.into(), offset: None });
        destination.import(Import { stop, source_end: Some(9), ..import(0, &[]) });
        destination.import(import(0, &[]));
        assert_eq!(destination.progress().stop, stop);
        destination.import(import(0, &[Records(1, 0)]));
        assert_eq!(destination.progress().stop.is_none(), goes_on);
    }
}

#[test]
fn a_read_only_topic_is_adopted_and_late_entries_of_its_earlier_link_change_nothing() {
    let mut destination = Destination::mirroring(&[]);
    destination.mirror(MirrorChange::Promote { link: 1 });
    destination.produce().unwrap();
    let adopt = |expected_version| MirrorChange::Adopt { expected_version, source: source() };
    assert_eq!(destination.mirror(adopt(2)), refusal(MirrorRefusal::NotFenced));
    destination.set("read.only", "TRUE");
    assert_eq!(destination.produce(), Ok(0), "a retry still gets its receipt");
    assert_eq!(
        destination.mirror(adopt(2)),
        Reply::Refused(Refusal::VersionMismatch { actual: 3 })
    );
    assert_eq!(destination.mirror(adopt(3)), destination.mirror(adopt(3)));
    assert_eq!(destination.progress().records_end, 1);
    let late =
        [destination.mirror(MirrorChange::Promote { link: 1 }), destination.import(import(1, &[]))];
    assert_eq!(late, [(); 2].map(|()| refusal(MirrorRefusal::NotMirrored)));
    assert_eq!(destination.import(Import { link: 4, ..import(1, &[Records(1, 0)]) }), Reply::Done);
    destination.mirror(MirrorChange::Promote { link: 4 });
    assert_eq!(destination.view().settings.role, crate::PartitionRole::Writable);
}

#[test]
fn a_read_only_topic_refuses_records() {
    let mut destination = Destination::with(create(topic(1), "a", 1));
    destination.set("read.only", "true");
    assert_eq!(destination.produce(), Err(MirrorRefusal::ReadOnly.into()));
    destination.set("read.only", "false");
    assert_eq!(destination.produce(), Ok(0));
}

#[test]
fn the_lag_of_an_idle_partition_rises_once_its_process_is_silent() {
    holds_unless("dead-mirror-no-lag", || {
        let mut destination = Destination::mirroring(&[]);
        destination.import(Import {
            age_ms: Some(10),
            time_ms: 1_010,
            ..import(0, &[Records(1, 0)])
        });
        [31_000, 61_000].map(|now_ms| destination.progress().lag_ms(1, now_ms))
            == [Some(0), Some(60_000)]
    });
}

#[test]
fn a_gap_after_a_long_lag_may_have_held_a_tombstone_until_it_is_verified() {
    let after = |time_ms| {
        let mut destination = Destination::mirroring(&[("cleanup.policy", "compact")]);
        destination.import(Import { has_gaps: true, ..import(0, &[Gap(1), Records(1, 0)]) });
        destination.import(Import {
            has_gaps: true,
            time_ms,
            ..import(2, &[Gap(1), Records(1, 0)])
        });
        destination
    };
    assert_eq!(after(DAY_MS).progress().unverified_below, None);
    holds_unless("missed-tombstone-unreported", || {
        after(DAY_MS + 1).progress().unverified_below.is_some()
    });
    let mut destination = after(DAY_MS + 1);
    for (end, left) in [(3, Some(4)), (4, None)] {
        destination.apply(Command::Mirror(MirrorEntry::ConfirmVerified { at: at(), link: 1, end }));
        assert_eq!(destination.progress().unverified_below, left);
    }
}

#[test]
fn an_offset_that_was_committed_here_stays() {
    holds_unless("empty-group-overwritten", || {
        let mut destination = Destination::mirroring(&[]);
        destination.import_offset(3, None, false);
        destination.commit(3);
        destination.import_offset(1, Some(3), false) == 3
    });
}

#[test]
fn a_late_import_does_not_move_a_group_back_but_a_reset_at_the_source_does() {
    holds_unless("stale-process-commits", || {
        let mut destination = Destination::mirroring(&[]);
        destination.import_offset(5, None, false);
        destination.import_offset(3, None, false) == 5
            && destination.import_offset(1, Some(5), false) == 1
    });
}

#[test]
fn an_offset_that_is_taken_over_follows_the_source() {
    let mut destination = Destination::mirroring(&[]);
    destination.commit(3);
    destination.import_offset(3, Some(3), true);
    assert_eq!(destination.import_offset(8, Some(3), false), 8);
}
