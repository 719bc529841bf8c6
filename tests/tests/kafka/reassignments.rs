//! The answers to a tool that places replicas. No partition moves here, because that would change
//! the leaders under the other tests of the shared cluster.

use kafka_protocol::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use kafka_protocol::messages::{AlterPartitionReassignmentsRequest, BrokerId};

use crate::requester::{Requester, topic_name};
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
