//! Describes topics in name order, in pages of a few thousand partitions. Current tools use this
//! request and resume from the previous page's cursor.

use std::collections::BTreeSet;

use kafka_protocol::messages::describe_topic_partitions_request::Cursor as From;
use kafka_protocol::messages::describe_topic_partitions_response::{
    Cursor, DescribeTopicPartitionsResponsePartition as DescribedPartition,
    DescribeTopicPartitionsResponseTopic as DescribedTopic,
};
use kafka_protocol::messages::metadata_response::MetadataResponsePartition;
use kafka_protocol::messages::{
    DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse, TopicName,
};
use kafka_protocol::protocol::StrBytes;
use waymark_node_broker::access::Resource;
use waymark_proto::failure::Failure;

use super::error_codes::{Family, LEADER_NOT_AVAILABLE, NONE, code_of};
use super::metadata::legal_name;
use super::topic_names::{look_up, to_uuid};
use super::{KafkaService, Unanswerable};

/// Maximum number of partitions per response.
const MOST: i32 = 2_000;

impl KafkaService {
    pub(super) async fn describe_topic_partitions(
        &self,
        asked: DescribeTopicPartitionsRequest,
    ) -> Result<DescribeTopicPartitionsResponse, Unanswerable> {
        let mut room = asked.response_partition_limit.clamp(1, MOST);
        let mut page = Vec::new();
        let mut answer = DescribeTopicPartitionsResponse::default();
        for name in self.names_from(&asked).await? {
            let first = asked.cursor.as_ref().filter(|from| *from.topic_name.0 == *name);
            let first = first.map_or(0, |from| from.partition_index);
            if room == 0 {
                answer.next_cursor = Some(cursor(&name, first));
                break;
            }
            let found = match legal_name(&name) {
                Ok(()) => look_up(self.admin(), Some(&name), None).await,
                Err(failure) => Err(failure),
            };
            let count = found.as_ref().map_or(0, |topic| topic.partitions);
            let first = first.clamp(0, count);
            let end = count.min(first + room);
            room -= end - first;
            answer.next_cursor = (end < count).then(|| cursor(&name, end));
            page.push((name, found, first..end));
            if end < count {
                break;
            }
        }
        self.admin().learn_epochs().await;
        let locate = self.admin().locator();
        for (name, found, numbers) in page {
            let operations = self.operations(true, Resource::topic(&name));
            let named =
                DescribedTopic::default().with_name(Some(TopicName(StrBytes::from_string(name))));
            let named = named.with_topic_authorized_operations(operations);
            answer.topics.push(match found {
                Ok(topic) => {
                    let all = locate(topic.id);
                    // The topic may have been deleted since its lookup.
                    let code = if all.is_empty() { LEADER_NOT_AVAILABLE } else { NONE };
                    let wanted =
                        all.into_iter().filter(|location| numbers.contains(&location.partition.0));
                    let partitions =
                        wanted.map(|location| partition(self.partition(location))).collect();
                    named
                        .with_topic_id(to_uuid(topic.id))
                        .with_partitions(partitions)
                        .with_error_code(code)
                }
                Err(failure) => named.with_error_code(code_of(&failure, Family::Metadata)),
            });
        }
        Ok(answer)
    }

    /// Returns the requested topic names (all, if none is given), starting at the cursor.
    async fn names_from(
        &self,
        asked: &DescribeTopicPartitionsRequest,
    ) -> Result<BTreeSet<String>, Unanswerable> {
        let mut names: BTreeSet<String> =
            asked.topics.iter().map(|topic| topic.name.0.to_string()).collect();
        if names.is_empty() {
            let unlisted = |failure: Failure| {
                Unanswerable::NotNow(format!("topics cannot be listed: {failure}"))
            };
            names
                .extend(self.topics().await.map_err(unlisted)?.into_iter().map(|topic| topic.name));
        }
        if let Some(From { topic_name, .. }) = &asked.cursor {
            names = names.split_off(topic_name.0.as_str());
        }
        Ok(names)
    }
}

fn cursor(topic: &str, partition: i32) -> Cursor {
    let topic = TopicName(StrBytes::from_string(topic.to_owned()));
    Cursor::default().with_topic_name(topic).with_partition_index(partition)
}

fn partition(it: MetadataResponsePartition) -> DescribedPartition {
    DescribedPartition::default()
        .with_error_code(it.error_code)
        .with_partition_index(it.partition_index)
        .with_leader_id(it.leader_id)
        .with_leader_epoch(it.leader_epoch)
        .with_replica_nodes(it.replica_nodes)
        .with_isr_nodes(it.isr_nodes)
        // Java's admin client fails if these are null.
        .with_eligible_leader_replicas(Some(Vec::new()))
        .with_last_known_elr(Some(Vec::new()))
        .with_offline_replicas(it.offline_replicas)
}
