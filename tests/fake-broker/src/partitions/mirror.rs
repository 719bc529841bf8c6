//! The fake has no mirror topics, and refuses to create one.

use async_trait::async_trait;
use tokio::time::Instant;
use waymark_node_broker::admin::{DescribedMirror, GroupOffsets, MirrorAdmin, MirrorRequest};
use waymark_node_state::mirror::{Import, ImportOffsets, TopicMirror};
use waymark_proto::failure::{Failure, FailureCode};
use waymark_proto::ids::{TopicId, TopicPartition};

use super::Fake;

fn no_mirrors<T>() -> Result<T, Failure> {
    Err(Failure::new(FailureCode::Unsupported, "the fake has no mirror topics"))
}

#[async_trait]
impl MirrorAdmin for Fake {
    fn topic_mirror(&self, _: TopicId) -> Option<TopicMirror> {
        None
    }

    async fn describe_mirrors(
        &self,
        _: Option<Vec<TopicId>>,
        _: Instant,
    ) -> Result<Vec<DescribedMirror>, Failure> {
        Ok(Vec::new())
    }

    async fn change_mirror(&self, _: MirrorRequest, _: Instant) -> Result<(), Failure> {
        no_mirrors()
    }

    async fn import_batches(&self, _: Import, _: Instant) -> Result<(), Failure> {
        no_mirrors()
    }

    async fn confirm_verified(
        &self,
        _: TopicPartition,
        _: u64,
        _: i64,
        _: Instant,
    ) -> Result<(), Failure> {
        no_mirrors()
    }

    async fn mirrored_offsets(&self, _: &str, _: Instant) -> Result<GroupOffsets, Failure> {
        no_mirrors()
    }

    async fn import_offsets(&self, _: ImportOffsets, _: Instant) -> Result<Vec<bool>, Failure> {
        no_mirrors()
    }
}
