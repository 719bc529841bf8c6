//! Plans topics: refuses what one cannot become, and finds the changes that delete records.

use waymark_node::state::topic_config::{TopicConfig, TopicConfigError, all_keys};

use super::super::model::{EntryName, EntryValues, PARTITIONS, REPLICATION, topic_settings};
use super::step::StepOrder;
use super::{Planner, ValueChange, differences, number};

/// Returns whether a bound lets less stay than before. `None` is no bound.
fn is_tighter(before: Option<i64>, after: Option<i64>) -> bool {
    after.is_some_and(|after| before.is_none_or(|before| after < before))
}

/// Says how a change of settings deletes records that would have stayed.
fn losses(before: &TopicConfig, after: &TopicConfig) -> Vec<String> {
    let (old, new) = (before.settings(0), after.settings(0));
    let is_released = old.hold_groups.iter().any(|group| !new.hold_groups.contains(group));
    let holds_less =
        !old.hold_groups.is_empty() && is_tighter(old.hold_max_bytes, new.hold_max_bytes);
    let deletes_anything =
        new.retention_ms.is_some() || new.retention_bytes.is_some() || new.compaction.is_some();
    let compacts_sooner = old.compaction.zip(new.compaction).is_some_and(|(old, new)| {
        new.min_lag_ms < old.min_lag_ms || new.delete_retention_ms < old.delete_retention_ms
    });
    let causes = [
        (is_tighter(old.retention_ms, new.retention_ms), "retention keeps them for a shorter time"),
        (is_tighter(old.retention_bytes, new.retention_bytes), "retention keeps fewer bytes"),
        (
            after.is_compacted && !before.is_compacted,
            "compaction keeps only the newest of each key",
        ),
        (compacts_sooner, "compaction removes old values or tombstones sooner"),
        (deletes_anything && (is_released || holds_less), "fewer are held for groups"),
        (before.tiering.is_enabled && !after.tiering.is_enabled, "those in the bucket go"),
    ];
    causes.into_iter().filter(|(applies, _)| *applies).map(|(_, why)| why.to_owned()).collect()
}

impl Planner<'_> {
    pub(super) fn plan_topic(&mut self, topic: &str, values: &EntryValues) {
        let name = EntryName::Topic(topic.to_owned());
        let before = self.present.entries.get(&name);
        let mut changes = differences(before, values);
        // These two have a default only at the creation.
        changes.retain(|ValueChange { key, to, .. }| {
            to.is_some() || ![PARTITIONS, REPLICATION].contains(&key.as_str())
        });
        let judged = match before {
            None => Ok(Vec::new()),
            Some(_) if changes.is_empty() => return,
            Some(_) if self.view.mirrors.contains(topic) => Err(
                "it is a mirror, and differs from the file: promote it, or remove it from the file"
                    .to_owned(),
            ),
            Some(before) => check_shape(before, values)
                .and_then(|()| self.judge_settings(before, values).map_err(|why| why.to_string())),
        };
        match judged {
            Ok(losses) if losses.is_empty() => self.push(StepOrder::Topics, &name, changes, losses),
            Ok(losses) => self.push(StepOrder::Losses, &name, changes, losses),
            Err(why) => self.refuse(&name, why),
        }
    }

    /// Checks the new settings of a topic, and returns the losses that they cause.
    fn judge_settings(
        &self,
        before: &EntryValues,
        after: &EntryValues,
    ) -> Result<Vec<String>, TopicConfigError> {
        let (old, new) = (self.config(before)?, self.config(after)?);
        let replication = before.get(REPLICATION).and_then(|count| count.parse().ok());
        new.check_replication(replication.unwrap_or(u32::MAX))?;
        new.check_change_from(&old)?;
        Ok(losses(&old, &new))
    }

    fn config(&self, values: &EntryValues) -> Result<TopicConfig, TopicConfigError> {
        let defaults = topic_settings(&self.view.topic_defaults).filter(|(key, value)| {
            all_keys().any(|known| known.name == *key && known.default != *value)
        });
        TopicConfig::parse(defaults.chain(topic_settings(values)))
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
