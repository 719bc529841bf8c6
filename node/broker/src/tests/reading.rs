//! Tests of which records a read returns.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, sleep, timeout};
use waymark_node_base::mutants;
use waymark_proto::batch::{Compression, PlainRecord, encode};
use waymark_proto::failure::{FailureCode, RetryClass};

use super::fixture::{BrokerFixture, NOON, PATIENCE, at, batch, from, to};
use crate::admin::{OffsetAdmin as _, OffsetSpec};
use crate::logs::RecordLogs as _;

const MINUTE: i64 = 60_000;

/// Whether a reader at the high watermark is shown a batch that no disk has.
async fn is_shown_what_is_not_committed() -> bool {
    let fixture = BrokerFixture::start().await;
    fixture.append(to(0, batch(3, None))).await.expect("appended");
    fixture.disk.stall(true);
    let _sent = fixture.broker.append(to(0, batch(1, None))).expect("taken");
    sleep(Duration::from_millis(1)).await;
    let _queued = fixture.broker.append(to(0, batch(1, None))).expect("taken");
    let read = fixture.read(from(0, 3)).await.expect("the end is in range");
    let all = fixture.read(from(0, 0)).await.expect("committed");
    assert_eq!((read.marks.high_watermark, all.marks.high_watermark), (3, 3));
    read.next_offset > 3 || !read.bytes.is_empty() || all.next_offset > 3
}

#[tokio::test(start_paused = true)]
async fn nothing_above_the_high_watermark_is_shown() {
    assert!(!is_shown_what_is_not_committed().await);
}

#[tokio::test(start_paused = true)]
async fn the_stalled_disk_catches_a_read_above_the_watermark() {
    let _planted = mutants::plant("read-above-watermark");
    assert!(is_shown_what_is_not_committed().await);
}

#[tokio::test(start_paused = true)]
async fn what_is_read_is_what_was_sent_but_for_its_place() {
    let fixture = BrokerFixture::start().await;
    let sent = batch(3, None);
    fixture.append(to(0, sent.clone())).await.expect("appended");
    fixture.append(to(0, sent.clone())).await.expect("appended");
    let read = fixture.read(from(0, 4)).await.expect("inside the second batch");
    let bytes = read.bytes.join();
    assert_eq!(bytes[..8], 3_i64.to_be_bytes(), "the batch that holds the offset is whole");
    assert_eq!(bytes[8..12], sent[8..12]);
    assert_eq!(bytes[16..], sent[16..]);
    assert_eq!((bytes.len(), read.next_offset), (sent.len(), 6));
    let limited = super::super::logs::ReadAt { max_bytes: 1, ..from(0, 0) };
    assert_eq!(fixture.read(limited).await.expect("one batch").next_offset, 3);
}

#[tokio::test(start_paused = true)]
async fn outside_of_the_log_the_legal_range_is_told() {
    let fixture = BrokerFixture::start().await;
    fixture.append(to(0, batch(5, None))).await.expect("appended");
    let deleted = fixture.broker.delete_records(at(0), Some(2), Instant::now() + PATIENCE).await;
    assert_eq!(deleted, Ok(2));
    for offset in [0, 1, 6] {
        let failure = fixture.read(from(0, offset)).await.expect_err("out of range");
        assert_eq!(failure.code, FailureCode::OffsetOutOfRange, "offset {offset}");
        assert_eq!((failure.log_start_offset, failure.high_watermark), (Some(2), Some(5)));
    }
    assert!(fixture.read(from(0, 2)).await.is_ok_and(|read| read.next_offset == 5));
    assert_eq!(fixture.read(from(0, 5)).await.expect("the end").bytes.join(), Bytes::new());
    let beyond = fixture.broker.delete_records(at(0), Some(9), Instant::now() + PATIENCE).await;
    let failure = beyond.expect_err("beyond the end");
    assert_eq!((failure.log_start_offset, failure.high_watermark), (Some(2), Some(5)));
}

