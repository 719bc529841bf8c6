//! T8: one team takes all that it can get of every shared resource, and another works on.

use std::time::Duration;

use kafka_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use kafka_protocol::messages::{
    AddPartitionsToTxnRequest, FetchRequest, GroupId, InitProducerIdRequest,
    InitProducerIdResponse, OffsetCommitRequest, ProduceRequest, TopicName, TransactionalId,
    TxnOffsetCommitRequest,
};
use kafka_protocol::protocol::{Request, StrBytes};
use tokio::net::TcpStream;
use waymark_client::{
    Client, ConsumerConfig, ProducerRecord, SchemaDefinition, SchemaType, ShareConsumer,
};
use waymark_proto::batch::{Compression, PlainRecord, ProducerStamp, encode};

use crate::cluster::{Cluster, PATIENCE, Program, eventually};
use crate::raw_clients::kafka_call_on;

/// Both teams meet in one shard, which is small.
const SETTINGS: [(&str, &str); 5] = [
    ("WAYMARK_CLUSTER_SHARDS_PER_NODE", "1"),
    ("WAYMARK_BROKER_MAX_PRODUCERS", "40"),
    ("WAYMARK_TRANSACTION_MAX_IDS", "8"),
    ("WAYMARK_TRANSACTION_MAX_ENTRIES", "8"),
    ("WAYMARK_REGISTRY_MAX_BYTES", "16KiB"),
];
/// For the resources that have no setting.
const ALLOWANCES: &str = "groups=5 offset-bytes=8KiB member-bytes=2KiB unfinished-records=1 \
                          group-settings=2 partitions=9 segment-files=3 fetch-sessions=1";
/// More than the settings allow all teams together.
const ATTEMPTS: usize = 42;

const OFFSET_METADATA_TOO_LARGE: i16 = 12;
const COORDINATOR_LOAD_IN_PROGRESS: i16 = 14;
const NOT_ENOUGH_REPLICAS: i16 = 19;
const POLICY_VIOLATION: i16 = 44;

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

