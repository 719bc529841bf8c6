//! Throughput and lag over the last day, which the nodes keep in memory.

use std::collections::BTreeMap;
use std::time::Duration;

use waymark_macros::boxed_body;
use waymark_proto::v1 as wire;
pub use waymark_proto::v1::Metric;

use super::Admin;
use super::access::call;
use crate::error::Result;
use crate::rpc::cluster_service as service;

/// Selects the metrics to read. The default selects nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MetricSelection {
    /// The throughput of the cluster, and the largest lag of any group.
    pub totals: bool,
    /// The throughput of these topics. A call takes 256 topics and groups.
    pub topics: Vec<String>,
    /// The lag of these groups.
    pub groups: Vec<String>,
    /// The newest throughput of every topic that has any.
    pub topic_rates: bool,
    /// Up to 15 minutes come in steps of 5 s, and up to 24 hours in steps of 2 minutes.
    pub range: Duration,
}

/// The samples of all nodes, added up.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct MetricHistory {
    /// The time of the first value of each series, Unix ms.
    pub start_ms: i64,
    /// The time between two values.
    pub step_ms: i32,
    /// The totals, the topics and the groups, in the order of the selection.
    pub series: Vec<MetricSeries>,
    /// The selected share groups that have samples, by name.
    pub outcomes: BTreeMap<String, OutcomeRates>,
    /// The topics with traffic, by name.
    pub topic_rates: BTreeMap<String, TopicRates>,
    /// The nodes that did not answer.
    pub silent_nodes: Vec<i32>,
}

/// One metric over time.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct MetricSeries {
    /// The topic or the group; empty for the totals.
    pub name: String,
    /// What is measured.
    pub metric: Metric,
    /// The oldest first; `None` where no node knows the value.
    pub values: Vec<Option<f32>>,
    /// The positions of the values that lack the share of a node.
    pub partial: Vec<i32>,
}

/// The outcomes of a share group's jobs per second, the oldest first; `None` where unknown.
#[derive(Debug, Clone, Default, PartialEq)]
#[non_exhaustive]
pub struct OutcomeRates {
    /// Accepted jobs.
    pub accepted: Vec<Option<f32>>,
    /// Failed deliveries after which the job came again.
    pub retried: Vec<Option<f32>>,
    /// Jobs that were given up.
    pub given_up: Vec<Option<f32>>,
}

/// The throughput of a topic, per second.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub struct TopicRates {
    /// Bytes that producers append.
    pub produced_bytes: f32,
    /// Records that they append.
    pub produced_records: f32,
    /// Bytes that readers get.
    pub consumed_bytes: f32,
    /// Records that they get.
    pub consumed_records: f32,
}

impl Admin {
    /// Returns throughput and lag over time. A node forgets its samples when it restarts.
    ///
    /// # Errors
    /// Without the right to describe what is selected, or when no node answers in time.
    #[boxed_body]
    pub async fn metric_history(&self, selection: &MetricSelection) -> Result<MetricHistory> {
        let request = wire::GetMetricHistoryRequest {
            totals: selection.totals,
            topics: selection.topics.clone(),
            group_ids: selection.groups.clone(),
            topic_rates: selection.topic_rates,
            range_ms: selection.range.as_millis().try_into().unwrap_or(i64::MAX),
            end_ms: None,
        };
        let answer = call!(self, "reading metrics", get_metric_history, request);
        Ok(MetricHistory {
            start_ms: answer.start_ms,
            step_ms: answer.step_ms,
            series: answer.series.into_iter().map(series).collect(),
            outcomes: answer.outcomes.into_iter().map(outcomes).collect(),
            topic_rates: answer.topic_rates.into_iter().map(rates).collect(),
            silent_nodes: answer.silent_nodes,
        })
    }
}

fn known(values: Vec<f32>) -> Vec<Option<f32>> {
    values.into_iter().map(|value| (!value.is_nan()).then_some(value)).collect()
}

fn outcomes(series: wire::OutcomeSeries) -> (String, OutcomeRates) {
    let [accepted, retried, given_up] =
        [series.accepted, series.retried, series.given_up].map(known);
    (series.group_id, OutcomeRates { accepted, retried, given_up })
}

fn series(it: wire::MetricSeries) -> MetricSeries {
    MetricSeries {
        metric: it.metric(),
        name: it.topic + &it.group_id,
        values: known(it.values),
        partial: it.partial,
    }
}

fn rates(it: wire::TopicRates) -> (String, TopicRates) {
    let wire::TopicRates {
        topic,
        produced_bytes,
        produced_records,
        consumed_bytes,
        consumed_records,
    } = it;
    (topic, TopicRates { produced_bytes, produced_records, consumed_bytes, consumed_records })
}
