//! `DescribeQuorum`: shows the catalog's shard as Kafka's metadata quorum.

use kafka_protocol::messages::describe_quorum_response::{
    Listener, Node, PartitionData, ReplicaState, TopicData,
};
use kafka_protocol::messages::{DescribeQuorumRequest, DescribeQuorumResponse, TopicName};
use tokio::time::Instant;
use waymark_node_broker::admin::{CatalogQuorum, CatalogReplica};

use super::KafkaService;
use super::config_values::text;
use super::error_codes::{Family, UNKNOWN_TOPIC_OR_PARTITION, code_of, message_of};
use super::members::WITHIN;
use super::metadata::broker;

/// The topic whose only partition stands for the quorum.
const METADATA_TOPIC: &str = "__cluster_metadata";
/// First version with the addresses of the voters.
const WITH_NODES: i16 = 2;

impl KafkaService {
    pub(super) async fn describe_quorum(
        &self,
        request: DescribeQuorumRequest,
        version: i16,
    ) -> DescribeQuorumResponse {
        let answer = DescribeQuorumResponse::default();
        let quorum = match self.admin().catalog_quorum(Instant::now() + WITHIN).await {
            Ok(quorum) => quorum,
            Err(failure) => {
                let answer = answer.with_error_message(message_of(&failure));
                return answer.with_error_code(code_of(&failure, Family::Topics));
            }
        };
        if !names_only_the_quorum(&request) {
            return answer.with_topics(all_unknown(request));
        }
        let topic = TopicData::default()
            .with_topic_name(TopicName(text(METADATA_TOPIC)))
            .with_partitions(vec![partition(&quorum)]);
        let voters = quorum.voters.iter().filter(|_| version >= WITH_NODES);
        let nodes = voters.map(|voter| self.quorum_node(voter)).collect();
        answer.with_topics(vec![topic]).with_nodes(nodes)
    }

    fn quorum_node(&self, voter: &CatalogReplica) -> Node {
        let listener = self.listener.address(voter.node).map(|at| {
            // Java refuses a name that is empty or not in capitals.
            Listener::default()
                .with_name(text(self.listener.protocol()))
                .with_host(text(&at.host))
                .with_port(u16::try_from(at.port).unwrap_or(0))
        });
        Node::default().with_node_id(broker(voter.node)).with_listeners(Vec::from_iter(listener))
    }
}

fn names_only_the_quorum(request: &DescribeQuorumRequest) -> bool {
    let [topic] = &request.topics[..] else { return false };
    topic.topic_name.as_str() == METADATA_TOPIC
        && topic.partitions.iter().map(|partition| partition.partition_index).eq([0])
}

fn all_unknown(request: DescribeQuorumRequest) -> Vec<TopicData> {
    let topics = request.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|partition| {
            PartitionData::default()
                .with_partition_index(partition.partition_index)
                .with_error_code(UNKNOWN_TOPIC_OR_PARTITION)
        });
        TopicData::default().with_partitions(partitions.collect()).with_topic_name(topic.topic_name)
    });
    topics.collect()
}

fn partition(quorum: &CatalogQuorum) -> PartitionData {
    let end_of = |replica: &CatalogReplica| {
        replica.applied.and_then(|index| i64::try_from(index + 1).ok()).unwrap_or(-1)
    };
    let committed = quorum.voters.iter().chain(&quorum.observers).map(end_of).max().unwrap_or(-1);
    let state = |replica: &CatalogReplica| {
        // The leader has every committed entry, even if another node has reported later.
        let end = if replica.node == quorum.leader { committed } else { end_of(replica) };
        let heard_ms = replica.heard_ms.unwrap_or(-1);
        ReplicaState::default()
            .with_replica_id(broker(replica.node))
            .with_log_end_offset(end)
            .with_last_fetch_timestamp(heard_ms)
            .with_last_caught_up_timestamp(if end == committed { heard_ms } else { -1 })
    };
    PartitionData::default()
        .with_leader_id(broker(quorum.leader))
        .with_leader_epoch(i32::try_from(quorum.term).unwrap_or(i32::MAX))
        .with_high_watermark(committed)
        .with_current_voters(quorum.voters.iter().map(state).collect())
        .with_observers(quorum.observers.iter().map(state).collect())
}
