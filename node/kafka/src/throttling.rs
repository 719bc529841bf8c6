//! Applies a client's quotas as Kafka does (KIP-219): a response reports the pause, and the
//! connection then pauses too, because some clients ignore the report.

use std::sync::atomic::Ordering::Relaxed;

use kafka_protocol::messages::ApiKey;
use tokio::io::AsyncRead;
use tokio::time::{Duration, Instant, timeout_at};
use waymark_node_broker::access::Rate;
use waymark_node_budget::Account;

use super::KafkaService;
use super::frames::{ConnectionError, FrameReader, ReadFrame};

/// A member that is throttled must still keep its partitions and commit its work.
const FREE: [ApiKey; 8] = [
    ApiKey::Heartbeat,
    ApiKey::ConsumerGroupHeartbeat,
    ApiKey::JoinGroup,
    ApiKey::SyncGroup,
    ApiKey::LeaveGroup,
    ApiKey::OffsetCommit,
    ApiKey::ShareGroupHeartbeat,
    ApiKey::ShareAcknowledge,
];
/// The longest pause that a fetch reports; the next one reports more. KafkaJS sends no heartbeat
/// while it pauses.
const LONGEST_FETCH_PAUSE: Duration = Duration::from_secs(1);
/// How long records wait if other connections have used the quota up. Only their response can tell
/// the client of a pause, and clients give a request 20 seconds or more.
const LONGEST_UNTOLD_PAUSE: Duration = Duration::from_secs(10);
/// With fewer bytes a second, or a longer pause, a socket's buffer takes many seconds to drain.
const LOW_QUOTA: u64 = 1 << 20;
const LONG_PAUSE: Duration = Duration::from_secs(1);

impl KafkaService {
    pub(super) fn charge_request(&self, key: ApiKey) {
        if !FREE.contains(&key) && !self.guard.charge(Rate::Requests, 1).is_zero() {
            self.connection.is_throttled.store(true, Relaxed);
        }
    }

    /// Charges the records of a request or a response, and returns its `throttle_time_ms`.
    pub(super) fn charge_bytes(&self, rate: Rate, bytes: usize) -> i32 {
        let mut pause = self.guard.charge(rate, bytes);
        if rate == Rate::Produce {
            let resume_at = Instant::now() + pause;
            *self.connection.records_resume_at.lock() = (!pause.is_zero()).then_some(resume_at);
        } else {
            pause = pause.min(LONGEST_FETCH_PAUSE);
        }
        if self.connection.is_throttled.load(Relaxed) {
            pause = pause.max(self.guard.pause(Rate::Requests));
        }
        i32::try_from(pause.as_millis()).unwrap_or(i32::MAX)
    }

    /// Returns whether the quota allows a fetch to have records before its wait ends.
    pub(super) async fn may_consume_by(&self, until: Instant) -> bool {
        timeout_at(until, self.guard.until_paid(Rate::Consume)).await.is_ok()
    }

    /// Reads the next request once the quotas allow it. No pause holds memory. Cancel safe.
    pub(super) async fn next_unthrottled(
        &self,
        account: &Account,
        frames: &mut FrameReader,
        stream: &mut (impl AsyncRead + Unpin),
    ) -> Result<Option<ReadFrame>, ConnectionError> {
        if self.connection.is_throttled.load(Relaxed) {
            self.guard.until_paid(Rate::Requests).await;
            self.connection.is_throttled.store(false, Relaxed);
        }
        if frames.announces_records(stream).await? {
            self.pause_records(account).await;
        }
        frames.next(stream).await
    }

    /// Waits for as long as the client was told, whatever its other connections have sent since.
    async fn pause_records(&self, account: &Account) {
        let Some(limit) = self.guard.rate_limit(Rate::Produce) else { return };
        // librdkafka sends on during a pause, and repeats the requests that wait in the socket for
        // a minute. A window that the socket has offered cannot be taken back, so this comes early.
        if limit < LOW_QUOTA || self.guard.pause(Rate::Produce) > LONG_PAUSE {
            account.narrow();
        }
        let untold = Instant::now() + LONGEST_UNTOLD_PAUSE;
        let resume_at = *self.connection.records_resume_at.lock().get_or_insert(untold);
        let _is_paid = timeout_at(resume_at, self.guard.until_paid(Rate::Produce)).await;
    }
}
