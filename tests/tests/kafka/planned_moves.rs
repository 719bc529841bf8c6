//! Producers and consumers whose partition's leader hands over (S13), or whose partition moves to
//! another shard (S39).

use std::time::Duration;

use futures::future::join_all;
use kafka_protocol::messages::BrokerId;
use kafka_protocol::messages::produce_response::PartitionProduceResponse;
use tokio::time::sleep;
use waymark_harness::deterministic_libc;
use waymark_proto::v1::ChangeClusterRequest;
use waymark_proto::v1::node_service_client::NodeServiceClient;

use crate::own_cluster::OwnCluster;
use crate::reassignments::{TOPIC, reassign};
use crate::requester::{
    NOT_LEADER, Requester, Sequenced, WITHOUT_SEQUENCE, batch, fetch, from_offset, produce,
};

const SEED: u64 = 1;
const OUT_OF_ORDER: i16 = 45;

async fn send(client: &mut Requester, node: u32, by: Sequenced) -> PartitionProduceResponse {
    let mut answer = client.ask(node, produce(TOPIC, 0, batch(by, &["a"])), 10).await;
    answer.responses.remove(0).partition_responses.remove(0)
}

/// Writes until a refusal, and then at once to the node that it names. Returns that hint.
async fn write_across_move(mut client: Requester, old: u32, mut by: Sequenced) -> (i32, i32) {
    loop {
        let told = send(&mut client, old, by).await;
        if told.error_code != 0 {
            assert_eq!(told.error_code, NOT_LEADER);
            let hint = told.current_leader;
            let new = u32::try_from(hint.leader_id.0).expect("the refusal names a leader");
            assert_eq!(send(&mut client, new, by).await.error_code, 0);
            return (hint.leader_id.0, hint.leader_epoch);
        }
        by.sequence += i32::from(by.id != WITHOUT_SEQUENCE.id);
    }
}

/// Waits for records until a refusal, and returns its hint.
async fn read_until_refused(mut client: Requester, old: u32) -> (i32, i32) {
    let mut offset = 0;
    loop {
        let request = fetch(TOPIC, vec![from_offset(0, offset)]);
        let answer = client.ask(old, request.with_min_bytes(1).with_max_wait_ms(500), 12).await;
        let told = &answer.responses[0].partitions[0];
        if told.error_code != 0 {
            return (told.current_leader.leader_id.0, told.current_leader.leader_epoch);
        }
        offset = told.high_watermark;
    }
}

#[test]
fn refusals_name_the_new_leader_and_a_batch_that_overtakes_there_is_sent_again() {
    deterministic_libc::run(SEED, || {
        let mut own = OwnCluster::start(SEED);
        let cluster = own.cluster.clone();
        own.ask(async move |mut client| {
            client.create_topic(TOPIC, 1, &[]).await;
            sleep(Duration::from_secs(5)).await;
            let (old, epoch) = client.leader(TOPIC, 0).await;
            let producer = client.new_producer().await;
            assert_eq!(send(&mut client, old, producer).await.error_code, 0);

            let mut nodes = NodeServiceClient::new(cluster.caller_at(1).take_any().1);
            let drain = Some(old.cast_signed());
            let (drained, of_writer, of_reader) = futures::join!(
                nodes.change_cluster(ChangeClusterRequest { drain, ..Default::default() }),
                write_across_move(client.another(), old, WITHOUT_SEQUENCE),
                read_until_refused(client.another(), old),
            );
            drained.unwrap();
            let (new, _) = client.leader(TOPIC, 0).await;
            assert_eq!([of_writer, of_reader], [(new.cast_signed(), epoch + 1); 2]);

            let overtaking = [(2, NOT_LEADER), (2, NOT_LEADER), (1, 0), (2, 0)];
            let lasting_gap = [(4, NOT_LEADER), (4, OUT_OF_ORDER)];
            for (pause, batches) in [(0, &overtaking[..]), (10, &lasting_gap[..])] {
                sleep(Duration::from_secs(pause)).await;
                for &(sequence, code) in batches {
                    let told = send(&mut client, new, Sequenced { sequence, ..producer }).await;
                    assert_eq!(told.error_code, code, "sequence {sequence}");
                }
            }
        });
    });
}

/// Requests metadata until it has a newer epoch, and returns that leader and epoch.
async fn describe_until_moved(mut client: Requester, node: u32, epoch: i32) -> (i32, i32) {
    loop {
        let partition = client.described_by(node, TOPIC).await.partitions.remove(0);
        assert_eq!(partition.error_code, 0, "node {node} reports no leader");
        if partition.leader_epoch > epoch {
            return (partition.leader_id.0, partition.leader_epoch);
        }
    }
}

#[test]
fn clients_learn_the_new_leader_from_their_first_response_after_a_partition_has_moved() {
    // The old leader has a replica in the new shard only if that has two.
    for (seed, replicas) in (1..=3).flat_map(|seed| [(seed, 1), (seed, 2)]) {
        deterministic_libc::run(seed, move || {
            OwnCluster::start(seed).ask(async move |mut client| {
                client.create_topic(TOPIC, 1, &[]).await;
                sleep(Duration::from_secs(5)).await;
                let (old, epoch) = client.leader(TOPIC, 0).await;
                let producer = client.new_producer().await;
                let new = old % 3 + 1;
                let wanted = [new, old].map(|node| BrokerId(node.cast_signed()));
                let mut operator = client.another();
                let ((), of_writer, of_reader, described) = futures::join!(
                    reassign(&mut operator, &wanted[..replicas]),
                    write_across_move(client.another(), old, producer),
                    read_until_refused(client.another(), old),
                    join_all((1..=3).map(|node| describe_until_moved(
                        client.another(),
                        node,
                        epoch
                    ))),
                );
                let (_, new_epoch) = client.leader(TOPIC, 0).await;
                let expected = (new.cast_signed(), new_epoch);
                assert_eq!([of_writer, of_reader], [expected; 2], "seed {seed}");
                assert_eq!(described, [expected; 3], "seed {seed}");
            });
        });
    }
}

#[test]
fn a_batch_without_sequence_numbers_does_not_wait_for_a_partition_to_move() {
    deterministic_libc::run(SEED, || {
        OwnCluster::start(SEED).ask(async move |mut client| {
            client.create_topic(TOPIC, 1, &[]).await;
            sleep(Duration::from_secs(5)).await;
            let (leader, _) = client.leader(TOPIC, 0).await;
            let (old, wanted) =
                (BrokerId(leader.cast_signed()), [BrokerId((leader % 3 + 1).cast_signed())]);
            let mut operator = client.another();
            let until_refused = async {
                loop {
                    let told = send(&mut client, leader, WITHOUT_SEQUENCE).await;
                    if told.error_code != 0 {
                        return (told.error_code, told.current_leader);
                    }
                }
            };
            let ((), (code, hint)) =
                futures::join!(reassign(&mut operator, &wanted), until_refused);
            // A refusal that had waited for the switch would specify the new leader.
            assert_eq!((code, hint.leader_id, hint.leader_epoch), (NOT_LEADER, old, 0));
        });
    });
}
