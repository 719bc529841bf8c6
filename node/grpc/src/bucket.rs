//! The bucket service: the tiers of a topic, and checking and claiming the bucket.

use bytes::Bytes;
use tonic::{Request, Response, Status};
use waymark_macros::async_impl;
use waymark_node_broker::admin::{
    BackupVerdict, BucketBackup, BucketFault, BucketProbe, BucketStep, PartitionStatus,
};
use waymark_proto::ids::NodeId;
use waymark_proto::v1;
use waymark_proto::v1::bucket_service_server::BucketService;

use super::Api;
use super::call::CallContext;

fn signed(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

fn tiers(status: PartitionStatus) -> Option<v1::PartitionTiers> {
    status.tiers.map(|tiers| v1::PartitionTiers {
        partition: status.at.partition.0,
        local_start_offset: tiers.local_start,
        local_bytes: signed(tiers.local_bytes),
        offloaded_bytes: signed(tiers.offloaded_bytes),
        due_at_ms: tiers.due_at_ms,
        due_after_bytes: tiers.due_after_bytes.map(signed),
    })
}

fn fault(BucketFault { step, message }: BucketFault) -> v1::BucketFault {
    let step = match step {
        BucketStep::Write => v1::BucketStep::Write,
        BucketStep::Read => v1::BucketStep::Read,
        BucketStep::ReadRange => v1::BucketStep::ReadRange,
        BucketStep::ConditionalWrite => v1::BucketStep::ConditionalWrite,
        BucketStep::List => v1::BucketStep::List,
        BucketStep::Delete => v1::BucketStep::Delete,
    };
    v1::BucketFault { step: step.into(), message }
}

fn node((node, probe): (NodeId, Result<BucketProbe, String>)) -> v1::NodeBucket {
    let node_id = i32::try_from(node.0).unwrap_or(i32::MAX);
    match probe {
        Ok(BucketProbe { report, faults }) => v1::NodeBucket {
            node_id,
            unchecked: String::new(),
            url: report.url,
            faults: faults.into_iter().map(fault).collect(),
            has_claim: report.has_claim,
            error: report.error.or(report.damage).unwrap_or_default(),
            last_sweep_ms: report.last_sweep_ms,
            backlog_bytes: signed(report.backlog_bytes),
        },
        Err(unchecked) => v1::NodeBucket { node_id, unchecked, ..Default::default() },
    }
}

fn backup(BucketBackup { name, is_locked, time_ms, verdict }: BucketBackup) -> v1::BucketBackup {
    let unchecked = v1::BucketBackup { name, locked: is_locked, time_ms, ..Default::default() };
    match verdict {
        BackupVerdict::Restorable => {
            v1::BucketBackup { checked: true, restorable: true, ..unchecked }
        }
        BackupVerdict::Incomplete(problem) => {
            v1::BucketBackup { checked: true, problem, ..unchecked }
        }
        BackupVerdict::Unknown(problem) => v1::BucketBackup { problem, ..unchecked },
    }
}

#[async_impl]
impl BucketService for Api {
    async fn describe_tiers(
        &self,
        request: Request<v1::DescribeTiersRequest>,
    ) -> Result<Response<v1::DescribeTiersResponse>, Status> {
        let (call, request) = CallContext::split(request);
        let topic = self.named(request.topic.as_ref()).await.map_err(self.refused(&call))?;
        let mut answer = v1::DescribeTiersResponse::default();
        if topic.is_tiered() {
            let statuses = self.admin().statuses(&[topic.id], call.deadline).await;
            answer.partitions = statuses.into_values().filter_map(tiers).collect();
        }
        Ok(Response::new(answer))
    }

    async fn check_bucket(
        &self,
        request: Request<v1::CheckBucketRequest>,
    ) -> Result<Response<v1::CheckBucketResponse>, Status> {
        let call = CallContext::of(&request);
        // The answer must still say which node or step hangs.
        let check = self.admin().check_bucket(call.deadline - call.remaining() / 8).await;
        let check = check.map_err(self.refused(&call))?;
        let cluster = *self.parts.cluster.borrow();
        Ok(Response::new(v1::CheckBucketResponse {
            cluster_id: cluster.map(|id| Bytes::copy_from_slice(&id.0)).unwrap_or_default(),
            claim_number: signed(check.claim_number),
            nodes: check.nodes.into_iter().map(node).collect(),
            backups_error: check.backups.as_ref().err().cloned().unwrap_or_default(),
            backups: check.backups.into_iter().flatten().map(backup).collect(),
            old_versions: Some(check.old_versions.unwrap_or_default()),
            ..Default::default()
        }))
    }

    async fn claim_bucket(
        &self,
        request: Request<v1::ClaimBucketRequest>,
    ) -> Result<Response<v1::ClaimBucketResponse>, Status> {
        let call = CallContext::of(&request);
        self.admin().force_claim(call.deadline).await.map_err(self.refused(&call))?;
        Ok(Response::new(v1::ClaimBucketResponse::default()))
    }
}
