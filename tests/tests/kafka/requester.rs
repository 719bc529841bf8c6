//! A client without background activity, and builders for common requests.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use kafka_protocol::indexmap::IndexMap;
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::produce_response::PartitionProduceResponse;
use kafka_protocol::messages::{
    BrokerId, CreateTopicsRequest, DeleteTopicsRequest, FetchRequest, FindCoordinatorRequest,
    InitProducerIdRequest, MetadataRequest, ProduceRequest, TopicName,
};
use kafka_protocol::protocol::{Request, StrBytes};
use kafka_protocol::records::{
    Compression, NO_PARTITION_LEADER_EPOCH, Record, RecordBatchEncoder, RecordEncodeOptions,
    TimestampType,
};
use tokio::time::{Instant, sleep, timeout};
use waymark_harness::sim_cluster::SimCluster;
use waymark_harness::sim_cluster::kafka::KafkaConnection;

const PATIENCE: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
pub(crate) const NOT_LEADER: i16 = 6;
/// The coordinator of a group is loading, not available, or another node.
const NOT_READY: [i16; 3] = [14, 15, 16];
const TOPIC_EXISTS: i16 = 36;
const PRODUCE: i16 = 9;
/// The timestamp of test records, Unix ms.
pub(crate) const WRITTEN_MS: i64 = 1_600_000_000_000;

pub(crate) fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

pub(crate) fn topic_name(name: &str) -> TopicName {
    TopicName(text(name))
}

/// An idempotent producer and the sequence of its next record; −1: none.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Sequenced {
    pub(crate) id: i64,
    pub(crate) epoch: i16,
    pub(crate) sequence: i32,
}

pub(crate) const WITHOUT_SEQUENCE: Sequenced = Sequenced { id: -1, epoch: -1, sequence: -1 };

/// Encodes a batch with a library that is independent of the product's encoder.
pub(crate) fn batch(by: Sequenced, values: &[&str]) -> Bytes {
    let records = values.iter().zip(0..).map(|(value, nth)| Record {
        transactional: false,
        control: false,
        delete_horizon: false,
        partition_leader_epoch: NO_PARTITION_LEADER_EPOCH,
        producer_id: by.id,
        producer_epoch: by.epoch,
        timestamp_type: TimestampType::Creation,
        offset: i64::from(nth),
        sequence: by.sequence + nth,
        timestamp: WRITTEN_MS + i64::from(nth),
        key: None,
        value: Some(Bytes::copy_from_slice(value.as_bytes())),
        headers: IndexMap::new(),
    });
    let records: Vec<Record> = records.collect();
    let options = RecordEncodeOptions { version: 2, compression: Compression::None };
    let mut bytes = BytesMut::new();
    RecordBatchEncoder::encode(&mut bytes, &records, &options).unwrap();
    bytes.freeze()
}

/// Describes a topic with the cluster's defaults.
pub(crate) fn new_topic(name: &str) -> CreatableTopic {
    let topic = CreatableTopic::default().with_name(topic_name(name));
    topic.with_num_partitions(-1).with_replication_factor(-1)
}

pub(crate) fn create(topic: CreatableTopic) -> CreateTopicsRequest {
    CreateTopicsRequest::default().with_timeout_ms(5_000).with_topics(vec![topic])
}

pub(crate) fn produce(topic: &str, partition: i32, records: Bytes) -> ProduceRequest {
    let data = PartitionProduceData::default().with_index(partition).with_records(Some(records));
    let data =
        TopicProduceData::default().with_name(topic_name(topic)).with_partition_data(vec![data]);
    ProduceRequest::default().with_acks(-1).with_timeout_ms(10_000).with_topic_data(vec![data])
}

pub(crate) fn fetch(topic: &str, partitions: Vec<FetchPartition>) -> FetchRequest {
    let wanted = FetchTopic::default().with_topic(topic_name(topic)).with_partitions(partitions);
    FetchRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_max_wait_ms(0)
        .with_min_bytes(1)
        .with_max_bytes(1 << 20)
        .with_session_epoch(-1)
        .with_topics(vec![wanted])
}

