//! Tiered storage with real buckets: a folder, an S3 server on loopback, and scripted servers for
//! the answers that it never gives. No test reaches a cloud.

mod contract;
pub(crate) mod folder;
mod guide;
mod mishaps;
mod refusals;
mod s3;
mod s3_server;
pub(crate) mod scripted_store;
mod versions;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use waymark_node::config::Config;
use waymark_node::node::open_bucket_with;
use waymark_node::storage::bucket::Bucket;
use waymark_proto::transport::{Connecting, Dial, TcpDial};

use crate::cluster::{Cluster, Program, TOPIC, eventually};
use crate::commands::waymark;

/// Returns a node's settings, with these lines for its bucket. A segment leaves at once, and a few
/// records make several chunks and bundles.
fn settings(bucket: &str) -> String {
    format!(
        "[broker]\nretention_interval = \"200 ms\"\n[compaction]\ninterval = \"1 s\"\n\
         [consensus]\ncheckpoint_interval = \"500 ms\"\n\
         [bucket]\n{bucket}\nlocal_retention = \"100 ms\"\nclaim_interval = \"500 ms\"\n\
         chunk_bytes = \"16 KiB\"\nbundle_chunks = 8\nsweep_interval = \"2 s\"\n"
    )
}

/// Configures three nodes with a bucket, and starts none.
pub(crate) fn cluster_with(bucket: &str) -> Cluster {
    let mut cluster = Cluster::of_size(3, Program::Current, &settings(bucket)).for_kafka();
    // These tests restart all nodes often, and fewer shards are ready sooner.
    cluster.nodes().for_each(|node| cluster.set(node, "WAYMARK_CLUSTER_SHARDS_PER_NODE", "1"));
    cluster
}

/// Creates the topic with one partition, as soon as the cluster has claimed its bucket.
async fn create_tiered_topic(cluster: &Cluster) {
    let create = format!("topic create {TOPIC} -p 1 -c remote.storage.enable=true --if-not-exists");
    eventually("the topic can be tiered", async || {
        let ran = waymark(cluster, &create, "");
        if ran.status.success() { Ok(()) } else { Err(String::from_utf8(ran.stderr)) }
    })
    .await;
}

/// Returns a line for each of these offsets: a value of 1,000 bytes that names it.
fn values(offsets: Range<u32>) -> String {
    offsets.map(|offset| format!("{offset:01000}\n")).collect()
}

fn produce(cluster: &Cluster, offsets: Range<u32>) {
    cluster.run_with(&format!("produce {TOPIC} -z none -X batch.size=8192"), &values(offsets));
}

/// Asserts that the topic has exactly so many records of [`produce`].
fn assert_readable(cluster: &Cluster, count: u32) {
    let read = cluster.run(&format!("consume {TOPIC} --from beginning -e"));
    assert!(read == values(0..count), "{} of {count} records", read.lines().count());
}

/// Waits until no record of a topic is on the disks.
pub(crate) async fn await_offload(cluster: &Cluster, topic: &str) {
    let admin = cluster.client().await.admin();
    eventually(&format!("{topic} is in the bucket"), async || {
        let partitions = admin.describe_topic(topic).await.map(|topic| topic.partitions.len());
        match admin.describe_tiers(topic).await {
            Ok(tiers)
                if Some(tiers.len()) == partitions.ok()
                    && tiers.iter().all(|partition| partition.local_bytes == 0)
                    && tiers.iter().any(|partition| partition.offloaded_bytes > 0) =>
            {
                Ok(())
            }
            other => Err(other),
        }
    })
    .await;
}

/// Returns the first offset of the topic that is on the disks.
async fn local_start(cluster: &Cluster) -> i64 {
    let admin = cluster.client().await.admin();
    eventually("the topic's leader answers", async || {
        let tiers = admin.describe_tiers(TOPIC).await;
        tiers.iter().flatten().next().map(|partition| partition.local_start).ok_or(tiers)
    })
    .await
}

/// Waits until the cluster is unhealthy with these words, and returns the report.
async fn await_problem(cluster: &Cluster, words: &str) -> String {
    eventually(&format!("health says {words:?}"), async || {
        let ran = waymark(cluster, "cluster health", "");
        let report = String::from_utf8(ran.stdout).unwrap();
        if ran.status.code() == Some(4) && report.contains(words) {
            Ok(report)
        } else {
            Err(report)
        }
    })
    .await
}

/// Kills all nodes, which empties their caches, and starts them with the present settings.
async fn restart_all(cluster: &mut Cluster) {
    cluster.nodes().for_each(|node| cluster.kill(node));
    cluster.nodes().for_each(|node| cluster.boot(node));
    cluster.ready().await;
}

/// Reaches only the test's own server.
#[derive(Debug)]
struct OnlyTo(String);

impl Dial for OnlyTo {
    fn connect(&self, address: &str) -> Connecting {
        assert_eq!(address, self.0, "the bucket asks another server");
        TcpDial.connect(address)
    }
}

/// Opens a bucket as a node with these lines and variables does. It may connect only to `server`.
fn open(bucket: &str, variables: &[(&str, &str)], server: &str) -> Arc<dyn Bucket> {
    let config = Config::parse(&format!("[bucket]\n{bucket}"), []).unwrap();
    let variables: BTreeMap<_, _> =
        variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    let dial = Arc::new(OnlyTo(server.to_owned()));
    open_bucket_with(&config, variables, dial).unwrap().unwrap()
}
