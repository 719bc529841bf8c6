//! `topic describe`: the partitions of topics, their compaction and their settings.

use clap::Args;
use serde::Serialize;

use super::Context;
use super::exit::{EXIT_CODES, Exit, Failure};
use super::output::{listed, or_dash, rendered, table};
use crate::admin::words::rfc3339;
use crate::admin::{Admin, PartitionCompaction, TopicConfig, TopicDescription};

#[derive(Debug, Clone, Args)]
#[command(after_help = EXIT_CODES)]
pub struct DescribeArguments {
    #[arg(required = true, value_name = "TOPIC")]
    topics: Vec<String>,
    /// All settings, not only those that the topic has changed
    #[arg(long)]
    all: bool,
}

#[derive(Debug, Serialize)]
struct TopicOutput {
    topic: String,
    topic_id: String,
    partitions: Vec<DescribedPartition>,
    /// Only of a compacted topic.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    compaction: Vec<DescribedCompaction>,
    configs: Vec<DescribedConfig>,
}

#[derive(Debug, Serialize)]
struct DescribedCompaction {
    partition: i32,
    clean_offset: i64,
    dirty_bytes: i64,
    last_pass_ms: Option<i64>,
}

#[derive(Debug, Serialize)]
struct DescribedPartition {
    partition: i32,
    leader: Option<i32>,
    leader_epoch: i32,
    replicas: Vec<i32>,
    in_sync: Vec<i32>,
    offline: Vec<i32>,
}

#[derive(Debug, Serialize)]
struct DescribedConfig {
    key: String,
    value: Option<String>,
    source: String,
    legal: String,
}

pub(super) async fn describe(
    admin: &Admin,
    arguments: DescribeArguments,
    context: &mut Context<'_>,
) -> Result<Exit, Failure> {
    let outcomes = admin.describe_topics(arguments.topics.iter().cloned()).await?;
    let mut first_failure = None;
    for (name, outcome) in arguments.topics.iter().zip(outcomes) {
        let found = async {
            let (topic, configs) = (outcome?, admin.describe_configs(name).await?);
            let compaction = compaction(admin, name, &configs).await?;
            Ok(TopicOutput { compaction, ..described(&topic, configs, arguments.all) })
        };
        match found.await {
            Ok(topic) => context.out.either(&topic, described_text)?,
            Err(error) => {
                first_failure.get_or_insert_with(|| Failure::about_topic(name, &error));
            }
        }
    }
    context.finished(first_failure)
}

/// Asks only about a compacted topic, because older nodes do not know the call.
async fn compaction(
    admin: &Admin,
    name: &str,
    configs: &TopicConfig,
) -> crate::Result<Vec<DescribedCompaction>> {
    if !configs.is_compacted() {
        return Ok(Vec::new());
    }
    let described = |PartitionCompaction { partition, clean_offset, dirty_bytes, last_pass_ms }| {
        DescribedCompaction { partition, clean_offset, dirty_bytes, last_pass_ms }
    };
    Ok(admin.describe_compaction(name).await?.into_iter().map(described).collect())
}

fn described(topic: &TopicDescription, configs: TopicConfig, all: bool) -> TopicOutput {
    let partition = |p: &crate::PartitionDescription| DescribedPartition {
        partition: p.partition,
        leader: p.leader,
        leader_epoch: p.leader_epoch,
        replicas: p.voters.clone(),
        in_sync: p.in_sync.clone(),
        offline: p.offline.clone(),
    };
    let changed = |entry: &crate::ConfigEntry| all || !entry.source.ends_with("DEFAULT");
    let configs = configs.entries.into_iter().filter(changed).map(|entry| DescribedConfig {
        key: entry.key,
        value: entry.value,
        source: entry.source,
        legal: entry.legal,
    });
    TopicOutput {
        topic: topic.name.to_string(),
        topic_id: topic.id.to_string(),
        partitions: topic.partitions.iter().map(partition).collect(),
        compaction: Vec::new(),
        configs: configs.collect(),
    }
}

fn described_text(topic: &TopicOutput) -> String {
    let mut lines = table(["partition", "leader", "epoch", "replicas", "in sync", "offline"]);
    for partition in &topic.partitions {
        lines.add_row([
            partition.partition.to_string(),
            or_dash(partition.leader),
            partition.leader_epoch.to_string(),
            listed(&partition.replicas),
            listed(&partition.in_sync),
            listed(&partition.offline),
        ]);
    }
    let mut text = format!("topic {}  id {}\n{}", topic.topic, topic.topic_id, rendered(&lines));
    if !topic.compaction.is_empty() {
        text = format!("{text}\n{}", compaction_text(&topic.compaction));
    }
    if !topic.configs.is_empty() {
        let mut settings = table(["setting", "value", "source", "legal"]);
        for entry in &topic.configs {
            let value = or_dash(entry.value.as_ref());
            settings.add_row([&entry.key, &value, &entry.source, &entry.legal]);
        }
        text = format!("{text}\n{}", rendered(&settings));
    }
    text
}

fn compaction_text(partitions: &[DescribedCompaction]) -> String {
    let mut lines = table(["partition", "compacted below", "dirty bytes", "last pass"]);
    for partition in partitions {
        lines.add_row([
            partition.partition.to_string(),
            partition.clean_offset.to_string(),
            partition.dirty_bytes.to_string(),
            or_dash(partition.last_pass_ms.map(rfc3339)),
        ]);
    }
    rendered(&lines)
}