pub(crate) fn from_offset(partition: i32, offset: i64) -> FetchPartition {
    FetchPartition::default()
        .with_partition(partition)
        .with_fetch_offset(offset)
        .with_partition_max_bytes(1 << 20)
}

/// A response from a group coordinator.
pub(crate) trait CoordinatorAnswer {
    /// Returns the error code of the response, or of its first item.
    fn code(&self) -> Option<i16>;
}

macro_rules! coordinator_answers {
    ($($answer:ident: |$it:ident| $code:expr;)*) => {$(
        impl CoordinatorAnswer for kafka_protocol::messages::$answer {
            fn code(&self) -> Option<i16> {
                let $it = self;
                $code
            }
        }
    )*};
}

coordinator_answers! {
    JoinGroupResponse: |answer| Some(answer.error_code);
    SyncGroupResponse: |answer| Some(answer.error_code);
    HeartbeatResponse: |answer| Some(answer.error_code);
    ConsumerGroupHeartbeatResponse: |answer| Some(answer.error_code);
    ShareGroupHeartbeatResponse: |answer| Some(answer.error_code);
    OffsetDeleteResponse: |answer| Some(answer.error_code);
    LeaveGroupResponse: |answer| answer.members.first().map(|member| member.error_code);
    DeleteGroupsResponse: |answer| answer.results.first().map(|result| result.error_code);
    OffsetCommitResponse: |answer| Some(answer.topics.first()?.partitions.first()?.error_code);
    OffsetFetchResponse: |answer| Some(answer.topics.first()?.partitions.first()?.error_code);
}

/// A Kafka client that the test drives.
#[derive(Debug)]
pub(crate) struct Requester {
    cluster: Arc<SimCluster>,
    pub(crate) nodes: u32,
    /// The node that receives the requests that any node can serve.
    pub(crate) entry_node: u32,
    connections: BTreeMap<u32, KafkaConnection>,
}

impl Requester {
    pub(crate) fn new(cluster: Arc<SimCluster>, nodes: u32) -> Self {
        Self { cluster, nodes, entry_node: 1, connections: BTreeMap::new() }
    }

