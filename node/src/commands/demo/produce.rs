//! Produces at a steady rate while a leader is killed, and measures the outage. Never kills a node.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior, interval};
use waymark_client::{Client, Compression, Producer, ProducerConfig, RecordReceipt};

use super::super::CommandFailure;
use super::input::{DemoRecords, FIRST};
use super::tally::{DemoTally, RecordPosition};

/// Interval between bursts of records.
const PORTION: Duration = Duration::from_millis(5);
/// Sending takes about this long, so that the kill falls into the middle of it.
const DURATION: Duration = Duration::from_secs(4);
/// Maximum number of unacknowledged records, so that a file of any size can be sent.
const IN_FLIGHT: usize = 50_000;

/// Acknowledgement times by partition.
#[derive(Debug, Default)]
pub(super) struct AckTimes {
    beats: BTreeMap<i32, Vec<Instant>>,
}

impl AckTimes {
    fn beat(&mut self, partition: i32) {
        self.beats.entry(partition).or_default().push(Instant::now());
    }

    /// The longest time without an acknowledgement around or after `since`, in any of the
    /// partitions.
    pub(super) fn longest_pause(&self, partitions: &[i32], since: Instant) -> Duration {
        let of = |partition: &i32| {
            let beats = self.beats.get(partition).map_or(&[][..], Vec::as_slice);
            let pauses = beats.windows(2).filter(|pair| pair[1] > since);
            pauses.map(|pair| pair[1] - pair[0]).max().unwrap_or_default()
        };
        partitions.iter().map(of).max().unwrap_or_default()
    }
}

/// Creates a producer with a typical linger of a few milliseconds.
pub(super) async fn producer(client: &Client) -> Result<Producer, CommandFailure> {
    let config = ProducerConfig::default()
        .linger(Duration::from_millis(5))
        .compression(Compression::Lz4)
        .delivery_timeout(Duration::from_secs(60));
    client.producer(config).await.map_err(|error| CommandFailure::because("producer", error))
}

pub(super) fn record_position(receipt: &RecordReceipt) -> Option<RecordPosition> {
    receipt.offset.map(|offset| RecordPosition { partition: receipt.at.partition, offset })
}

/// Sends all records after the first round and counts acknowledgements in `acknowledged`.
pub(super) async fn send_rest(
    producer: &Producer,
    input: &DemoRecords,
    tally: &mut DemoTally,
    acknowledged: &watch::Sender<usize>,
) -> Result<AckTimes, CommandFailure> {
    let mut ack_times = AckTimes::default();
    let mut waiting = FuturesUnordered::new();
    let mut indexes = FIRST..input.len();
    let portions = DURATION.as_millis() / PORTION.as_millis();
    let portion = (indexes.len() / usize::try_from(portions).unwrap_or(1)).max(1);
    let mut ticks = interval(PORTION);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while !indexes.is_empty() || !waiting.is_empty() {
        tokio::select! {
            Some((index, partition, verdict)) = waiting.next(), if !waiting.is_empty() => {
                match verdict {
                    Ok(receipt) => {
                        tally.acknowledge(index, record_position(&receipt));
                        ack_times.beat(partition);
                        acknowledged.send_modify(|count| *count += 1);
                    }
                    Err(error) => {
                        let error: waymark_client::Error = error;
                        tracing::warn!(index, %error, "a record was not acknowledged");
                        tally.refuse();
                    }
                }
            }
            _ = ticks.tick(), if !indexes.is_empty() && waiting.len() < IN_FLIGHT => {
                for index in indexes.by_ref().take(portion) {
                    let sent = producer.send(input.record(index)).await;
                    let sent = sent.map_err(|error| CommandFailure::because("produce", error))?;
                    let partition = sent.topic_partition().partition;
                    waiting.push(async move { (index, partition, sent.await) });
                }
            }
        }
    }
    Ok(ack_times)
}
