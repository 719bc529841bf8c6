//! Drained nodes receive no partitions or leaderships, and a cancellation also stops the
//! balancer's plans.

use serde_json::json;
use waymark_client::Client;

use super::{QUICK, filled};
use crate::cluster::{Cluster, eventually};

/// Returns the nodes of all replicas of a topic.
async fn holders(client: &Client, topic: &str) -> Vec<i32> {
    let partitions = client.admin().describe_topic(topic).await.unwrap().partitions;
    partitions.into_iter().flat_map(|partition| partition.voters).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_drained_node_receives_no_partition_unless_the_replication_factor_needs_it() {
    let (cluster, client, _) = filled(3).await;
    // The pool of factor 1 then has a shard on every node.
    cluster.run("topic create brief -p 3 -r 1");
    cluster.run("cluster health --wait 1m");
    let on_third = holders(&client, "brief").await.iter().position(|node| *node == 3).unwrap();
    cluster.expect("cluster drain 3", 1, &format!("(partition brief/{on_third}) has no quorum"));
    cluster.run("topic delete brief");
    cluster.run("cluster drain 3");

    cluster.run("topic replication orders --to 1 --wait 1m");
    cluster.run("topic create single -p 6 -r 1");
    cluster.run("topic alter single --partitions 12");
    cluster.run("topic create double -p 6 -r 2");
    cluster.run("topic create triple -p 1 -r 3");
    cluster.expect("topic spread single", 1, "node 3 is drained");
    cluster.expect("topic replication single --to 3", 1, "waymark cluster undrain 3");
    cluster.run("cluster balance --wait 1m");
    for topic in ["orders", "single", "double"] {
        assert!(!holders(&client, topic).await.contains(&3), "{topic}");
    }

    cluster.run("cluster undrain 3");
    cluster.assert_settled();
    assert!(holders(&client, "single").await.contains(&3));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transfer_from_a_node_passes_over_a_drained_one() {
    let (cluster, client) = Cluster::start(QUICK).await.with_topic(6).await;
    cluster.run("cluster health --wait 1m");
    cluster.run("cluster drain 3");
    cluster.run("cluster transfer --from 1");
    eventually("node 2 leads all partitions", async || {
        let partitions = client.admin().describe_topic("orders").await.unwrap().partitions;
        let leaders = Vec::from_iter(partitions.into_iter().map(|partition| partition.leader));
        if leaders == [Some(2); 6] { Ok(()) } else { Err(leaders) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cancellation_also_stops_the_moves_that_the_balancer_has_only_planned() {
    let (mut cluster, client) = Cluster::start(QUICK).await.with_topic(1).await;
    // New partitions avoid a drained node, which leaves the balancer something to do afterwards.
    cluster.run("topic create brief -p 3 -r 1");
    cluster.run("topic delete brief");
    cluster.run("cluster health --wait 1m");
    cluster.run("cluster drain 3");
    cluster.run("topic create single -p 6 -r 1");
    // The balancer plans, but begins nothing, once it has noticed that a node is down.
    cluster.stop(3).await;
    for survivor in [1, 2] {
        cluster.logs(survivor, "nodes are unreachable").await;
    }
    cluster.run("cluster undrain 3");
    eventually("the balancer has planned a move", async || {
        let moves = cluster.json("cluster moves")["partition_moves"].take();
        if moves[0]["topic"] == "single" { Ok(()) } else { Err(moves) }
    })
    .await;

    cluster.expect("topic cancel single --wait 1m", 0, "The balancer is paused");
    cluster.boot(3);
    cluster.ready().await;
    cluster.run("cluster health --wait 1m");
    assert_eq!(cluster.json("cluster moves")["partition_moves"], json!([]));
    assert!(!holders(&client, "single").await.contains(&3));
}
