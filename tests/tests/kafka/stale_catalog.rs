//! A node that has not heard of a topic's change refuses no request for good, in either protocol.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::{LocalBoxFuture, join_all};
use kafka_protocol::messages::create_partitions_request::{
    CreatePartitionsAssignment, CreatePartitionsTopic,
};
use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use kafka_protocol::messages::{BrokerId, CreatePartitionsRequest, ElectLeadersRequest, GroupId};
use tonic::transport::Channel;
use tonic::{Response, Status};
use waymark_harness::deterministic_libc;
use waymark_node_base::mutants;
use waymark_proto::v1::cluster_service_client::ClusterServiceClient;
use waymark_proto::v1::offset_service_client::OffsetServiceClient;
use waymark_proto::v1::topic_service_client::TopicServiceClient;
use waymark_proto::v1::{self, FailureCode};

use crate::offset_commits::commit;
use crate::own_cluster::OwnCluster;
use crate::requester::{Requester, text, topic_name};

const SEED: u64 = 1;
/// The node that is cut off while the topics change.
const STALE: u32 = 3;
/// This topic grows from one partition to two.
const GROWN: &str = "grown";
const ADDED: i32 = 1;
/// This topic of three partitions is deleted, and made anew with one.
const SHRUNK: &str = "shrunk";
/// Kafka's codes that make a client try again: a timeout, and an unavailable leader or coordinator.
const RETRIED: [i16; 5] = [5, 7, 15, 16, 80];
const ELECTION_NOT_NEEDED: i16 = 84;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reaction {
    Done,
    TryAgain,
    Refused,
}

type Asking = LocalBoxFuture<'static, Reaction>;

fn topic(name: &str) -> Option<v1::TopicRef> {
    Some(v1::TopicRef { name: name.to_owned(), ..Default::default() })
}

/// Classifies a gRPC response by the failure of its only item.
fn of_grpc<T>(
    response: Result<Response<T>, Status>,
    failure: impl FnOnce(T) -> Option<v1::Failure>,
) -> Reaction {
    match response.map(|response| failure(response.into_inner()).map(|it| it.code())) {
        Ok(None) => Reaction::Done,
        Ok(Some(code)) if FailureCode::retry(code) == v1::RetryClass::Fix => Reaction::Refused,
        Ok(Some(_)) => Reaction::TryAgain,
        Err(status) => panic!("the whole call failed: {status}"),
    }
}

fn of_kafka(code: i16) -> Reaction {
    match code {
        0 | ELECTION_NOT_NEEDED => Reaction::Done,
        _ if RETRIED.contains(&code) => Reaction::TryAgain,
        _ => Reaction::Refused,
    }
}

/// Valid calls about the offsets of the added partition.
fn offset_calls(channel: &Channel) -> Vec<(&'static str, Asking)> {
    let [mut first, mut second] = [(); 2].map(|()| OffsetServiceClient::new(channel.clone()));
    let (partition, group_id) = (Some(ADDED), || "g".to_owned());
    let item =
        v1::OffsetCommit { topic: topic(GROWN), partition, offset: Some(0), ..Default::default() };
    let commit = v1::CommitOffsetsRequest {
        group_id: group_id(),
        offsets: vec![item],
        ..Default::default()
    };
    let partitions = vec![v1::PartitionRef { topic: topic(GROWN), partition }];
    let delete =
        v1::DeleteOffsetsRequest { group_id: group_id(), partitions, ..Default::default() };
    let commit = async move {
        of_grpc(first.commit_offsets(commit).await, |mut it| it.results.remove(0).failure)
    };
    let delete = async move {
        of_grpc(second.delete_offsets(delete).await, |mut it| it.results.remove(0).failure)
    };
    vec![("CommitOffsets", commit.boxed_local()), ("DeleteOffsets", delete.boxed_local())]
}

/// Valid calls of an administrator.
fn admin_calls(channel: &Channel) -> Vec<(&'static str, Asking)> {
    let [mut first, mut second] = [(); 2].map(|()| TopicServiceClient::new(channel.clone()));
    let mut cluster = ClusterServiceClient::new(channel.clone());
    let (validate_only, timeout_ms) = (true, 5_000);
    let topics = vec![v1::NewPartitions { topic: topic(SHRUNK), total: Some(2) }];
    let grow = v1::AddPartitionsRequest { topics, validate_only, timeout_ms };
    let topics = vec![v1::AlterTopicConfigs {
        topic: topic(GROWN),
        changes: vec![retention()],
        expected_version: Some(2),
    }];
    let alter = v1::AlterConfigsRequest { topics, validate_only, timeout_ms };
    let moves =
        vec![v1::LeaderMove { topic: topic(GROWN), partition: Some(ADDED), to_node: Some(1) }];
    let transfer = v1::TransferLeadersRequest { moves, timeout_ms };
    let grow = async move {
        of_grpc(first.add_partitions(grow).await, |mut it| it.results.remove(0).failure)
    };
    let alter = async move {
        of_grpc(second.alter_configs(alter).await, |mut it| it.results.remove(0).failure)
    };
    let transfer = async move {
        of_grpc(cluster.transfer_leaders(transfer).await, |mut it| it.results.remove(0).failure)
    };
    vec![
        ("AddPartitions", grow.boxed_local()),
        ("AlterConfigs", alter.boxed_local()),
        ("TransferLeaders", transfer.boxed_local()),
    ]
}

