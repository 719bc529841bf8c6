//! Cluster-wide requests, and the requests that are rejected with Kafka's error codes.

use std::io::ErrorKind;
use std::time::Duration;

use futures::future::join_all;
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::create_topics_request::CreatableReplicaAssignment;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::{
    ApiVersionsRequest, BrokerId, CreateAclsRequest, CreatePartitionsRequest, DeleteAclsRequest,
    DescribeClusterRequest, DescribeGroupsRequest, DescribeLogDirsRequest, FetchRequest, GroupId,
    SaslHandshakeRequest, WriteTxnMarkersRequest,
};
use tokio::time::timeout;

use crate::requester::{
    Requester, WITHOUT_SEQUENCE, batch, create, fetch, from_offset, new_topic, produce, text,
    topic_name,
};
use crate::shared_cluster::on_one_node_and_on_three;

#[test]
fn what_needs_authentication_is_refused() {
    on_one_node_and_on_three(async |mut client| {
        let handshake = SaslHandshakeRequest::default().with_mechanism(text("PLAIN"));
        assert_eq!(client.ask(1, handshake, 1).await.error_code, 34);
        let create = CreateAclsRequest::default().with_creations(vec![AclCreation::default(); 2]);
        let refused = client.ask(1, create, 3).await.results;
        assert_eq!(refused.iter().map(|result| result.error_code).collect::<Vec<_>>(), [54, 54]);
        let delete = DeleteAclsRequest::default().with_filters(vec![DeleteAclsFilter::default()]);
        assert_eq!(client.ask(1, delete, 3).await.filter_results[0].error_code, 54);
        let controllers = DescribeClusterRequest::default().with_endpoint_type(2);
        assert_eq!(client.ask(1, controllers, 1).await.error_code, 114);
    });
}

#[test]
fn every_version_of_every_node_says_that_a_group_is_not_there() {
    on_one_node_and_on_three(async |mut client| {
        client.create_topic("founded", 1, &[]).await;
        let coordinator = client.coordinator("nobodys").await;
        for (node, version) in
            (1..=client.nodes).flat_map(|node| (0..=6).map(move |version| (node, version)))
        {
            let request =
                DescribeGroupsRequest::default().with_groups(vec![GroupId(text("nobodys"))]);
            let group = client.ask(node, request, version).await.groups.remove(0);
            let state = (group.error_code, &*group.group_state);
            let expected = match version {
                _ if node != coordinator => (16, ""),
                6 => (69, "Dead"),
                _ => (0, "Dead"),
            };
            assert_eq!(state, expected, "node {node}, version {version}");
        }
    });
}

#[test]
fn consoles_hear_how_large_the_disk_of_a_node_is() {
    on_one_node_and_on_three(async |mut client| {
        client.create_topic("on-disk", 1, &[]).await;
        let told = client.ask(1, DescribeLogDirsRequest::default().with_topics(None), 4).await;
        let disk = &told.results[0];
        assert!(disk.usable_bytes > 0 && disk.total_bytes >= disk.usable_bytes, "{disk:?}");
    });
}

#[test]
fn a_topic_grows_and_places_its_replicas_itself() {
    on_one_node_and_on_three(async |mut client| {
        client.create_topic("grows", 1, &[]).await;
        let grow = |count| {
            let topic =
                CreatePartitionsTopic::default().with_name(topic_name("grows")).with_count(count);
            CreatePartitionsRequest::default().with_timeout_ms(5_000).with_topics(vec![topic])
        };
        assert_eq!(client.ask(1, grow(3), 3).await.results[0].error_code, 0);
        assert_eq!(client.ask(1, grow(2), 3).await.results[0].error_code, 37);
        assert_eq!(client.described("grows").await.partitions.len(), 3);
        let by_hand = |name, node| {
            let list = CreatableReplicaAssignment::default().with_broker_ids(vec![BrokerId(node)]);
            create(
                new_topic(name).with_assignments(vec![list.clone(), list.with_partition_index(1)]),
            )
        };
        assert_eq!(client.ask(1, by_hand("placed", 9), 7).await.topics[0].error_code, 39);
        let listed = client.ask(1, by_hand("listed", 1), 7).await.topics.remove(0);
        assert_eq!(
            (listed.error_code, listed.num_partitions, listed.replication_factor),
            (0, 2, 1)
        );
        let dry_run = create(new_topic("placed")).with_validate_only(true);
        assert_eq!(client.ask(1, dry_run, 7).await.topics[0].error_code, 0);
        assert_eq!(client.described("placed").await.error_code, 3, "it was only tried");
    });
}

