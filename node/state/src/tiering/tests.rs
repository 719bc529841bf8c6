//! Tests of the entries that move offsets between the tiers, above all late and repeated ones.

use waymark_proto::batch::filler;
use waymark_proto::ids::{ReplicaId, ShardId, TopicPartition};

use super::*;
use crate::batch::tests::batch;
use crate::command::{CatalogCommand, Command, LogStartRise, Produce, ProduceItem};
use crate::compaction::{CompactionEntry, CompactionStep, RewrittenBatch};
use crate::feature::Features;
use crate::mirror::{MirrorChange, MirrorSource};
use crate::share::{ShareEntry, ShareKey, ShareOpening, ShareStart};
use crate::tests::arbitrary::{bootstrap, pool, topic};
use crate::topic_config::TopicConfig;
use crate::{Effect, EntryAt, Reply, SequenceRule, ShardState};

const OUTDATED: Reply = Reply::Refused(Refusal::Outdated);

/// A shard with one tiered partition.
struct Log {
    state: ShardState,
    index: u64,
    at: TopicPartition,
}

fn settings(is_tiered: &str, version: u64) -> crate::PartitionSettings {
    let keys = [("cleanup.policy", "compact,delete"), ("remote.storage.enable", is_tiered)];
    TopicConfig::parse(keys).unwrap().settings(version)
}

fn bundle(base_offset: i64, next_offset: i64) -> Bundle {
    Bundle { base_offset, next_offset, bytes: 1, ..Bundle::default() }
}

impl Log {
    /// Has sealed segments of ten offsets up to 40, and an active one up to 50.
    fn new() -> Self {
        let at = TopicPartition::default();
        let mut log = Self { state: ShardState::new(ShardId(1)), index: 0, at };
        let (topic, settings, partitions) = (at.topic, settings("true", 1), vec![0]);
        log.apply(Command::OpenPartitions { topic, settings, partitions, inheritance: None });
        for below in [0, 10, 20, 30, 40] {
            log.step(TieringStep::SealSegment { below });
            let item = ProduceItem {
                at,
                expected_base_offset: None,
                batch: batch(None, 10, 100),
                sequence_rule: SequenceRule::Strict,
                transaction: None,
            };
            log.apply(Command::Produce(Produce { append_time_ms: 0, items: vec![item] }));
        }
        log
    }

    fn apply(&mut self, command: Command) -> crate::AppliedOutcome {
        self.index += 1;
        self.state
            .apply(EntryAt { index: self.index, term: 1, leader: ReplicaId::default() }, command)
    }

    fn step(&mut self, step: TieringStep) -> Reply {
        self.apply(Command::Tiering(TieringEntry { at: self.at, step })).reply
    }

    fn compact(&mut self, step: CompactionStep) -> Reply {
        self.apply(Command::Compaction(CompactionEntry { at: self.at, step })).reply
    }

    fn remote(&self) -> &RemoteLog {
        self.state.partition(self.at).unwrap().remote.unwrap()
    }

    fn compaction_revision(&self) -> u64 {
        self.state.partition(self.at).unwrap().compaction.unwrap().revision
    }

    fn offload(&mut self, base: i64, next: i64) -> Reply {
        self.step(TieringStep::Offload {
            revision: self.remote().revision,
            bundle: bundle(base, next),
        })
    }

    fn replace(&mut self, base: i64, next: i64) -> Reply {
        let (revision, compaction_revision) = (self.remote().revision, self.compaction_revision());
        let bundle = bundle(base, next);
        self.step(TieringStep::ReplaceBundles { revision, compaction_revision, bundle })
    }

    fn delete_to(&mut self, to: i64) {
        let items = vec![LogStartRise { at: self.at, to, floor_seen: None }];
        self.apply(Command::AdvanceLogStart { items });
    }

    /// Writes a segment for `0..20`, and returns the step that swaps it in.
    fn rewrite(&mut self) -> CompactionStep {
        let revision = self.compaction_revision();
        self.compact(CompactionStep::BeginRewrite { revision, base: 0, next: 20 });
        let batches = vec![RewrittenBatch { append_time_ms: 0, batch: filler(0, 20) }];
        let generation = self.index;
        assert_eq!(
            self.compact(CompactionStep::RewriteBatches { generation, batches }),
            Reply::Done
        );
        CompactionStep::SwapSegments { generation }
    }

