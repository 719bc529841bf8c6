//! How a fetch divides its limits among partitions, and when it stops waiting for its minimum.

use super::*;

const VERSION: i16 = 12;
const LONG_WAIT_MS: i32 = 30_000;

/// Returns a fetch of these partitions, each from its offset and with the same limit.
fn fetch_of(offsets: &[(i32, i64)], partition_max_bytes: i32) -> FetchRequest {
    let partitions = offsets.iter().map(|(partition, offset)| {
        FetchPartition::default()
            .with_partition(*partition)
            .with_fetch_offset(*offset)
            .with_partition_max_bytes(partition_max_bytes)
    });
    let topic = FetchTopic::default().with_topic(orders()).with_partitions(partitions.collect());
    fetch(0, LONG_WAIT_MS).with_topics(vec![topic])
}

/// Returns the partitions that have records, each with their size.
fn sizes(response: &<FetchRequest as Request>::Response) -> Vec<(i32, usize)> {
    let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    let size = |data: &PartitionData| data.records.as_ref().map_or(0, Bytes::len);
    partitions.map(|data| (data.partition_index, size(data))).filter(|it| it.1 > 0).collect()
}

/// Returns a client of a node whose partitions have so many batches of 600 bytes.
fn with_batches(counts: &[usize]) -> Client {
    let partitions: Vec<i32> = (0..).take(counts.len()).collect();
    let client = Client::of_node_leading(&partitions);
    for (partition, count) in partitions.into_iter().zip(counts) {
        (0..*count).for_each(|_| client.fake.put(partition, &vec![0; 600].into()));
    }
    client
}

#[tokio::test(start_paused = true)]
async fn a_consumer_that_is_behind_does_not_wait_for_idle_partitions() {
    let mut client = with_batches(&[0, 3]);
    let by_partition = fetch_of(&[(0, 0), (1, 0)], 1_000);
    let by_response = fetch_of(&[(0, 0), (1, 0)], 1 << 20).with_max_bytes(1_000);
    for request in [by_partition, by_response] {
        let began = Instant::now();
        assert_eq!(sizes(&client.call(request.with_min_bytes(1_000), VERSION).await), [(1, 600)]);
        assert_eq!(began.elapsed(), Duration::ZERO);
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_first_batch_of_a_response_exceeds_its_limit() {
    let mut client = with_batches(&[1; 20]);
    let all: Vec<_> = (0..20).map(|partition| (partition, 0)).collect();
    for (max_bytes, batches) in [(100, 1), (1_000, 1), (1_200, 2)] {
        let before = client.fake.reads();
        let request = fetch_of(&all, 1 << 20).with_max_bytes(max_bytes);
        assert_eq!(sizes(&client.call(request, VERSION).await).len(), batches, "{max_bytes}");
        assert!(client.fake.reads() - before <= batches + 1, "a full response ends the reading");
    }
}

#[tokio::test(start_paused = true)]
async fn the_partitions_of_a_session_take_turns_if_a_response_has_room_for_only_one() {
    let mut client = with_batches(&[5, 5, 5]);
    let (mut changed, mut session, mut served) = (vec![(0, 0), (1, 0), (2, 0)], 0, Vec::new());
    for epoch in 0..6 {
        let request = fetch_of(&changed, 1 << 20).with_max_bytes(1_000);
        let request = request.with_session_id(session).with_session_epoch(epoch);
        let response = client.call(request, VERSION).await;
        let [(partition, _)] = sizes(&response)[..] else { panic!("{response:?}") };
        served.push(partition);
        let batches = served.iter().filter(|earlier| **earlier == partition).count();
        changed = vec![(partition, i64::try_from(batches).expect("a few"))];
        session = response.session_id;
    }
    assert_eq!(served, [0, 1, 2, 0, 1, 2]);
}

#[tokio::test(start_paused = true)]
async fn a_waiting_fetch_keeps_to_the_limit_of_a_partition_that_grows() {
    let mut client = with_batches(&[1, 0]);
    client.send(&fetch_of(&[(0, 0), (1, 0)], 1_500).with_min_bytes(5_000), VERSION).await;
    let began = Instant::now();
    for _ in 0..2 {
        sleep(Duration::from_millis(100)).await;
        client.fake.put(0, &vec![0; 600].into());
    }
    assert_eq!(sizes(&client.answer::<FetchRequest>(VERSION).await), [(0, 1_200)]);
    assert_eq!(began.elapsed(), Duration::from_millis(200));
}
