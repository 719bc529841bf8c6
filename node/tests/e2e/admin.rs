//! Admin requests sent directly to each node: once one node has responded, the change is visible on
//! all nodes.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use tonic::transport::Channel;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;
use waymark_proto::v1;
use waymark_proto::v1::cluster_service_client::ClusterServiceClient;
use waymark_proto::v1::topic_service_client::TopicServiceClient;

use crate::cluster::{Cluster, NODES, PATIENCE, eventually};
use crate::running::Running;

const MANY: i32 = 1_000;
/// Fifty times the duration on a healthy machine.
const CREATED_WITHIN: Duration = Duration::from_secs(2);

fn named(name: &str) -> v1::TopicRef {
    v1::TopicRef { name: name.to_owned(), ..Default::default() }
}

async fn create(node: Channel, name: &str, partitions: i32, replicas: i32) {
    let topic = v1::NewTopic {
        name: name.to_owned(),
        partitions: Some(partitions),
        replication_factor: Some(replicas),
        ..Default::default()
    };
    let request = v1::CreateTopicsRequest { topics: vec![topic], ..Default::default() };
    let answer = TopicServiceClient::new(node).create_topics(request).await.unwrap().into_inner();
    assert_eq!(answer.results[0].failure, None);
}

async fn describe(node: Channel, name: &str) -> v1::TopicDescription {
    let request = v1::DescribeTopicsRequest { topics: vec![named(name)] };
    let answer = TopicServiceClient::new(node).describe_topics(request).await.unwrap();
    answer.into_inner().topics.remove(0)
}

async fn delete(node: Channel, name: &str) {
    let request = v1::DeleteTopicsRequest { topics: vec![named(name)], ..Default::default() };
    let answer = TopicServiceClient::new(node).delete_topics(request).await.unwrap().into_inner();
    assert_eq!(answer.results[0].failure, None);
}

async fn transfer(node: Channel, name: &str, partition: i32, to: i32) {
    let given =
        v1::LeaderMove { topic: Some(named(name)), partition: Some(partition), to_node: Some(to) };
    let request = v1::TransferLeadersRequest { moves: vec![given], ..Default::default() };
    let answer = ClusterServiceClient::new(node).transfer_leaders(request).await.unwrap();
    assert_eq!(answer.into_inner().results[0].failure, None);
}

/// Asserts that every partition has a leader and includes the status reported by that leader.
fn assert_whole(topic: &v1::TopicDescription, partitions: i32) {
    assert_eq!(topic.failure, None);
    assert_eq!(i32::try_from(topic.partitions.len()), Ok(partitions));
    for it in &topic.partitions {
        let reported =
            it.leader.is_some() && it.high_watermark == Some(0) && it.size_bytes == Some(0);
        assert!(reported && it.in_sync.len() == it.voters.len() && it.offline.is_empty(), "{it:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_topic_of_a_thousand_partitions_is_known_to_all_nodes_at_once_and_gone_at_once() {
    let cluster = Cluster::start("").await;
    let began = Instant::now();
    create(cluster.connect(2), "many", MANY, 3).await;
    let took = began.elapsed();
    for node in cluster.nodes() {
        assert_whole(&describe(cluster.connect(node), "many").await, MANY);
    }
    assert!(took < CREATED_WITHIN, "created in {took:?}");
    // A node without a replica learns the leader from its peers.
    create(cluster.connect(1), "single", 9, 1).await;
    for node in cluster.nodes() {
        let single = described_with_leaders(cluster.connect(node), "single").await;
        assert_whole(&single, 9);
        let leaders: std::collections::BTreeSet<_> =
            single.partitions.iter().filter_map(|partition| partition.leader).collect();
        assert_eq!(leaders.len(), usize::try_from(NODES).unwrap(), "every node leads its share");
    }
    delete(cluster.connect(3), "many").await;
    for node in cluster.nodes() {
        let gone = describe(cluster.connect(node), "many").await.failure.unwrap();
        assert_eq!(gone.code(), v1::FailureCode::TopicNotFound);
    }
}

/// Describes a topic once its leaders are known. The first topic of a replication factor creates
/// new shards, and nodes without a replica learn their leaders after a short delay.
async fn described_with_leaders(node: Channel, name: &str) -> v1::TopicDescription {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let topic = describe(node.clone(), name).await;
        let led =
            topic.partitions.iter().all(|part| part.leader.is_some() && part.size_bytes.is_some());
        if led || Instant::now() > deadline {
            return topic;
        }
        sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leadership_that_was_moved_stays_where_it_was_moved_to() {
    let cluster = Cluster::start("[consensus]\nbalance_interval = \"200 ms\"\n").await;
    create(cluster.connect(1), "moved", 1, 3).await;
    let before = describe(cluster.connect(1), "moved").await.partitions.remove(0);
    let to = before.leader.map(|leader| leader % 3 + 1).unwrap();
    transfer(cluster.connect(1), "moved", 0, to).await;
    for _ in 0..5 {
        sleep(Duration::from_millis(200)).await;
        let after = describe(cluster.connect(1), "moved").await.partitions.remove(0);
        assert_eq!(after.leader, Some(to), "moved back");
        assert_eq!(after.leader_epoch, before.leader_epoch + 1);
    }
    let request = v1::DescribeClusterRequest::default();
    let mut service = ClusterServiceClient::new(cluster.connect(1));
    let whole = service.describe_cluster(request).await.unwrap().into_inner();
    assert_eq!((whole.topics, whole.partitions), (1, 1));
    for node in whole.nodes {
        let id = node.node.map(|node| node.node_id);
        assert!(node.alive && node.replicas == 1 && !node.version.is_empty(), "{id:?}");
        assert_eq!(node.leaders, i32::from(id == Some(to)));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn health_is_told_by_the_name_of_each_service_and_taken_back_when_a_node_stops() {
    let mut cluster = Cluster::start("").await;
    let mut health = HealthClient::new(cluster.connect(2));
    for name in ["", "live", "waymark.v1.ProduceService", "waymark.v1.ClusterService"] {
        let request = HealthCheckRequest { service: name.to_owned() };
        let answer = health.check(request).await.unwrap().into_inner();
        assert_eq!(answer.status(), ServingStatus::Serving, "{name:?}");
    }
    let request = HealthCheckRequest { service: "waymark.v1.ProduceService".to_owned() };
    let mut watched = health.watch(request).await.unwrap().into_inner();
    let first = watched.message().await.unwrap().unwrap();
    assert_eq!(first.status(), ServingStatus::Serving);
    let (_, last) = tokio::join!(cluster.stop(2), watched.message());
    assert_eq!(last.unwrap().unwrap().status(), ServingStatus::NotServing);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_are_ready_while_the_first_topic_of_another_replication_factor_is_created() {
    let mut cluster = Cluster::start("").await;
    create(cluster.connect(1), "triple", 1, 3).await;
    // The new shards of a node that is down stay uninitialized, so a drop of readiness would last.
    cluster.stop(3).await;
    let words = "topic create single --partitions 3 --replication-factor 1";
    let _creating = Running::start(&cluster, words);
    eventually("the catalog has the topic", async || {
        let topics = cluster.run("topic list");
        if topics.contains("single") { Ok(()) } else { Err(topics) }
    })
    .await;
    // The health service follows the node's state only a few times a second.
    sleep(Duration::from_secs(1)).await;
    cluster.ready().await;
}
