//! The answers to a tool that places replicas.

use std::time::Duration;

use kafka_protocol::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, BrokerId, ListPartitionReassignmentsRequest,
};
use tokio::time::{Instant, sleep};

use crate::requester::{Requester, from_offset, topic_name};
use crate::shared_cluster::on_one_node_and_on_three;

fn request(
    topic: &str,
    wanted: &[(i32, Option<&[BrokerId]>)],
) -> AlterPartitionReassignmentsRequest {
    let partitions = wanted.iter().map(|(index, replicas)| {
        ReassignablePartition::default()
            .with_partition_index(*index)
            .with_replicas(replicas.map(<[_]>::to_vec))
    });
    let topic = ReassignableTopic::default()
        .with_name(topic_name(topic))
        .with_partitions(partitions.collect());
    AlterPartitionReassignmentsRequest::default().with_topics(vec![topic])
}

async fn error_codes(
    client: &mut Requester,
    asked: AlterPartitionReassignmentsRequest,
) -> Vec<i16> {
    let answers = client.ask(1, asked, 1).await.responses.remove(0).partitions;
    answers.iter().map(|answer| answer.error_code).collect()
}

#[test]
fn a_list_that_cannot_be_met_is_refused_and_an_unchanged_one_does_nothing() {
    on_one_node_and_on_three(async |mut client| {
        client.create_topic("assigned", 1, &[]).await;
        let now = client.described("assigned").await.partitions.remove(0).replica_nodes;
        let (unknown, twice) = ([BrokerId(50)], [BrokerId(1), BrokerId(1)]);
        let lists = [Some(&now[..]), Some(&[]), Some(&unknown), Some(&twice), None];
        let wanted = Vec::from_iter(lists.map(|list| (0, list)).into_iter().chain([(1, lists[0])]));
        let codes = error_codes(&mut client, request("assigned", &wanted)).await;
        assert_eq!(codes, [0, 39, 39, 39, 85, 3]);
        let resized = request("assigned", &[(0, Some(&twice))]);
        let resized = resized.with_allow_replication_factor_change(false);
        assert_eq!(error_codes(&mut client, resized).await, [38]);
    });
}

#[test]
fn a_partition_moves_to_its_list_with_its_records_and_a_higher_epoch() {
    on_one_node_and_on_three(async |mut client| {
        client.create_topic("reassigned", 1, &[]).await;
        client.write("reassigned", 0, "before").await;
        let before = client.described("reassigned").await.partitions.remove(0);
        let wanted = Vec::from_iter(before.replica_nodes.iter().rev().take(2).copied());
        assert_eq!(
            error_codes(&mut client, request("reassigned", &[(0, Some(&wanted))])).await,
            [0]
        );

        let deadline = Instant::now() + Duration::from_secs(60);
        let after = loop {
            let listed = client.ask(1, ListPartitionReassignmentsRequest::default(), 0).await;
            let after = client.described_by(1, "reassigned").await.partitions.remove(0);
            if listed.topics.is_empty() && after.leader_id == wanted[0] {
                break after;
            }
            assert!(Instant::now() < deadline, "{listed:?}, {after:?}");
            sleep(Duration::from_millis(100)).await;
        };
        assert_eq!(after.replica_nodes, wanted);
        assert!(client.nodes == 1 || after.leader_epoch > before.leader_epoch, "{after:?}");
        assert_eq!(client.write("reassigned", 0, "after").await, 1);
        assert_eq!(client.fetch("reassigned", from_offset(0, 0)).await.high_watermark, 2);
        client.delete_topic("reassigned").await;
    });
}
