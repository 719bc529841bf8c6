//! Tests Kafka's protocol from the client's side, frame by frame, over in-memory streams.

mod fetch_limits;
mod memory;
mod tiers;

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use kafka_protocol::messages::consumer_group_heartbeat_request::TopicPartitions as OwnedPartitions;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::describe_topic_partitions_request::Cursor;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::leave_group_request::MemberIdentity;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::offset_delete_request::OffsetDeleteRequestTopic;
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::produce_response::PartitionProduceResponse;
use kafka_protocol::messages::{
    ApiVersionsRequest, ApiVersionsResponse, BrokerId, ConsumerGroupHeartbeatRequest,
    CreateTopicsRequest, DescribeTopicPartitionsRequest, FetchRequest, GroupId,
    InitProducerIdRequest, LeaveGroupRequest, MetadataRequest, OffsetCommitRequest,
    OffsetDeleteRequest, OffsetFetchRequest, ProduceRequest, RequestHeader, TopicName,
};
use kafka_protocol::protocol::{
    Decodable, HeaderVersion as _, Request, StrBytes, encode_request_header_into_buffer,
};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, timeout};
use tokio_stream::wrappers::ReceiverStream;
use uuid::Uuid;
use waymark_fake_broker::{Fake, FakeGroups, at, open_access};
use waymark_node_broker::BrokerOptions;
use waymark_node_broker::admin::NodeView;
use waymark_node_broker::admin::{Directory, NodeInfo};
use waymark_node_broker::groups::coordinator::{Assigned, Reason, Revoked};
use waymark_node_budget::{Budget, Connections};
use waymark_node_config::{AuthSection, BrokerSection, ClusterSection, CompactionSection};
use waymark_proto::batch::header::field;
use waymark_proto::failure::{Failure, FailureCode, LeaderHint};
use waymark_proto::ids::{ClusterId, NodeId};
use waymark_proto::transport::BoxedIo;

use crate::{KafkaListener, KafkaParts, ListenerSettings};

const CLUSTER: ClusterId = ClusterId([9; 16]);
const PATIENCE: Duration = Duration::from_secs(60);
/// A batch with a header in the current format. Its contents do not matter here.
const BATCH: [u8; 80] = {
    let mut batch = [0; 80];
    (batch[11], batch[16]) = (68, 2);
    batch
};

/// A node that leads some of the three partitions of "orders", and a client of it.
struct Client {
    stream: DuplexStream,
    fake: Arc<Fake>,
    groups: Arc<FakeGroups>,
    listener: mpsc::Sender<io::Result<BoxedIo>>,
    correlation: i32,
}

impl Client {
    fn of_node_leading(partitions: &[i32]) -> Self {
        Self::of_node(partitions, false)
    }

    fn of_node(partitions: &[i32], auto_create_topics: bool) -> Self {
        let node = NodeId(1);
        let here = NodeView { node, rack: String::new(), address: "n1:7001".to_owned() };
        let fake = Arc::new(Fake::leading(here, partitions));
        let at = |number: u32| NodeInfo {
            node: NodeId(number),
            kafka_addresses: BTreeMap::from([(String::new(), format!("n{number}:9092"))]),
            ..NodeInfo::default()
        };
        let groups = Arc::new(FakeGroups::new(node));
        let parts = KafkaParts {
            node,
            cluster: watch::Sender::new(Some(CLUSTER)).subscribe(),
            access: open_access(&fake, &groups),
            broker: BrokerOptions {
                settings: BrokerSection { auto_create_topics, ..BrokerSection::default() },
                cluster: ClusterSection {
                    shards_per_node: 1,
                    replication: 1,
                    partitions: 4,
                    ..ClusterSection::default()
                },
                compaction: CompactionSection::default(),
                transaction: Default::default(),
                registry: waymark_node_config::RegistrySection::default(),
                auth: AuthSection::default(),
                repair_rate: 1 << 20,
                commit_target: Duration::MAX,
            },
            budget: Budget::new(Connections::new(1_000, ""), 256 << 20),
            other_nodes: fake.clone(),
        };
        let (listener, incoming) = mpsc::channel(8);
        let settings = ListenerSettings {
            directory: Directory::new(vec![at(1), at(2)]),
            ..ListenerSettings::default()
        };
        let _goes_on =
            KafkaListener::open(parts, vec![(settings, Box::pin(ReceiverStream::new(incoming)))]);
        Self { stream: connect(&listener, 1 << 20), fake, groups, listener, correlation: 0 }
    }

    /// Another client of the same node, whose connection buffers this many bytes.
    fn another(&self, buffer: usize) -> Self {
        let (fake, groups) = (self.fake.clone(), self.groups.clone());
        let stream = connect(&self.listener, buffer);
        Self { stream, fake, groups, listener: self.listener.clone(), correlation: 0 }
    }

    /// Sends only the length and the API key of a request, and lets the node read them.
    async fn announce<R: Request>(&mut self, length: u32) {
        self.stream.write_u32(length).await.expect("it listens");
        self.stream.write_i16(R::KEY).await.expect("it listens");
        sleep(Duration::from_millis(1)).await;
    }

