//! Generates entries of share groups, from so few values that many of them apply.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::{option, sample};
use waymark_proto::ids::{NodeId, ReplicaId};

use super::arbitrary::{group, group_change, partition};
use crate::command::{CatalogCommand, Command};
use crate::groups::{Actor, GroupChange, GroupEntry};
use crate::leader::LeaderId;
use crate::share::{
    CountedOutcome, GiveUpCause, LetterBatch, RangeOutcome, RecordOutcome, Settlement, ShareChange,
    ShareEntry, ShareKey, ShareOpening, ShareReport, ShareStart, Unfinished,
};

fn key() -> impl Strategy<Value = ShareKey> {
    (partition(), group()).prop_map(|(at, group)| ShareKey { at, group: group.into() })
}

fn offset() -> impl Strategy<Value = i64> {
    prop_oneof![20 => -1..12_i64, 1 => Just(i64::MIN), 1 => Just(i64::MAX)]
}

fn start() -> impl Strategy<Value = Option<ShareStart>> {
    option::weighted(
        0.8,
        (1..3_i64, offset()).prop_map(|(epoch, offset)| ShareStart { epoch, offset }),
    )
}

pub(super) fn outcome() -> impl Strategy<Value = RangeOutcome> {
    let cause = sample::select(&[GiveUpCause::Rejected, GiveUpCause::DeliveryLimit][..]);
    let record = (1..3_u16, option::weighted(0.3, cause))
        .prop_map(|(failures, given_up)| Unfinished { failures, given_up });
    (offset(), 0..4_i64, option::of(record))
        .prop_map(|(first, count, record)| (first..first.saturating_add(count), record))
}

fn counted() -> impl Strategy<Value = CountedOutcome> {
    use RecordOutcome::{Accepted, Compacted, Discarded, Failed, Skipped};
    let by_operator = Failed(Unfinished { failures: 0, given_up: Some(GiveUpCause::Operator) });
    let other = sample::select(vec![Accepted, Compacted, Discarded, Skipped, by_operator]);
    (outcome(), other)
        .prop_map(|((offsets, record), other)| (offsets, record.map_or(other, Failed)))
}

fn settlement() -> impl Strategy<Value = Settlement> {
    let letters = (vec(offset(), 0..2), partition(), 0..2_i64, 0..2_i16).prop_map(
        |(offsets, destination, producer_id, producer_epoch)| LetterBatch {
            offsets,
            destination,
            producer_id,
            producer_epoch,
        },
    );
    let reopen = (vec(offset(), 0..3), offset())
        .prop_map(|(offsets, max_unfinished)| ShareChange::Reopen { offsets, max_unfinished });
    let change = prop_oneof![
        vec(outcome(), 0..3).prop_map(ShareChange::Outcomes),
        vec(counted(), 0..3).prop_map(ShareChange::Counted),
        letters.prop_map(ShareChange::Letters),
        reopen
    ];
    (key(), 1..3_i64, 1..4_u64, change).prop_map(|(key, epoch, term, change)| {
        let leader = LeaderId { term, replica: ReplicaId { node: NodeId(1), incarnation: 0 } };
        Settlement { key, epoch, leader, change }
    })
}

fn of_group() -> impl Strategy<Value = Command> {
    (group(), group_change()).prop_map(|(group, change)| {
        let change = match change {
            GroupChange::Join(join) => GroupChange::JoinShare(join),
            GroupChange::Reset(reset) => GroupChange::ResetShare(reset),
            other => other,
        };
        Command::Group(GroupEntry { group, time_ms: 5, actor: Actor::default(), change })
    })
}

pub(super) fn command() -> impl Strategy<Value = Command> {
    let opening = (key(), option::of(1..3_i64), start())
        .prop_map(|(key, dropped_epoch, start)| ShareOpening { key, dropped_epoch, start });
    let report = (key(), option::of(offset()), start(), option::of(offset())).prop_map(
        |(key, first_offset, start, committed)| ShareReport { key, first_offset, start, committed },
    );
    let entry = prop_oneof![
        vec(opening, 0..12).prop_map(ShareEntry::Open),
        vec(settlement(), 0..12).prop_map(ShareEntry::Settle),
        vec(report, 0..12).prop_map(|items| ShareEntry::Report { time_ms: 5, items }),
        (partition(), 0..2_i64, 0..2_i16).prop_map(|(destination, producer_id, producer_epoch)| {
            let batch = LetterBatch { offsets: vec![], destination, producer_id, producer_epoch };
            ShareEntry::FenceLetters { time_ms: 5, batch }
        }),
        (key(), 0..4_i32).prop_map(|(key, size)| ShareEntry::TopicSizes {
            group: key.group.to_string(),
            sizes: [(key.at.topic, size)].into()
        }),
    ];
    let alter = (group(), vec((group(), option::of(group())), 0..3))
        .prop_map(|(group, ops)| Command::Catalog(CatalogCommand::AlterGroup { group, ops }));
    prop_oneof![4 => entry.prop_map(Command::Share), 2 => of_group(), 1 => alter].boxed()
}
