//! Reports each partition's size on this node's disk. Consoles add the sizes up by topic and node.

use std::collections::{BTreeMap, BTreeSet};

use kafka_protocol::messages::describe_log_dirs_response::{
    DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
};
use kafka_protocol::messages::{DescribeLogDirsRequest, DescribeLogDirsResponse, TopicName};
use kafka_protocol::protocol::StrBytes;
use tokio::time::{Duration, Instant};
use waymark_proto::failure::Failure;
use waymark_proto::ids::TopicPartition;

use super::KafkaService;
use super::error_codes::{Family, code_of};

/// A node has one folder. Where it is, is nobody's business but the operator's.
const FOLDER: &str = "data";
/// Told where the disk does not say.
const UNKNOWN: i64 = -1;
const WITHIN: Duration = Duration::from_secs(5);

impl KafkaService {
    pub(super) async fn describe_log_dirs(
        &self,
        asked: DescribeLogDirsRequest,
        _: i16,
    ) -> DescribeLogDirsResponse {
        let answer = DescribeLogDirsResponse::default();
        let space = self.parts.admin.disk_space().await;
        let bytes =
            |count: Option<u64>| count.map_or(UNKNOWN, |it| i64::try_from(it).unwrap_or(i64::MAX));
        match self.topics_on_disk(asked).await {
            Ok(topics) => answer.with_results(vec![
                DescribeLogDirsResult::default()
                    .with_log_dir(StrBytes::from_static_str(FOLDER))
                    .with_topics(topics)
                    .with_total_bytes(bytes(space.map(|it| it.total)))
                    .with_usable_bytes(bytes(space.map(|it| it.free))),
            ]),
            Err(failure) => answer.with_error_code(code_of(&failure, Family::Topics)),
        }
    }

    async fn topics_on_disk(
        &self,
        asked: DescribeLogDirsRequest,
    ) -> Result<Vec<DescribeLogDirsTopic>, Failure> {
        let wanted: Option<BTreeMap<String, BTreeSet<i32>>> = asked.topics.map(|topics| {
            let named = topics.into_iter();
            named.map(|it| (it.topic.0.to_string(), it.partitions.into_iter().collect())).collect()
        });
        let mut topics = self.topics().await?;
        topics.retain(|it| wanted.as_ref().is_none_or(|wanted| wanted.contains_key(&it.name)));
        let ids: Vec<_> = topics.iter().map(|it| it.id).collect();
        // A follower holds what its leader tells of.
        let sizes = self.parts.admin.statuses(&ids, Instant::now() + WITHIN).await;
        let locate = self.parts.admin.locator();
        let on_disk = topics.iter().map(|topic| {
            let numbers = wanted.as_ref().and_then(|wanted| wanted.get(&topic.name));
            let here = locate(topic.id)
                .into_iter()
                .filter(|it| it.voters.contains(&self.parts.node))
                .map(|it| TopicPartition { topic: topic.id, partition: it.partition })
                .filter(|at| {
                    numbers.is_none_or(|it| it.is_empty() || it.contains(&at.partition.0))
                });
            let partitions = here.map(|at| {
                let bytes = sizes.get(&at).map_or(0, |it| it.bytes);
                DescribeLogDirsPartition::default()
                    .with_partition_index(at.partition.0)
                    .with_partition_size(i64::try_from(bytes).unwrap_or(i64::MAX))
            });
            DescribeLogDirsTopic::default()
                .with_name(TopicName(StrBytes::from_string(topic.name.clone())))
                .with_partitions(partitions.collect())
        });
        Ok(on_disk.filter(|topic| !topic.partitions.is_empty()).collect())
    }
}
