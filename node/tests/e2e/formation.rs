//! A cluster forms automatically, stops cleanly, and keeps its identity across a restart.

use waymark_client::{ConsumerConfig, OffsetAndMetadata, TopicPartition};

use crate::cluster::{Cluster, NODES, TOPIC, assert_replicas_identical};
use crate::delivery_log::Ledger;
use crate::resources::free_ports;
use crate::single_node::SingleNode;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_nodes_form_a_cluster_by_themselves() {
    let (_cluster, client) = Cluster::start("").await.with_topic(3).await;
    let described = client.admin().describe_cluster().await.unwrap();
    assert!(described.cluster_id.is_some());
    let alive = described.nodes.iter().filter(|node| node.alive).count();
    assert_eq!(alive, usize::try_from(NODES).unwrap(), "{described:?}");
    let health = client.admin().health().await.unwrap();
    assert!(health.healthy, "{:?}", health.problems);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_stopped_and_started_again_has_everything_it_had() {
    let (mut cluster, client) = Cluster::start("").await.with_topic(3).await;
    let (ledger, producer) = Ledger::with_producer(&client).await;
    ledger.send(&producer, 0..5_000).await;
    drop(producer);
    let group = || ConsumerConfig::default().group_id("billing").enable_auto_commit(false);
    let at = TopicPartition::new(TOPIC, 1);
    let consumer = client.consumer(group()).unwrap();
    consumer.commit_offsets([(at.clone(), OffsetAndMetadata::from(17))]).await.unwrap();
    for node in cluster.nodes() {
        cluster.stop(node).await;
    }
    for node in cluster.nodes() {
        cluster.boot(node);
    }
    cluster.ready().await;
    let client = cluster.client().await;
    ledger.judge(&client, 5_000).await;
    let committed = client.consumer(group()).unwrap().committed([at.clone()]).await.unwrap();
    assert_eq!(committed[&at].offset, 17);
    assert_replicas_identical(&client).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_ran_alone_reports_the_listed_nodes_that_have_not_joined() {
    let node = SingleNode::configure("");
    let (alone, _) = node.start().await;
    node.call("topic create kept").await;
    assert!(!node.call("cluster health --wait 1m").await.concat().contains("formed without"));
    drop(alone);

    let file = node.folder.path().join("node.toml");
    let config = std::fs::read_to_string(&file).unwrap();
    let is_listener = |line: &&str| line.starts_with("client") || line.starts_with("peer");
    let own = Vec::from_iter(config.lines().filter(is_listener)).join(", ");
    let [client, peer] = free_ports().map(|port| format!("127.0.0.1:{port}"));
    let list = format!("[{{ id = 1, {own} }}, {{ id = 2, client = {client:?}, peer = {peer:?} }}]");
    std::fs::write(&file, format!("{config}[cluster]\nnodes = {list}\n")).unwrap();
    let _listed = node.start().await;
    let report = node.call("cluster health --wait 1m").await.concat();
    assert!(report.contains("the cluster was formed without node 2"), "{report}");
}
