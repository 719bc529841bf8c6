//! Verifies and repairs the offloaded records of a partition.

use std::ops::Range;
use std::time::Duration;

use tonic::transport::Channel;
use waymark_macros::{boxed, boxed_body};
use waymark_proto::v1 as wire;
use wire::bundle_service_client::BundleServiceClient;

use super::Admin;
use crate::connections::NodeLink;
use crate::error::Result;
use crate::record::TopicPartition;
use crate::rpc::topic_ref;

/// The longest time that a node gives a call. A repair downloads and uploads a whole bundle.
const REPAIR_TIME: Duration = Duration::from_secs(300);

/// What is wrong with the offloaded records of a partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct OffloadedDamage {
    /// The offsets that cannot be read, in their order.
    pub unreadable: Vec<Range<i64>>,
    /// Why objects may be missing that the partition's leader has not looked for yet.
    pub doubt: Option<String>,
}

fn service(link: &NodeLink) -> BundleServiceClient<Channel> {
    BundleServiceClient::new(link.channel.clone())
        .max_decoding_message_size(waymark_proto::transport::MAX_MESSAGE)
}

/// Appends ranges, and joins those that meet.
fn append(ranges: &mut Vec<Range<i64>>, more: Vec<wire::UnreadableOffsets>) {
    for wire::UnreadableOffsets { base_offset, next_offset } in more {
        match ranges.last_mut() {
            Some(last) if last.end >= base_offset => last.end = next_offset,
            _ => ranges.push(base_offset..next_offset),
        }
    }
}

impl Admin {
    /// Returns the damage that a partition's leader knows of. Reads nothing from the bucket.
    ///
    /// # Errors
    /// When the partition does not exist, or its leader does not answer in time.
    #[boxed_body]
    pub async fn describe_offloaded_damage(&self, at: &TopicPartition) -> Result<OffloadedDamage> {
        let answer = self.verify_bundles(at, None).await?;
        let mut unreadable = Vec::new();
        append(&mut unreadable, answer.damaged);
        Ok(OffloadedDamage { unreadable, doubt: Some(answer.doubt).filter(|why| !why.is_empty()) })
    }

    /// Has a partition's leader read all of its offloaded records. Reports the bytes of each step.
    ///
    /// # Errors
    /// When the partition does not exist, the bucket fails, or the leader does not answer in time.
    pub async fn verify_offloaded(
        &self,
        at: &TopicPartition,
        progress: impl Fn(u64),
    ) -> Result<OffloadedDamage> {
        let mut damage = OffloadedDamage::default();
        let mut next_offset = Some(0);
        while next_offset.is_some() {
            let answer = self.verify_bundles(at, next_offset).await?;
            progress(answer.read_bytes.unsigned_abs());
            append(&mut damage.unreadable, answer.damaged);
            next_offset = answer.next_offset;
        }
        Ok(damage)
    }

    #[boxed]
    async fn verify_bundles(
        &self,
        at: &TopicPartition,
        read_from_offset: Option<i64>,
    ) -> Result<wire::VerifyBundlesResponse> {
        let answer = self.call("verifying offloaded records", |link, timeout| async move {
            let request = wire::VerifyBundlesRequest {
                topic: Some(topic_ref(&at.topic)),
                partition: Some(at.partition),
                read_from_offset,
            };
            link.answer(service(&link).verify_bundles(link.call(request, timeout)).await)
        });
        answer.await
    }

    /// Finds the records of a partition's damaged bundles that the bucket no longer has. With
    /// `accept_loss`, writes each bundle again without them, and readers skip their offsets. After
    /// each bundle, reports all lost offsets so far.
    ///
    /// # Errors
    /// As [`Self::verify_offloaded`]. The bundles that were reported before stay repaired.
    pub async fn repair_offloaded(
        &self,
        at: &TopicPartition,
        accept_loss: bool,
        mut report: impl FnMut(&[Range<i64>]),
    ) -> Result<()> {
        let mut lost = Vec::new();
        let mut from_offset = 0;
        loop {
            let answer = self.repair_bundle(at, from_offset, accept_loss).await?;
            let Some(next_offset) = answer.next_offset else { return Ok(()) };
            append(&mut lost, answer.lost);
            report(&lost);
            from_offset = next_offset;
        }
    }

    #[boxed]
    async fn repair_bundle(
        &self,
        at: &TopicPartition,
        from_offset: i64,
        accept_loss: bool,
    ) -> Result<wire::RepairBundleResponse> {
        let attempt = |link: NodeLink, timeout| async move {
            let request = wire::RepairBundleRequest {
                topic: Some(topic_ref(&at.topic)),
                partition: Some(at.partition),
                from_offset,
                accept_loss,
            };
            link.answer(service(&link).repair_bundle(link.call(request, timeout)).await)
        };
        self.client.slow_call("repairing a bundle", REPAIR_TIME, attempt).await
    }
}
