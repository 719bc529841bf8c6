//! Produces records at a steady rate while members join and leave, and awaits every
//! acknowledgement. Runs until it is stopped.

use std::time::Duration;

use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::{MissedTickBehavior, interval};
use waymark_client::{Client, ProducerRecord};

use super::super::super::CommandFailure;
use super::super::input::TOPIC;
use super::super::produce::producer;

const CLOSE_WITHIN: Duration = Duration::from_secs(10);
/// Interval between bursts of records, for a rate of 500 per second.
const PORTION: Duration = Duration::from_millis(10);
const RECORDS: u64 = 5;
const KEYS: u64 = 50;

/// A running producer task.
#[derive(Debug)]
pub(super) struct Flow {
    sending: JoinHandle<Result<u64, CommandFailure>>,
    stop: oneshot::Sender<()>,
}

impl Flow {
    pub(super) fn start(client: Client) -> Self {
        let (stop, stopped) = oneshot::channel();
        Self { sending: tokio::spawn(send(client, stopped)), stop }
    }

    /// Stops the producer and returns the number of records sent, all of them acknowledged.
    pub(super) async fn stop(self) -> Result<u64, CommandFailure> {
        // The task may have failed already; the next line returns its error.
        let _ = self.stop.send(());
        self.sending.await.map_err(|error| CommandFailure::because("produce", error))?
    }
}

async fn send(client: Client, mut stopped: oneshot::Receiver<()>) -> Result<u64, CommandFailure> {
    let failed = |error| CommandFailure::because("produce", error);
    let producer = producer(&client).await?;
    let mut ticks = interval(PORTION);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut sent = Vec::new();
    let mut number = 0;
    loop {
        tokio::select! {
            _ = ticks.tick() => {}
            _ = &mut stopped => break,
        }
        for _ in 0..RECORDS {
            let key = format!("key{}", number % KEYS);
            let record = ProducerRecord::new(TOPIC).key(key).value(format!("shared{number}"));
            sent.push(producer.send(record).await.map_err(failed)?);
            number += 1;
        }
    }
    for acknowledgement in sent {
        acknowledgement.await.map_err(failed)?;
    }
    producer.close(CLOSE_WITHIN).await.map_err(failed)?;
    Ok(number)
}