#[test]
fn two_thousand_connections_that_wait_and_then_vanish_hold_nobody_up() {
    on_one_node_and_on_three(async |mut client| {
        // With more partitions than nodes, two partitions share a leader.
        client.create_topic("crowded", 4, &[]).await;
        let mut leaders = Vec::new();
        for partition in 0..4 {
            client.write("crowded", partition, "first").await;
            leaders.push((client.leader("crowded", partition).await.0, partition));
        }
        leaders.sort_unstable();
        let pair = leaders.windows(2).find(|pair| pair[0].0 == pair[1].0).unwrap();
        let ((node, idle), (_, busy)) = (pair[0], pair[1]);

        // Connect concurrently, because tests share the simulated time. Turmoil's backlog is 4,096.
        let mut crowd = join_all((0..2_000).map(async |_| {
            let mut connection = client.connect(node).await;
            let versions = connection.call(&ApiVersionsRequest::default(), 0).await.unwrap();
            assert_eq!(versions.error_code, 0);
            connection
        }))
        .await;
        let request = fetch("crowded", vec![from_offset(idle, 1)]).with_max_wait_ms(20_000);
        let mut waiting: FuturesUnordered<_> =
            crowd.iter_mut().map(|connection| connection.call(&request, 12)).collect();
        assert!(timeout(Duration::from_millis(200), waiting.next()).await.is_err());
        a_new_connection_is_served(&client, node, busy).await;
        assert!(waiting.next().now_or_never().is_none(), "all fetches still wait");

        drop(waiting);
        drop(crowd);
        // This record wakes the fetches of the clients that are gone.
        a_new_connection_is_served(&client, node, idle).await;
    });
}

async fn a_new_connection_is_served(client: &Requester, node: u32, partition: i32) {
    let round_trip = async {
        let mut connection = client.connect(node).await;
        let request = produce("crowded", partition, batch(WITHOUT_SEQUENCE, &["second"]));
        let stored = connection.call(&request, 9).await.unwrap();
        assert_eq!(stored.responses[0].partition_responses[0].base_offset, 1, "{stored:?}");
        let request = fetch("crowded", vec![from_offset(partition, 1)]).with_max_wait_ms(500);
        let read = connection.call(&request, 12).await.unwrap();
        let records = &read.responses[0].partitions[0].records;
        assert!(records.as_ref().is_some_and(|bytes| !bytes.is_empty()), "{read:?}");
    };
    // The clock is simulated, so the speed of the machine does not matter.
    timeout(Duration::from_secs(2), round_trip).await.expect("the crowd holds nobody up");
}

#[test]
fn a_call_or_version_that_is_not_served_closes_only_its_own_connection() {
    on_one_node_and_on_three(async |mut client| {
        // This opens the connection to node 1 that must survive.
        client.create_topic("bystander", 1, &[]).await;
        let (mut first, mut second) = (client.connect(1).await, client.connect(1).await);
        let refusals = async {
            let call = first.call(&WriteTxnMarkersRequest::default(), 1).await.unwrap_err();
            let version = second.call(&FetchRequest::default(), 17).await.unwrap_err();
            [call, version]
        };
        for error in timeout(Duration::from_secs(30), refusals).await.expect("both are closed") {
            let closed = [ErrorKind::UnexpectedEof, ErrorKind::ConnectionReset];
            assert!(closed.contains(&error.kind()), "{error}");
        }
        assert_eq!(client.described("bystander").await.error_code, 0);
    });
}