fn retention() -> v1::ConfigChange {
    v1::ConfigChange {
        key: "retention.ms".to_owned(),
        op: v1::ConfigOp::Set.into(),
        value: "5000".to_owned(),
    }
}

fn grow(
    name: &str,
    count: i32,
    lists: Option<Vec<CreatePartitionsAssignment>>,
) -> CreatePartitionsRequest {
    let topic = CreatePartitionsTopic::default().with_name(topic_name(name)).with_count(count);
    CreatePartitionsRequest::default()
        .with_timeout_ms(5_000)
        .with_topics(vec![topic.with_assignments(lists)])
}

/// Valid requests in Kafka's protocol.
fn kafka_requests(client: &Requester) -> Vec<(&'static str, Asking)> {
    let [mut first, mut second, mut third] = [(); 3].map(|()| client.another());
    let mut request = commit(&text(""), -1, ADDED, 0).with_group_id(GroupId(text("g")));
    request.topics[0].name = topic_name(GROWN);
    let commit = async move {
        of_kafka(first.ask(STALE, request, 9).await.topics[0].partitions[0].error_code)
    };
    let added =
        TopicPartitions::default().with_topic(topic_name(GROWN)).with_partitions(vec![ADDED]);
    let request = ElectLeadersRequest::default()
        .with_timeout_ms(5_000)
        .with_topic_partitions(Some(vec![added]));
    let elect = async move {
        let answer = second.ask(STALE, request, 2).await;
        of_kafka(answer.replica_election_results[0].partition_result[0].error_code)
    };
    let list =
        CreatePartitionsAssignment::default().with_broker_ids([1, 2, 3].map(BrokerId).into());
    let request = grow(GROWN, 3, Some(vec![list])).with_validate_only(true);
    let grow = async move { of_kafka(third.ask(STALE, request, 3).await.results[0].error_code) };
    vec![
        ("OffsetCommit", commit.boxed_local()),
        ("ElectLeaders", elect.boxed_local()),
        ("CreatePartitions", grow.boxed_local()),
    ]
}

/// Changes the topics while one node hears nothing.
fn cluster_with_a_stale_node() -> OwnCluster {
    let mut own = OwnCluster::start(SEED);
    own.ask(async |mut client| {
        client.create_topic(GROWN, 1, &[]).await;
        client.create_topic(SHRUNK, 3, &[]).await;
    });
    own.hosts.cut_from_peers(STALE);
    // The other nodes elect leaders for the shards that the stale one led.
    own.hosts.run_for(Duration::from_secs(4)).unwrap();
    own.ask(async |mut client| {
        assert_eq!(client.ask(1, grow(GROWN, 2, None), 3).await.results[0].error_code, 0);
        client.delete_topic(SHRUNK).await;
        client.create_topic(SHRUNK, 1, &[]).await;
    });
    own
}

/// Sends all requests to the stale node, and returns the names of those that it refuses for good.
fn refused(own: &mut OwnCluster) -> Vec<&'static str> {
    let cluster = Arc::clone(&own.cluster);
    own.ask(async move |client| {
        let (_, channel) = cluster.caller_at(STALE).take_any();
        let all = [offset_calls(&channel), admin_calls(&channel), kafka_requests(&client)];
        let asked = all.into_iter().flatten().map(async |(name, asking)| (name, asking.await));
        let answers = join_all(asked).await.into_iter();
        answers.filter(|(_, answer)| *answer == Reaction::Refused).map(|(name, _)| name).collect()
    })
}

#[test]
fn a_node_confirms_its_catalog_before_it_refuses_for_good() {
    deterministic_libc::run(SEED, || {
        let mut own = cluster_with_a_stale_node();
        assert_eq!(refused(&mut own), [""; 0]);

        let planted = mutants::plant("refuses-by-stale-catalog");
        let by_the_bug = [
            "CommitOffsets",
            "DeleteOffsets",
            "AddPartitions",
            "AlterConfigs",
            "OffsetCommit",
            "ElectLeaders",
            "CreatePartitions",
        ];
        assert_eq!(refused(&mut own), by_the_bug);
        drop(planted);

        own.hosts.heal(STALE);
        own.hosts.run_for(Duration::from_secs(4)).unwrap();
        assert_eq!(refused(&mut own), [""; 0], "the requests are valid");
        let beyond = own.ask(async |mut client| {
            client.commit_offset("g", GROWN, commit(&text(""), -1, ADDED + 1, 0)).await
        });
        assert_eq!(of_kafka(beyond), Reaction::Refused, "a partition that nobody added");
    });
}
