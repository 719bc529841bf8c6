//! The audit topic's rules in the catalog.

use waymark_proto::ids::ShardId;

use super::*;
use crate::access::{AccessState, AuditRecord, HISTORY, audit_topic_id, is_audit_topic_id};
use crate::command::Command;
use crate::feature::Feature;
use crate::shard::{EntryAt, ShardState};
use crate::tests::arbitrary::{bootstrap, create, pool, topic};

struct AuditedCatalog(ShardState, u64);

fn id() -> TopicId {
    audit_topic_id(7)
}

fn enable() -> CatalogCommand {
    CatalogCommand::AuditTopic(AuditTopicChange::Enable { topic: id(), replication: 3, time_ms: 4 })
}

fn disable() -> CatalogCommand {
    CatalogCommand::AuditTopic(AuditTopicChange::Disable)
}

fn delete(topic: TopicId) -> CatalogCommand {
    CatalogCommand::DeleteTopic { topic, successor_epoch: None }
}

fn set(key: &str, value: &str) -> CatalogCommand {
    let ops = vec![(key.to_owned(), Some(value.to_owned()))];
    CatalogCommand::AlterTopic { topic: id(), ops, keys: KeySet::Tiering, expected_version: None }
}

fn batch(offset: i64, from: u64, to: u64) -> HistoryBatch {
    let [from, to] = [from, to].map(|number| HistoryPosition { number, part: 0 });
    HistoryBatch { offset, from, to }
}

fn fix(after: HistoryBatch, batch: HistoryBatch) -> CatalogCommand {
    CatalogCommand::AuditTopic(AuditTopicChange::FixBatch { topic: id(), after, batch })
}

impl AuditedCatalog {
    fn new() -> Self {
        let mut cluster = Self(ShardState::new(ShardId::CATALOG), 0);
        cluster.plain(bootstrap(3)).unwrap();
        cluster.plain(pool(3, 3)).unwrap();
        cluster
    }

    fn enabled() -> Self {
        let mut cluster = Self::new();
        cluster.change(enable()).unwrap();
        cluster
    }

    fn plain(&mut self, command: CatalogCommand) -> Result<(), String> {
        self.1 += 1;
        let at = EntryAt { index: self.1, term: 1, leader: Default::default() };
        match self.0.apply(at, Command::Catalog(command)).reply {
            Reply::Refused(refusal) => Err(refusal.to_string()),
            _ => Ok(()),
        }
    }

    fn change(&mut self, command: CatalogCommand) -> Result<(), String> {
        self.change_with(command, "")
    }

    fn change_with(&mut self, command: CatalogCommand, whole: &str) -> Result<(), String> {
        let (change, whole_change) = ("short".to_owned(), whole.to_owned());
        let record = AuditRecord { change, whole_change, ..AuditRecord::default() };
        self.plain(CatalogCommand::Audited(record, Box::new(command)))
    }

    fn access(&self) -> &AccessState {
        self.0.catalog().unwrap().access()
    }
}

#[test]
fn a_users_topic_of_the_name_stays_ordinary_until_it_is_deleted() {
    let mut cluster = AuditedCatalog::new();
    cluster.plain(create(topic(1), AUDIT_TOPIC, 1)).unwrap();
    assert!(cluster.change(enable()).unwrap_err().contains("waymark topic delete __audit"));
    assert!(!cluster.access().has_audit_topic() && !is_audit_topic_id(topic(1)));
    cluster.change(CatalogCommand::AddPartitions { topic: topic(1), total: 3 }).unwrap();
    cluster.change(delete(topic(1))).unwrap();
    cluster.change(enable()).unwrap();
    assert!(cluster.access().has_audit_topic() && is_audit_topic_id(id()));
    assert_eq!(cluster.access().uncopied_changes(), 3);
}

#[test]
fn nothing_but_a_long_enough_retention_of_the_audit_topic_can_change() {
    let harmful = [
        delete(id()),
        CatalogCommand::AddPartitions { topic: id(), total: 3 },
        set("cleanup.policy", "compact"),
        set("read.only", "true"),
        set("max.message.bytes", "1000"),
        set("errors.deadletterqueue.group.enable", "true"),
        set("retention.ms", " 86399999"),
        set("retention.bytes", "0"),
    ];
    for command in harmful {
        let refusal = AuditedCatalog::enabled().change(command.clone()).unwrap_err();
        assert!(refusal.contains("is the audit topic"), "{refusal}");
    }
    for command in [set("retention.ms", "86400000"), set("retention.bytes", "-1")] {
        AuditedCatalog::enabled().change(command).unwrap();
    }
}