    fn spans(&self) -> Vec<(i64, i64)> {
        self.remote().bundles().iter().map(|own| (own.base_offset, own.next_offset)).collect()
    }
}

#[test]
fn an_offload_continues_or_extends_the_last_bundle_within_the_sealed_segments() {
    let mut log = Log::new();
    assert_ne!(log.offload(10, 20), Reply::Done, "it leaves a gap");
    assert_eq!(log.offload(0, 10), Reply::Done);
    let generation = log.remote().bundles()[0].generation;
    assert_eq!(log.offload(0, 10), OUTDATED);
    assert_eq!(log.offload(0, 20), Reply::Done);
    assert_eq!(log.remote().bundles()[0].generation, generation);
    for (base, next) in [(10, 30), (30, 40), (20, 50), (20, 20)] {
        assert_ne!(log.offload(base, next), Reply::Done, "{base}..{next}");
    }
    assert_eq!(log.offload(20, 40), Reply::Done);
    assert_eq!(log.spans(), [(0, 20), (20, 40)]);
    assert_eq!(log.state.partition(log.at).unwrap().local_start, 40);
}

#[test]
fn a_fence_a_swap_new_settings_and_an_expired_bundle_outdate_an_upload() {
    let changes: [fn(&mut Log); 4] = [
        |log| drop(log.step(TieringStep::Fence)),
        |log| {
            let swap = log.rewrite();
            log.compact(swap);
        },
        |log| {
            drop(log.apply(Command::AlterPartitions {
                topic: log.at.topic,
                settings: settings("true", 2),
            }))
        },
        |log| {
            log.offload(0, 10);
            log.delete_to(10);
        },
    ];
    for change in changes {
        mutants::holds_unless("stale-offload", || {
            let mut log = Log::new();
            let late =
                TieringStep::Offload { revision: log.remote().revision, bundle: bundle(0, 30) };
            change(&mut log);
            log.step(late) == OUTDATED
        });
    }
}

#[test]
fn no_rewrite_brings_offloaded_offsets_back() {
    mutants::holds_unless("offload-keeps-rewrite", || {
        let mut log = Log::new();
        let swap = log.rewrite();
        assert_eq!(log.offload(0, 10), Reply::Done);
        log.compact(swap) == OUTDATED
    });
}

#[test]
fn a_pass_replaces_only_whole_bundles_that_it_has_seen() {
    let mut log = Log::new();
    let planned = log.compaction_revision();
    for base in [0, 10, 20] {
        log.offload(base, base + 10);
    }
    let (revision, bundle) = (log.remote().revision, bundle(0, 20));
    let late = TieringStep::ReplaceBundles { revision, compaction_revision: planned, bundle };
    assert_eq!(log.step(late), OUTDATED);
    for (base, next) in [(5, 20), (0, 25), (20, 40), (20, 10)] {
        assert_eq!(log.replace(base, next), OUTDATED, "{base}..{next}");
    }
    let before = log.compaction_revision();
    assert_eq!(log.replace(0, 20), Reply::Done);
    assert_eq!((log.spans(), log.compaction_revision()), (vec![(0, 20), (20, 30)], before + 1));
}

#[test]
fn bundles_go_with_the_log_start_and_the_end_of_tiering_raises_it() {
    let mut log = Log::new();
    log.offload(0, 10);
    log.offload(10, 20);
    log.delete_to(15);
    assert_eq!(log.spans(), [(10, 20)]);
    let off = Command::AlterPartitions { topic: log.at.topic, settings: settings("false", 2) };
    assert_eq!(log.apply(off).effects, [Effect::LogStart { at: log.at, offset: 20 }]);
    assert_eq!((log.spans(), log.offload(20, 30)), (vec![], OUTDATED));
    assert_eq!(log.step(TieringStep::Fence), Reply::Done, "a sweep deletes what is left");
}

