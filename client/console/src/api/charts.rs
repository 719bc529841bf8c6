//! The series of charts and sparklines, from the nodes' own samples.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Deserialize;
use serde_json::{Value, json};
use waymark_client::{Metric, MetricHistory, MetricSelection, MetricSeries};

use super::ApiCall;
use crate::response::ApiResult;
use crate::session::Session;

const SPARKLINE_TIME: Duration = Duration::from_secs(600);
const SPARKLINE_POINTS: usize = 30;
const MOST_SPARKLINES: usize = 100;
/// A topic charts the lag of so many of its groups.
const GROUPS_OF_A_TOPIC: usize = 4;

#[derive(Deserialize)]
struct ChartQuery {
    topic: Option<String>,
    group: Option<String>,
    minutes: u32,
}

/// Keeps a number short: a chart shows three digits.
fn rounded(value: Option<f32>) -> Value {
    match value.map(f64::from) {
        Some(small) if small < 100.0 => json!((small * 100.0).round() / 100.0),
        large => json!(large.map(f64::round)),
    }
}

pub(super) async fn history(
    session: &Session,
    select: impl FnOnce(&mut MetricSelection),
) -> ApiResult<MetricHistory> {
    let mut selection = MetricSelection::default();
    select(&mut selection);
    Ok(session.reader().await?.metric_history(&selection).await?)
}

/// Answers for a topic, for a group, or else for the cluster.
pub(super) async fn charts(call: &ApiCall) -> ApiResult {
    let ChartQuery { topic, group, minutes } = call.input()?;
    let mut groups = Vec::from_iter(group);
    if let Some(topic) = &topic
        && let Ok(listed) = call.session.groups().await
    {
        let lags = listed.groups.iter().filter_map(|(_, lag)| lag.as_ref());
        let mut readers: Vec<_> =
            lags.filter(|it| it.partitions.iter().any(|it| *it.at.topic == **topic)).collect();
        readers.sort_by_key(|it| std::cmp::Reverse(it.behind));
        groups.extend(readers.iter().take(GROUPS_OF_A_TOPIC).map(|it| it.group.clone()));
        groups.sort();
    }
    let history = history(&call.session, |it| {
        it.totals = topic.is_none() && groups.is_empty();
        (it.topics, it.groups) = (Vec::from_iter(topic), groups);
        it.range = Duration::from_secs(u64::from(minutes) * 60);
    });
    let history = history.await?;
    let series = history.series.iter().map(|it| {
        let metric = it.metric.as_str_name().trim_start_matches("METRIC_").to_ascii_lowercase();
        let values: Vec<Value> = it.values.iter().copied().map(rounded).collect();
        json!({ "name": it.name, "metric": metric, "values": values, "partial": runs(&it.partial) })
    });
    let outcomes = history.outcomes.iter().flat_map(|(group, rates)| {
        let lines = [
            ("accepted", &rates.accepted),
            ("retried", &rates.retried),
            ("given_up", &rates.given_up),
        ];
        lines.map(|(metric, values)| {
            let values: Vec<Value> = values.iter().copied().map(rounded).collect();
            json!({ "name": group, "metric": metric, "values": values, "partial": [] })
        })
    });
    let series = series.chain(outcomes);
    let MetricHistory { start_ms, step_ms, silent_nodes, .. } = &history;
    Ok(
        json!({ "start_ms": start_ms, "step_ms": step_ms, "silent_nodes": silent_nodes, "series": series.collect::<Vec<_>>() }),
    )
}

/// Returns the first and the last position of each run of neighbours.
fn runs(positions: &[i32]) -> Vec<[i32; 2]> {
    positions
        .chunk_by(|one, next| one + 1 == *next)
        .map(|run| [run[0], run[run.len() - 1]])
        .collect()
}

/// Returns a sparkline for each of these topics or groups, unless the history cannot be had.
pub(super) async fn sparklines(
    session: &Session,
    metric: Metric,
    names: impl Iterator<Item = String>,
) -> BTreeMap<String, Value> {
    let names = names.take(MOST_SPARKLINES).collect();
    let history = history(session, |it| {
        *(if metric == Metric::LagSeconds { &mut it.groups } else { &mut it.topics }) = names;
        it.range = SPARKLINE_TIME;
    });
    let series = history.await.map(|it| it.series).unwrap_or_default();
    series
        .iter()
        .filter(|it| it.metric == metric)
        .map(|it| (it.name.clone(), sparkline(it)))
        .collect()
}

fn sparkline(series: &MetricSeries) -> Value {
    let points = series.values.chunks(series.values.len().div_ceil(SPARKLINE_POINTS).max(1));
    points.map(|some| rounded(some.iter().flatten().copied().reduce(f32::max))).collect()
}
