//! Messages about a node's bucket: its report, a probe of it, and the wait for uploads. Never calls
//! the bucket itself.

use tokio::time::Instant;
use waymark_proto::ids::{NodeId, TopicPartition};
use waymark_proto::peer;
use waymark_proto::peer::probe_bucket_response::Fault;

use super::wire::{self, Malformed};
use super::{Network, PeerError};

/// What a node knows of its bucket.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BucketReport {
    /// Its setting `bucket.url`.
    pub url: String,
    /// Whether it has lately read its cluster's claim there.
    pub has_claim: bool,
    /// Whether its disk is so full that all sealed segments should leave it.
    pub is_disk_filling: bool,
    /// What stops its use of the bucket.
    pub error: Option<String>,
    /// Some offloaded records that it cannot read.
    pub damage: Option<String>,
    /// The end of its last sweep, Unix ms.
    pub last_sweep_ms: Option<i64>,
    /// The bytes that are due for the bucket, in the partitions that it leads.
    pub backlog_bytes: u64,
}

/// The kinds of requests that a probe tries, in their order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BucketStep {
    /// Creates an object.
    Write = 0,
    /// Reads it whole.
    Read = 1,
    /// Reads a part of it.
    ReadRange = 2,
    /// Creates an object only if there is none.
    ConditionalWrite = 3,
    /// Lists its folder.
    List = 4,
    /// Deletes it.
    Delete = 5,
}

/// A step of a probe that has failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BucketFault {
    /// The step.
    pub step: BucketStep,
    /// The cause and the cure.
    pub message: String,
}

/// The outcome of a probe on a node that has a bucket.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BucketProbe {
    /// What the node knew before.
    pub report: BucketReport,
    /// Empty if all steps have passed.
    pub faults: Vec<BucketFault>,
}

impl Network {
    /// Waits until no earlier upload, pass or listing of a partition runs on a peer.
    ///
    /// # Errors
    /// When it does not answer in time.
    pub async fn await_uploads(
        &self,
        node: NodeId,
        at: TopicPartition,
        deadline: Instant,
    ) -> Result<(), PeerError> {
        let left = deadline.saturating_duration_since(Instant::now());
        let at = Some(wire::partition_to(at));
        let request = peer::AwaitUploadsRequest { at, timeout_ms: wire::millis(left) };
        let link = self.links.get(node)?;
        let answer = link.call(left, request, |mut client, request| async move {
            client.await_uploads(request).await
        });
        answer.await.map(drop)
    }

    /// Has a peer try its bucket. Returns `None` if it has none.
    ///
    /// # Errors
    /// When it does not answer in time.
    pub async fn probe_bucket(
        &self,
        node: NodeId,
        deadline: Instant,
    ) -> Result<Option<BucketProbe>, PeerError> {
        let left = deadline.saturating_duration_since(Instant::now());
        // The peer needs time to say which step hangs.
        let request = peer::ProbeBucketRequest { timeout_ms: wire::millis(left * 3 / 4) };
        let link = self.links.get(node)?;
        let answer = link.call(left, request, |mut client, request| async move {
            client.probe_bucket(request).await
        });
        probe_from(answer.await?).map_err(PeerError::malformed(node))
    }
}

pub(super) fn report_to(report: BucketReport) -> peer::BucketReport {
    let BucketReport {
        url,
        has_claim,
        is_disk_filling,
        error,
        damage,
        last_sweep_ms,
        backlog_bytes,
    } = report;
    peer::BucketReport {
        url,
        has_claim,
        is_disk_filling,
        error,
        damage,
        last_sweep_ms,
        backlog_bytes,
    }
}

pub(super) fn report_from(report: peer::BucketReport) -> BucketReport {
    let peer::BucketReport {
        url,
        has_claim,
        is_disk_filling,
        error,
        damage,
        last_sweep_ms,
        backlog_bytes,
    } = report;
    BucketReport { url, has_claim, is_disk_filling, error, damage, last_sweep_ms, backlog_bytes }
}

pub(super) fn probe_to(probe: Option<BucketProbe>) -> peer::ProbeBucketResponse {
    let fault = |BucketFault { step, message }| Fault { step: step as u32, message };
    let response = |BucketProbe { report, faults }| peer::ProbeBucketResponse {
        report: Some(report_to(report)),
        faults: faults.into_iter().map(fault).collect(),
    };
    probe.map(response).unwrap_or_default()
}

pub(super) fn probe_from(
    response: peer::ProbeBucketResponse,
) -> Result<Option<BucketProbe>, Malformed> {
    use BucketStep::{ConditionalWrite, Delete, List, Read, ReadRange, Write};
    let fault = |Fault { step, message }| {
        let steps = [Write, Read, ReadRange, ConditionalWrite, List, Delete];
        let step = steps.into_iter().find(|known| *known as u32 == step);
        Ok(BucketFault { step: step.ok_or(Malformed("a step of a probe"))?, message })
    };
    let faults = response.faults.into_iter().map(fault).collect::<Result<_, Malformed>>()?;
    Ok(response.report.map(|report| BucketProbe { report: report_from(report), faults }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_probe_of_a_bucket_reads_back_as_it_was_told() {
        let fault = |step| BucketFault { step, message: "denied".to_owned() };
        let report = BucketReport { url: "s3://a".to_owned(), ..BucketReport::default() };
        let faults = vec![fault(BucketStep::Write), fault(BucketStep::Delete)];
        for probe in [None, Some(BucketProbe::default()), Some(BucketProbe { report, faults })] {
            assert_eq!(probe_from(probe_to(probe.clone())), Ok(probe));
        }
    }
}
