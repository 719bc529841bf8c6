//! The steps of a round that create, alter, inspect and delete its topic.

use waymark_proto::v1::FailureCode::{ConditionFailed, PolicyViolation, TopicNotFound};
use waymark_proto::v1::{self, TopicRef};

use super::caller::{Checked, FieldCaller, same};

/// Partitions of a round's topic.
pub(super) const PARTITIONS: i32 = 2;
const KEY: &str = "segment.bytes";

pub(super) async fn create(caller: &mut FieldCaller, name: &str) -> Checked<TopicRef> {
    let id = caller.topic_id();
    let topic = v1!(TopicRef { name: name, topic_id: id.clone() });
    let config = v1!(ConfigValue { key: KEY, value: caller.draw(65_536..99_999).to_string() });
    let new = v1! { NewTopic {
        name: name, topic_id: id, partitions: PARTITIONS, replication_factor: 3, configs: [config],
    } };
    let create = v1!(CreateTopicsRequest { topics: [new], timeout_ms: caller.timeout_ms() });
    caller.send(&v1::CreateTopicsRequest { validate_only: true, ..create.clone() }).await?;
    caller.refused(&v1!(DescribeTopicsRequest { topics: [topic.clone()] }), TopicNotFound).await?;
    caller.send(&create).await?;
    Ok(topic)
}

/// Checks that neither a validation nor a change of another version changes the topic.
pub(super) async fn alter(caller: &mut FieldCaller, topic: &TopicRef) -> Checked {
    let before = version_and_value(caller, topic).await?;
    let (value, timeout_ms) = (caller.draw(100_000..999_999).to_string(), caller.timeout_ms());
    let alter = |version: i64, validate_only: bool| {
        let change = v1!(ConfigChange { key: KEY, op: v1::ConfigOp::Set, value: &value });
        let one = v1! { AlterTopicConfigs {
            topic: topic.clone(), changes: [change], expected_version: version,
        } };
        v1::AlterConfigsRequest { topics: vec![one], validate_only, timeout_ms }
    };
    let topics = vec![v1!(NewPartitions { topic: topic.clone(), total: caller.draw(3..9) })];
    caller.send(&v1::AddPartitionsRequest { topics, validate_only: true, timeout_ms }).await?;
    let topics = vec![topic.clone()];
    caller.send(&v1::DeleteTopicsRequest { topics, validate_only: true, timeout_ms }).await?;
    caller.send(&alter(before.0, true)).await?;
    let wrong = before.0 + i64::from(caller.draw(1..9));
    caller.refused(&alter(wrong, false), ConditionFailed).await?;
    same(&version_and_value(caller, topic).await?, &before, "a topic changed unasked")?;
    caller.send(&alter(before.0, false)).await?;
    same(&version_and_value(caller, topic).await?.1, &vec![value], "a setting did not change")
}

/// Checks that a validation changes no default.
pub(super) async fn validate_defaults(caller: &mut FieldCaller) -> Checked {
    let changes = vec![v1!(ConfigChange { key: KEY, op: v1::ConfigOp::Set, value: "100000" })];
    let timeout_ms = caller.timeout_ms();
    caller
        .send(&v1::AlterTopicDefaultsRequest { changes, validate_only: true, timeout_ms })
        .await?;
    let found: v1::DescribeTopicDefaultsResponse =
        caller.ask(&v1::DescribeTopicDefaultsRequest {}).await?;
    let is_set = found.entries.iter().any(|entry| entry.source() == v1::ConfigSource::Topic);
    same(&is_set, &false, "a default changed unasked")
}

async fn version_and_value(
    caller: &mut FieldCaller,
    topic: &TopicRef,
) -> Checked<(i64, Vec<String>)> {
    let describe = v1!(DescribeConfigsRequest { topics: [topic.clone()], keys: [KEY.to_owned()] });
    let configs = caller.ask::<v1::DescribeConfigsResponse>(&describe).await?.topics.remove(0);
    Ok((configs.version, configs.entries.into_iter().filter_map(|entry| entry.value).collect()))
}

