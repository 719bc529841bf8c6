//! Fetches from a follower in the reader's rack (S30).

use std::time::Duration;

use kafka_protocol::messages::DeleteRecordsRequest;
use kafka_protocol::messages::delete_records_request::{
    DeleteRecordsPartition, DeleteRecordsTopic,
};
use kafka_protocol::messages::fetch_response::PartitionData;
use tokio::time::sleep;
use waymark_harness::deterministic_libc;
use waymark_harness::sim_cluster::SimCluster;
use waymark_node_base::mutants;

use crate::own_cluster::OwnCluster;
use crate::requester::{NOT_LEADER, Requester, fetch, from_offset, text, topic_name};

const SEED: u64 = 1;
const TOPIC: &str = "near";
const OUT_OF_RANGE: i16 = 1;
/// Longer than any election timeout, and than the time for which a failed lease stands.
const SETTLING: Duration = Duration::from_secs(5);

/// Runs a test on a partition with one record. It gets the leader and a follower.
fn in_three_racks(test: impl FnOnce(OwnCluster, u32, u32) + Send + 'static) {
    deterministic_libc::run(SEED, || {
        let mut own = OwnCluster::of(SimCluster::new(3, SEED).with_racks(), SEED);
        let leader = own.ask(async |mut client| {
            client.create_topic(TOPIC, 1, &[("retention.ms", "-1")]).await;
            client.write(TOPIC, 0, "first").await;
            sleep(SETTLING).await;
            client.leader(TOPIC, 0).await.0
        });
        test(own, leader, leader % 3 + 1);
    });
}

/// Fetches from `node` as a reader in the rack of `near`, and waits for records.
async fn read(client: &mut Requester, node: u32, near: u32, offset: i64) -> PartitionData {
    let request = fetch(TOPIC, vec![from_offset(0, offset)])
        .with_rack_id(text(&format!("rack-{near}")))
        .with_max_wait_ms(10_000);
    client.ask(node, request, 12).await.responses.remove(0).partitions.remove(0)
}

/// Returns the error code, the preferred replica, and whether there are records.
fn outcome(data: PartitionData) -> (i16, Option<u32>, bool) {
    let preferred = u32::try_from(data.preferred_read_replica.0).ok();
    (data.error_code, preferred, data.records.is_some_and(|it| !it.is_empty()))
}

const SERVED: (i16, Option<u32>, bool) = (0, None, true);
const REFUSED: (i16, Option<u32>, bool) = (NOT_LEADER, None, false);

fn sent_to(node: u32) -> (i16, Option<u32>, bool) {
    (0, Some(node), false)
}

#[test]
fn a_leader_sends_a_reader_to_its_rack_and_serves_it_if_it_returns() {
    in_three_racks(|mut own, leader, follower| {
        own.ask(async move |mut client| {
            let client = &mut client;
            assert_eq!(outcome(read(client, leader, leader, 0).await), SERVED);
            assert_eq!(outcome(read(client, leader, 9, 0).await), SERVED, "no node is there");
            assert_eq!(
                outcome(read(client, leader, follower, 0).await),
                (0, Some(follower), false)
            );
            let near = read(client, follower, follower, 0).await;
            assert_eq!(near, read(client, leader, follower, 0).await);
            assert_eq!(outcome(near), SERVED);
        });
    });
}

#[test]
fn a_follower_names_the_leader_to_a_reader_of_another_rack_and_refuses_it_if_it_stays() {
    in_three_racks(|mut own, leader, follower| {
        own.ask(async move |mut client| {
            assert_eq!(outcome(read(&mut client, follower, leader, 0).await), sent_to(leader));
            assert_eq!(outcome(read(&mut client, follower, leader, 0).await), REFUSED);
            sleep(SETTLING).await;
            assert_eq!(outcome(read(&mut client, follower, leader, 0).await), sent_to(leader));
        });
    });
}

