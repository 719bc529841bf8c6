//! Members get the partitions of their rack, also those that come after a power cut.

use kafka_protocol::messages::CreatePartitionsRequest;
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use waymark_harness::deterministic_libc;
use waymark_harness::sim_cluster::SimCluster;

use super::*;
use crate::own_cluster::OwnCluster;
use crate::requester::{create, new_topic};

const SEED: u64 = 1;
const NAME: &str = "racks";
/// Longer than the interval at which a coordinator looks for changed topics and racks.
const ROUNDS: usize = 12;

/// Lets the members follow the group for a while. The one at index 0 is in the rack of node 1.
async fn assert_best_locality(client: &mut Requester, members: &mut [ClassicMember], each: usize) {
    for _ in 0..ROUNDS {
        for member in &mut *members {
            member.join(client).await;
        }
        sleep(Duration::from_millis(500)).await;
    }
    let partitions = client.described(NAME).await.partitions;
    for (node, member) in (1..).zip(members) {
        let on_node = partitions.iter().filter(|partition| partition.replica_nodes[0] == node);
        let on_node: Vec<i32> = on_node.map(|partition| partition.partition_index).collect();
        let near = member.owned.iter().filter(|index| on_node.contains(index)).count();
        assert!(!on_node.is_empty(), "node {node} has no partition");
        let expected = (each, each.min(on_node.len()));
        assert_eq!((member.owned.len(), near), expected, "{:?} of {on_node:?}", member.owned);
    }
}

#[test]
fn members_get_the_partitions_of_their_racks_and_so_they_do_when_the_topic_grows() {
    deterministic_libc::run(SEED, || {
        let mut own = OwnCluster::of(SimCluster::new(3, SEED).with_racks(), SEED);
        let mut members = own.ask(async |mut client| {
            client.create_topic("first", 1, &[]).await;
            let topic = new_topic(NAME).with_num_partitions(6).with_replication_factor(1);
            assert_eq!(client.ask(1, create(topic), 7).await.topics[0].error_code, 0);
            let in_rack = |rack| ClassicMember { rack: Some(rack), ..ClassicMember::new(NAME) };
            let mut members = ["rack-1", "rack-2", "rack-3"].map(in_rack);
            assert_best_locality(&mut client, &mut members, 2).await;
            members
        });
        own.hosts.power_loss(&[1, 2, 3]);
        own.hosts.restart(&[1, 2, 3]);
        own.hosts.run_for(Duration::from_secs(5)).unwrap();
        own.ask(async move |mut client| {
            let more = CreatePartitionsTopic::default().with_name(topic_name(NAME)).with_count(12);
            let request = CreatePartitionsRequest::default()
                .with_timeout_ms(10_000)
                .with_topics(vec![more.with_assignments(None)]);
            assert_eq!(client.ask(1, request, 3).await.results[0].error_code, 0);
            assert_best_locality(&mut client, &mut members, 4).await;
        });
    });
}
