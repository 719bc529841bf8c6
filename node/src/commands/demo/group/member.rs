//! One consumer of the group, with its own connection and read task. The member either leaves
//! gracefully or is killed. Never counts records.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use waymark_client::{Client, ClientConfig, Consumer, ConsumerConfig, OffsetReset};

use super::super::super::CommandFailure;
use super::super::input::TOPIC;
use super::super::read::GROUP;
use super::delivery_checker::DeliveryChecker;

const POLL: Duration = Duration::from_millis(100);
const CLOSE_WITHIN: Duration = Duration::from_secs(10);
/// The shortest session timeout that the cluster accepts.
pub(super) const SESSION: Duration = Duration::from_secs(6);
/// Auto-commit interval, which bounds the redelivery after a kill.
const COMMIT_EVERY: Duration = Duration::from_secs(1);

pub(super) type SharedChecker = Arc<Mutex<DeliveryChecker>>;

/// A consumer and the task that reads with it.
#[derive(Debug)]
pub(super) struct DemoMember {
    pub(super) name: &'static str,
    consumer: Arc<Consumer>,
    reading: JoinHandle<Result<(), waymark_client::Error>>,
    stop: oneshot::Sender<()>,
}

impl DemoMember {
    pub(super) async fn join(
        addresses: Vec<String>,
        name: &'static str,
        checker: &SharedChecker,
    ) -> Result<Self, CommandFailure> {
        let failed = |error| CommandFailure::because(name, error);
        let client = ClientConfig::new(addresses).client_id(name);
        let client = Client::connect(client).await.map_err(failed)?;
        let config = ConsumerConfig::default()
            .group_id(GROUP)
            .auto_offset_reset(OffsetReset::Earliest)
            .auto_commit_interval(COMMIT_EVERY)
            .session_timeout(SESSION);
        let consumer = Arc::new(client.consumer(config).map_err(failed)?);
        consumer.subscribe([TOPIC]).await.map_err(failed)?;
        let (stop, stopped) = oneshot::channel();
        let reading = tokio::spawn(read(Arc::clone(&consumer), Arc::clone(checker), stopped));
        Ok(Self { name, consumer, reading, stop })
    }

    /// Leaves the group gracefully.
    pub(super) async fn leave(self) -> Result<(), CommandFailure> {
        let failed = |error| CommandFailure::because(self.name, error);
        // The task may have failed already; its error is returned below.
        let _ = self.stop.send(());
        let read = self.reading.await.map_err(|error| CommandFailure::because(self.name, error))?;
        read.map_err(failed)?;
        self.consumer.close(CLOSE_WITHIN).await.map_err(failed)
    }

    /// Simulates a crash: neither commits nor notifies the coordinator.
    pub(super) async fn kill(self) {
        self.reading.abort();
        // The cancellation error is expected.
        let _ = self.reading.await;
    }
}

/// Polls until stopped. Passes all delivered records to the checker before the next poll.
async fn read(
    consumer: Arc<Consumer>,
    checker: SharedChecker,
    mut stopped: oneshot::Receiver<()>,
) -> Result<(), waymark_client::Error> {
    loop {
        let records = tokio::select! {
            records = consumer.poll(POLL) => records?,
            _ = &mut stopped => return Ok(()),
        };
        let mut checker = checker.lock();
        for record in records {
            let fence = record.fencing_epoch.unwrap_or_default();
            checker.read(record.partition, record.offset, fence);
        }
    }
}
