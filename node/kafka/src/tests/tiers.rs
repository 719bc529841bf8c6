//! Lookups and fetches of records that must come from the bucket.

use kafka_protocol::messages::ListOffsetsRequest;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::protocol::Encodable as _;

use super::*;
use crate::error_codes::{REQUEST_TIMED_OUT, UNSUPPORTED_VERSION};

/// Returns the code and the offset of partitions 0 and 1 at a timestamp.
async fn offsets_at(client: &mut Client, timestamp: i64, version: i16) -> Vec<(i16, i64)> {
    let wanted = ListOffsetsPartition::default().with_timestamp(timestamp);
    let partitions = vec![wanted.clone(), wanted.with_partition_index(1)];
    let topic = ListOffsetsTopic::default().with_name(orders()).with_partitions(partitions);
    let request = ListOffsetsRequest::default().with_timeout_ms(2_000).with_topics(vec![topic]);
    let header = RequestHeader::default()
        .with_request_api_key(ListOffsetsRequest::KEY)
        .with_request_api_version(version);
    let (mut frame, layout) = (BytesMut::new(), version.min(10));
    encode_request_header_into_buffer(&mut frame, &header).expect("a header");
    request.encode(&mut frame, layout).expect("a request");
    client.send_frame(&frame).await;
    let answer = client.answer::<ListOffsetsRequest>(layout).await;
    answer.topics[0].partitions.iter().map(|found| (found.error_code, found.offset)).collect()
}

#[tokio::test(start_paused = true)]
async fn the_positions_of_the_bucket_are_known_from_their_versions_on() {
    let mut client = Client::of_node_leading(&[0, 1]);
    client.fake.put_many(0, 2, &Bytes::from_static(b"one record"));
    let unknown = (UNSUPPORTED_VERSION, -1);
    for (timestamp, version, found) in
        [(-5, 8, unknown), (-5, 9, (0, 1)), (-6, 10, unknown), (-6, 11, (0, 2)), (-7, 11, unknown)]
    {
        let offsets = offsets_at(&mut client, timestamp, version).await;
        assert_eq!(offsets[0], found, "{timestamp} in version {version}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_search_by_time_in_a_hanging_bucket_fails_alone_at_its_timeout() {
    let mut client = Client::of_node_leading(&[0, 1]);
    client.fake.offload(0);
    for (version, seconds) in [(10, 2), (9, 30)] {
        let begun = Instant::now();
        assert_eq!(offsets_at(&mut client, 5, version).await, [(REQUEST_TIMED_OUT, -1), (0, 0)]);
        assert_eq!(begun.elapsed(), Duration::from_secs(seconds));
    }
}

#[tokio::test(start_paused = true)]
async fn a_fetch_waits_for_the_bucket_without_reading_again() {
    let mut client = Client::of_node_leading(&[0]);
    client.fake.put(0, &Bytes::from_static(&BATCH));
    client.fake.offload(0);
    client.send(&fetch(0, 60_000), 12).await;
    sleep(Duration::from_secs(3)).await;
    assert_eq!(client.fake.reads(), 1);
    client.fake.download(0);
    let answer = client.answer::<FetchRequest>(12).await;
    let records = answer.responses[0].partitions[0].records.clone();
    assert_eq!(records.map(|bytes| bytes.len()), Some(BATCH.len()));
}
