//! Asks one node again and again, and checks that it never leads a client back (S30).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use kafka_protocol::messages::fetch_request::FetchTopic;
use kafka_protocol::protocol::StrBytes;
use tokio::time::sleep;

use super::metadata::metadata;
use super::nodes::{Leader, NO_EPOCH, topic};
use super::reader::{FETCH, OUT_OF_RANGE, fetch, wanted};
use crate::counters::reached;
use crate::history::History;
use crate::sim_cluster::SimCluster;
use crate::sim_cluster::topology::rack_of;

/// Counter of fetches that a follower has served.
pub const SERVED_BY_A_FOLLOWER: &str = "served-by-a-follower";
const PAUSE: Duration = Duration::from_millis(100);

/// Checks the leaders in the Metadata of a node that does not restart. Never returns.
pub(crate) async fn probe_leaders(cluster: Arc<SimCluster>, node: u32) {
    let (mut nodes, mut epochs) = (cluster.kafka_nodes(0), BTreeMap::new());
    loop {
        sleep(PAUSE).await;
        let Ok(answer) = metadata(&mut nodes, node, Some(topic())).await else { continue };
        let partitions = answer.topics.iter().flat_map(|topic| &topic.partitions);
        for led in partitions.filter(|it| it.leader_id.0 >= 0) {
            let (partition, leader, epoch) = (led.partition_index, led.leader_id, led.leader_epoch);
            if epochs.insert(partition, epoch) > Some(epoch) {
                tracing::error!(node, partition, epoch, "a leader's epoch has gone back");
            }
            let is_broker = answer.brokers.iter().any(|it| it.node_id == leader);
            if !is_broker || !led.replica_nodes.contains(&leader) {
                tracing::error!(node, partition, "a leader is no broker or no replica");
            }
        }
    }
}

/// Fetches what follows the newest acknowledged records, from the node's own rack. Never returns.
pub(crate) async fn probe_ends(cluster: Arc<SimCluster>, node: u32, history: History) {
    let (mut nodes, asked) = (cluster.kafka_nodes(0), Leader { node, epoch: NO_EPOCH });
    loop {
        sleep(PAUSE).await;
        let ends = history.last_acknowledged().into_iter();
        let ends = ends.map(|(partition, (offset, _))| wanted(partition, offset + 1, asked));
        let ends = FetchTopic::default().with_topic(topic()).with_partitions(ends.collect());
        let request =
            fetch().with_topics(vec![ends]).with_rack_id(StrBytes::from_string(rack_of(node)));
        let Ok(answer) = nodes.call(node, &request, FETCH).await else { continue };
        for data in answer.responses.iter().flat_map(|topic| &topic.partitions) {
            let partition = data.partition_index.unsigned_abs();
            match data.error_code {
                OUT_OF_RANGE => {
                    tracing::error!(node, partition, "a reader in a rack was sent back")
                }
                0 if data.preferred_read_replica.0 >= 0 => {}
                0 if cluster.leader(partition) != Some(node) => reached(SERVED_BY_A_FOLLOWER),
                _ => {}
            }
        }
    }
}
