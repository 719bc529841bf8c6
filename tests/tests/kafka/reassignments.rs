//! The answers to a tool that places replicas. A test that moves a partition has its own cluster,
//! because a move would change the leaders under the other tests of the shared one.

use std::time::Duration;

use kafka_protocol::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, BrokerId, ListPartitionReassignmentsRequest,
};
use tokio::time::sleep;
use waymark_harness::deterministic_libc;
use waymark_proto::v1::node_service_client::NodeServiceClient;
use waymark_proto::v1::{BalanceChange, ChangeClusterRequest};

use crate::own_cluster::OwnCluster;
use crate::requester::{Requester, topic_name};
use crate::shared_cluster::on_one_node_and_on_three;

const SEED: u64 = 1;
pub(crate) const TOPIC: &str = "moving";
/// A new cluster has chosen its leaders, and every node has heard of them, by then.
const SETTLED: Duration = Duration::from_secs(5);
/// The lowest rate of a move that an operator may set.
const LEAST_RATE: i64 = 64 << 10;

fn request(
    topic: &str,
    wanted: &[(i32, Option<&[BrokerId]>)],
) -> AlterPartitionReassignmentsRequest {
    let partitions = wanted.iter().map(|(index, replicas)| {
        ReassignablePartition::default()
            .with_partition_index(*index)
            .with_replicas(replicas.map(<[_]>::to_vec))
    });
    let topic = ReassignableTopic::default()
        .with_name(topic_name(topic))
        .with_partitions(partitions.collect());
    AlterPartitionReassignmentsRequest::default().with_topics(vec![topic])
}

async fn error_codes(
    client: &mut Requester,
    asked: AlterPartitionReassignmentsRequest,
) -> Vec<i16> {
    let answers = client.ask(1, asked, 1).await.responses.remove(0).partitions;
    answers.iter().map(|answer| answer.error_code).collect()
}

#[test]
fn a_list_that_cannot_be_met_is_refused_and_an_unchanged_one_does_nothing() {
    on_one_node_and_on_three(async |mut client| {
        client.create_topic("assigned", 1, &[]).await;
        let now = client.described("assigned").await.partitions.remove(0).replica_nodes;
        let (unknown, twice) = ([BrokerId(50)], [BrokerId(1), BrokerId(1)]);
        let lists = [Some(&now[..]), Some(&[]), Some(&unknown), Some(&twice), None];
        let wanted = Vec::from_iter(lists.map(|list| (0, list)).into_iter().chain([(1, lists[0])]));
        let codes = error_codes(&mut client, request("assigned", &wanted)).await;
        assert_eq!(codes, [0, 39, 39, 39, 85, 3]);
        let resized = request("assigned", &[(0, Some(&twice))]);
        let resized = resized.with_allow_replication_factor_change(false);
        assert_eq!(error_codes(&mut client, resized).await, [38]);
    });
}

async fn replicas(client: &mut Requester) -> Vec<BrokerId> {
    client.described(TOPIC).await.partitions.remove(0).replica_nodes
}

pub(crate) async fn reassign(client: &mut Requester, nodes: &[BrokerId]) {
    assert_eq!(error_codes(client, request(TOPIC, &[(0, Some(nodes))])).await, [0]);
}

async fn is_moving(client: &mut Requester) -> bool {
    let all = ListPartitionReassignmentsRequest::default().with_topics(None);
    !client.ask(1, all, 0).await.topics.is_empty()
}

/// Does what kafkactl does: it sends a list of the new length, and polls until nothing moves.
#[test]
fn a_shorter_or_longer_list_changes_the_replication_factor() {
    deterministic_libc::run(SEED, || {
        OwnCluster::start(SEED).ask(async |mut client| {
            client.create_topic(TOPIC, 1, &[]).await;
            sleep(SETTLED).await;
            let all = replicas(&mut client).await;
            for (offset, wanted) in (0..).zip([&all[..2], &all[..]]) {
                assert_eq!(client.write(TOPIC, 0, "a").await, offset);
                reassign(&mut client, wanted).await;
                while is_moving(&mut client).await {
                    sleep(Duration::from_millis(500)).await;
                }
                sleep(Duration::from_secs(1)).await;
                assert_eq!(replicas(&mut client).await, wanted);
            }
            assert_eq!(client.write(TOPIC, 0, "a").await, 2);
        });
    });
}

#[test]
fn the_present_list_takes_a_running_move_back() {
    deterministic_libc::run(SEED, || {
        let mut own = OwnCluster::start(SEED);
        let cluster = own.cluster.clone();
        own.ask(async move |mut client| {
            client.create_topic(TOPIC, 1, &[]).await;
            sleep(SETTLED).await;
            let slow = BalanceChange { paused: None, bytes_per_second: Some(LEAST_RATE) };
            let change = ChangeClusterRequest { balance: Some(slow), ..Default::default() };
            let mut nodes = NodeServiceClient::new(cluster.caller_at(1).take_any().1);
            nodes.change_cluster(change).await.unwrap();
            // At that rate, a copy of these records takes longer than the test waits.
            for _ in 0..20 {
                client.write(TOPIC, 0, &"a".repeat(50_000)).await;
            }
            let (present, leader) = (replicas(&mut client).await, client.leader(TOPIC, 0).await);

            reassign(&mut client, &present[..2]).await;
            sleep(Duration::from_secs(2)).await;
            assert!(is_moving(&mut client).await);
            reassign(&mut client, &present).await;
            sleep(Duration::from_secs(4)).await;
            assert!(!is_moving(&mut client).await);
            assert_eq!(replicas(&mut client).await, present);
            assert_eq!(client.leader(TOPIC, 0).await, leader);
        });
    });
}
