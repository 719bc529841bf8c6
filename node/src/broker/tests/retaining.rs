//! Tests of retention by age, of a log whose batches have no timestamps.

use std::time::Duration;

use tokio::time::sleep;

use super::fixture::{BrokerFixture, NOON, at, limits, timed, to};
use crate::broker::BrokerOptions;
use crate::broker::logs::RecordLogs as _;

const NO_TIME: i64 = -1;
const A_MINUTE_MS: i64 = 60_000;
/// Longer than the retention interval.
const PAST_A_CHECK: Duration = Duration::from_secs(61);

#[tokio::test(start_paused = true)]
async fn records_without_a_time_are_as_old_as_their_append() {
    let limits = BrokerOptions { retention_interval: Duration::from_secs(60), ..limits() };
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
