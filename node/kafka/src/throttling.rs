//! Applies a client's quotas as Kafka does (KIP-219): a response reports the pause, and the
//! connection then pauses too, because some clients ignore the report.

use std::sync::atomic::Ordering::Relaxed;

use kafka_protocol::messages::ApiKey;
use tokio::io::AsyncRead;
use waymark_node_broker::access::Rate;

use super::KafkaService;
use super::frames::{ConnectionError, FrameReader, ReadFrame};

/// A member that is throttled must still keep its partitions and commit its work.
const FREE: [ApiKey; 6] = [
    ApiKey::Heartbeat,
    ApiKey::ConsumerGroupHeartbeat,
    ApiKey::JoinGroup,
    ApiKey::SyncGroup,
    ApiKey::LeaveGroup,
    ApiKey::OffsetCommit,
];

impl KafkaService {
    pub(super) fn charge_request(&self, key: ApiKey) {
        if !FREE.contains(&key) && !self.guard.charge(Rate::Requests, 1).is_zero() {
            self.connection.is_throttled.store(true, Relaxed);
        }
    }

    /// Charges the records of a request or a response, and returns its `throttle_time_ms`.
    pub(super) fn charge_bytes(&self, rate: Rate, bytes: usize) -> i32 {
        let (is_throttled, mut pause) =
            (&self.connection.is_throttled, self.guard.charge(rate, bytes));
        if is_throttled.load(Relaxed) {
            pause = pause.max(self.guard.pause(Rate::Requests));
        }
        // A fetch waits in its handler, where it holds no memory either.
        is_throttled.fetch_or(rate == Rate::Produce && !pause.is_zero(), Relaxed);
        i32::try_from(pause.as_millis()).unwrap_or(i32::MAX)
    }

    /// Reads the next request once the quotas allow it. No pause holds memory. Cancel safe.
    pub(super) async fn next_unthrottled(
        &self,
        frames: &mut FrameReader,
        stream: &mut (impl AsyncRead + Unpin),
    ) -> Result<Option<ReadFrame>, ConnectionError> {
        if self.connection.is_throttled.load(Relaxed) {
            self.guard.until_paid(Rate::Requests).await;
            self.guard.until_paid(Rate::Produce).await;
            self.connection.is_throttled.store(false, Relaxed);
        }
        // Other connections of the same client may have used the quota up.
        if frames.announces_records(stream).await? {
            self.guard.until_paid(Rate::Produce).await;
        }
        frames.next(stream).await
    }
}
