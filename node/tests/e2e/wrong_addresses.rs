//! Clients and mirrors whose names lead to another node or cluster for a while.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{sleep, timeout};
use waymark_client::{
    Client, ClientConfig, ConsumerConfig, NewTopic, OffsetReset, ProducerConfig, ProducerRecord,
};
use waymark_mirror::{Mirror, MirrorOptions, SourceOptions};
use waymark_proto::transport::{Connecting, Dial, TcpDial};

use crate::cluster::{Cluster, PATIENCE, Program, TOPIC};

/// Dials the first of each pair at the second.
#[derive(Debug, Default)]
struct StaleNames(Mutex<BTreeMap<String, String>>);

impl Dial for StaleNames {
    fn connect(&self, address: &str) -> Connecting {
        TcpDial.connect(self.0.lock().get(address).map_or(address, String::as_str))
    }
}

impl StaleNames {
    /// Corrects the names once the work has had time to connect, and waits for its end.
    async fn follow_during<T>(&self, work: impl Future<Output = T>) -> T {
        let following = async {
            sleep(Duration::from_secs(2)).await;
            self.0.lock().clear();
        };
        tokio::join!(timeout(PATIENCE, work), following).0.unwrap()
    }
}

async fn read_one(client: &Client) {
    let group = ConsumerConfig::default().group_id("readers");
    let consumer = client.consumer(group.auto_offset_reset(OffsetReset::Earliest)).unwrap();
    consumer.subscribe([TOPIC]).await.unwrap();
    consumer.recv().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_and_a_mirror_leave_the_wrong_node_once_the_names_follow() {
    let (cluster, _) = Cluster::start_for_kafka("").await.with_topic(1).await;
    let names = Arc::<StaleNames>::default();
    let rotate = |address: fn(&Cluster, u32) -> String| {
        let to_next = |node| (address(&cluster, node), address(&cluster, node % 3 + 1));
        names.0.lock().extend(cluster.nodes().map(to_next));
    };
    rotate(Cluster::address);
    let config = ClientConfig::new(cluster.addresses()).dial(names.clone());
    let client = Client::connect(config).await.unwrap();
    let producer = client.producer(ProducerConfig::default()).await.unwrap();
    let sending = producer.send_and_wait(ProducerRecord::new(TOPIC).value("one"));
    let both = Box::pin(async { tokio::join!(sending, read_one(&client)) });
    names.follow_during(both).await.0.unwrap();

    let standby = Cluster::of_size(1, Program::Current, "").begin().await;
    rotate(Cluster::kafka_address);
    let source = SourceOptions::new(vec![cluster.kafka_address(1)], names.clone());
    let options = MirrorOptions::new("standby".to_owned());
    let destination = standby.client().await;
    let mirror = Mirror::connect(source, destination.clone(), options).await.unwrap();
    let running = tokio::spawn(mirror.run());
    names.follow_during(Box::pin(read_one(&destination))).await;
    running.abort();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_changes_nothing_in_another_cluster_at_its_address() {
    let mut own = Cluster::of_size(1, Program::Current, "").begin().await;
    let other = Cluster::of_size(1, Program::Current, "").begin().await;
    let names = Arc::<StaleNames>::default();
    let config = ClientConfig::new(own.addresses()).dial(names.clone());
    let admin = Client::connect(config).await.unwrap().admin();
    names.0.lock().insert(own.address(1), other.address(1));
    own.kill(1);
    own.boot(1);
    own.ready().await;
    names.follow_during(Box::pin(admin.create_topic(NewTopic::new(TOPIC)))).await.unwrap();
    assert!(own.run("topic list").contains(TOPIC));
    assert!(!other.run("topic list").contains(TOPIC));
}
