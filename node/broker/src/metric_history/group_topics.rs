//! Remembers which topics the lag series of each group include, so that a caller who may not
//! describe one of them is shown none of that lag.

use std::collections::BTreeMap;

use waymark_proto::ids::TopicId;

use super::series::COARSE;
use crate::groups::coordinator::GroupLag;

#[derive(Debug)]
struct SampledTopic {
    /// ACLs name topics, and the catalog forgets the name of a deleted one.
    name: String,
    /// The time of the newest sample that includes the topic, Unix ms.
    last_ms: i64,
}

#[derive(Debug, Default)]
pub(super) struct GroupTopics(BTreeMap<String, BTreeMap<TopicId, SampledTopic>>);

impl GroupTopics {
    /// Records the topics of a sample.
    pub(super) fn add(&mut self, lag: &GroupLag, now_ms: i64, name_of: impl Fn(TopicId) -> String) {
        let topics = self.0.entry(lag.group.clone()).or_default();
        for topic in lag.partitions.iter().map(|partition| partition.at.topic) {
            let first = || SampledTopic { name: name_of(topic), last_ms: now_ms };
            topics.entry(topic).or_insert_with(first).last_ms = now_ms;
        }
    }

    /// Forgets the groups without a series, and the topics that have left all samples. A series
    /// drops a sample only for a newer one, so the group's newest sample decides and not the clock.
    pub(super) fn end_round(&mut self, has_series: impl Fn(&String) -> bool) {
        self.0.retain(|group, topics| {
            let newest_ms = topics.values().map(|topic| topic.last_ms).max().unwrap_or_default();
            let oldest_step = COARSE.step_at(newest_ms) - i64::from(COARSE.steps);
            topics.retain(|_, topic| COARSE.step_at(topic.last_ms) >= oldest_step);
            has_series(group)
        });
    }

    /// Returns the names of the topics in a group's samples from `start_ms` on.
    pub(super) fn since(&self, group: &str, start_ms: i64) -> Vec<String> {
        let topics = self.0.get(group).into_iter().flat_map(BTreeMap::values);
        topics.filter(|topic| topic.last_ms >= start_ms).map(|topic| topic.name.clone()).collect()
    }
}