    /// Opens a dedicated connection.
    pub(crate) async fn connect(&self, node: u32) -> KafkaConnection {
        let until = Instant::now() + PATIENCE;
        loop {
            match self.cluster.kafka_connection(node).await {
                Ok(connection) => return connection,
                Err(error) => assert!(Instant::now() < until, "node {node}: {error}"),
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    pub(crate) async fn ask<R: Request>(
        &mut self,
        node: u32,
        request: R,
        version: i16,
    ) -> R::Response {
        if !self.connections.contains_key(&node) {
            let connection = self.connect(node).await;
            self.connections.insert(node, connection);
        }
        let connection = self.connections.get_mut(&node).unwrap();
        let answer = timeout(PATIENCE, connection.call(&request, version)).await;
        answer.expect("an answer in time").expect("an answer")
    }

    /// Creates a topic, and returns once all of its partitions have a leader.
    pub(crate) async fn create_topic(
        &mut self,
        name: &str,
        partitions: i32,
        configs: &[(&str, &str)],
    ) {
        let configs = configs.iter().map(|(key, value)| {
            CreatableTopicConfig::default().with_name(text(key)).with_value(Some(text(value)))
        });
        let topic = new_topic(name).with_num_partitions(partitions).with_configs(configs.collect());
        let request = create(topic);
        loop {
            let answer = self.ask(self.entry_node, request.clone(), 7).await;
            match answer.topics[0].error_code {
                0 | TOPIC_EXISTS => break,
                // The cluster is still bootstrapping.
                7 | -1 => sleep(POLL_INTERVAL).await,
                code => panic!("{name}: error {code}, {:?}", answer.topics[0].error_message),
            }
        }
        for partition in 0..partitions {
            self.leader(name, partition).await;
        }
    }

    pub(crate) async fn delete_topic(&mut self, name: &str) {
        let request = DeleteTopicsRequest::default()
            .with_timeout_ms(5_000)
            .with_topic_names(vec![topic_name(name)]);
        assert_eq!(self.ask(self.entry_node, request, 5).await.responses[0].error_code, 0);
    }

    /// Returns another client of the same cluster, with connections of its own.
    pub(crate) fn another(&self) -> Self {
        Self::new(Arc::clone(&self.cluster), self.nodes)
    }

    pub(crate) async fn described(&mut self, topic: &str) -> MetadataResponseTopic {
        self.described_by(self.entry_node, topic).await
    }

    pub(crate) async fn described_by(&mut self, node: u32, topic: &str) -> MetadataResponseTopic {
        let wanted = MetadataRequestTopic::default().with_name(Some(topic_name(topic)));
        let request = MetadataRequest::default().with_topics(Some(vec![wanted]));
        self.ask(node, request, 12).await.topics.remove(0)
    }

    /// Waits for a partition's leader, and returns it with its epoch.
    pub(crate) async fn leader(&mut self, topic: &str, partition: i32) -> (u32, i32) {
        let until = Instant::now() + PATIENCE;
        loop {
            let told = self.described(topic).await;
            let found = told.partitions.iter().find(|part| part.partition_index == partition);
            if let Some(found) = found.filter(|part| part.error_code == 0) {
                return (u32::try_from(found.leader_id.0).unwrap(), found.leader_epoch);
            }
            assert!(Instant::now() < until, "nobody leads {topic}/{partition}: {told:?}");
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Sends a batch to the partition's leader.
    pub(crate) async fn produce(
        &mut self,
        topic: &str,
        partition: i32,
        records: Bytes,
    ) -> PartitionProduceResponse {
        loop {
            let (leader, _) = self.leader(topic, partition).await;
            let request = produce(topic, partition, records.clone());
            let answer = self.ask(leader, request, PRODUCE).await;
            let told = answer.responses[0].partition_responses[0].clone();
            if told.error_code != NOT_LEADER {
                return told;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Sends one record without a sequence, and returns its offset.
    pub(crate) async fn write(&mut self, topic: &str, partition: i32, value: &str) -> i64 {
        let told = self.produce(topic, partition, batch(WITHOUT_SEQUENCE, &[value])).await;
        assert_eq!(told.error_code, 0, "{told:?}");
        told.base_offset
    }

    /// Fetches from the partition's leader.
    pub(crate) async fn fetch(&mut self, topic: &str, wanted: FetchPartition) -> PartitionData {
        loop {
            let (leader, _) = self.leader(topic, wanted.partition).await;
            let answer = self.ask(leader, fetch(topic, vec![wanted.clone()]), 12).await;
            let data = answer.responses[0].partitions[0].clone();
            if data.error_code != NOT_LEADER {
                return data;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    pub(crate) async fn new_producer(&mut self) -> Sequenced {
        let request = InitProducerIdRequest::default().with_transactional_id(None);
        let answer = self.ask(self.entry_node, request, 4).await;
        assert_eq!(answer.error_code, 0);
        Sequenced { id: answer.producer_id.0, epoch: answer.producer_epoch, sequence: 0 }
    }

    /// Sends a request to a group's coordinator, retrying until it is ready.
    pub(crate) async fn ask_coordinator<R>(
        &mut self,
        group: &str,
        request: R,
        version: i16,
    ) -> R::Response
    where
        R: Request + Clone,
        R::Response: CoordinatorAnswer,
    {
        loop {
            let node = self.coordinator(group).await;
            let answer = self.ask(node, request.clone(), version).await;
            if !answer.code().is_some_and(|code| NOT_READY.contains(&code)) {
                return answer;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Finds the node that coordinates a group.
    pub(crate) async fn coordinator(&mut self, group: &str) -> u32 {
        let until = Instant::now() + PATIENCE;
        loop {
            let request =
                FindCoordinatorRequest::default().with_coordinator_keys(vec![text(group)]);
            let found = self.ask(self.entry_node, request, 4).await.coordinators.remove(0);
            if found.error_code == 0 {
                return u32::try_from(found.node_id.0).unwrap();
            }
            assert!(Instant::now() < until, "nobody coordinates {group}: {found:?}");
            sleep(POLL_INTERVAL).await;
        }
    }
}
