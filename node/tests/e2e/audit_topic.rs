//! The audit topic with real processes: its commands, Kafka's protocol, and a killed leader.

use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::{FetchRequest, MetadataRequest, TopicName};
use serde_json::Value;
use tokio::net::TcpStream;
use waymark_client::AUDIT_TOPIC;
use waymark_proto::batch::decode;

use crate::cluster::{Cluster, eventually};
use crate::metrics::scrape;
use crate::raw_clients::kafka_call_on;

async fn metadata(cluster: &Cluster, node: u32) -> MetadataResponseTopic {
    let topic = MetadataRequestTopic::default().with_name(Some(TopicName(AUDIT_TOPIC.into())));
    let request = MetadataRequest::default().with_topics(Some(vec![topic]));
    let mut stream = TcpStream::connect(cluster.kafka_address(node)).await.unwrap();
    kafka_call_on(&mut stream, &request, 12).await.unwrap().topics.remove(0)
}

async fn leader(cluster: &Cluster, asked: u32) -> Option<u32> {
    metadata(cluster, asked).await.partitions[0].leader_id.0.try_into().ok()
}

/// Reads the copies of the history through Kafka's protocol.
async fn changes(cluster: &Cluster, asked: u32) -> Option<Vec<Value>> {
    let partition = FetchPartition::default().with_partition_max_bytes(1 << 20);
    let topic = FetchTopic::default().with_topic(TopicName(AUDIT_TOPIC.into()));
    let request = FetchRequest::default().with_topics(vec![topic.with_partitions(vec![partition])]);
    let address = cluster.kafka_address(leader(cluster, asked).await?);
    let mut stream = TcpStream::connect(address).await.ok()?;
    let mut answer = kafka_call_on(&mut stream, &request, 12).await.ok()?;
    let records = decode(answer.responses.pop()?.partitions.pop()?.records?).unwrap().into_iter();
    Some(records.map(|record| serde_json::from_slice(&record.value.unwrap()).unwrap()).collect())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_topic_has_each_change_once_although_every_node_is_killed_in_turn() {
    let mut cluster = Cluster::start_for_kafka("[broker]\nauto_create_topics = true").await;
    assert!(cluster.run("audit status").starts_with("disabled"));
    assert!(cluster.fail("audit show").contains("waymark audit enable"));
    assert_ne!(metadata(&cluster, 1).await.error_code, 0, "a client has created the topic");
    cluster.run("topic create __audit");
    assert!(!metadata(&cluster, 1).await.is_internal);
    assert!(cluster.fail("audit enable").contains("waymark topic delete __audit"));
    assert!(cluster.fail("audit show").contains("ordinary topic"));
    cluster.run("topic delete __audit");
    cluster.run("audit enable");
    assert!(metadata(&cluster, 2).await.is_internal);
    assert!(cluster.fail("topic delete __audit").contains("waymark audit disable"));
    assert!(cluster.fail("topic alter __audit --set retention.ms=1").contains("a day"));
    let forged = crate::commands::waymark(&cluster, "produce __audit", "forged\n");
    assert!(String::from_utf8_lossy(&forged.stderr).contains("only the cluster writes"));

    // One of them leads the catalog, and one the partition.
    for node in cluster.nodes() {
        cluster.run(&format!("acl allow before-{node} read --topic a"));
        cluster.kill(node);
        cluster.run(&format!("acl allow after-{node} read --topic a"));
        cluster.boot(node);
        cluster.ready().await;
    }
    let history = cluster.client().await.admin().history().await.unwrap();
    let copied = eventually("the topic has all changes", async || {
        changes(&cluster, 1).await.filter(|copied| copied.len() >= history.len()).ok_or(())
    });
    let copied = copied.await;
    let texts = Vec::from_iter(copied.iter().map(|copy| copy["change"].as_str().unwrap()));
    assert_eq!(texts, Vec::from_iter(history.iter().map(|entry| entry.change.as_str())));
    assert_eq!(texts.len(), 9);

    // A node that has only just started may not deliver its last record in time.
    cluster.run("cluster health --wait 1m");
    cluster.stop(3).await;
    let shown = cluster.run("audit show --type stop,change --since 1h --limit 2");
    assert!(shown.contains("after-3") && shown.contains("node 3 stops recording"), "{shown}");
    let found: Value =
        serde_json::from_str(&cluster.run("audit show --contains BEFORE-2 --output json")).unwrap();
    assert_eq!(found["records"], Value::from(vec![copied[5].clone()]));
    let page = scrape(&cluster.metrics_address(1)).await;
    assert!(page["waymark_audit_records_total"] > 0.0);
    cluster.run("audit disable");
    cluster.run("topic delete __audit");
    assert!(cluster.run("audit status").contains("creates the topic"));
}
