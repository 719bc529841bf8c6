//! The fake's bucket: partitions whose records wait for a download, and a check with one fault.

use async_trait::async_trait;
use tokio::time::Instant;
use waymark_node_broker::admin::{
    BackupVerdict, BucketAdmin, BucketBackup, BucketCheck, BucketFault, BucketProbe, BucketReport,
    BucketStep, BundleAdmin, BundleFindings, RepairedBundle,
};
use waymark_node_storage::bundles::DownloadId;
use waymark_proto::failure::Failure;
use waymark_proto::ids::{NodeId, TopicPartition};

use super::{Fake, at, not_here};

impl Fake {
    /// Makes the topic tiered. Reads and searches of the partition wait for [`Self::download`].
    pub fn offload(&self, partition: i32) {
        let mut contents = self.contents.lock();
        contents.is_tiered = true;
        contents.logs.entry(at(partition)).or_default().marks.download =
            Some(DownloadId::default());
    }

    pub fn download(&self, partition: i32) {
        self.contents.lock().logs.entry(at(partition)).or_default().marks.download = None;
        self.changes.send_modify(|change| *change += 1);
    }
}

#[async_trait]
impl BucketAdmin for Fake {
    async fn check_bucket(&self, _: Instant) -> Result<BucketCheck, Failure> {
        let report = BucketReport { url: "s3://fake".to_owned(), ..BucketReport::default() };
        let faults = vec![BucketFault { step: BucketStep::Delete, message: "denied".to_owned() }];
        let own = (self.here.node, Ok(BucketProbe { report, faults }));
        Ok(BucketCheck {
            claim_number: 7,
            nodes: vec![own, (NodeId(9), Err("it is silent".to_owned()))],
            backups: Ok(vec![BucketBackup {
                name: "nightly".to_owned(),
                is_locked: true,
                time_ms: None,
                verdict: BackupVerdict::Incomplete("no run has finished".to_owned()),
            }]),
            old_versions: None,
        })
    }

    async fn force_claim(&self, _: Instant) -> Result<(), Failure> {
        not_here()
    }
}

#[async_trait]
impl BundleAdmin for Fake {
    async fn verify_bundles(
        &self,
        _: TopicPartition,
        _: Option<i64>,
        _: Instant,
    ) -> Result<BundleFindings, Failure> {
        not_here()
    }

    async fn repair_bundle(
        &self,
        _: TopicPartition,
        _: i64,
        _: bool,
        _: Instant,
    ) -> Result<Option<RepairedBundle>, Failure> {
        not_here()
    }
}
