//! The fake has no files, so it refuses a backup.

use async_trait::async_trait;
use bytes::Bytes;
use tokio::time::Instant;
use waymark_node_broker::admin::{BackupAdmin, CheckpointRange, HeldCheckpoint};
use waymark_proto::failure::{Failure, FailureCode};
use waymark_proto::ids::ShardId;

use super::Fake;

fn no_files() -> Failure {
    Failure::new(FailureCode::Unsupported, "the fake has no files")
}

#[async_trait]
impl BackupAdmin for Fake {
    async fn hold_checkpoint(&self, _: ShardId, _: Instant) -> Result<HeldCheckpoint, Failure> {
        Err(no_files())
    }

    async fn read_checkpoint(
        &self,
        _: &HeldCheckpoint,
        _: CheckpointRange,
    ) -> Result<Bytes, Failure> {
        Err(no_files())
    }
}