fn schema(size: usize) -> SchemaDefinition {
    let text = format!(r#"{{"type":"fixed","name":"F","size":{size},"doc":"{:200}"}}"#, "");
    SchemaDefinition::new(SchemaType::Avro, text.as_str(), Vec::new())
}

/// Asserts that the first attempt passes, and that the last one gets this refusal.
async fn exhaust(refusal: i16, attempt: impl AsyncFn(usize) -> i16) {
    let mut codes = Vec::new();
    for number in 0..ATTEMPTS {
        codes.push(attempt(number).await);
    }
    assert_eq!([codes[0], codes[ATTEMPTS - 1]], [0, refusal], "{codes:?}");
}

/// A node with the teams `good-` and `bad-`.
struct TwoTeams {
    cluster: Cluster,
    client: Client,
}

impl TwoTeams {
    async fn start() -> Self {
        let mut cluster = Cluster::of_size(1, Program::Current, "").for_kafka();
        for (variable, value) in SETTINGS {
            cluster.set(1, variable, value);
        }
        let cluster = cluster.begin().await;
        for (team, partitions) in [("good-", 1), ("bad-", 8)] {
            cluster.run(&format!("quota set --prefix {team} --stored-bytes 1GiB"));
            cluster.run(&format!("topic create {team}jobs --partitions {partitions}"));
        }
        cluster.run(&format!("quota set-allowance --prefix bad- {ALLOWANCES}"));
        for group in ["good-workers", "bad-workers", "bad-latecomers"] {
            cluster.run(&format!("group alter {group} -s share.auto.offset.reset=earliest -s share.record.lock.duration.ms=1h"));
        }
        Self { client: cluster.client().await, cluster }
    }

    async fn connect(&self) -> TcpStream {
        TcpStream::connect(self.cluster.kafka_address(1)).await.unwrap()
    }

    async fn call<R: Request>(&self, request: &R, version: i16) -> R::Response {
        kafka_call_on(&mut self.connect().await, request, version).await.unwrap()
    }

    async fn init(&self, id: Option<&str>) -> InitProducerIdResponse {
        let request = InitProducerIdRequest::default()
            .with_transactional_id(id.map(|id| TransactionalId(text(id))))
            .with_transaction_timeout_ms(600_000);
        self.call(&request, 1).await
    }

    async fn produce(&self, topic: &str, producer: Option<i64>) -> i16 {
        let stamp = producer.map(|id| ProducerStamp { id, epoch: 0, base_sequence: 0 });
        let timestamp_ms = std::time::UNIX_EPOCH.elapsed().unwrap().as_millis().try_into().unwrap();
        let record = PlainRecord { timestamp_ms, ..PlainRecord::default() };
        let batch = encode(&[record], Compression::None, stamp).unwrap();
        let topic = TopicProduceData::default()
            .with_name(TopicName(text(topic)))
            .with_partition_data(vec![PartitionProduceData::default().with_records(Some(batch))]);
        let request = ProduceRequest::default().with_acks(-1).with_timeout_ms(30_000);
        let answer = self.call(&request.with_topic_data(vec![topic]), 9).await;
        answer.responses[0].partition_responses[0].error_code
    }

    async fn commit(&self, group: &str, metadata_bytes: usize) -> i16 {
        let offset = OffsetCommitRequestPartition::default()
            .with_committed_metadata(Some(text(&"m".repeat(metadata_bytes))));
        let topic = OffsetCommitRequestTopic::default()
            .with_name(TopicName(text("bad-jobs")))
            .with_partitions(vec![offset]);
        let request = OffsetCommitRequest::default().with_group_id(GroupId(text(group)));
        self.call(&request.with_topics(vec![topic]), 7).await.topics[0].partitions[0].error_code
    }

    /// Returns the connection of a new fetch session, if the node grants one.
    async fn fetch_session(&self, topic: &str) -> Option<TcpStream> {
        let topic = FetchTopic::default()
            .with_topic(TopicName(text(topic)))
            .with_partitions(vec![FetchPartition::default()]);
        let request = FetchRequest::default().with_session_epoch(0).with_topics(vec![topic]);
        let mut stream = self.connect().await;
        let answer = kafka_call_on(&mut stream, &request, 11).await.unwrap();
        assert_eq!(answer.error_code, 0);
        (answer.session_id != 0).then_some(stream)
    }

    #[track_caller]
    fn assert_refused(&self, command: &str, resource: &str) {
        let error = self.cluster.fail(command);
        assert!(error.contains("prefix \"bad-\"") && error.contains(resource), "{error}");
    }

    async fn until_noted(&self, resource: &str) {
        eventually("health passes, and names the team", async || {
            let health = self.cluster.run("cluster health");
            health
                .contains(&format!("{resource} of the prefix \"bad-\""))
                .then_some(())
                .ok_or(health)
        })
        .await;
    }

    async fn worker(&self, group: &str) -> ShareConsumer {
        let worker = self.client.share_consumer(ConsumerConfig::default().group_id(group)).unwrap();
        worker.subscribe(["bad-jobs"]).await.unwrap();
        worker
    }

    async fn exhaust_transactions(&self) {
        let new_id =
            async |number: usize| self.init(Some(&format!("bad-{number}"))).await.error_code;
        exhaust(COORDINATOR_LOAD_IN_PROGRESS, new_id).await;
        let producer = self.init(Some("bad-0")).await;
        exhaust(COORDINATOR_LOAD_IN_PROGRESS, async |number: usize| {
            let topic = AddPartitionsToTxnTopic::default()
                .with_name(TopicName(text("bad-jobs")))
                .with_partitions(vec![i32::try_from(number.min(7)).unwrap()]);
            let request = AddPartitionsToTxnRequest::default()
                .with_v3_and_below_transactional_id(TransactionalId(text("bad-0")))
                .with_v3_and_below_producer_id(producer.producer_id)
                .with_v3_and_below_producer_epoch(producer.producer_epoch)
                .with_v3_and_below_topics(vec![topic]);
            let answer = self.call(&request, 1).await;
            answer.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code
        })
        .await;
        let offset = |index| TxnOffsetCommitRequestPartition::default().with_partition_index(index);
        let topic = TxnOffsetCommitRequestTopic::default()
            .with_name(TopicName(text("bad-jobs")))
            .with_partitions((0..8).map(offset).collect());
        let request = TxnOffsetCommitRequest::default()
            .with_transactional_id(TransactionalId(text("bad-0")))
            .with_group_id(GroupId(text("bad-0")))
            .with_producer_id(producer.producer_id)
            .with_producer_epoch(producer.producer_epoch)
            .with_topics(vec![topic]);
        let answer = self.call(&request, 2).await;
        assert_eq!(answer.topics[0].partitions[0].error_code, COORDINATOR_LOAD_IN_PROGRESS);
    }

    async fn exhaust_catalog_and_files(&self) {
        let admin = self.client.admin();
        exhaust(1, async |number: usize| {
            let done = admin.register_schema(&format!("bad-{number}"), &schema(number + 1)).await;
            done.map_or_else(
                |error| if error.to_string().contains("schema-bytes") { 1 } else { -1 },
                |_| 0,
            )
        })
        .await;
        self.assert_refused(
            "group alter bad-more -s share.delivery.count.limit=2",
            "group-settings",
        );
        self.cluster.run("topic create bad-files --partitions 1 -c segment.ms=1");
        self.assert_refused("topic create bad-more --partitions 2", "partitions");
        eventually("the files are used up", async || {
            let code = self.produce("bad-files", None).await;
            (code == POLICY_VIOLATION).then_some(()).ok_or(code)
        })
        .await;
    }

    /// The other team does everything once, with a new producer, group, id and schema.
    async fn work(&self, round: usize) {
        let name = format!("good-{round}");
        self.cluster.run_with("produce good-jobs", "a\n");
        let mut writer = self.client.atomic_writer(&name).await.unwrap();
        writer
            .write()
            .records([ProducerRecord::new("good-jobs").value("b")])
            .commit()
            .await
            .unwrap();
        self.cluster.run(&format!("consume good-jobs -e --group {name}"));
        assert_eq!(self.cluster.run("consume good-jobs --share good-workers -n 2"), "a\nb\n");
        self.client.admin().register_schema(&name, &schema(1_000 + round)).await.unwrap();
        assert!(self.fetch_session("good-jobs").await.is_some());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_team_exhausts_every_shared_resource_and_another_works_without_an_error() {
    let teams = Box::pin(TwoTeams::start()).await;
    let new_producer = async |_: usize| {
        let id = teams.init(None).await.producer_id.0;
        teams.produce("bad-jobs", Some(id)).await
    };
    exhaust(NOT_ENOUGH_REPLICAS, new_producer).await;
    let session = teams.fetch_session("bad-jobs").await;
    assert!(session.is_some() && teams.fetch_session("bad-jobs").await.is_none());

    let worker = teams.worker("bad-workers").await;
    let unfinished = worker.poll(PATIENCE).await.unwrap();
    assert!(!unfinished.is_empty());
    teams.until_noted("unfinished-records").await;
    let latecomer = teams.worker("bad-latecomers").await;
    assert!(latecomer.poll(Duration::from_secs(1)).await.unwrap().is_empty());
    teams.until_noted("member-bytes").await;
    teams.assert_refused("consume bad-jobs -e --group bad-readers", "member-bytes");
    Box::pin(teams.work(0)).await;

    // First the bytes run out, and then the groups.
    for bytes in [3_000, 0] {
        let commit = async |number: usize| teams.commit(&format!("bad-{number}"), bytes).await;
        exhaust(OFFSET_METADATA_TOO_LARGE, commit).await;
    }
    Box::pin(teams.exhaust_transactions()).await;
    Box::pin(teams.exhaust_catalog_and_files()).await;
    Box::pin(teams.work(1)).await;

    teams.until_noted("groups").await;
    let shown = teams.cluster.run("quota allowances --prefix bad-");
    let words = Vec::from_iter(shown.split_whitespace()).join(" ");
    assert!(words.contains("prefix bad- group-settings 2 2 cluster refuses"), "{shown}");
    teams.cluster.run("quota set-allowance --prefix bad- --warn-only");
    assert_eq!(teams.commit("bad-one-more", 0).await, 0);
}