pub(super) async fn inspect(caller: &mut FieldCaller, topic: &TopicRef) -> Checked {
    pages_add_up!(caller, v1::ListTopicsRequest::default(), ListTopicsResponse.topics.name)?;
    let list = v1!(ListPartitionsRequest { topic: topic.clone() });
    pages_add_up!(caller, list.clone(), ListPartitionsResponse.partitions.partition)?;
    let (topics, all_topics, timeout_ms) = (vec![topic.clone()], true, caller.timeout_ms());
    let level = v1::ConsistencyLevel::Bounded;
    let consistency = Some(v1!(Consistency { level: level, max_age_ms: caller.draw(1..999) }));
    caller.send(&v1::WatchMetadataRequest { topics: topics.clone(), all_topics }).await?;
    let get = v1::GetMetadataRequest { topics: topics.clone(), all_topics, consistency };
    let all = caller.ask::<v1::GetMetadataResponse>(&get).await?.topics;
    let own = all.iter().find(|one| one.name == topic.name).map(|one| one.partitions.len());
    same(&own, &Some(PARTITIONS as usize), "the metadata has other partitions")?;
    let one = v1!(LeaderMove { topic: topic.clone(), partition: 1, to_node: caller.draw(1..4) });
    caller.send(&v1::TransferLeadersRequest { moves: vec![one], timeout_ms }).await?;
    caller.send(&v1!(DescribeTiersRequest { topic: topic.clone() })).await?;
    caller
        .send(&v1!(VerifyBundlesRequest {
            topic: topic.clone(),
            partition: 1,
            read_from_offset: 1
        }))
        .await?;
    let repair = v1! { RepairBundleRequest {
        topic: topic.clone(), partition: 1, from_offset: 1, accept_loss: true,
    } };
    caller.send(&repair).await?;
    caller.send(&v1::VerifyReplicasRequest { topics, timeout_ms }).await?;
    caller.send(&v1::VerifyStateRequest { timeout_ms }).await
}

/// Checks that only a compacted topic has a backlog and erases a key.
pub(super) async fn compact(caller: &mut FieldCaller, topic: &TopicRef) -> Checked {
    let describe = v1!(DescribeCompactionRequest { topic: topic.clone() });
    let before = caller.ask::<v1::DescribeCompactionResponse>(&describe).await?.partitions;
    same(&before.len(), &0, "a topic has a backlog without being compacted")?;
    let erasure_id = caller.draw(1..i32::MAX);
    // Less than a round trip would never reach a quorum.
    let timeout_ms = caller.draw(100..200);
    let erase = v1! { EraseKeyRequest {
        topic: topic.clone(), partition: 1, key: "nobody", erasure_id: erasure_id, timeout_ms: timeout_ms,
    } };
    caller.refused(&erase, PolicyViolation).await?;
    let node = caller.draw(1..4);
    let files = v1! { EraseFilesRequest {
        topic: topic.clone(), node: node, erasure_id: erasure_id, timeout_ms: timeout_ms,
    } };
    caller.send(&files).await
}

pub(super) async fn delete(caller: &mut FieldCaller, topic: &TopicRef) -> Checked {
    let first = v1!(DeleteRecordsTo { topic: topic.clone(), partition: 0, before_offset: 1 });
    let target = v1::DeleteRecordsTarget::HighWatermark;
    let all = v1!(DeleteRecordsTo { topic: topic.clone(), partition: 1, target: target });
    let trim =
        v1!(DeleteRecordsRequest { partitions: [first, all], timeout_ms: caller.timeout_ms() });
    let trimmed = caller.ask::<v1::DeleteRecordsResponse>(&trim).await?.results;
    let starts: Vec<i64> = trimmed.iter().map(|one| one.log_start_offset).collect();
    same(&starts, &vec![1, 1], "logs start elsewhere")?;
    caller.send(&v1!(DeleteTopicsRequest { topics: [topic.clone()] })).await
}