#[test]
fn a_deleted_audit_topic_is_forgotten_and_a_late_entry_does_not_bring_it_back() {
    let mut cluster = AuditedCatalog::enabled();
    cluster.change(disable()).unwrap();
    cluster.change(delete(id())).unwrap();
    assert!(cluster.change(enable()).is_err());
    cluster.plain(CatalogCommand::TopicStep { topic: id(), version: 2 }).unwrap();
    assert!(cluster.change(enable()).is_err());
    assert!(!cluster.access().has_audit_topic());
}

/// Returns the last change to copy after a disabling, a later change, and an announced deletion.
fn copied_while_disabled() -> [u64; 2] {
    let mut cluster = AuditedCatalog::enabled();
    for command in [enable(), disable(), disable(), create(topic(1), "orders", 1)] {
        cluster.change(command).unwrap();
    }
    let before = cluster.access().last_to_copy();
    cluster.change(CatalogCommand::AuditTopic(AuditTopicChange::AnnounceDeletion)).unwrap();
    [before, cluster.access().last_to_copy()]
}

#[test]
fn the_disabling_and_a_deletion_after_it_are_copied() {
    assert_eq!(copied_while_disabled(), [2, 4]);
}

#[test]
fn a_batch_of_a_former_leader_fixes_nothing() {
    let mut cluster = AuditedCatalog::enabled();
    let first = fix(batch(0, 1, 1), batch(0, 1, 2));
    for command in [first.clone(), fix(batch(0, 1, 2), batch(1, 2, 2)), first] {
        cluster.plain(command).unwrap();
    }
    assert_eq!(cluster.access().audit_topic.unwrap().batch, batch(1, 2, 2));
}

#[test]
fn a_whole_text_is_kept_only_until_it_is_copied() {
    let whole = format!("x{}", "ü".repeat(70_000));
    let mut cluster = AuditedCatalog::new();
    cluster.change_with(create(topic(1), "before", 1), &whole).unwrap();
    cluster.change(enable()).unwrap();
    cluster.change_with(create(topic(2), "after", 1), &whole).unwrap();
    let text =
        |cluster: &AuditedCatalog, number| cluster.access().history[&number].parts().concat();
    assert_eq!(text(&cluster, 1), "short");
    assert_eq!((text(&cluster, 3), cluster.access().history[&3].parts().len()), (whole, 3));
    cluster.plain(fix(batch(0, 1, 1), batch(5, 4, 4))).unwrap();
    assert_eq!(text(&cluster, 3), "short");
}

#[test]
fn the_copy_of_a_full_history_begins_with_its_oldest_change() {
    let mut cluster = AuditedCatalog::new();
    let access = &mut cluster.0.catalog.as_mut().unwrap().access;
    (0..HISTORY + 5).for_each(|_| access.record(AuditRecord::default()));
    cluster.change(enable()).unwrap();
    let start = cluster.access().audit_topic.unwrap().batch.from.number;
    assert_eq!(cluster.access().history.keys().next(), Some(&start));
}

#[test]
fn a_flood_displaces_only_its_own_kind_from_the_history_but_older_entries_keep_their_effect() {
    let oldest = |audited: fn(AuditRecord, Box<CatalogCommand>) -> CatalogCommand| {
        let mut cluster = AuditedCatalog::new();
        let features = [Feature::Allowances].into_iter().collect();
        cluster.plain(CatalogCommand::ActivateFeatures { features }).unwrap();
        let rare = [("ann", "alter topic a"), ("bob", "delete topic b")];
        let flood = std::iter::repeat_n(("bob", "alter topic c"), HISTORY + 5);
        for (value, (principal, change)) in rare.into_iter().chain(flood).enumerate() {
            let record = AuditRecord {
                principal: principal.to_owned(),
                change: change.to_owned(),
                ..AuditRecord::default()
            };
            let ops = vec![("key".to_owned(), Some(value.to_string()))];
            let command = CatalogCommand::AlterGroup { group: "g".to_owned(), ops };
            cluster.plain(audited(record, Box::new(command))).unwrap();
        }
        cluster.plain(audited(AuditRecord::default(), Box::new(enable()))).unwrap();
        let access = cluster.access();
        let numbers = Vec::from_iter(access.history.keys().copied().take(3));
        assert_eq!(access.history.len(), HISTORY);
        assert_eq!(access.audit_topic.unwrap().batch.from.number, numbers[0]);
        numbers
    };
    assert_eq!(oldest(CatalogCommand::Audited), [9, 10, 11]);
    assert_eq!(oldest(CatalogCommand::AuditedFairly), [1, 2, 11]);
}
