//! Adapts the product's consumer as a group member. Returns records with their fencing epochs,
//! reports ownership changes from its rebalance listener, and adds no retries.

use std::fmt;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use waymark_client_core::{
    AutoCommit, CommitAfter, Consumer, ConsumerConfig, ConsumerRecord, OffsetAndMetadata,
    OffsetReset, OwnedPartition, RebalanceContext, RebalanceListener, Result, Subscription,
};

use super::TOPIC;
use super::client::{POLL, WaymarkClient};
use super::operator::GROUP;
use super::translation::{failed, number, read_failed, unsigned, value_of};
use crate::group::SESSION;
use crate::group::interfaces::{
    AssignmentChange, Committing, Delivery, GroupMember, Manner, OwnedOffset, OwnershipEvent,
};
use crate::group::terms::Terms;

/// Short, so that even a short run has many commits.
const COMMIT_INTERVAL: Duration = Duration::from_millis(100);
/// Records per poll. Small, so that rereading takes several polls with commits in between.
const AT_ONCE: usize = 10;
/// Timeout for the final commits and the leave request.
const FAREWELL: Duration = Duration::from_secs(10);

/// A member that joins on its first poll.
pub(super) struct SimMember {
    client: WaymarkClient,
    manner: Manner,
    terms: Terms,
    reported: OwnershipEvent,
    consumer: Option<Arc<Consumer>>,
}

impl fmt::Debug for SimMember {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Member").field("manner", &self.manner).finish_non_exhaustive()
    }
}

impl SimMember {
    pub(super) fn new(
        client: WaymarkClient,
        manner: Manner,
        terms: Terms,
        reported: OwnershipEvent,
    ) -> Self {
        Self { client, manner, terms, reported, consumer: None }
    }

    async fn consumer(&mut self) -> Result<Arc<Consumer>> {
        if let Some(consumer) = &self.consumer {
            return Ok(Arc::clone(consumer));
        }
        let mut config = ConsumerConfig::default()
            .group_id(GROUP)
            .auto_offset_reset(OffsetReset::Earliest)
            .session_timeout(SESSION)
            .max_poll_interval(self.terms.longest_work)
            .drain_timeout(self.terms.longest_drain)
            .enable_auto_commit(match self.manner {
                Manner::ByTime => AutoCommit::Interval,
                Manner::AfterEach => AutoCommit::After(CommitAfter::Each),
                Manner::Waiting | Manner::WithoutWaiting => AutoCommit::Disabled,
            })
            .auto_commit_interval(COMMIT_INTERVAL)
            .max_poll_records(AT_ONCE);
        (config.instance_id, config.assignor) =
            (self.terms.instance_id.clone(), self.terms.assignor);
        let consumer = Arc::new(self.client.client().await?.consumer(config)?);
        let listener = Listener(Arc::clone(&self.reported));
        consumer.subscribe_with(Subscription::topics([TOPIC]), listener).await?;
        Ok(Arc::clone(self.consumer.insert(consumer)))
    }
}

fn fence(epoch: Option<i64>) -> u64 {
    epoch.map_or(0, unsigned)
}

#[async_trait]
impl GroupMember for SimMember {
    async fn poll(&mut self) -> io::Result<Vec<Delivery>> {
        let consumer = self.consumer().await.map_err(failed)?;
        let records = consumer.poll(POLL).await.map_err(read_failed)?;
        let delivery = |record: &ConsumerRecord| Delivery {
            partition: u32::try_from(record.partition).unwrap_or(u32::MAX),
            offset: unsigned(record.offset),
            value: value_of(record),
            fence: fence(record.fencing_epoch),
        };
        Ok(records.iter().map(delivery).collect())
    }

    fn id(&self) -> Option<String> {
        let known = self.consumer.as_ref()?.group_metadata()?;
        known.generation.is_some().then(|| known.member_id.to_string())
    }

    fn commit(&mut self, locations: Vec<OwnedOffset>) -> Committing {
        let consumer = self.consumer.clone();
        let offsets = locations.into_iter().map(|location| {
            let position = OffsetAndMetadata {
                offset: i64::try_from(location.offset).unwrap_or(i64::MAX),
                fencing_epoch: i64::try_from(location.fence).ok(),
                ..OffsetAndMetadata::default()
            };
            ((TOPIC, number(location.partition)), position)
        });
        let offsets: Vec<_> = offsets.collect();
        Box::pin(async move {
            let Some(consumer) = consumer else { return false };
            consumer.commit_offsets(offsets).await.is_ok()
        })
    }

    async fn leave(&mut self) {
        if let Some(consumer) = self.consumer.take()
            && let Err(error) = consumer.close(FAREWELL).await
        {
            tracing::debug!(%error, "left without a goodbye");
        }
    }
}

struct Listener(OwnershipEvent);

impl Listener {
    fn report(&self, change: AssignmentChange, partitions: &[OwnedPartition]) {
        for owned in partitions {
            let partition = u32::try_from(owned.at.partition).unwrap_or(u32::MAX);
            (self.0)(change, partition, unsigned(owned.fencing_epoch));
        }
    }
}

#[async_trait]
impl RebalanceListener for Listener {
    async fn assigned(&self, _: &RebalanceContext, partitions: &[OwnedPartition]) {
        self.report(AssignmentChange::Owned, partitions);
    }

    async fn revoked(&self, _: &RebalanceContext, partitions: &[OwnedPartition]) {
        self.report(AssignmentChange::GivenUp, partitions);
    }

    async fn lost(&self, _: &RebalanceContext, partitions: &[OwnedPartition]) {
        self.report(AssignmentChange::Lost, partitions);
    }
}
