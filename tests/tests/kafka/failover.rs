//! The responses that clients get after a leader crashes or is cut off.

use std::time::Duration;

use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use kafka_protocol::messages::{ElectLeadersRequest, FindCoordinatorRequest};
use tokio::time::sleep;
use waymark_harness::deterministic_libc;
use waymark_node_base::mutants;

use crate::own_cluster::OwnCluster;
use crate::requester::{Requester, batch, from_offset, text, topic_name};

const SEED: u64 = 1;
const FENCED_LEADER_EPOCH: i16 = 74;
const PREFERRED_LEADER_NOT_AVAILABLE: i16 = 80;
const ELECTION_NOT_NEEDED: i16 = 84;

#[test]
fn the_first_answer_after_a_leader_died_names_the_next_one_in_a_newer_epoch() {
    deterministic_libc::run(SEED, || {
        let mut own = OwnCluster::start(SEED);
        let (producer, (leader, epoch)) = own.ask(async |mut client| {
            client.create_topic("led", 1, &[]).await;
            let producer = client.new_producer().await;
            let stored = client.produce("led", 0, batch(producer, &["it"])).await;
            assert_eq!((stored.error_code, stored.base_offset), (0, 0));
            (producer, client.leader("led", 0).await)
        });
        own.hosts.crash(leader);
        let others: Vec<u32> = own.hosts.nodes().filter(|node| *node != leader).collect();
        for node in others {
            let told = own.ask(async move |mut client| client.described_by(node, "led").await);
            let partition = &told.partitions[0];
            assert_eq!(partition.error_code, 0, "node {node}: {told:?}");
            assert_ne!(partition.leader_id.0, i32::try_from(leader).unwrap(), "node {node}");
            assert!(partition.leader_epoch > epoch, "node {node}: {told:?}");
        }
        let again = own.ask(async move |mut client| {
            client.entry_node = leader % 3 + 1;
            client.produce("led", 0, batch(producer, &["it"])).await
        });
        assert_eq!((again.error_code, again.base_offset), (0, 0), "the next leader knows it");
        let codes = own.ask(async move |mut client| {
            client.entry_node = leader % 3 + 1;
            let (_, next_epoch) = client.leader("led", 0).await;
            let known = |epoch| from_offset(0, 0).with_current_leader_epoch(epoch);
            let old = client.fetch("led", known(epoch)).await.error_code;
            (old, client.fetch("led", known(next_epoch)).await.error_code)
        });
        assert_eq!(codes, (FENCED_LEADER_EPOCH, 0), "only the epoch of the next leader is taken");
    });
}

#[test]
fn a_coordinator_that_is_cut_off_does_not_name_itself() {
    deterministic_libc::run(SEED, || {
        let mut own = OwnCluster::start(SEED);
        let node = own.ask(async |mut client| {
            client.create_topic("billing", 1, &[]).await;
            client.coordinator("billing").await
        });
        own.hosts.cut_from_peers(node);
        own.hosts.run_for(Duration::from_secs(2)).unwrap();
        let mut names_itself = || {
            own.ask(async move |mut client| {
                let request =
                    FindCoordinatorRequest::default().with_coordinator_keys(vec![text("billing")]);
                let found = client.ask(node, request, 4).await.coordinators.remove(0);
                u32::try_from(found.node_id.0) == Ok(node)
            })
        };
        assert!(!names_itself(), "its members would stay with it until they are expelled");
        let _planted = mutants::plant("coordinates-without-quorum");
        assert!(names_itself());
    });
}

