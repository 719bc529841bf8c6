//! The answers to a tool that wants to place replicas.

use kafka_protocol::messages::AlterPartitionReassignmentsRequest;
use kafka_protocol::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};

use crate::requester::topic_name;
use crate::shared_cluster::on_one_node_and_on_three;

#[test]
fn a_tool_may_assign_only_the_replicas_that_a_partition_has() {
    on_one_node_and_on_three(async |mut client| {
        client.create_topic("assigned", 1, &[]).await;
        let now = client.described("assigned").await.partitions.remove(0).replica_nodes;
        let wanted = [(0, Some(&now[..])), (0, Some(&now[1..])), (0, None), (1, Some(&now[..]))];
        let partitions = wanted.map(|(index, replicas)| {
            ReassignablePartition::default()
                .with_partition_index(index)
                .with_replicas(replicas.map(<[_]>::to_vec))
        });
        let topic = ReassignableTopic::default()
            .with_name(topic_name("assigned"))
            .with_partitions(partitions.into());
        let request = AlterPartitionReassignmentsRequest::default().with_topics(vec![topic]);
        let answers = client.ask(1, request, 1).await.responses.remove(0).partitions;
        assert_eq!(answers.iter().map(|it| it.error_code).collect::<Vec<_>>(), [0, 39, 85, 3]);
        assert!(answers[1].error_message.as_ref().unwrap().contains("waymark cluster balance"));
    });
}
