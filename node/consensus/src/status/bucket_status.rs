//! Reports the state of this node's bucket. The broker claims, uploads and sweeps, so it publishes
//! the state here.

use tokio::time::{Instant, timeout_at};
use waymark_macros::boxed;
use waymark_node_storage::bucket::names;
use waymark_proto::ids::{NodeId, TopicPartition};

use super::bucket_probe;
use crate::network::{BucketProbe, BucketReport, Note, PeerError};
use crate::node::context::{Consensus, NodeContext};

impl Consensus {
    /// Replaces what this node reports of its bucket, and the problems that it has with it.
    pub fn set_bucket_report(&self, report: Option<BucketReport>, problems: Vec<Note>) {
        *self.context.diagnostics.bucket_report.lock() = report;
        *self.context.diagnostics.bucket_problems.lock() = problems;
    }

    /// Returns what this node reports of its bucket.
    #[must_use]
    pub fn bucket_report(&self) -> Option<BucketReport> {
        self.context.diagnostics.bucket_report.lock().clone()
    }

    /// Waits until no earlier upload, pass or listing of a partition runs on a node.
    ///
    /// # Errors
    /// When the node does not answer in time.
    #[boxed]
    pub async fn await_uploads(
        &self,
        node: NodeId,
        at: TopicPartition,
        deadline: Instant,
    ) -> Result<(), PeerError> {
        if node != self.context.node {
            return self.context.network.await_uploads(node, at, deadline).await;
        }
        let late = |_| PeerError::Unanswered { node, reason: "it is still uploading".to_owned() };
        timeout_at(deadline, await_uploads(&self.context, at)).await.map_err(late)
    }

    /// Has a node write, read, list and delete an object in its bucket. Returns `None` if it has no
    /// bucket.
    ///
    /// # Errors
    /// When the node does not answer in time.
    #[boxed]
    pub async fn probe_bucket(
        &self,
        node: NodeId,
        deadline: Instant,
    ) -> Result<Option<BucketProbe>, PeerError> {
        if node != self.context.node {
            return self.context.network.probe_bucket(node, deadline).await;
        }
        Ok(probe(&self.context, deadline).await)
    }
}

pub(crate) async fn await_uploads(context: &NodeContext, at: TopicPartition) {
    if let Some(bundles) = &context.bundles {
        drop(bundles.turn(at).await);
    }
}

/// Each probe has a folder of its own, so that two at once do not disturb each other.
pub(crate) async fn probe(context: &NodeContext, deadline: Instant) -> Option<BucketProbe> {
    let (bundles, cluster) = (context.bundles.as_ref()?, context.identity.cluster()?);
    let random = context.parts.env.random.next_u64();
    let folder = format!("{}/node-{}-{random:016x}", names::probes(cluster), context.node);
    let faults = bucket_probe::run(bundles.bucket().as_ref(), &folder, deadline).await;
    let report = context.diagnostics.bucket_report.lock().clone().unwrap_or_default();
    let url = context.options.bucket.url.clone();
    Some(BucketProbe { report: BucketReport { url, ..report }, faults })
}
