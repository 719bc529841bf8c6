//! Generates random entries of transactions, for two ids and two producers.

use std::sync::Arc;

use proptest::collection::btree_set;
use proptest::option;
use proptest::prelude::*;
use waymark_proto::ids::ShardId;

use super::arbitrary::{commit, group, partition};
use crate::batch::tests::{SequenceStart, batch};
use crate::command::{Command, CommitOffsets, Produce, ProduceItem};
use crate::groups::Actor;
use crate::producer::SequenceRule;
use crate::transactions::{
    AtomicWrite, CoordinatorEntry, CoordinatorStep, Decision, Marker, MarkerLimits,
    ProducerIdAndEpoch, Scope, ScopeAddition, TransactionEntry, TransactionalWrite,
};

fn producer() -> impl Strategy<Value = ProducerIdAndEpoch> {
    (7_i64..9, 0_i16..2).prop_map(|(id, epoch)| ProducerIdAndEpoch { id, epoch })
}

fn step() -> impl Strategy<Value = CoordinatorStep> {
    let scope = (
        btree_set((0_u32..3).prop_map(ShardId), 0..3),
        btree_set(partition(), 0..3),
        btree_set(group(), 0..2),
    );
    let register = (producer(), scope, any::<[bool; 2]>()).prop_map(
        |(producer, (shards, partitions, groups), [is_implicit, is_atomic])| {
            let atomic = is_atomic.then_some(AtomicWrite { checksum: 3, timeout_ms: 4, term: 5 });
            let scope = Scope { shards, partitions, groups };
            CoordinatorStep::Register(ScopeAddition {
                producer,
                scope,
                is_implicit,
                atomic,
                max_entries: 5,
            })
        },
    );
    let client = Actor { client_id: "c".to_owned(), address: "a:1".to_owned(), ..Actor::default() };
    prop_oneof![
        2 => option::weighted(0.2, producer()).prop_map(move |known| CoordinatorStep::Init { known, timeout_ms: 9, client: client.clone() }),
        4 => register,
        3 => (producer(), option::of(1_u64..3), any::<[bool; 2]>()).prop_map(|(producer, open_number, [commits, raises_epoch])| {
            CoordinatorStep::End { producer, open_number, commits, raises_epoch }
        }),
        1 => (1_u64..3).prop_map(|number| CoordinatorStep::Abort { number, outcome: Decision::TimedOut }),
        2 => (1_u64..3).prop_map(|number| CoordinatorStep::Complete { number }),
        1 => (1_u64..3).prop_map(|number| CoordinatorStep::RecordAge { number, age_ms: 6 }),
    ]
}

fn write() -> impl Strategy<Value = TransactionalWrite> {
    (producer(), 1_u64..4, any::<bool>(), 0_u64..60).prop_map(
        |(producer, number, is_first_of_epoch, as_of)| TransactionalWrite {
            id: "t".into(),
            producer,
            number,
            is_first_of_epoch,
            as_of,
        },
    )
}

fn produce() -> impl Strategy<Value = Command> {
    (partition(), write(), 0..2).prop_map(|(at, write, first)| {
        let ProducerIdAndEpoch { id: producer, epoch } = write.producer;
        let (batch, transaction) =
            (batch(Some(SequenceStart { producer, epoch, first }), 1, 70), Some(Arc::new(write)));
        let item = ProduceItem {
            at,
            expected_base_offset: None,
            batch,
            sequence_rule: SequenceRule::Resume,
            transaction,
        };
        Command::Produce(Produce { append_time_ms: 8, items: vec![item] })
    })
}

pub(super) fn of_transactions() -> impl Strategy<Value = Command> {
    let limits = MarkerLimits { page_entries: 2, marker_samples: 4, ended_rows: 1 };
    let entry = prop_oneof![
        6 => (7_i64..9, 0_i64..9, step()).prop_map(|(producer, time_ms, step)| {
            let (id, spare_producer_id) = (format!("t{producer}"), Some(producer));
            TransactionEntry::Coordinator(CoordinatorEntry { id, time_ms, spare_producer_id, step })
        }),
        1 => (0_i64..9).prop_map(|last_used_before_ms| TransactionEntry::ExpireIds { last_used_before_ms }),
        3 => (write(), commit()).prop_map(|(write, commit)| {
            TransactionEntry::CommitOffsets(write, CommitOffsets { allows_negative: true, ..commit })
        }),
        4 => (write(), any::<bool>()).prop_map(move |(TransactionalWrite { producer, number, .. }, commits)| {
            TransactionEntry::Marker(Marker { id: "t".to_owned(), producer, number, commits, time_ms: 9, limits })
        }),
    ];
    let forget = (7_i64..9, 0_i64..9).prop_map(|(producer, last_used_before_ms)| {
        Command::ForgetTransactionalIds { ids: vec![format!("t{producer}")], last_used_before_ms }
    });
    prop_oneof![
        20 => entry.prop_map(Command::Transaction),
        10 => produce(),
        1 => forget,
        1 => (1_u32..9).prop_map(|skipped| Command::SkipLostValues { skipped }),
    ]
}