    /// Returns the simulated time until a request with this many bytes of records is answered.
    async fn wait_for_produce(&mut self, bytes: usize) -> Duration {
        let begun = Instant::now();
        self.call(produce(-1, &vec![0; bytes]), 9).await;
        begun.elapsed()
    }

    async fn send<R: Request>(&mut self, request: &R, version: i16) {
        self.correlation += 1;
        let header = RequestHeader::default()
            .with_request_api_key(R::KEY)
            .with_request_api_version(version)
            .with_correlation_id(self.correlation)
            .with_client_id(Some(StrBytes::from_static_str("test")));
        let mut frame = BytesMut::new();
        encode_request_header_into_buffer(&mut frame, &header).expect("a header");
        request.encode(&mut frame, version).expect("a request");
        self.send_frame(&frame).await;
    }

    async fn send_frame(&mut self, frame: &[u8]) {
        let mut whole = BytesMut::new();
        whole.put_u32(u32::try_from(frame.len()).expect("short"));
        whole.put_slice(frame);
        self.stream.write_all(&whole).await.expect("it listens");
    }

    /// Reads the next response's correlation id and remaining bytes; `None` if the node closed.
    async fn next(&mut self) -> Option<(i32, Bytes)> {
        let length = timeout(PATIENCE, self.stream.read_u32()).await.expect("an answer").ok()?;
        let mut frame = vec![0; usize::try_from(length).expect("short")];
        self.stream.read_exact(&mut frame).await.expect("the rest");
        let mut frame = Bytes::from(frame);
        Some((frame.get_i32(), frame))
    }

    async fn answer<R: Request>(&mut self, version: i16) -> R::Response {
        let (correlation, mut body) = self.next().await.expect("an answer");
        assert!(correlation <= self.correlation);
        if R::Response::header_version(version) > 0 {
            body.advance(1);
        }
        R::Response::decode(&mut body, version).expect("an answer of this version")
    }

    async fn call<R: Request>(&mut self, request: R, version: i16) -> R::Response {
        self.send(&request, version).await;
        self.answer::<R>(version).await
    }

    async fn produced(
        &mut self,
        request: ProduceRequest,
        version: i16,
    ) -> PartitionProduceResponse {
        let answer = self.call(request, version).await;
        answer.responses[0].partition_responses[0].clone()
    }

    /// Sends a KIP-848 heartbeat, optionally with the owned partitions, and returns the response.
    async fn heartbeat(&mut self, epoch: i32, owns: Option<&[i32]>) -> MemberHeard {
        let topic_id = Uuid::from_bytes(at(0).topic.0);
        let owns = owns.map(|partitions| {
            vec![
                OwnedPartitions::default()
                    .with_topic_id(topic_id)
                    .with_partitions(partitions.into()),
            ]
        });
        let request = ConsumerGroupHeartbeatRequest::default()
            .with_group_id(GroupId(StrBytes::from_static_str("billing")))
            .with_member_id(StrBytes::from_static_str("m"))
            .with_member_epoch(epoch)
            .with_rebalance_timeout_ms(if epoch == 0 { 60_000 } else { -1 })
            .with_subscribed_topic_names((epoch == 0).then(|| vec![orders()]))
            .with_topic_partitions(owns);
        let answer = self.call(request, 1).await;
        let assigned = answer.assignment.map(|all| {
            all.topic_partitions.into_iter().flat_map(|topic| topic.partitions).collect()
        });
        MemberHeard { error: answer.error_code, epoch: answer.member_epoch, assigned }
    }

    /// Sends a batch for each sequence number before it reads an answer; returns the error codes.
    async fn pipeline(&mut self, sequences: &[i32]) -> Vec<i16> {
        for sequence in sequences {
            self.send(&produce(-1, &sequenced(*sequence)), 9).await;
        }
        let mut codes = Vec::new();
        for _ in sequences {
            let answer = self.answer::<ProduceRequest>(9).await;
            codes.push(answer.responses[0].partition_responses[0].error_code);
        }
        codes
    }

    fn refuse_appends(&self, codes: &[FailureCode]) {
        self.fake.refuse_append(codes.iter().map(|code| Some(Failure::new(*code, ""))).collect());
    }

    async fn fetched(&mut self, request: FetchRequest, version: i16) -> PartitionData {
        self.call(request, version).await.responses[0].partitions[0].clone()
    }
}

fn connect(listener: &mpsc::Sender<io::Result<BoxedIo>>, buffer: usize) -> DuplexStream {
    let (stream, theirs) = tokio::io::duplex(buffer);
    listener.try_send(Ok(BoxedIo::new(theirs, None))).expect("it listens");
    stream
}

/// A KIP-848 heartbeat response. `assigned` is `None` if the assignment is unchanged.
#[derive(Debug, PartialEq)]
struct MemberHeard {
    error: i16,
    epoch: i32,
    assigned: Option<Vec<i32>>,
}

impl MemberHeard {
    fn new(epoch: i32, assigned: Option<&[i32]>) -> Self {
        Self { error: 0, epoch, assigned: assigned.map(<[i32]>::to_vec) }
    }
}

