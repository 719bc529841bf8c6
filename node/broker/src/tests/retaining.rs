//! Tests of retention by age, and of lookups by time, in a log whose batches have no timestamps.

use std::time::Duration;

use tokio::time::sleep;
use waymark_node_config::BrokerSection;
use waymark_proto::batch::header::{field, seal};

use super::fixture::{BrokerFixture, NOON, at, limits_with, settings, timed, to};
use crate::admin::{OffsetAdmin as _, OffsetSpec};
use crate::logs::RecordLogs as _;

const NO_TIME: i64 = -1;
const A_MINUTE_MS: i64 = 60_000;
/// Longer than the retention interval.
const PAST_A_CHECK: Duration = Duration::from_secs(61);

#[tokio::test(start_paused = true)]
#[ignore = "slow; tests/cluster.sh runs it"]
async fn records_without_a_time_are_as_old_as_their_append() {
    let limits =
        limits_with(BrokerSection { retention_interval: Duration::from_secs(60), ..settings() });
    let fixture =
        BrokerFixture::with(limits, &[("retention.ms", "600000"), ("segment.bytes", "65536")])
            .await;
    let start = || fixture.broker.marks(at(0)).expect("led here").log_start;
    for minute in 0..4 {
        fixture.clock.set(NOON + minute * A_MINUTE_MS);
        for _ in 0..2 {
            fixture.append(to(0, timed(1, 30_000, NO_TIME, None))).await.expect("appended");
        }
    }
    sleep(PAST_A_CHECK).await;
    assert_eq!(start(), 0, "acknowledged a moment ago");
    fixture.clock.set(NOON + 11 * A_MINUTE_MS + 1);
    sleep(PAST_A_CHECK).await;
    assert_eq!(start(), 4, "what was appended in the first two minutes is ten minutes old");
    fixture.clock.set(NOON + 12 * A_MINUTE_MS + 1);
    sleep(PAST_A_CHECK).await;
    assert_eq!(start(), 6, "and a minute later that of the third");
}

/// Appends a record of noon in a batch whose header has no time, and looks it up by its time.
async fn found_by_its_own_time() -> Option<i64> {
    let fixture = BrokerFixture::start().await;
    let mut batch = timed(1, 1, NOON, None).to_vec();
    batch[field::MAX_TIMESTAMP].copy_from_slice(&NO_TIME.to_be_bytes());
    seal(&mut batch);
    fixture.append(to(0, batch.into())).await.expect("appended");
    let found = fixture
        .broker
        .find_offset(at(0), OffsetSpec::AtTime(NOON), crate::logs::Isolation::Committed, None)
        .await;
    found.expect("led here").offset
}

#[tokio::test(start_paused = true)]
async fn the_time_of_a_record_counts_where_its_header_has_none() {
    assert_eq!(found_by_its_own_time().await, Some(0));
}
