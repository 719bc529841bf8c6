//! Plans topics and their defaults: refuses what a topic cannot become, and finds the changes that
//! delete records.

use std::collections::BTreeMap;

use waymark_node::state::topic_config::{KeySet, TopicConfig, TopicConfigError};

use super::super::model::{
    EntryName, EntryValues, FileSection, PARTITIONS, REPLICATION, as_defaults, topic_settings,
};
use super::step::StepOrder;
use super::{Planner, ValueChange, differences, number};

/// Returns the configuration of a topic with these values under these defaults.
fn config(defaults: &EntryValues, values: &EntryValues) -> Result<TopicConfig, TopicConfigError> {
    let own = topic_settings(values).map(|(key, value)| (key.to_owned(), value.to_owned()));
    let replication = values.get(REPLICATION).and_then(|count| count.parse().ok());
    let replication = replication.unwrap_or(u32::MAX);
    as_defaults(defaults)?.checked_config(&own.collect(), KeySet::Tiering, replication)
}

/// Checks a change between two configurations, and returns the losses that it causes.
fn judge(
    before: Result<TopicConfig, TopicConfigError>,
    after: Result<TopicConfig, TopicConfigError>,
) -> Result<Vec<String>, TopicConfigError> {
    let (before, after) = (before?, after?);
    after.check_change_from(&before)?;
    Ok(after.losses_since(&before).into_iter().map(str::to_owned).collect())
}

impl Planner<'_> {
    /// Returns the file's defaults, if they differ from the cluster's.
    fn new_defaults(&self) -> Option<&EntryValues> {
        let wanted = self.wanted.entries.get(&EntryName::TopicDefaults);
        wanted.filter(|wanted| *wanted != self.view.topic_defaults())
    }

    /// Plans a topic. A change that loses no record comes before new defaults, and any other after
    /// them. So a value can move between a topic and the defaults without a gap.
    pub(super) fn plan_topic(&mut self, topic: &str, values: &EntryValues) {
        let name = EntryName::Topic(topic.to_owned());
        let before = self.present.entries.get(&name);
        let mut changes = differences(before, values);
        // These two have a default only at the creation.
        changes.retain(|ValueChange { key, to, .. }| {
            to.is_some() || ![PARTITIONS, REPLICATION].contains(&key.as_str())
        });
        let mut after = values.clone();
        let replicas = before.and_then(|before| before.get(REPLICATION));
        after.extend(replicas.map(|count| (REPLICATION.to_owned(), count.clone())));
        let judged = match before {
            Some(_) if changes.is_empty() => return,
            Some(_) if self.view.mirrors.contains(topic) => Err(
                "it is a mirror, and differs from the file: promote it, or remove it from the file"
                    .to_owned(),
            ),
            _ => before
                .map_or(Ok(()), |before| check_shape(before, values))
                .and_then(|()| self.turn_of(before, &after).map_err(|why| why.to_string())),
        };
        match judged {
            Ok((order, losses)) => {
                if order == StepOrder::Topics {
                    self.early_topics.insert(name.clone(), after);
                }
                self.push(order, &name, changes, losses);
            }
            Err(why) => self.refuse(&name, why),
        }
    }

    /// Returns when a topic gets its new settings, and the losses that these cause then.
    fn turn_of(
        &self,
        before: Option<&EntryValues>,
        after: &EntryValues,
    ) -> Result<(StepOrder, Vec<String>), TopicConfigError> {
        let under =
            |defaults| judge(config(defaults, before.unwrap_or(after)), config(defaults, after));
        match (under(self.view.topic_defaults()), self.new_defaults()) {
            (Ok(losses), _) if losses.is_empty() => Ok((StepOrder::Topics, losses)),
            (judged, None) => Ok((StepOrder::Losses, judged?)),
            (_, Some(defaults)) => Ok((StepOrder::AfterDefaults, under(defaults)?)),
        }
    }

    /// Plans the defaults, for the topics as they are when those have their turn.
    pub(super) fn plan_topic_defaults(&mut self) {
        let name = EntryName::TopicDefaults;
        let Some(new) = self.new_defaults() else { return };
        let old = self.view.topic_defaults();
        let mut topics = BTreeMap::from_iter(self.present.entries.iter());
        topics.retain(|name, _| matches!(name, EntryName::Topic(_)));
        topics.extend(&self.early_topics);
        let (mut losses, mut problems) = (Vec::new(), Vec::new());
        for (topic, values) in topics {
            match judge(config(old, values), config(new, values)) {
                Ok(_) if !self.present.entries.contains_key(topic) => {}
                Ok(causes) => losses.extend(causes.iter().map(|why| format!("in {topic}, {why}"))),
                Err(why) => problems.push(format!("they do not fit {topic}: {why}")),
            }
        }
        if self.view.gaps.contains_key(&FileSection::Topics) {
            let unknown = EntryValues::new();
            let causes = judge(config(old, &unknown), config(new, &unknown)).unwrap_or_default();
            losses.extend(causes.iter().map(|why| format!("in topics that you cannot see, {why}")));
        }
        let changes = differences(Some(old), new);
        problems.into_iter().for_each(|why| self.refuse(&name, why));
        self.push(StepOrder::Defaults, &name, changes, losses);
    }

    /// The cluster checks each new topic against a limit, but not all of them together.
    pub(super) fn check_partition_limits(&mut self) {
        for (prefix, used) in &self.view.used_partitions {
            let name = EntryName::Limit(prefix.clone());
            let before = number(self.view.contents.value(&name, PARTITIONS));
            let Some((before, after)) = before.zip(self.limit_afterwards(prefix)) else { continue };
            let topics = self.wanted.entries.keys();
            let topics = topics
                .filter(|topic| matches!(topic, EntryName::Topic(_)) && topic.lies_within(prefix));
            let added: i64 = topics.map(|topic| self.added_partitions(topic)).sum();
            let most = before.max(after);
            if added > 0 && used + added > most {
                let why = format!(
                    "it allows {most} partitions, {used} are used, and the file adds {added}: \
                     add fewer, or have an administrator raise it"
                );
                self.refuse(&name, why);
            }
        }
    }

    /// The cluster's default is unknown here, and counts as 1.
    fn added_partitions(&self, topic: &EntryName) -> i64 {
        let before = number(self.present.value(topic, PARTITIONS)).unwrap_or(0);
        (number(self.wanted.value(topic, PARTITIONS)).unwrap_or(1) - before).max(0)
    }
}

fn check_shape(before: &EntryValues, after: &EntryValues) -> Result<(), String> {
    let both = |key: &str| {
        let [before, after] = [before, after].map(|all| number(all.get(key).map(String::as_str)));
        before.zip(after)
    };
    if let Some((before, after)) = both(PARTITIONS).filter(|(before, after)| after < before) {
        return Err(format!(
            "it has {before} partitions, the file says {after}, and none can be removed: write \
             {PARTITIONS} = {before}"
        ));
    }
    if let Some((before, after)) = both(REPLICATION).filter(|(before, after)| after != before) {
        return Err(format!(
            "it has {before} replicas, and the file says {after}: write {REPLICATION} = {before}, \
             remove that key, or see `waymark cluster replication --help`"
        ));
    }
    Ok(())
}
