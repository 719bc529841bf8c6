//! Checks the bucket from every node for an operator. Needs neither a claim nor a quorum, because
//! it must explain why the cluster has none.

use std::time::Duration;

use async_trait::async_trait;
use futures::future::join_all;
use tokio::time::{Instant, timeout_at};
use waymark_node_state::Catalog;
use waymark_node_storage::backup::{BackupListing, list_in_bucket};
use waymark_proto::failure::Failure;
use waymark_proto::ids::NodeId;

use crate::admin::{BucketAdmin, BucketBackup, BucketCheck, BucketProbe};
use crate::{Broker, BrokerCore};

/// A sound store answers a probe's few requests much sooner.
const CHECK_TIME: Duration = Duration::from_secs(15);

#[async_trait]
impl BucketAdmin for Broker {
    async fn check_bucket(&self, deadline: Instant) -> Result<BucketCheck, Failure> {
        let (core, deadline) = (&self.core, deadline.min(Instant::now() + CHECK_TIME));
        let mut nodes: Vec<NodeId> = core.peer_ids().chain([core.node]).collect();
        nodes.sort_unstable();
        let probes = join_all(nodes.into_iter().map(|node| probe(core, node, deadline)));
        let (nodes, backups) = futures::join!(probes, backups(core, deadline));
        let claim_number = core.catalog(Catalog::bucket_claim)?.confirmed;
        Ok(BucketCheck { claim_number, nodes, backups })
    }

    async fn force_claim(&self, deadline: Instant) -> Result<(), Failure> {
        self.claim_bucket(deadline).await.map(drop)
    }
}

async fn probe(
    core: &BrokerCore,
    node: NodeId,
    deadline: Instant,
) -> (NodeId, Result<BucketProbe, String>) {
    let outcome = match core.consensus.probe_bucket(node, deadline).await {
        Ok(Some(probe)) => Ok(probe),
        Ok(None) => Err("it has no bucket: set bucket.url there, and restart it".to_owned()),
        Err(error) => Err(format!("{error}. See `waymark cluster health`")),
    };
    (node, outcome)
}

async fn backups(core: &BrokerCore, deadline: Instant) -> Result<Vec<BucketBackup>, String> {
    let (store, cluster) = core.bucket().map_err(|error| error.to_string())?;
    let listed = timeout_at(deadline, list_in_bucket(store.bucket(), cluster)).await;
    let listed = listed.map_err(|_| "the bucket has not answered in time")?;
    let backup = |BackupListing { name, is_locked, has_index, .. }| BucketBackup {
        name,
        is_locked,
        is_restorable: has_index,
    };
    Ok(listed.map_err(|error| error.to_string())?.into_iter().map(backup).collect())
}
