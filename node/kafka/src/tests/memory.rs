//! The memory that clients of Kafka's protocol may take, and what others notice of them.

use futures::FutureExt;
use kafka_protocol::messages::DescribeGroupsRequest;
use tokio::task::coop::unconstrained;

use super::*;

const MIB: usize = 1 << 20;
/// The time in which the node closes the slow connections that others wait for.
const ONE_ROUND: Duration = Duration::from_millis(2_500);

fn metadata(names: usize) -> MetadataRequest {
    let topic = MetadataRequestTopic::default().with_name(Some(orders()));
    MetadataRequest::default().with_topics(Some(vec![topic; names]))
}

/// Opens connections that each announce a Metadata request of 1 MiB, and never finish it.
async fn stalled_senders(client: &Client, count: usize) -> Vec<Client> {
    let mut all = Vec::new();
    for _ in 0..count {
        let mut stalled = client.another(64);
        stalled.announce::<MetadataRequest>(1 << 20).await;
        all.push(stalled);
    }
    all
}

async fn senders_that_are_read() -> usize {
    let mut read = 0;
    for stalled in &mut stalled_senders(&Client::of_node_leading(&[0]), 100).await {
        let sent = timeout(Duration::from_millis(1), stalled.stream.write_all(&[0; 256])).await;
        read += usize::from(sent.is_ok());
    }
    read
}

#[tokio::test(start_paused = true)]
async fn requests_are_read_only_while_there_is_memory() {
    assert_eq!(senders_that_are_read().await, 32);
}

async fn is_served_behind_stalled_senders() -> bool {
    let mut client = Client::of_node_leading(&[0]);
    let _stalled = stalled_senders(&client, 500).await;
    assert!(timeout(Duration::from_millis(1), client.call(metadata(1), 1)).await.is_ok());
    timeout(ONE_ROUND, client.call(metadata(10_000), 1)).await.is_ok()
}

#[tokio::test(start_paused = true)]
async fn a_request_waits_one_round_behind_stalled_ones() {
    assert!(is_served_behind_stalled_senders().await);
}

/// Opens connections that each send `request` and read no response.
async fn stalled_readers(client: &Client, count: usize, request: &FetchRequest) -> Vec<Client> {
    let mut all = Vec::new();
    for _ in 0..count {
        let mut stalled = client.another(256);
        stalled.send(request, 11).await;
        sleep(Duration::from_millis(1)).await;
        all.push(stalled);
    }
    all
}

async fn readers_that_get_records() -> usize {
    let client = Client::of_node_leading(&[0]);
    client.fake.put(0, &vec![0; MIB].into());
    let mut stalled = stalled_readers(&client, 300, &fetch(0, 0)).await;
    let first_bytes = stalled.iter_mut().map(|reader| unconstrained(reader.stream.read_u8()));
    first_bytes.filter_map(FutureExt::now_or_never).count()
}

#[tokio::test(start_paused = true)]
async fn unread_responses_stay_within_their_memory() {
    assert_eq!(readers_that_get_records().await, 159);
}

#[tokio::test(start_paused = true)]
async fn a_reader_gets_small_batches_at_once_and_large_ones_in_one_round_beside_stalled_readers() {
    let mut client = Client::of_node_leading(&[0]);
    client.fake.put(0, &vec![0; MIB].into());
    client.fake.put(0, &vec![0; 20_000].into());
    let _stalled = stalled_readers(&client, 500, &fetch(0, 0)).await;
    for (offset, bytes, within) in [(1, 20_000, Duration::from_millis(1)), (0, MIB, ONE_ROUND)] {
        let read = timeout(within, client.fetched(fetch(offset, 0), 11)).await.expect("in time");
        assert!(read.records.expect("records").len() >= bytes);
    }
}

#[tokio::test(start_paused = true)]
async fn a_long_poll_gives_up_its_records_when_others_wait_and_keeps_its_connection() {
    let client = Client::of_node_leading(&[0]);
    client.fake.put(0, &vec![0; MIB].into());
    let (mut patient, request) =
        (client.another(2 * MIB), fetch(0, 50_000).with_min_bytes(1 << 30));
    patient.send(&request, 11).await;
    assert!(timeout(Duration::from_secs(5), patient.stream.read_u8()).await.is_err());
    let _others = stalled_readers(&client, 200, &request).await;
    let answer =
        timeout(ONE_ROUND, patient.answer::<FetchRequest>(11)).await.expect("an early end");
    assert_eq!(answer.responses[0].partitions[0].records.as_ref().map(Bytes::len), Some(MIB));
    sleep(2 * ONE_ROUND).await;
    patient.call(metadata(1), 1).await;
}

#[tokio::test(start_paused = true)]
async fn producers_that_wait_for_a_slow_disk_keep_their_connections_and_delay_no_other_request() {
    let mut client = Client::of_node_leading(&[0]);
    client.fake.delay_appends(&[10_000; 40]);
    let mut batch = vec![0; 3 * MIB / 2];
    batch[field::MAGIC] = BATCH[field::MAGIC];
    batch[field::LENGTH].fill(0x7f);
    let mut producers = Vec::new();
    for _ in 0..50 {
        let (mut producer, request) = (client.another(MIB), produce(-1, &batch));
        producers.push(tokio::spawn(async move { producer.produced(request, 9).await.error_code }));
        sleep(Duration::from_millis(1)).await;
    }
    assert!(timeout(Duration::from_millis(1), client.call(metadata(10_000), 1)).await.is_ok());
    for producer in producers {
        assert_eq!(producer.await.expect("an answer"), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn a_request_with_too_many_entries_closes_its_connection() {
    let mut client = Client::of_node_leading(&[0]);
    let groups = vec![GroupId::default(); 300_000];
    client.send(&DescribeGroupsRequest::default().with_groups(groups), 0).await;
    assert_eq!(client.next().await, None);
}

async fn descriptions_of_a_repeated_group() -> usize {
    let groups = vec![GroupId(StrBytes::from_static_str("billing")); 1_000];
    let request = DescribeGroupsRequest::default().with_groups(groups);
    Client::of_node_leading(&[0]).call(request, 0).await.groups.len()
}

#[tokio::test(start_paused = true)]
async fn only_a_hundred_repeats_of_a_group_are_answered() {
    assert_eq!(descriptions_of_a_repeated_group().await, 101);
}

#[tokio::test(start_paused = true)]
async fn metadata_answers_an_id_once_whatever_names_come_with_it() {
    let named = |number: u32| {
        MetadataRequestTopic::default()
            .with_topic_id(Uuid::from_bytes(at(0).topic.0))
            .with_name(Some(TopicName(StrBytes::from_string(number.to_string()))))
    };
    let request = MetadataRequest::default().with_topics(Some((0..9).map(named).collect()));
    let topics = Client::of_node_leading(&[0]).call(request, 12).await.topics;
    assert_eq!(topics.iter().map(|topic| topic.partitions.len()).collect::<Vec<_>>(), [3]);
}
