//! A node answers probes, and writes a log that programs can read.

use std::collections::BTreeSet;

use serde_json::Value;
use tokio::time::Instant;
use tonic::Request;
use waymark_proto::v1::topic_service_client::TopicServiceClient;
use waymark_proto::v1::{CreateTopicsRequest, NewTopic};

use crate::cluster::{Cluster, PATIENCE};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_probe_says_whether_the_node_is_there() {
    let mut cluster = Cluster::start("").await;
    for question in ["ready", "live"] {
        assert_eq!(cluster.operate(1, &["probe", question]).status.code(), Some(0), "{question}");
    }
    for node in cluster.nodes() {
        cluster.kill(node);
    }
    assert_eq!(cluster.operate(1, &["probe"]).status.code(), Some(3), "nobody is there");
    // A single node cannot elect a leader.
    cluster.boot(1);
    let deadline = Instant::now() + PATIENCE;
    while cluster.operate(1, &["probe", "live"]).status.code() != Some(0) {
        assert!(Instant::now() < deadline, "it never answers");
    }
    let not_ready = cluster.operate(1, &["probe", "ready"]);
    assert_eq!(not_ready.status.code(), Some(4), "{not_ready:?}");
}

const JSON_LOG: &str = "[log]\nformat = \"json\"\nlevel = \"info,waymark_node::api=debug\"\n";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_call_has_one_id_in_the_logs_of_all_nodes_that_it_passes() {
    let cluster = Cluster::start(JSON_LOG).await;
    // Every node except the catalog's leader forwards this request.
    for node in cluster.nodes() {
        let topic =
            NewTopic { name: format!("t{node}"), partitions: Some(1), ..NewTopic::default() };
        let mut call =
            Request::new(CreateTopicsRequest { topics: vec![topic], ..Default::default() });
        call.metadata_mut().insert("waymark-request-id", "order-17".parse().unwrap());
        TopicServiceClient::new(cluster.connect(node)).create_topics(call).await.unwrap();
    }
    let mut telling = BTreeSet::new();
    for node in cluster.nodes() {
        for line in cluster.log(node).lines() {
            let line: Value = serde_json::from_str(line).unwrap();
            if line["span"]["id"] == "order-17" {
                telling.insert(node);
            }
        }
    }
    assert_eq!(telling.len(), 3, "each node was asked");
}
