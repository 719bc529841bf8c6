//! A quota holds a real producer and a real consumer back.

use std::time::Duration;

use tokio::time::timeout;

use super::cluster::{PASSWORD, SecuredCluster, SecuredPort};
use crate::kafka_clients::installed;
use crate::kafka_clients::libraries::LIBRDKAFKA;
use crate::kafka_clients::steps::Steps;

/// How long a client must stay silent. A slow machine only makes that easier.
const SILENCE: Duration = Duration::from_secs(2);

/// Checks that a step waits until the limit is removed, and returns its answer.
async fn waits_for(cluster: &SecuredCluster, rate: &str, client: &mut Steps, step: &str) -> String {
    client.begin(step).await;
    let early = timeout(SILENCE, client.answer(step)).await;
    assert!(early.is_err(), "{step} was not held back: {early:?}");
    cluster.run(&format!("quota set --user slow --{rate} 0"));
    client.answer(step).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "installs Kafka's clients; runs in .ci/run"]
async fn a_producer_and_a_consumer_over_their_quota_wait_until_it_is_removed() {
    let Some(program) = installed(&[LIBRDKAFKA]).pop() else { return };
    let cluster = SecuredCluster::start(&[]).await;
    cluster.add_user("slow");
    cluster.add_topic_of("slow", 1);
    cluster.run("quota set --user slow --producer-byte-rate 1 --consumer-byte-rate 1");
    let program = cluster.login(&program, "PLAIN", "slow", PASSWORD);
    let mut client = Steps::start(&program, &cluster.address(1, SecuredPort::SaslSsl));
    // The first batch passes, and takes minutes to pay for.
    let value = "x".repeat(500);
    assert_eq!(client.ask(&format!("send slow {value}")).await, "0");
    assert_eq!(waits_for(&cluster, "producer-byte-rate", &mut client, "send slow last").await, "1");

    client.run("consumer slow").await;
    client.run("subscribe slow").await;
    assert!(client.ask("read 1").await.contains(&value));
    let read = waits_for(&cluster, "consumer-byte-rate", &mut client, "read 1").await;
    assert!(read.contains("last"), "{read}");
}
