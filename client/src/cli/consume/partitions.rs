//! The partitions that `consume` reads, and where their logs end.

use super::super::exit::Failure;
use super::arguments::ConsumeArguments;
use crate::client::Client;
use crate::record::{OffsetSpec, TopicPartition};

pub(super) async fn partitions(
    client: &Client,
    arguments: &ConsumeArguments,
) -> Result<Vec<TopicPartition>, Failure> {
    let topic = arguments.topic.as_deref().unwrap_or_default();
    let at = |partition: i32| TopicPartition::new(topic, partition);
    if !arguments.partition.is_empty() {
        return Ok(arguments.partition.iter().copied().map(at).collect());
    }
    partition_count(client, topic).await.map(|count| (0..count).map(at).collect())
}

/// Returns a topic's partition count.
pub(in crate::cli) async fn partition_count(client: &Client, topic: &str) -> Result<i32, Failure> {
    let allowed = client.config().api_timeout;
    let found = client.topic(&topic.into(), allowed).await;
    let found = found.map_err(|error| Failure::about_topic(topic, &error))?;
    Ok(i32::try_from(found.partitions.len()).unwrap_or(i32::MAX))
}

pub(super) async fn ends(
    client: &Client,
    partitions: &[TopicPartition],
) -> Result<Vec<(TopicPartition, i64)>, Failure> {
    let listed = client.admin().list_offsets(partitions.to_vec(), OffsetSpec::Latest).await?;
    Ok(listed.into_iter().map(|end| (end.at, end.offset.unwrap_or(0))).collect())
}
