//! Topics are made, written and deleted many times a second, and no node stops.

use futures::future::join_all;
use tokio::time::{Duration, Instant};
use waymark_client::{Client, Error, NewTopic, Producer, ProducerConfig, ProducerRecord};

use crate::cluster::Cluster;

/// Hundreds of topics are created and deleted between two checkpoints, and the next checkpoint must
/// make their folders durable.
const SETTINGS: &str = "[consensus]\ncheckpoint_interval = \"4 s\"\n";
/// Number of concurrent clients, and the duration of the test.
const CLIENTS: u32 = 8;
const LASTS: Duration = Duration::from_secs(14);
/// Minimum number of topics that any machine creates and deletes in that time.
const FEWEST: u32 = 8;

async fn make_write_and_delete(
    client: &Client,
    producer: &Producer,
    name: &str,
) -> Result<(), Error> {
    client.admin().create_topic(NewTopic::new(name).partitions(2)).await?;
    producer.send(ProducerRecord::new(name).value(b"short".to_vec())).await?.await?;
    for deleted in client.admin().delete_topics([name]).await? {
        deleted?;
    }
    Ok(())
}

/// Creates, writes and deletes topics until the deadline, and returns their number.
async fn come_and_go(client: &Client, number: u32, until: Instant) -> u32 {
    let producer = client.producer(ProducerConfig::default()).await.unwrap();
    let mut lived = 0;
    while Instant::now() < until {
        // A failed round is not counted. The test checks at the end whether a node has stopped.
        let topic = format!("short-{number}-{lived}");
        if make_write_and_delete(client, &producer, &topic).await.is_err() {
            return lived;
        }
        lived += 1;
    }
    lived
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_node_stops_while_topics_come_and_go() {
    let mut cluster = Cluster::start(SETTINGS).await;
    let client = cluster.client().await;
    let until = Instant::now() + LASTS;
    let lived = join_all((0..CLIENTS).map(|number| come_and_go(&client, number, until))).await;
    cluster.ready().await;
    let lived: u32 = lived.into_iter().sum();
    assert!(lived >= FEWEST, "{lived} topics came and went");
}
