//! The calls of `kafka-reassign-partitions`. They show the cluster's own moves and start none,
//! because the partitions of a shard move together.

use std::collections::{BTreeMap, BTreeSet};

use kafka_protocol::messages::alter_partition_reassignments_request::ReassignableTopic;
use kafka_protocol::messages::alter_partition_reassignments_response::{
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use kafka_protocol::messages::list_partition_reassignments_request::ListPartitionReassignmentsTopics;
use kafka_protocol::messages::list_partition_reassignments_response::{
    OngoingPartitionReassignment, OngoingTopicReassignment,
};
use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, BrokerId,
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse, TopicName,
};
use kafka_protocol::protocol::StrBytes;
use waymark_node_broker::access::Operation;
use waymark_node_broker::admin::PartitionLocation;
use waymark_proto::failure::Failure;

use super::KafkaService;
use super::error_codes::{
    INVALID_REPLICA_ASSIGNMENT, NO_REASSIGNMENT_IN_PROGRESS, NONE, UNKNOWN_TOPIC_OR_PARTITION,
    outcome_of,
};
use super::metadata::broker;
use super::turns::in_turns;

const NO_PLACEMENT: &str = "partitions share their replicas, and the cluster places them: use \
    `waymark cluster balance`, `remove` or `replication`";
const NO_CANCELLING: &str = "partitions move together: find the move with `waymark cluster moves`, \
    and use `waymark cluster cancel`";

fn is_moving(location: &PartitionLocation) -> bool {
    !location.adding.is_empty() || !location.removing.is_empty()
}

impl KafkaService {
    pub(super) async fn list_reassignments(
        &self,
        asked: ListPartitionReassignmentsRequest,
        _: i16,
    ) -> ListPartitionReassignmentsResponse {
        let listed = match self.for_cluster(Operation::Describe) {
            Ok(allowed) => allowed.moving_topics(asked.topics.as_deref()).await,
            Err(denial) => Err(denial),
        };
        let (code, why) = outcome_of(&listed);
        ListPartitionReassignmentsResponse::default()
            .with_error_code(code)
            .with_error_message(why)
            .with_topics(listed.unwrap_or_default())
    }

    /// Lists the moving partitions among the named ones, or among all. Like Kafka, it ignores
    /// unknown names.
    async fn moving_topics(
        &self,
        named: Option<&[ListPartitionReassignmentsTopics]>,
    ) -> Result<Vec<OngoingTopicReassignment>, Failure> {
        let mut wanted: BTreeMap<&str, BTreeSet<i32>> = BTreeMap::new();
        for topic in named.unwrap_or_default() {
            wanted.entry(topic.name.as_str()).or_default().extend(&topic.partition_indexes);
        }
        let topics = self.topics().await?;
        let locate = self.admin().locator();
        let moving = topics.into_iter().filter_map(|topic| {
            let only = if named.is_some() { Some(wanted.get(topic.name.as_str())?) } else { None };
            let mut all = locate(topic.id);
            all.retain(|it| {
                is_moving(it) && only.is_none_or(|only| only.contains(&it.partition.0))
            });
            (!all.is_empty()).then(|| {
                OngoingTopicReassignment::default()
                    .with_name(TopicName(StrBytes::from_string(topic.name)))
                    .with_partitions(all.into_iter().map(|it| self.reassignment(it)).collect())
            })
        });
        Ok(moving.collect())
    }

    fn reassignment(&self, location: PartitionLocation) -> OngoingPartitionReassignment {
        OngoingPartitionReassignment::default()
            .with_partition_index(location.partition.0)
            .with_adding_replicas(location.adding.iter().copied().map(broker).collect())
            .with_removing_replicas(location.removing.iter().copied().map(broker).collect())
            .with_replicas(self.partition(location).replica_nodes)
    }

    pub(super) async fn alter_reassignments(
        &self,
        asked: AlterPartitionReassignmentsRequest,
        _: i16,
    ) -> AlterPartitionReassignmentsResponse {
        let allowed = self.for_cluster(Operation::Alter);
        let (code, why) = outcome_of(&allowed);
        let answer = AlterPartitionReassignmentsResponse::default()
            .with_allow_replication_factor_change(asked.allow_replication_factor_change)
            .with_error_code(code)
            .with_error_message(why);
        let Ok(allowed) = allowed else { return answer };
        let topics = asked.topics.into_iter().map(|topic| allowed.check_assignments(topic));
        answer.with_responses(in_turns(topics).await)
    }

    async fn check_assignments(&self, topic: ReassignableTopic) -> ReassignableTopicResponse {
        let indexes: Vec<i32> = topic.partitions.iter().map(|it| it.partition_index).collect();
        let known = self.names.topic_with(&self.guard, &topic.name, &indexes).await;
        let locations = known.map(|known| self.admin().locations(known.id));
        let partitions = topic.partitions.iter().map(|asked| {
            let (code, why) = match &locations {
                Ok(all) => {
                    let found =
                        usize::try_from(asked.partition_index).ok().and_then(|at| all.get(at));
                    let (code, why) = self.check_assignment(found, asked.replicas.as_deref());
                    (code, why.map(StrBytes::from_static_str))
                }
                Err(_) => outcome_of(&locations),
            };
            ReassignablePartitionResponse::default()
                .with_partition_index(asked.partition_index)
                .with_error_code(code)
                .with_error_message(why)
        });
        ReassignableTopicResponse::default()
            .with_partitions(partitions.collect())
            .with_name(topic.name)
    }

    /// Accepts the replicas that a partition has, or is moving to. Their order counts, because the
    /// first is the preferred leader. A missing list asks to cancel a move.
    fn check_assignment(
        &self,
        location: Option<&PartitionLocation>,
        wanted: Option<&[BrokerId]>,
    ) -> (i16, Option<&'static str>) {
        let Some(location) = location else {
            return (UNKNOWN_TOPIC_OR_PARTITION, Some("the topic has no such partition"));
        };
        let now = self.reassignment(location.clone());
        let target = now.replicas.iter().filter(|node| !now.removing_replicas.contains(node));
        match wanted {
            Some(wanted) if target.eq(wanted) => (NONE, None),
            Some(_) => (INVALID_REPLICA_ASSIGNMENT, Some(NO_PLACEMENT)),
            None if is_moving(location) => (INVALID_REPLICA_ASSIGNMENT, Some(NO_CANCELLING)),
            None => (NO_REASSIGNMENT_IN_PROGRESS, Some("the partition is not moving")),
        }
    }
}