/// Looks a coordinator up as librdkafka's producer does, while all nodes restart. Returns whether
/// a connection has stayed open after a refusal, so that the producer may stop asking.
fn a_refused_lookup_keeps_its_connection() -> bool {
    let mut own = OwnCluster::start(SEED);
    own.ask(async |mut client| client.create_topic("billing", 1, &[]).await);
    own.hosts.power_loss(&[1, 2, 3]);
    own.hosts.restart(&[1, 2, 3]);
    own.ask(async |client| {
        let request = FindCoordinatorRequest::default().with_key(text("billing"));
        loop {
            let mut connection = client.connect(1).await;
            if connection.call(&request, 2).await.is_ok_and(|found| found.error_code == 0) {
                return false;
            }
            sleep(Duration::from_millis(10)).await;
            if connection.call(&request, 2).await.is_ok() {
                return true;
            }
        }
    })
}

#[test]
fn librdkafka_gets_a_coordinator_or_loses_its_connection() {
    deterministic_libc::run(SEED, || assert!(!a_refused_lookup_keeps_its_connection()));
    deterministic_libc::run(SEED, || {
        let _planted = mutants::plant("lookup-skips-the-election");
        assert!(a_refused_lookup_keeps_its_connection());
    });
}

#[test]
fn a_lookup_of_librdkafka_waits_for_the_election_that_newer_versions_are_told_of() {
    deterministic_libc::run(SEED, || {
        let mut own = OwnCluster::start(SEED);
        own.ask(async |mut client| client.create_topic("billing", 1, &[]).await);
        own.hosts.power_loss(&[1, 2, 3]);
        own.hosts.restart(&[1, 2, 3]);
        own.ask(async |client| {
            let request = FindCoordinatorRequest::default().with_key(text("billing"));
            loop {
                let mut connection = client.connect(1).await;
                let Ok(at_once) = connection.call(&request, 3).await else { continue };
                assert_ne!(at_once.error_code, 0, "no lookup has waited for the election");
                if connection.call(&request, 2).await.is_ok_and(|found| found.error_code == 0) {
                    return;
                }
            }
        });
    });
}

#[test]
fn a_node_that_came_back_leads_again_once_an_operator_asks_for_it() {
    deterministic_libc::run(SEED, || {
        let mut own = OwnCluster::start(SEED);
        let leader = own.ask(async |mut client| {
            client.create_topic("led", 1, &[]).await;
            assert_eq!(elect_leader(&mut client, 1, "led").await, ELECTION_NOT_NEEDED);
            let (leader, _) = client.leader("led", 0).await;
            let first = client.described("led").await.partitions[0].replica_nodes[0];
            assert_eq!(first.0, i32::try_from(leader).unwrap(), "the preferred leader is first");
            leader
        });
        own.hosts.crash(leader);
        own.ask(async move |mut client| {
            client.entry_node = leader % 3 + 1;
            assert_ne!(client.leader("led", 0).await.0, leader);
            let unavailable = elect_leader(&mut client, leader % 3 + 1, "led").await;
            assert_eq!(unavailable, PREFERRED_LEADER_NOT_AVAILABLE);
        });
        own.hosts.restart(&[leader]);
        own.ask(async move |mut client| {
            // One of the other two nodes leads, and the other must forward the request to it.
            let others = [leader % 3 + 1, (leader + 1) % 3 + 1];
            client.entry_node = others[0];
            let (next, _) = client.leader("led", 0).await;
            let follower = others.into_iter().find(|node| *node != next).unwrap();
            let elected = loop {
                match elect_leader(&mut client, follower, "led").await {
                    PREFERRED_LEADER_NOT_AVAILABLE => sleep(Duration::from_millis(50)).await,
                    code => break code,
                }
            };
            assert_eq!(elected, 0);
            assert_eq!(client.leader("led", 0).await.0, leader);
        });
    });
}

/// Requests a preferred leader election for a topic's only partition, and returns the error code.
async fn elect_leader(client: &mut Requester, node: u32, topic: &str) -> i16 {
    let partition =
        TopicPartitions::default().with_topic(topic_name(topic)).with_partitions(vec![0]);
    let request = ElectLeadersRequest::default()
        .with_timeout_ms(5_000)
        .with_topic_partitions(Some(vec![partition]));
    let answer = client.ask(node, request, 2).await;
    answer.replica_election_results[0].partition_result[0].error_code
}
