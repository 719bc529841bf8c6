//! Generates the entries of the audit topic.

use proptest::prelude::*;

use super::arbitrary::any_topic;
use crate::access::{AuditRecord, AuditTopicChange, HistoryBatch, HistoryPosition};
use crate::command::CatalogCommand;

fn batch() -> impl Strategy<Value = HistoryBatch> {
    let position =
        || (1_u64..3, 0_u32..2).prop_map(|(number, part)| HistoryPosition { number, part });
    let first = HistoryPosition { number: 1, part: 0 };
    let any = (0_i64..2, position(), position());
    prop_oneof![
        Just(HistoryBatch { offset: 0, from: first, to: first }),
        any.prop_map(|(offset, from, to)| HistoryBatch { offset, from, to }),
    ]
}

pub(super) fn command() -> impl Strategy<Value = CatalogCommand> {
    let change = prop_oneof![
        2 => (any_topic(), 1_u32..4).prop_map(|(topic, replication)| {
            AuditTopicChange::Enable { topic, replication, time_ms: 4 }
        }),
        1 => Just(AuditTopicChange::Disable),
        1 => Just(AuditTopicChange::AnnounceDeletion),
        2 => (any_topic(), batch(), batch())
            .prop_map(|(topic, after, batch)| AuditTopicChange::FixBatch { topic, after, batch }),
    ];
    (change, "[a]?", any::<bool>()).prop_map(|(change, whole_change, is_fair)| {
        let record = AuditRecord { whole_change, ..AuditRecord::default() };
        let audited = if is_fair { CatalogCommand::AuditedFairly } else { CatalogCommand::Audited };
        audited(record, Box::new(CatalogCommand::AuditTopic(change)))
    })
}
