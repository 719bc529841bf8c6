//! Tests what Kafka's clients see while replicas move to a fourth node, or a partition moves.

use kafka_protocol::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::list_partition_reassignments_request::ListPartitionReassignmentsTopics;
use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, FetchRequest, ListPartitionReassignmentsRequest,
};
use tempfile::TempDir;
use waymark_client::ProducerRecord;

use super::requests::{call, metadata, topic_name};
use crate::cluster::{Cluster, TOPIC, eventually};
use crate::delivery_log::Ledger;
use crate::resources::free_ports;
use crate::running::Running;

/// A partition's move takes long enough to be seen.
const SLOW_MOVES: &str = "[cluster]\nsettle_time = '200 ms'\nbalance_rate = '64 KiB'\n";
/// Each shard holds two of them.
const PARTITIONS: i32 = 18;

fn fourth_node(cluster: &Cluster, folder: &TempDir) -> Running {
    let [client, peer, kafka, metrics] = free_ports().map(|port| format!("'127.0.0.1:{port}'"));
    let (data, config) = (folder.path().join("data"), folder.path().join("node.toml"));
    let text = format!(
        "node = {{ id = 4, rack = 'rack-4', data = {data:?} }}\n\
         listen = {{ client = {client}, peer = {peer}, kafka = {kafka} }}\n\
         store = {{ reserve_bytes = '64 MiB', last_reserve_bytes = '32 MiB' }}\n\
         metrics.address = {metrics}\nlog.level = 'error'\n{SLOW_MOVES}seeds = ['{}']\n",
        cluster.peer_address(1)
    );
    std::fs::write(&config, text).unwrap();
    Running::start_at("", &format!("node --config {}", config.display()))
}

/// Returns the follower that a partition's leader names to a reader in a node's rack, or -1.
async fn preferred(cluster: &Cluster, leader: i32, partition: i32, near: i32) -> i32 {
    let topic = FetchTopic::default()
        .with_topic(topic_name(TOPIC))
        .with_partitions(vec![FetchPartition::default().with_partition(partition)]);
    let request = FetchRequest::default()
        .with_topics(vec![topic])
        .with_rack_id(format!("rack-{near}").into());
    let answer = call(&cluster.kafka_address(leader.unsigned_abs()), 12, &request).await.unwrap();
    answer.responses[0].partitions[0].preferred_read_replica.0
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_move_is_listed_with_all_its_partitions_and_its_source_gets_no_readers() {
    let (cluster, client) = Cluster::start_in_racks(SLOW_MOVES).await.with_topic(PARTITIONS).await;
    let producer = Ledger::producer(&client).await;
    for partition in 0..PARTITIONS {
        let record = ProducerRecord::new(TOPIC).value(vec![7; 700_000]).partition(partition);
        producer.send(record).await.unwrap().await.unwrap();
    }
    let folder = TempDir::new().unwrap();
    let _fourth = fourth_node(&cluster, &folder);
    let list = async |topics| {
        let request = ListPartitionReassignmentsRequest::default().with_topics(topics);
        let answer = call(&cluster.kafka_address(1), 0, &request).await.unwrap();
        answer.topics.into_iter().flat_map(|topic| topic.partitions).collect::<Vec<_>>()
    };
    eventually("a move away from a follower is seen whole", async || {
        let all = list(None).await;
        let [first, second] = &all[..] else { return Err(format!("{all:?}")) };
        assert_eq!(first.adding_replicas, [4]);
        assert_eq!(
            (first.replicas.len(), &first.removing_replicas),
            (4, &second.removing_replicas)
        );
        let (index, source) = (first.partition_index, first.removing_replicas[0].0);
        let one = ListPartitionReassignmentsTopics::default()
            .with_name(topic_name(TOPIC))
            .with_partition_indexes(vec![index, PARTITIONS]);
        let topic = metadata(&cluster.kafka_address(1), TOPIC).await.unwrap().topics.remove(0);
        let leader = topic.partitions[usize::try_from(index).unwrap()].leader_id.0;
        if leader == source || !(1..=3).contains(&leader) {
            let _ = client.admin().transfer_leaders_from(source).await;
            return Err(format!("node {leader} leads"));
        }
        let staying = 6 - leader - source;
        let named = [
            preferred(&cluster, leader, index, source).await,
            preferred(&cluster, leader, index, staying).await,
        ];
        let listed = list(Some(vec![one])).await;
        if named == [-1, staying] && listed == all[..1] {
            Ok(())
        } else {
            Err(format!("{named:?}, {listed:?}"))
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reassigned_partition_shows_its_list_in_order_with_a_higher_epoch() {
    let (cluster, client) = Cluster::start_for_kafka("").await.with_topic(1).await;
    let (ledger, producer) = Ledger::with_producer(&client).await;
    ledger.send(&producer, 0..100).await;
    let address = cluster.kafka_address(1);
    let described =
        async || metadata(&address, TOPIC).await.unwrap().topics.remove(0).partitions.remove(0);
    let before = described().await;
    let wanted = Vec::from_iter(before.replica_nodes.iter().rev().take(2).copied());
    let partition = ReassignablePartition::default().with_replicas(Some(wanted.clone()));
    let topic =
        ReassignableTopic::default().with_name(topic_name(TOPIC)).with_partitions(vec![partition]);
    let request = AlterPartitionReassignmentsRequest::default().with_topics(vec![topic]);
    let answer = call(&address, 1, &request).await.unwrap();
    assert_eq!(answer.responses[0].partitions[0].error_code, 0, "{answer:?}");

    let after = eventually("the first node of the list leads", async || {
        let after = described().await;
        if after.replica_nodes == wanted && after.leader_id == wanted[0] {
            Ok(after)
        } else {
            Err(after)
        }
    })
    .await;
    assert!(after.leader_epoch > before.leader_epoch, "{after:?}");
    ledger.send(&producer, 100..200).await;
    ledger.judge(&client, 200).await;
}