/// A partition that a member was given in this generation.
fn given(partition: i32, generation: i64) -> Assigned {
    let topic = "orders".to_owned();
    let at = at(partition);
    Assigned { at, topic, fencing_epoch: generation, committed: None, revoked: None }
}

fn orders() -> TopicName {
    TopicName(StrBytes::from_static_str("orders"))
}

/// A batch of one record from an idempotent producer.
fn sequenced(sequence: i32) -> [u8; 80] {
    let mut batch = BATCH;
    batch[field::BASE_SEQUENCE].copy_from_slice(&sequence.to_be_bytes());
    batch[field::RECORD_COUNT].copy_from_slice(&1_i32.to_be_bytes());
    batch
}

fn produce(acks: i16, batch: &[u8]) -> ProduceRequest {
    let records = Some(Bytes::copy_from_slice(batch));
    let data = PartitionProduceData::default().with_index(0).with_records(records);
    let topic = TopicProduceData::default().with_name(orders()).with_partition_data(vec![data]);
    ProduceRequest::default().with_acks(acks).with_timeout_ms(1_000).with_topic_data(vec![topic])
}

fn fetch(offset: i64, max_wait_ms: i32) -> FetchRequest {
    let partition =
        FetchPartition::default().with_fetch_offset(offset).with_partition_max_bytes(1 << 20);
    let topic = FetchTopic::default().with_topic(orders()).with_partitions(vec![partition]);
    FetchRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_max_wait_ms(max_wait_ms)
        .with_min_bytes(1)
        .with_max_bytes(1 << 20)
        .with_topics(vec![topic])
}

