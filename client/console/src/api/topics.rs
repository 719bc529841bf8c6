//! The pages Topics and Topic.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use serde_json::{Value, json};
use waymark_client::{ConfigChange, Metric, NewTopic, PartitionStatus, PartitionTiers, TopicRates};

use super::charts::{history, sparklines};
use super::table::TableQuery;
use super::{ApiCall, only};
use crate::response::ApiResult;
use crate::session::{ListedTopic, PartitionTotals, Session};

#[derive(Deserialize)]
struct TopicQuery {
    topic: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TopicChange {
    topic: String,
    partitions: Option<i32>,
    replication: Option<i32>,
    #[serde(default)]
    set: BTreeMap<String, String>,
    #[serde(default)]
    unset: Vec<String>,
    /// The version of the settings that the user has seen.
    version: Option<i64>,
}

pub(super) async fn table(session: &Session, query: &TableQuery) -> ApiResult {
    let (topics, newest) =
        futures::join!(session.topics(), history(session, |it| it.topic_rates = true));
    let (topics, newest, matches) = (topics?, newest.ok(), query.matcher());
    let rates = |topic: &ListedTopic| {
        let newest = newest.as_ref()?;
        let idle = newest.silent_nodes.is_empty().then(TopicRates::default);
        newest.topic_rates.get(&topic.listing.name).copied().or(idle)
    };
    let mut rows: Vec<_> =
        topics.iter().filter(|it| matches(&it.listing.name)).map(|it| (it, rates(it))).collect();
    query.sort(&mut rows, |(topic, rates), column| match column {
        "partitions" => Some(topic.listing.partitions.into()),
        "bytes" => Some(topic.totals.as_ref()?.bytes? as f64),
        "records" => Some(topic.totals.as_ref()?.records? as f64),
        "under_replicated" => Some(topic.totals.as_ref()?.under_replicated as f64),
        "produced_bytes" => rates.map(|it| it.produced_bytes.into()),
        "consumed_bytes" => rates.map(|it| it.consumed_bytes.into()),
        _ => None,
    });
    let page = query.page(&rows);
    let names = || page.iter().map(|(it, _)| it.listing.name.clone());
    let (policies, sparklines) = futures::join!(
        session.cleanup_policies(names().collect()),
        sparklines(session, Metric::ProducedBytes, names()),
    );
    let page = page.iter().map(|(ListedTopic { listing, totals }, rates)| {
        json!({
            "name": listing.name, "partitions": listing.partitions, "replication": listing.replication, "totals": totals,
            "cleanup_policy": policies.get(&listing.name), "sparkline": sparklines.get(&listing.name),
            "produced_bytes": rates.map(|it| it.produced_bytes.round()), "consumed_bytes": rates.map(|it| it.consumed_bytes.round()),
        })
    });
    let is_partial = newest.is_some_and(|it| !it.silent_nodes.is_empty());
    Ok(
        json!({ "total": rows.len(), "rows": page.collect::<Vec<_>>(), "rates_partial": is_partial }),
    )
}

pub(super) async fn list(call: &ApiCall) -> ApiResult {
    table(&call.session, &call.input()?).await
}

pub(super) async fn describe(call: &ApiCall) -> ApiResult {
    let (TopicQuery { topic }, query): (_, TableQuery) = (call.input()?, call.input()?);
    let (admin, names) = (call.session.reader().await?, [topic.clone()]);
    let (partitions, mut policies, tiers) = futures::join!(
        admin.partition_statuses(&names),
        call.session.cleanup_policies(names.to_vec()),
        admin.describe_tiers(&topic),
    );
    // Older nodes do not know the call, and have no tiers.
    let tiers = tiers.unwrap_or_default();
    let (partitions, policy) = (only(partitions?)?, policies.remove(&topic));
    let is_compacted = policy.as_ref().is_some_and(|it| it.contains("compact"));
    // Only who may describe the cluster learns of its problems.
    let health = if is_compacted { admin.health().await.ok() } else { None };
    let problems = health
        .into_iter()
        .flat_map(|it| it.problems)
        .filter(|(subject, _)| subject.split([' ', ',', '/']).any(|word| word == topic));
    Ok(json!({
        "name": topic, "cleanup_policy": policy, "totals": PartitionTotals::of(&partitions),
        "replication": partitions.first().map(|it| it.voters.len()),
        "shards": partitions.iter().filter_map(|it| it.shard).collect::<BTreeSet<_>>(),
        "problems": problems.take(10).collect::<Vec<_>>(),
        "total": partitions.len(), "rows": query.page(&partitions),
        "tiers": tiers_of(&tiers, partitions.len(), query.page(&partitions)),
    }))
}

/// Returns the totals of a tiered topic, if all leaders have answered, and the tiers of one page.
fn tiers_of(all: &[PartitionTiers], count: usize, page: &[PartitionStatus]) -> Option<Value> {
    let sum = |bytes: fn(&PartitionTiers) -> i64| {
        (all.len() == count).then(|| all.iter().map(bytes).sum::<i64>())
    };
    let shown: BTreeSet<i32> = page.iter().map(|status| status.partition).collect();
    let rows: Vec<_> = all.iter().filter(|tiers| shown.contains(&tiers.partition)).collect();
    let (local, offloaded) = (sum(|tiers| tiers.local_bytes), sum(|tiers| tiers.offloaded_bytes));
    (!all.is_empty())
        .then(|| json!({ "local_bytes": local, "offloaded_bytes": offloaded, "rows": rows }))
}

pub(super) async fn settings(call: &ApiCall) -> ApiResult {
    let TopicQuery { topic } = call.input()?;
    Ok(json!(only(call.session.reader().await?.topic_settings(&[topic], &[]).await?)?))
}

pub(super) async fn create(call: &ApiCall) -> ApiResult {
    let TopicChange { topic, partitions, replication, set, .. } = call.input()?;
    let new =
        set.into_iter().fold(NewTopic::new(&topic), |new, (key, value)| new.config(key, value));
    let new = partitions.into_iter().fold(new, NewTopic::partitions);
    let new = replication.into_iter().fold(new, NewTopic::replication_factor);
    call.session.writer().await?.admin().create_topic(new).await?;
    Ok(json!({ "topic": topic }))
}

pub(super) async fn alter(call: &ApiCall) -> ApiResult {
    let TopicChange { topic, partitions, set, unset, version, .. } = call.input()?;
    let admin = call.session.writer().await?.admin();
    let set = set.into_iter().map(|(key, value)| ConfigChange::Set(key, value));
    let changes: Vec<_> = set.chain(unset.into_iter().map(ConfigChange::Delete)).collect();
    admin.alter_topic(&topic, partitions, changes, version).await?;
    Ok(json!({ "topic": topic }))
}

pub(super) async fn delete(call: &ApiCall) -> ApiResult {
    let TopicQuery { topic } = call.input()?;
    only(call.session.writer().await?.admin().delete_topics([&topic]).await?)?;
    Ok(json!({ "topic": topic }))
}