#[test]
fn the_rows_follow_every_change_of_the_bundles() {
    let (mut log, mut table) = (Log::new(), std::collections::BTreeMap::new());
    let changes: [fn(&mut Log); 5] = [
        |log| drop([log.offload(0, 10), log.offload(10, 20), log.offload(20, 30)]),
        |log| drop(log.offload(20, 40)),
        |log| drop(log.replace(0, 20)),
        |log| log.delete_to(20),
        |log| drop(log.apply(Command::ClosePartitions { topic: log.at.topic })),
    ];
    for change in changes {
        change(&mut log);
        for row in log.state.drain_rows() {
            match row.value {
                Some(value) => table.insert(row.key, value),
                None => table.remove(&row.key),
            };
        }
        let rows: Vec<_> = table.clone().into_iter().collect();
        assert_eq!(ShardState::from_rows(ShardId(1), &rows).as_ref(), Ok(&log.state));
    }
}

#[test]
fn the_rows_of_a_hundred_tebibytes_take_under_a_hundred_megabytes() {
    let mut log = Log::new();
    let partition = log.state.partitions.by_id.get_mut(&log.at).unwrap();
    (partition.next_offset, partition.segment.bytes) = (i64::MAX, 0);
    // A bundle ends before the segment that would take it above 1 GiB.
    let (bytes, now_ms) = (896 << 20, 1_800_000_000_000);
    for number in 0..(100_i64 << 40) / (896 << 20) {
        let bundle = Bundle {
            bytes,
            max_timestamp: now_ms,
            date_ms: now_ms,
            first_append_ms: now_ms,
            last_append_ms: now_ms,
            chunks: 896,
            list_checksum: 1,
            ..bundle(number << 24, (number + 1) << 24)
        };
        log.step(TieringStep::Offload { revision: log.remote().revision, bundle });
    }
    assert!(log.remote().bytes() > 99 << 40);
    let in_state = log.remote().bundles().capacity() * size_of::<Bundle>();
    let rows = log.state.drain_rows().into_iter();
    let encoded: usize =
        rows.map(|row| row.key.len() + row.value.map_or(0, |value| value.len())).sum();
    // The tables, the newest checkpoint and the one that is being written each have the rows too.
    assert!(in_state + 3 * encoded < 100_000_000, "{in_state} and {encoded}");
}

#[test]
fn append_times_are_exact_at_the_ends_of_a_bundle() {
    let dated = |next| Bundle { first_append_ms: 100, last_append_ms: 200, ..bundle(10, next) };
    assert_eq!([10, 15, 20].map(|offset| dated(21).append_time_ms(offset)), [100, 150, 200]);
    assert_eq!(dated(11).append_time_ms(10), 200);
}

#[test]
fn local_limits_must_fit_into_the_whole_and_only_a_deleting_topic_can_end_tiering() {
    let parse = |more: &[(&str, &str)]| {
        TopicConfig::parse([("remote.storage.enable", "true")].iter().chain(more).copied())
    };
    assert!(parse(&[("local.retention.ms", "-1")]).is_err());
    assert!(parse(&[("retention.bytes", "5"), ("local.retention.bytes", "6")]).is_err());
    assert!(parse(&[("retention.ms", "-1"), ("local.retention.ms", "-1")]).is_ok());
    assert!(TopicConfig::parse([("local.retention.ms", "-1")]).is_ok(), "it has no effect");
    let may_end = |policy| {
        let off = [("cleanup.policy", policy), ("remote.log.delete.on.disable", "true")];
        TopicConfig::parse(off).unwrap().check_change_from(&parse(&[]).unwrap()).is_ok()
    };
    assert_eq!(["delete", "compact,delete", "compact"].map(may_end), [true, true, false]);
}

#[test]
fn a_mirror_can_create_a_tiered_topic_once_the_feature_is_active() {
    let (state, at) = (ShardState::new(ShardId::CATALOG), TopicPartition::default());
    let mut log = Log { state, index: 0, at };
    let mut is_accepted =
        |command| !matches!(log.apply(Command::Catalog(command)).reply, Reply::Refused(_));
    assert!(is_accepted(bootstrap(3)) && is_accepted(pool(3, 1)));
    let change = MirrorChange::Create {
        name: "archive".to_owned(),
        partitions: 1,
        replication: 3,
        configs: vec![("remote.storage.enable".to_owned(), "true".to_owned())],
        time_ms: 0,
        source: MirrorSource { mirror_name: "old".into(), cluster_id: "c".into(), topic_id: None },
    };
    let create = CatalogCommand::Mirror { topic: topic(1), change };
    assert!(!is_accepted(create.clone()));
    assert!(is_accepted(CatalogCommand::ActivateFeatures { features: Features::all() }));
    assert!(is_accepted(create));
}