#[tokio::test(start_paused = true)]
async fn a_newer_client_hears_which_versions_there_are_and_goes_on() {
    let mut client = Client::of_node_leading(&[0]);
    for version in [5_i16, 99] {
        let mut frame = BytesMut::new();
        frame.put_i16(ApiVersionsRequest::KEY);
        frame.put_i16(version);
        frame.put_i32(7);
        client.send_frame(&frame).await;
        let (correlation, mut body) = client.next().await.expect("an answer");
        let answer = ApiVersionsResponse::decode(&mut body, 0).expect("in the first version");
        assert_eq!((correlation, answer.error_code), (7, 35));
        assert_eq!((answer.api_keys[0].api_key, answer.api_keys[0].max_version), (18, 4));
    }
    for version in 0..=4 {
        let answer = client.call(ApiVersionsRequest::default(), version).await;
        assert!(answer.error_code == 0 && answer.api_keys.len() > 5, "{version}: {answer:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn what_is_no_request_closes_its_connection_and_no_other() {
    let frames: [&[u8]; 4] =
        [&[0, 99, 0, 0, 0, 0, 0, 1], &[0, 0, 0, 2, 0, 0, 0, 1], &[1], &[0xff; 64]];
    for frame in frames {
        let mut client = Client::of_node_leading(&[0]);
        client.send_frame(frame).await;
        assert!(client.next().await.is_none(), "{frame:?}");
    }
    let mut client = Client::of_node_leading(&[0]);
    client.stream.write_all(&[0xff; 4]).await.expect("it listens");
    assert!(client.next().await.is_none(), "a length below 0");
}

#[tokio::test(start_paused = true)]
async fn a_request_that_says_it_is_longer_than_it_is_closes_its_connection_and_takes_no_memory() {
    let mut client = Client::of_node_leading(&[0]);
    // Metadata of 2,147,483,647 topics, in version 1, from a client without a name.
    client.send_frame(&[0, 3, 0, 1, 0, 0, 0, 1, 0xff, 0xff, 0x7f, 0xff, 0xff, 0xff]).await;
    assert_eq!(client.next().await, None);
}

#[tokio::test(start_paused = true)]
async fn a_group_hears_that_nothing_is_committed_only_where_the_node_knows_it() {
    let mut client = Client::of_node_leading(&[0]);
    let topic = OffsetFetchRequestTopic::default()
        .with_name(TopicName(StrBytes::from_static_str("returns")))
        .with_partition_indexes(vec![0]);
    let asked = OffsetFetchRequest::default().with_topics(Some(vec![topic]));
    let answer = client.call(asked.clone(), 5).await;
    assert_eq!(answer.topics[0].partitions[0].committed_offset, -1, "the topic is gone");
    client.fake.isolate();
    client.send(&asked, 5).await;
    assert!(client.next().await.is_none(), "it looks for another node");
}

#[tokio::test(start_paused = true)]
async fn a_client_that_fetches_without_reading_answers_holds_one_answer() {
    let mut client = Client::of_node_leading(&[0]);
    for _ in 0..5 {
        client.send(&fetch(0, 1_000), 11).await;
    }
    sleep(Duration::from_millis(500)).await;
    assert_eq!(client.fake.reads(), 1, "the others wait for the first");
    for _ in 0..5 {
        client.answer::<FetchRequest>(11).await;
    }
}

#[tokio::test(start_paused = true)]
async fn answers_leave_in_the_order_of_their_requests() {
    let mut client = Client::of_node_leading(&[0]);
    client.fake.delay_appends(&[300, 0, 200, 0, 0]);
    for _ in 0..5 {
        client.send(&produce(-1, &BATCH), 9).await;
    }
    let mut told = Vec::new();
    for _ in 0..5 {
        let answer = client.answer::<ProduceRequest>(9).await;
        told.push(answer.responses[0].partition_responses[0].base_offset);
    }
    assert!(told.is_sorted() && told.len() == 5, "{told:?}");
}

#[tokio::test(start_paused = true)]
async fn a_batch_whose_client_wants_no_answer_gets_none_and_a_refusal_closes() {
    let mut client = Client::of_node_leading(&[0]);
    client.send(&produce(0, &BATCH), 9).await;
    let next = client.call(InitProducerIdRequest::default().with_transactional_id(None), 4).await;
    assert_eq!((next.producer_id.0, next.producer_epoch), (77, 0));
    assert_eq!(client.fake.batches(0).len(), 1);
    client.send(&produce(0, &[]), 9).await;
    assert!(client.next().await.is_none());
}

#[tokio::test(start_paused = true)]
async fn batches_are_refused_in_kafkas_numbers() {
    let mut client = Client::of_node_leading(&[0]);
    let code = async |client: &mut Client, request, version| {
        client.produced(request, version).await.error_code
    };
    assert_eq!(code(&mut client, produce(2, &BATCH), 9).await, 21, "such acks are unknown");
    assert_eq!(code(&mut client, produce(-1, &[]), 9).await, 87, "no batch");
    let with_an_id = produce(-1, &BATCH).with_transactional_id(Some(StrBytes::new().into()));
    assert_eq!(code(&mut client, with_an_id, 9).await, 0, "the batch is not transactional");
    let mut transactional = BATCH;
    transactional[22] = 16;
    assert_eq!(code(&mut client, produce(-1, &transactional), 9).await, 42);
    let mut zstd = BATCH;
    zstd[22] = 4;
    assert_eq!(
        code(&mut client, produce(-1, &zstd), 6).await,
        76,
        "as in Kafka, this version has no zstd"
    );
    assert_eq!(code(&mut client, produce(-1, &zstd), 7).await, 0);
    client.fake.refuse_append(vec![Some(Failure::new(FailureCode::BatchTooLarge, "too large"))]);
    assert_eq!(code(&mut client, produce(-1, &BATCH), 9).await, 10, "the client divides it");
}

#[tokio::test(start_paused = true)]
async fn a_follower_names_the_leader_and_its_address() {
    let mut client = Client::of_node_leading(&[]);
    let leader = LeaderHint { node: NodeId(2), leader_epoch: 5, address: "n2:7001".to_owned() };
    client.fake.led_elsewhere(leader);
    let answer = client.call(produce(-1, &BATCH), 10).await;
    let refused = &answer.responses[0].partition_responses[0];
    let (node, epoch) = (refused.current_leader.leader_id.0, refused.current_leader.leader_epoch);
    assert_eq!((refused.error_code, node, epoch), (6, 2, 5));
    let told = &answer.node_endpoints[0];
    assert_eq!((told.node_id.0, told.host.as_str(), told.port), (2, "n2", 9092));
    assert_eq!(
        client.produced(produce(-1, &BATCH), 9).await.error_code,
        6,
        "older clients look again"
    );
}

#[tokio::test(start_paused = true)]
async fn no_topics_are_all_topics_to_the_oldest_clients_alone() {
    let mut client = Client::of_node_leading(&[0]);
    let ask = |topics| MetadataRequest::default().with_topics(topics);
    assert_eq!(client.call(ask(Some(vec![])), 0).await.topics.len(), 1);
    assert_eq!(client.call(ask(Some(vec![])), 1).await.topics.len(), 0);
    let all = client.call(ask(None), 9).await;
    assert_eq!((all.topics.len(), all.brokers.len(), all.controller_id.0), (1, 2, 1));
    let partitions = &all.topics[0].partitions;
    assert_eq!((partitions[0].error_code, partitions[0].leader_id.0), (0, 1));
    assert_eq!((partitions[1].error_code, partitions[1].leader_id.0), (5, -1), "nobody leads it");
}

#[tokio::test(start_paused = true)]
async fn metadata_waits_for_a_leader_that_answers_and_no_request_waits_for_metadata() {
    let mut client = Client::of_node_leading(&[0]);
    let topic = MetadataRequestTopic::default().with_name(Some(orders()));
    let ask = MetadataRequest::default().with_topics(Some(vec![topic]));
    client.fake.isolate();
    let begun = Instant::now();
    client.call(ask.clone(), 12).await;
    assert_eq!(begun.elapsed(), Duration::from_secs(2), "there is no new leader");
    client.send(&ask, 12).await;
    client.send(&produce(-1, &BATCH), 9).await;
    client.answer::<MetadataRequest>(12).await;
    client.answer::<ProduceRequest>(9).await;
    assert_eq!(begun.elapsed(), Duration::from_secs(2));
}

#[tokio::test(start_paused = true)]
async fn a_topic_is_found_by_its_name_or_its_id() {
    let mut client = Client::of_node_leading(&[0]);
    let named = |name| MetadataRequestTopic::default().with_name(Some(TopicName(name)));
    let by_id = |id| MetadataRequestTopic::default().with_name(None).with_topic_id(id);
    let ask = |topic| MetadataRequest::default().with_topics(Some(vec![topic]));
    let found = client.call(ask(named(StrBytes::from_static_str("orders"))), 12).await;
    let id = found.topics[0].topic_id;
    assert_eq!(client.call(ask(by_id(id)), 12).await.topics[0].error_code, 0);
    assert_eq!(client.call(ask(by_id(id)), 11).await.topics[0].error_code, 42);
    let other = Uuid::from_u128(1);
    assert_eq!(client.call(ask(by_id(other)), 12).await.topics[0].error_code, 100);
    let missing = client.call(ask(named(StrBytes::from_static_str("nothing"))), 12).await;
    assert_eq!(missing.topics[0].error_code, 3);
}

#[tokio::test(start_paused = true)]
async fn a_reader_at_the_end_hears_of_the_next_record_at_once_or_of_nothing_in_time() {
    let mut client = Client::of_node_leading(&[0]);
    let begun = Instant::now();
    let nothing = client.fetched(fetch(0, 500), 12).await;
    assert_eq!((nothing.error_code, nothing.records.map(|bytes| bytes.len())), (0, Some(0)));
    assert_eq!(begun.elapsed(), Duration::from_millis(500));
    client.send(&fetch(0, 60_000), 12).await;
    sleep(Duration::from_millis(100)).await;
    client.fake.put(0, &Bytes::from_static(&BATCH));
    let answer = client.answer::<FetchRequest>(12).await;
    let records = answer.responses[0].partitions[0].records.clone();
    assert_eq!(records.map(|bytes| bytes.len()), Some(BATCH.len()));
    assert!(begun.elapsed() < Duration::from_secs(1), "{:?}", begun.elapsed());
}

#[tokio::test(start_paused = true)]
async fn reads_that_cannot_be_served_say_why() {
    let mut client = Client::of_node_leading(&[0]);
    let replica = fetch(0, 0).with_replica_id(BrokerId(1));
    assert_eq!(client.call(replica, 12).await.error_code, 42, "replicas do not follow like this");
    let session = fetch(0, 0).with_session_id(5).with_session_epoch(1);
    assert_eq!(client.call(session, 12).await.error_code, 70);
    client.fake.lose(0);
    assert_eq!(client.fetched(fetch(0, 0), 12).await.error_code, 6);
}

#[tokio::test(start_paused = true)]
async fn a_client_with_a_session_names_partitions_once_and_hears_only_what_is_new() {
    let mut client = Client::of_node_leading(&[0, 1, 2]);
    let wanted = (0..3).map(|index| {
        FetchPartition::default().with_partition(index).with_partition_max_bytes(1 << 20)
    });
    let topic = FetchTopic::default().with_topic(orders()).with_partitions(wanted.collect());
    let first = fetch(0, 0).with_topics(vec![topic]).with_session_epoch(0);
    let first = client.call(first, 12).await;
    assert_eq!(first.responses[0].partitions.len(), 3);
    assert_ne!(first.session_id, 0);

    let next = |epoch| {
        fetch(0, 500)
            .with_topics(vec![])
            .with_session_id(first.session_id)
            .with_session_epoch(epoch)
    };
    assert_eq!(client.call(next(5), 12).await.error_code, 71, "a request is missing");
    let reads = client.fake.reads();
    assert_eq!(client.call(next(1), 12).await.responses, []);
    assert_eq!(client.fake.reads(), reads, "where nothing happens, nothing is looked at");
    client.fake.put(1, &Bytes::from_static(&BATCH));
    let second = client.call(next(2), 12).await;
    let news = &second.responses[0].partitions;
    assert_eq!((news.len(), news[0].partition_index, second.session_id), (1, 1, first.session_id));
    let unmoved = client.call(next(3), 12).await;
    assert_eq!(unmoved.responses[0].partitions, *news, "it has not said that it has these");
}

#[tokio::test(start_paused = true)]
async fn a_member_hears_of_more_once_it_has_given_up_what_it_was_asked_for() {
    let mut client = Client::of_node_leading(&[0]);
    client.groups.give("m", vec![given(0, 1), given(1, 1)]);
    let joined = client.heartbeat(0, Some(&[])).await;
    assert_eq!(joined, MemberHeard::new(1, Some(&[0, 1])));
    assert_eq!(client.heartbeat(1, Some(&[0, 1])).await, MemberHeard::new(1, None), "no news");

    let asked_back = Revoked { left_ms: 1, asked_ms: 1, reason: Reason::Joined };
    let leaves = Assigned { revoked: Some(asked_back), ..given(1, 1) };
    client.groups.give("m", vec![given(0, 1), leaves, given(2, 2)]);
    assert_eq!(client.heartbeat(1, None).await, MemberHeard::new(1, Some(&[0])));
    assert_eq!(client.heartbeat(1, None).await, MemberHeard::new(1, None), "it is still at work");
    client.groups.give("m", vec![given(0, 1), given(2, 2)]);
    assert_eq!(client.heartbeat(1, Some(&[0])).await, MemberHeard::new(3, Some(&[0, 2])));
}

#[tokio::test(start_paused = true)]
async fn a_member_reads_the_committed_offset_anew_after_a_reset() {
    let mut client = Client::of_node_leading(&[0]);
    client.groups.give("m", vec![given(0, 1), given(1, 1)]);
    client.heartbeat(0, Some(&[])).await;
    client.groups.give("m", vec![given(0, 1), given(1, 2)]);
    let without = client.heartbeat(1, None).await;
    assert_eq!(without, MemberHeard::new(1, Some(&[0])), "what it has in hand counts no more");
    let again = client.heartbeat(1, Some(&[0])).await;
    assert_eq!(again, MemberHeard::new(2, Some(&[0, 1])));
}

#[tokio::test(start_paused = true)]
async fn a_coordinator_that_has_just_begun_asks_a_member_for_everything() {
    let mut client = Client::of_node_leading(&[0]);
    client.groups.give("m", vec![given(0, 1)]);
    assert_eq!(client.heartbeat(1, None).await.error, 15);
    assert_eq!(client.heartbeat(0, Some(&[])).await, MemberHeard::new(1, Some(&[0])));
}

#[tokio::test(start_paused = true)]
async fn topics_come_in_pages_that_go_on_where_the_last_one_ended() {
    let mut client = Client::of_node_leading(&[0]);
    let ask = |cursor| {
        let request = DescribeTopicPartitionsRequest::default().with_response_partition_limit(2);
        request.with_cursor(cursor)
    };
    let first = client.call(ask(None), 0).await;
    assert_eq!(first.topics[0].partitions.len(), 2);
    assert!(first.topics[0].partitions[0].eligible_leader_replicas.is_some(), "Java reads them");
    let next = first.next_cursor.expect("there are three");
    let cursor = Cursor::default()
        .with_topic_name(next.topic_name)
        .with_partition_index(next.partition_index);
    let last = client.call(ask(Some(cursor)), 0).await;
    let numbers: Vec<i32> =
        last.topics[0].partitions.iter().map(|entry| entry.partition_index).collect();
    assert_eq!((numbers, last.next_cursor.is_none()), (vec![2], true));
}

#[tokio::test(start_paused = true)]
async fn a_client_that_takes_no_answers_loses_its_connection() {
    const ASKED: usize = 8_000;
    let mut client = Client::of_node_leading(&[]);
    for _ in 0..ASKED {
        client.send(&ApiVersionsRequest::default(), 3).await;
    }
    sleep(Duration::from_secs(120)).await;
    let (_, first) = client.next().await.expect("the connection holds some answers");
    let mut rest = Vec::new();
    timeout(PATIENCE, client.stream.read_to_end(&mut rest)).await.expect("it ends").expect("read");
    assert!(rest.len() < (ASKED - 1) * first.len(), "all of it waited in memory");
}

#[tokio::test(start_paused = true)]
async fn clients_that_announce_long_requests_and_vanish_delay_no_short_one() {
    let mut client = Client::of_node_leading(&[0]);
    let mut vanished = [client.another(64), client.another(64)];
    for other in &mut vanished {
        other.announce::<ProduceRequest>(100 << 20).await;
    }
    assert_eq!(client.wait_for_produce(80).await, Duration::ZERO);
    assert!(client.wait_for_produce(3 << 20).await < Duration::from_secs(5), "2 s for each");
    for other in &mut vanished {
        assert_eq!(other.next().await, None);
    }
}

#[tokio::test(start_paused = true)]
async fn slow_senders_keep_their_memory_until_another_client_waits_for_it() {
    let mut client = Client::of_node_leading(&[0]);
    let mut senders = Vec::new();
    // Together they take all memory for requests of their size.
    for _ in 0..32 {
        let mut slow = client.another(64);
        slow.announce::<ProduceRequest>(2 << 20).await;
        senders.push(tokio::spawn(async move {
            while slow.stream.write_u8(0).await.is_ok() {
                sleep(Duration::from_secs(1)).await;
            }
        }));
    }
    sleep(Duration::from_secs(11)).await;
    assert!(senders.iter().all(|sender| !sender.is_finished()));
    assert_eq!(client.wait_for_produce(80).await, Duration::ZERO);
    let waited = client.wait_for_produce(1 << 20).await;
    assert!(Duration::ZERO < waited && waited < Duration::from_secs(3), "{waited:?}");
}

#[tokio::test(start_paused = true)]
async fn a_long_request_that_arrives_steadily_is_served_though_another_waits() {
    let mut client = Client::of_node_leading(&[0]);
    let mut waiting = client.another(64);
    client.announce::<ProduceRequest>(3 << 20).await;
    waiting.announce::<ProduceRequest>(100 << 20).await;
    for _ in 0..10 {
        sleep(Duration::from_millis(900)).await;
        client.stream.write_all(&vec![0; 128 << 10]).await.expect("the node reads on");
    }
}

#[tokio::test(start_paused = true)]
async fn a_client_that_takes_no_answers_loses_the_memory_that_another_waits_for() {
    let mut client = Client::of_node_leading(&[0]);
    let mut deaf = client.another(64);
    // The delay lets the node reserve the memory before the answers fill the connection.
    client.fake.delay_appends(&[100]);
    deaf.send(&produce(-1, &BATCH), 9).await;
    deaf.send(&ApiVersionsRequest::default(), 3).await;
    deaf.announce::<ProduceRequest>(100 << 20).await;
    assert!(client.wait_for_produce(3 << 20).await < Duration::from_secs(5));
}

#[tokio::test(start_paused = true)]
async fn a_request_without_records_closes_its_connection_above_8_mib() {
    for (length, is_closed) in [(8 << 20, false), ((8 << 20) + 1, true)] {
        let mut client = Client::of_node_leading(&[0]);
        client.announce::<MetadataRequest>(length).await;
        assert_eq!(client.stream.write_u8(0).await.is_err(), is_closed, "{length}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_batch_waits_for_room_and_no_later_batch_overtakes_it() {
    let mut client = Client::of_node_leading(&[0]);
    client.refuse_appends(&[FailureCode::Overloaded; 2]);
    assert_eq!(client.pipeline(&[0, 1, 2]).await, [0, 0, 0]);
    let stored = client.fake.batches(0).into_iter();
    let order: Vec<i32> = stored.map(|batch| batch.slice(field::BASE_SEQUENCE).get_i32()).collect();
    assert_eq!(order, [0, 1, 2]);
}

#[tokio::test(start_paused = true)]
async fn a_batch_that_waits_for_room_holds_back_no_earlier_answer() {
    let mut client = Client::of_node_leading(&[0]);
    client.fake.delay_appends(&[100]);
    client.fake.refuse_append(vec![None, Some(Failure::new(FailureCode::Overloaded, ""))]);
    client.send(&produce(-1, &BATCH), 9).await;
    client.send(&produce(-1, &BATCH), 9).await;
    for stored in [1, 2] {
        client.answer::<ProduceRequest>(9).await;
        assert_eq!(client.fake.batches(0).len(), stored);
    }
}

#[tokio::test(start_paused = true)]
async fn batches_behind_one_that_found_no_room_get_its_code_and_no_sequence_error() {
    for (gap, code) in [(FailureCode::OutOfOrderSequence, 45), (FailureCode::UnknownProducer, 59)] {
        let mut client = Client::of_node_leading(&[0]);
        // The fake pauses for 400 ms after each, and the request has 1,000 ms.
        client.refuse_appends(&[FailureCode::Overloaded; 3]);
        client.refuse_appends(&[gap; 3]);
        assert_eq!(client.pipeline(&[0, 1, 2]).await, [19, 19, 19]);
        assert_eq!(client.pipeline(&[1]).await, [code], "the client gave up on the first");
        assert_eq!(client.pipeline(&[0, 1, 2]).await, [0, 0, 0]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_batch_inherits_a_code_that_comes_late_but_none_that_blames_the_other_batch() {
    let mut client = Client::of_node_leading(&[0]);
    client.fake.delay_appends(&[300]);
    client.refuse_appends(&[FailureCode::NoQuorum, FailureCode::OutOfOrderSequence]);
    assert_eq!(client.pipeline(&[0, 1]).await, [6, 6]);
    client.refuse_appends(&[FailureCode::BatchTooLarge, FailureCode::OutOfOrderSequence]);
    assert_eq!(client.pipeline(&[0, 1]).await, [10, 45]);
}

fn fetch_of_all_partitions(bytes_of_each: i32) -> FetchRequest {
    let wanted = (0..3).map(|index| {
        FetchPartition::default().with_partition(index).with_partition_max_bytes(bytes_of_each)
    });
    let topic = FetchTopic::default().with_topic(orders()).with_partitions(wanted.collect());
    fetch(0, 0).with_topics(vec![topic])
}

#[tokio::test(start_paused = true)]
async fn the_partitions_of_a_fetch_are_read_concurrently() {
    let mut client = Client::of_node_leading(&[0, 1, 2]);
    client.fake.stall_reads();
    client.send(&fetch_of_all_partitions(1000), 11).await;
    sleep(Duration::from_millis(500)).await;
    assert_eq!(client.fake.reads(), 3);
}

#[tokio::test(start_paused = true)]
async fn concurrent_reads_together_keep_to_the_limit_of_a_response() {
    let mut client = Client::of_node_leading(&[0, 1, 2]);
    (0..3).for_each(|partition| client.fake.put(partition, &Bytes::from_static(&BATCH)));
    let answer = client.call(fetch_of_all_partitions(10).with_max_bytes(100), 11).await;
    let partitions = answer.responses[0].partitions.iter();
    let sizes = partitions.map(|read| read.records.as_ref().map_or(0, Bytes::len));
    assert_eq!(sizes.collect::<Vec<_>>(), [BATCH.len(), 0, 0]);
}

#[tokio::test(start_paused = true)]
async fn an_old_client_gets_zstd_batches_too() {
    let mut client = Client::of_node_leading(&[0]);
    let mut zstd = BATCH;
    zstd[22] = 4;
    for batch in [BATCH, BATCH, zstd, BATCH] {
        client.fake.put(0, &Bytes::copy_from_slice(&batch));
    }
    for (version, offset, code, batches) in [(4, 0, 0, 4), (9, 2, 0, 2), (10, 0, 0, 4)] {
        let read = client.fetched(fetch(offset, 0), version).await;
        let bytes = read.records.unwrap_or_default().len();
        assert_eq!((read.error_code, bytes), (code, batches * BATCH.len()), "v{version}, {offset}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_creation_that_timed_out_succeeds_once_when_it_is_retried_with_the_same_settings() {
    let mut client = Client::of_node_leading(&[0]);
    client.fake.lose_outcome_of_creation();
    for (partitions, code) in [(2, 7), (5, 36), (2, 0), (2, 36)] {
        let topic = CreatableTopic::default()
            .with_name(TopicName(StrBytes::from_static_str("returns")))
            .with_num_partitions(partitions)
            .with_replication_factor(-1);
        let request = CreateTopicsRequest::default().with_topics(vec![topic]);
        assert_eq!(client.call(request, 7).await.topics[0].error_code, code);
    }
}

#[tokio::test(start_paused = true)]
async fn metadata_says_why_it_did_not_create_a_topic() {
    let mut client = Client::of_node(&[0], true);
    client.fake.lose_outcome_of_creation();
    let (none, unknown) = (Uuid::nil(), Uuid::from_u128(9));
    for (name, id, code) in [
        (Some("no spaces"), none, 17),
        (None, unknown, 100),
        (Some(""), unknown, 100),
        (Some("returns"), none, 5),
        (Some("returns"), none, 0),
    ] {
        let topic = MetadataRequestTopic::default()
            .with_name(name.map(|name| TopicName(StrBytes::from_static_str(name))))
            .with_topic_id(id);
        let request = MetadataRequest::default()
            .with_allow_auto_topic_creation(true)
            .with_topics(Some(vec![topic]));
        assert_eq!(client.call(request, 12).await.topics[0].error_code, code, "{name:?}");
    }
}

async fn code_of_a_commit_by_a_former_owner() -> i16 {
    code_of_a_commit(&mut Client::of_node_leading(&[0]), FailureCode::NotOwner).await
}

async fn code_of_a_commit(client: &mut Client, refusal: FailureCode) -> i16 {
    client.fake.refuse_commit(Failure::new(refusal, ""));
    let topic = OffsetCommitRequestTopic::default()
        .with_name(orders())
        .with_partitions(vec![OffsetCommitRequestPartition::default()]);
    let request = OffsetCommitRequest::default()
        .with_group_id(GroupId(StrBytes::from_static_str("billing")))
        .with_member_id(StrBytes::from_static_str("m"))
        .with_generation_id_or_member_epoch(1)
        .with_topics(vec![topic]);
    client.call(request, 9).await.topics[0].partitions[0].error_code
}

#[tokio::test(start_paused = true)]
async fn a_commit_by_a_former_owner_is_refused() {
    assert_eq!(code_of_a_commit_by_a_former_owner().await, 27);
}

#[tokio::test(start_paused = true)]
async fn a_member_of_the_newer_protocol_hears_that_its_epoch_is_stale_or_fenced() {
    let mut client = Client::of_node_leading(&[0]);
    client.groups.give("m", vec![given(0, 1)]);
    client.heartbeat(0, Some(&[])).await;
    assert_eq!(code_of_a_commit(&mut client, FailureCode::MemberEpochStale).await, 113);
    client.groups.expel("m");
    assert_eq!(client.heartbeat(1, Some(&[0])).await.error, 110);
}

#[tokio::test(start_paused = true)]
async fn a_leave_by_instance_id_tells_a_wrong_coordinator_from_an_unknown_member() {
    let mut client = Client::of_node_leading(&[0]);
    for (refusal, code) in [(FailureCode::NotCoordinator, 16), (FailureCode::GroupNotFound, 25)] {
        client.groups.refuse_describe(refusal);
        let instance = Some(StrBytes::from_static_str("i"));
        let request = LeaveGroupRequest::default()
            .with_group_id(GroupId(StrBytes::from_static_str("billing")))
            .with_members(vec![MemberIdentity::default().with_group_instance_id(instance)]);
        assert_eq!(client.call(request, 3).await.members[0].error_code, code);
    }
}

#[tokio::test(start_paused = true)]
async fn deleting_offsets_can_be_retried_if_a_topic_cannot_be_looked_up() {
    let mut client = Client::of_node_leading(&[0]);
    let name = TopicName(StrBytes::from_static_str("returns"));
    let request = OffsetDeleteRequest::default()
        .with_group_id(GroupId(StrBytes::from_static_str("billing")))
        .with_topics(vec![OffsetDeleteRequestTopic::default().with_name(name)]);
    assert_eq!(client.call(request.clone(), 0).await.error_code, 0);
    client.fake.isolate();
    assert_eq!(client.call(request, 0).await.error_code, 15);
}
