//! Counts a tenant's partitions, and refuses more than its limit. The check is part of the entry
//! that adds them, so it is exact however many nodes create topics at once.

use super::{Catalog, TopicEntry};
use crate::access::{AUDIT_TOPIC, TenantLimit};
use crate::reply::Refusal;

impl Catalog {
    /// Returns the limits that cover a topic of this name, from the longest prefix on.
    pub fn limits_of<'a>(&'a self, name: &'a str) -> impl Iterator<Item = (&'a str, TenantLimit)> {
        self.access.limits.covering(name).filter(move |_| self.is_of_a_tenant(name))
    }

    /// Returns the topics that count against the limit of a prefix. A deleted one stops at once.
    pub fn tenant_topics<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = &'a TopicEntry> {
        let under =
            self.topics_from(prefix).take_while(move |topic| topic.name.starts_with(prefix));
        under.filter(|topic| self.is_of_a_tenant(&topic.name))
    }

    /// Returns the number of their partitions.
    #[must_use]
    pub fn tenant_partitions(&self, prefix: &str) -> u64 {
        self.tenant_topics(prefix).map(|topic| topic.partition_shards.len() as u64).sum()
    }

    /// Checks that a topic of this name may get `more` partitions.
    ///
    /// # Errors
    /// If that would exceed the limit of any prefix of the name.
    pub fn check_partition_limit(&self, name: &str, more: usize) -> Result<(), Refusal> {
        if more == 0 {
            return Ok(());
        }
        for (prefix, limit) in self.limits_of(name) {
            let Some(most) = limit.partitions else { continue };
            let present = self.tenant_partitions(prefix);
            if present.saturating_add(more as u64) > most {
                return Err(Refusal::PartitionLimit(format!(
                    "the topics under the prefix {prefix:?} have {present} of at most {most} \
                     partitions, so {more} more do not fit: delete a topic, or have an \
                     administrator raise the limit with `waymark quota set`"
                )));
            }
        }
        Ok(())
    }

    fn is_of_a_tenant(&self, name: &str) -> bool {
        name != AUDIT_TOPIC || !self.access.has_audit_topic()
    }
}

#[cfg(test)]
mod tests {
    use waymark_proto::ids::TopicId;

    use super::*;
    use crate::access::{AccessChange, AuditTopicChange, audit_topic_id};
    use crate::command::CatalogCommand;
    use crate::mirror::{MirrorChange, MirrorSource};
    use crate::tests::arbitrary::{bootstrap, pool};
    use crate::topic_config::KeySet;

    fn limit(prefix: &str, partitions: u64) -> CatalogCommand {
        let limit = TenantLimit { partitions: Some(partitions), stored_bytes: None };
        CatalogCommand::Access(AccessChange::Limit { prefix: prefix.to_owned(), limit })
    }

    fn limited(limits: &[(&str, u64)]) -> Catalog {
        let mut catalog = Catalog::default();
        let limits = limits.iter().map(|(prefix, most)| limit(prefix, *most));
        for command in [bootstrap(3), pool(3, 3)].into_iter().chain(limits) {
            catalog.apply(command).unwrap();
        }
        catalog
    }

    fn id(name: &str) -> TopicId {
        let mut id = [9; 16];
        id[..name.len()].copy_from_slice(name.as_bytes());
        TopicId(id)
    }

    fn create(name: &str, partitions: i32) -> CatalogCommand {
        let (topic, name, configs, keys) = (id(name), name.to_owned(), Vec::new(), KeySet::Kafka);
        let (replication, time_ms) = (3, 1);
        CatalogCommand::CreateTopic { topic, name, partitions, replication, configs, keys, time_ms }
    }

    fn grow(name: &str, total: i32) -> CatalogCommand {
        CatalogCommand::AddPartitions { topic: id(name), total }
    }

    /// Applies a command, and returns whether no limit has refused it.
    fn fits(catalog: &mut Catalog, command: CatalogCommand) -> bool {
        let before = catalog.clone();
        match catalog.apply(command) {
            Ok(_) => return true,
            Err(Refusal::PartitionLimit(_)) => assert_eq!(*catalog, before, "it leaves no trace"),
            Err(other) => panic!("{other}"),
        }
        false
    }

    fn filled() -> [bool; 6] {
        let mut catalog = limited(&[("a-", 5)]);
        let commands = [
            create("a-1", 3),
            create("a-2", 3),
            create("a-2", 1),
            grow("a-1", 5),
            grow("a-1", 4),
            create("a", 9),
        ];
        commands.map(|command| fits(&mut catalog, command))
    }

    #[test]
    fn a_tenant_gets_exactly_its_partitions() {
        assert_eq!(filled(), [true, false, true, false, true, true]);
    }

    fn nested() -> [bool; 4] {
        let mut catalog = limited(&[("a", 5), ("a-x", 3), ("a-y", 9)]);
        let commands = [create("a-x", 4), create("a-x", 3), create("a-y", 3), create("a-z", 2)];
        commands.map(|command| fits(&mut catalog, command))
    }

    #[test]
    fn every_prefix_of_a_name_limits_it() {
        assert_eq!(nested(), [false, true, false, true]);
    }

    #[test]
    fn a_limit_below_the_use_keeps_topics_and_repeats_and_a_deletion_makes_room() {
        let mut catalog = limited(&[]);
        for command in [create("a-1", 3), create("a-2", 3), grow("a-2", 4), limit("a-", 5)] {
            assert!(fits(&mut catalog, command));
        }
        assert!(fits(&mut catalog, create("a-1", 3)) && fits(&mut catalog, grow("a-2", 4)));
        assert!(!fits(&mut catalog, create("a-3", 1)));
        let delete = CatalogCommand::DeleteTopic { topic: id("a-1"), successor_epoch: None };
        assert!(fits(&mut catalog, delete) && fits(&mut catalog, create("a-3", 1)));
        assert_eq!(catalog.tenant_partitions("a-"), 5);
    }

    /// Returns the partitions that count under `_`, and the limits of the audit topic.
    fn beside_the_audit_topic() -> (u64, usize) {
        let mut catalog = limited(&[("_", 1)]);
        assert!(!fits(&mut catalog, create(AUDIT_TOPIC, 2)), "a tenant's topic of that name");
        assert!(fits(&mut catalog, create("_a", 1)));
        let enable =
            AuditTopicChange::Enable { topic: audit_topic_id(1), replication: 3, time_ms: 1 };
        catalog.change_audit_topic(enable).unwrap();
        (catalog.tenant_partitions("_"), catalog.limits_of(AUDIT_TOPIC).count())
    }

    #[test]
    fn the_audit_topic_is_of_no_tenant() {
        assert_eq!(beside_the_audit_topic(), (1, 0));
    }

    #[test]
    fn a_mirror_neither_begins_nor_grows_beyond_the_limit() {
        let mut catalog = limited(&[("a-", 3)]);
        let begin = |partitions| MirrorChange::Create {
            name: "a-1".to_owned(),
            partitions,
            replication: 3,
            configs: Vec::new(),
            time_ms: 1,
            source: MirrorSource {
                mirror_name: "m".into(),
                cluster_id: "c".into(),
                topic_id: None,
            },
        };
        let configs = vec![("retention.ms".to_owned(), "5".to_owned())];
        let follow =
            |partitions| MirrorChange::Follow { link: 1, partitions, configs: configs.clone() };
        let outcomes = [begin(4), begin(2), follow(4), follow(3)]
            .map(|change| fits(&mut catalog, CatalogCommand::Mirror { topic: id("a-1"), change }));
        assert_eq!(outcomes, [false, true, false, true]);
    }
}