#[test]
fn a_follower_sends_no_reader_to_a_leader_that_has_just_fallen_silent() {
    in_three_racks(|mut own, leader, follower| {
        own.ask(async move |mut client| read(&mut client, follower, follower, 0).await);
        own.hosts.cut_from_peers(leader);
        let waiting =
            own.ask(async move |mut client| read(&mut client, follower, follower, 1).await);
        assert_ne!(outcome(waiting), sent_to(leader));
        own.hosts.run_for(SETTLING).unwrap();
        let left = own.ask(async move |mut client| read(&mut client, leader, leader, 1).await);
        assert!(outcome(left).1.is_some_and(|node| node != leader), "its own readers move on");
    });
}

#[test]
fn a_follower_keeps_a_reader_that_is_ahead_until_the_next_record() {
    in_three_racks(|mut own, _, follower| {
        own.ask(async move |mut client| {
            let mut writer = client.another();
            read(&mut client, follower, follower, 0).await;
            let end = writer.write(TOPIC, 0, "second").await + 1;
            let (data, _) = futures::join!(read(&mut client, follower, follower, end), async {
                sleep(SETTLING).await;
                writer.write(TOPIC, 0, "third").await
            });
            assert_eq!(outcome(data), SERVED);
        });
    });
}

#[test]
fn only_the_leader_says_that_an_offset_is_out_of_range() {
    in_three_racks(|mut own, leader, follower| {
        own.ask(async move |mut client| {
            let topic = DeleteRecordsTopic::default()
                .with_name(topic_name(TOPIC))
                .with_partitions(vec![DeleteRecordsPartition::default().with_offset(1)]);
            client.ask(leader, DeleteRecordsRequest::default().with_topics(vec![topic]), 2).await;
        });
        let mut codes = |node| {
            [0, 2].map(|offset| {
                own.ask(async move |mut client| {
                    sleep(SETTLING).await;
                    outcome(read(&mut client, node, follower, offset).await)
                })
            })
        };
        assert_eq!(codes(leader), [(OUT_OF_RANGE, None, false); 2]);
        assert_eq!(codes(follower), [sent_to(leader); 2]);
        let _planted = mutants::plant("follower-out-of-range");
        assert_eq!(codes(follower), [(OUT_OF_RANGE, None, false); 2]);
    });
}

#[test]
fn a_follower_that_is_cut_off_has_no_readers_until_it_returns() {
    in_three_racks(|mut own, leader, follower| {
        let ask = |own: &mut OwnCluster, node, offset| {
            outcome(
                own.ask(async move |mut client| read(&mut client, node, follower, offset).await),
            )
        };
        assert_eq!(ask(&mut own, follower, 0), SERVED);
        own.hosts.cut_from_peers(follower);
        assert_eq!(ask(&mut own, follower, 1).0, NOT_LEADER, "a waiting reader is sent away");
        own.hosts.run_for(SETTLING).unwrap();
        assert_eq!(ask(&mut own, follower, 0), sent_to(leader));
        assert_eq!(ask(&mut own, leader, 0), SERVED);
        let planted = mutants::plant("follower-serves-without-leader");
        assert_eq!(ask(&mut own, follower, 1), (0, None, false), "the reader would wait for ever");
        drop(planted);
        own.hosts.heal(follower);
        own.hosts.run_for(4 * SETTLING).unwrap();
        assert_eq!(ask(&mut own, leader, 0).1, Some(follower));
        assert_eq!(ask(&mut own, follower, 0), SERVED);
    });
}

#[test]
fn a_refused_fetch_carries_the_address_and_the_rack_of_the_leader() {
    in_three_racks(|mut own, leader, follower| {
        let answer = own.ask(async move |mut client| {
            let mut request = fetch("", vec![from_offset(0, 0)]);
            request.topics[0].topic_id = client.described(TOPIC).await.topic_id;
            client.ask(follower, request, 16).await
        });
        let named = answer.node_endpoints.iter().map(|it| (it.node_id.0.unsigned_abs(), it.port));
        assert_eq!(named.collect::<Vec<_>>(), [(leader, 9092)]);
        assert_eq!(answer.node_endpoints[0].rack, Some(text(&format!("rack-{leader}"))));
    });
}
