//! Reads of records that must come from the bucket, and the bucket service.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use tonic::Request;
use waymark_proto::batch::{Compression, PlainRecord, encode};
use waymark_proto::v1;
use waymark_proto::v1::bucket_service_client::BucketServiceClient;
use waymark_proto::v1::fetch_service_client::FetchServiceClient;
use waymark_proto::v1::offset_service_client::OffsetServiceClient;
use waymark_proto::v1::record_service_client::RecordServiceClient;

use super::code_of;
use super::fetching::{Stream, add, fetch, polling, position, reading};
use super::network::{Served, TestNetwork};

const DOWNLOAD: Duration = Duration::from_secs(2);

/// A node whose partition 0 has one offloaded record, and whose partition 1 is empty.
fn cold_node() -> Served {
    let node = TestNetwork::default().serve(1, &[0, 1]);
    let batch = encode(&[PlainRecord::default()], Compression::None, None).expect("a batch");
    node.fake.put(0, &batch);
    node.fake.offload(0);
    node
}

fn download_later(node: &Served) {
    let node = node.clone();
    tokio::spawn(async move {
        sleep(DOWNLOAD).await;
        node.fake.download(0);
    });
}

fn orders() -> Option<v1::TopicRef> {
    Some(v1::TopicRef { name: "orders".to_owned(), ..Default::default() })
}

fn within_five_seconds<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(Duration::from_secs(5));
    request
}

#[tokio::test(start_paused = true)]
async fn a_fetch_of_offloaded_records_alone_waits_for_the_bucket_or_fails() {
    let node = cold_node();
    let request = v1::FetchRequest { max_wait_ms: Some(0), ..polling(vec![position(0, 0)]) };
    let mut client = FetchServiceClient::new(node.channel.clone());
    let late = client.fetch(within_five_seconds(request.clone())).await.expect("an answer");
    let failure = late.into_inner().data.remove(0).failure.expect("no empty answer");
    assert!(failure.code() == v1::FailureCode::Overloaded && failure.message.contains("bucket"));
    let begun = Instant::now();
    download_later(&node);
    assert_eq!(fetch(&node, request).await[0].next_offset, Some(1));
    assert_eq!((begun.elapsed(), node.fake.reads()), (DOWNLOAD, 3));
}

#[tokio::test(start_paused = true)]
async fn a_position_that_waits_for_the_bucket_has_not_caught_up_and_delays_no_other() {
    let (node, begun) = (cold_node(), Instant::now());
    let data = fetch(&node, polling(vec![position(0, 0), position(1, 0)])).await;
    assert_eq!(begun.elapsed(), Duration::from_millis(500));
    assert_eq!((data[0].next_offset, data[0].caught_up, data[1].caught_up), (Some(0), false, true));
}

#[tokio::test(start_paused = true)]
async fn a_cursor_parks_until_the_bucket_has_delivered() {
    let node = cold_node();
    let mut stream = Stream::open(&node, reading(vec![add(1, 0, 0)], 10_000)).await;
    assert!(!stream.frame().await.data[0].caught_up);
    let begun = Instant::now();
    download_later(&node);
    let data = stream.frame().await.data.remove(0);
    assert_eq!((data.next_offset, data.caught_up), (Some(1), true));
    assert_eq!((begun.elapsed(), node.fake.reads()), (DOWNLOAD, 2));
}

#[tokio::test(start_paused = true)]
async fn plain_records_are_read_from_the_bucket_and_never_look_like_the_end() {
    let node = cold_node();
    let (topic, partition, offset) = (orders(), Some(0), Some(0));
    let read = v1::ReadRequest { topic: topic.clone(), partition, offset, ..Default::default() };
    let mut client = RecordServiceClient::new(node.channel.clone());
    let late = client.read(within_five_seconds(read.clone())).await.expect_err("no empty answer");
    assert_eq!(code_of(&late), Some(v1::FailureCode::Overloaded.into()));
    let tail = client.tail(v1::TailRequest { topic, partition, offset }).await;
    let mut tail = tail.expect("a stream").into_inner();
    let mut next = async || tail.message().await.expect("a good stream").expect("a message");
    assert_eq!(next().await.next_offset, Some(0));
    download_later(&node);
    assert_eq!(client.read(read).await.expect("an answer").into_inner().records.len(), 1);
    assert_eq!(next().await.records.len(), 1);
    assert!(node.fake.reads() <= 7, "{} reads", node.fake.reads());
}

#[tokio::test(start_paused = true)]
async fn a_search_by_time_in_a_hanging_bucket_fails_alone() {
    let node = cold_node();
    let query = |partition| v1::OffsetQuery {
        topic: orders(),
        partition: Some(partition),
        spec: v1::OffsetSpec::AtTime.into(),
        time_ms: Some(1),
        ..Default::default()
    };
    let request = within_five_seconds(v1::ListOffsetsRequest { queries: vec![query(0), query(1)] });
    let answer = OffsetServiceClient::new(node.channel.clone()).list_offsets(request).await;
    let answers = answer.expect("an answer").into_inner().answers;
    assert_eq!(
        answers[0].failure.as_ref().map(v1::Failure::code),
        Some(v1::FailureCode::Overloaded)
    );
    assert_eq!(answers[1].offset, Some(0));
}

#[tokio::test(start_paused = true)]
async fn a_check_of_the_bucket_has_each_nodes_faults_and_the_backups() {
    let mut client = BucketServiceClient::new(cold_node().channel);
    let check =
        client.check_bucket(v1::CheckBucketRequest {}).await.expect("an answer").into_inner();
    let (own, silent) = (&check.nodes[0], &check.nodes[1]);
    assert_eq!((&*own.url, own.faults[0].step()), ("s3://fake", v1::BucketStep::Delete));
    assert_eq!((silent.node_id, &*silent.unchecked), (9, "it is silent"));
    assert_eq!((check.claim_number, check.backups[0].locked), (7, true));
}