#[tokio::test(start_paused = true)]
async fn ends_are_found_by_name_and_by_time() {
    let fixture = BrokerFixture::start().await;
    fixture.append(to(0, batch(4, None))).await.expect("appended");
    let find = async |offset_spec| {
        let found = fixture
            .broker
            .find_offset(at(0), offset_spec, crate::logs::Isolation::Committed, None)
            .await;
        found.expect("found").offset
    };
    assert_eq!(find(OffsetSpec::Earliest).await, Some(0));
    assert_eq!(find(OffsetSpec::Latest).await, Some(4));
    assert_eq!(find(OffsetSpec::AtTime(0)).await, Some(0));
    assert_eq!(find(OffsetSpec::AtTime(i64::MAX)).await, None);
    assert_eq!(find(OffsetSpec::MaxTimestamp).await, Some(0));
}

/// Appends three batches of two records with unordered timestamps and deletes the first three
/// records.
async fn after_a_deletion() -> BrokerFixture {
    let fixture = BrokerFixture::start().await;
    for batch in [[0, 1], [7, 2], [4, 6]] {
        let records = batch.map(|minute| PlainRecord {
            value: Some(Bytes::from_static(b"v")),
            timestamp_ms: NOON + minute * MINUTE,
            ..PlainRecord::default()
        });
        let batch = encode(&records, Compression::None, None).expect("a good batch");
        fixture.append(to(0, batch)).await.expect("appended");
    }
    let deleted = fixture.broker.delete_records(at(0), Some(3), Instant::now() + PATIENCE).await;
    assert_eq!(deleted, Ok(3));
    fixture
}

#[tokio::test(start_paused = true)]
async fn the_largest_timestamp_is_found_among_the_records_that_remain() {
    let fixture = after_a_deletion().await;
    let found = fixture
        .broker
        .find_offset(at(0), OffsetSpec::MaxTimestamp, crate::logs::Isolation::Committed, None)
        .await;
    assert_eq!(found.expect("found").offset, Some(5));
}

/// Returns the offsets found for the given minutes after noon.
async fn found_after_a_deletion(minutes: &[i64]) -> Vec<Option<i64>> {
    let fixture = after_a_deletion().await;
    let mut found = Vec::new();
    for minute in minutes {
        let time = OffsetSpec::AtTime(NOON + minute * MINUTE);
        found.push(
            fixture
                .broker
                .find_offset(at(0), time, crate::logs::Isolation::Committed, None)
                .await
                .expect("told")
                .offset,
        );
    }
    found
}

#[tokio::test(start_paused = true)]
async fn a_time_before_the_log_s_start_stands_at_the_first_record_that_is_there() {
    let found = found_after_a_deletion(&[-90, 0, 2, 3, 5, 7]).await;
    assert_eq!(found, [Some(3), Some(3), Some(3), Some(4), Some(5), None]);
}

/// Returns the retry class of a read that fails on the disk, and whether a later retry succeeds.
async fn read_from_a_blind_disk() -> (RetryClass, bool) {
    let fixture = BrokerFixture::start().await;
    fixture.append(to(0, batch(3, None))).await.expect("appended");
    // Wait until the batch can be read only from its segment file.
    sleep(Duration::from_secs(1)).await;
    fixture.disk.fail_reads(true);
    let failure = fixture.read(from(0, 0)).await.expect_err("it cannot be read");
    fixture.disk.fail_reads(false);
    (failure.code.retry(), fixture.read(from(0, 0)).await.is_ok_and(|read| read.next_offset == 3))
}

#[tokio::test(start_paused = true)]
async fn what_the_disk_cannot_read_now_is_asked_for_again() {
    assert_eq!(read_from_a_blind_disk().await, (RetryClass::Reroute, true));
}

/// Whether a node starts whose disk cannot be read for the first seconds.
async fn starts_on_a_disk_that_wakes_up() -> bool {
    let fixture = BrokerFixture::start().await;
    fixture.append(to(0, batch(3, None))).await.expect("appended");
    let (disk, down) = (Arc::clone(&fixture.disk), fixture.stop().await);
    disk.fail_reads(true);
    let notifier = async {
        sleep(Duration::from_secs(3)).await;
        disk.fail_reads(false);
    };
    let (fixture, ()) = tokio::join!(down.start(), notifier);
    let read = async {
        while fixture.read(from(0, 0)).await.is_err() {
            sleep(Duration::from_millis(100)).await;
        }
    };
    timeout(PATIENCE, read).await.is_ok()
}

#[tokio::test(start_paused = true)]
async fn a_replica_waits_for_a_disk_that_cannot_be_read_yet() {
    assert!(starts_on_a_disk_that_wakes_up().await);
}