impl Log {
    /// Has the bundles 0..10 and 10..30. Returns it with the generation of the second.
    fn with_two_bundles() -> (Self, u64) {
        let mut log = Self::new();
        for bundle in [bundle(0, 10), bundle(10, 30)] {
            log.step(TieringStep::Offload { revision: log.remote().revision, bundle });
        }
        let generation = log.index;
        (log, generation)
    }

    fn mark(&mut self, generation: u64, offsets: Range<i64>, is_damaged: bool) -> Reply {
        let Range { start: base_offset, end: next_offset } = offsets;
        self.step(TieringStep::MarkDamage { generation, base_offset, next_offset, is_damaged })
    }

    fn damaged(&self) -> Vec<(i64, i64)> {
        self.remote().damaged().iter().map(|offsets| (offsets.start, offsets.end)).collect()
    }
}

#[test]
fn damage_is_marked_only_within_the_bundle_that_was_read_and_expires_with_it() {
    let (mut log, generation) = Log::with_two_bundles();
    for offsets in [5..15, 25..35, 12..12] {
        assert_eq!(log.mark(generation, offsets, true), OUTDATED);
    }
    assert_eq!(log.mark(generation, 12..20, true), Reply::Done);
    assert_eq!(log.mark(generation, 12..20, true), OUTDATED);
    assert_eq!(log.mark(generation, 10..15, false), Reply::Done);
    log.step(TieringStep::Offload { revision: log.remote().revision, bundle: bundle(10, 40) });
    assert_eq!(log.damaged(), [(15, 20)]);
    let items = vec![LogStartRise { at: log.at, to: 40, floor_seen: None }];
    log.apply(Command::AdvanceLogStart { items });
    assert_eq!(log.damaged(), []);
}

#[test]
fn a_repair_ends_the_damage_of_its_bundle_and_outdates_late_entries() {
    let (mut log, generation) = Log::with_two_bundles();
    log.mark(generation - 1, 0..10, true);
    log.mark(generation, 10..20, true);
    let revision = log.remote().revision;
    let compaction_revision = log.compaction_revision();
    let repair = |bundle| TieringStep::RepairBundle {
        revision,
        bundle,
        records_end: None,
        lost: vec![12..13, 15..16],
    };
    assert_eq!(log.step(repair(bundle(10, 20))), OUTDATED);
    assert_eq!(log.step(repair(bundle(10, 30))), Reply::Done);
    assert_eq!(log.step(repair(bundle(10, 30))), OUTDATED);
    assert_eq!(log.mark(generation, 10..20, true), OUTDATED);
    assert_eq!(log.damaged(), [(0, 10)]);
    assert_ne!(log.compaction_revision(), compaction_revision);
    assert_eq!(Vec::from_iter(log.remote().given_up.clone().into_iter().flatten()), [12, 15]);
}

#[test]
fn a_queue_counts_each_unfinished_job_that_a_repair_gives_up_once() {
    let (mut log, _) = Log::with_two_bundles();
    let key = ShareKey { at: log.at, group: "workers".into() };
    let start = Some(ShareStart { epoch: 1, offset: 13 });
    let opening = ShareOpening { key: key.clone(), dropped_epoch: None, start };
    log.apply(Command::Share(ShareEntry::Open(vec![opening])));
    for _ in 0..2 {
        let repair = TieringStep::RepairBundle {
            revision: log.remote().revision,
            bundle: bundle(10, 30),
            records_end: None,
            lost: vec![10..15, 20..24],
        };
        assert_eq!(log.step(repair), Reply::Done);
        assert_eq!(log.state.share_partition(&key).unwrap().lost, 2 + 4);
    }
    let items = vec![LogStartRise { at: log.at, to: 30, floor_seen: None }];
    log.apply(Command::AdvanceLogStart { items });
    assert_eq!(log.state.share_partition(&key).unwrap().lost, 30 - 13);
}
