//! The interface for mirror topics: what a mirror's process and its commands need of a node.

use std::fmt::Debug;

use async_trait::async_trait;
use tokio::time::Instant;
use waymark_node_state::CommittedOffset;
use waymark_node_state::mirror::{
    Import, ImportOffsets, MirrorChange, MirrorProgress, MirrorSource, TopicMirror,
};
use waymark_proto::failure::Result;
use waymark_proto::ids::{TopicId, TopicPartition};

use super::{NewTopic, Topic};

/// A change of a mirror topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MirrorRequest {
    /// Creates a mirror topic, with the cluster's defaults for what is not given.
    Create(NewTopic, MirrorSource),
    /// Changes a topic that exists.
    Change(TopicId, MirrorChange),
}

/// A topic, as a mirror sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DescribedMirror {
    /// The topic.
    pub topic: Topic,
    /// `None` if it was never a mirror.
    pub mirror: Option<TopicMirror>,
    /// The partitions that take no records, and whose leaders have answered.
    pub partitions: Vec<DescribedMirrorPartition>,
}

/// The progress of a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DescribedMirrorPartition {
    /// Its number.
    pub partition: i32,
    /// Its first offset.
    pub log_start: i64,
    /// The offset after its last batch.
    pub end: i64,
    /// What the imports have left.
    pub progress: MirrorProgress,
    /// See [`MirrorProgress::lag_ms`].
    pub lag_ms: Option<i64>,
    /// See [`MirrorProgress::silent_ms`].
    pub silent_ms: Option<i64>,
    /// Whether offloaded records are unreadable, in a copy that the mirror still fills.
    pub is_damaged_copy: bool,
    /// What is wrong, and how to fix it.
    pub warning: Option<String>,
}

/// The committed offsets of a group, with their origins.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct GroupOffsets {
    /// The offsets, the negative ones too.
    pub offsets: Vec<(TopicPartition, CommittedOffset)>,
    /// Whether the group has members here.
    pub has_members: bool,
}

/// Creates, fills, describes and promotes mirror topics.
#[async_trait]
pub trait MirrorAdmin: Send + Sync + Debug + 'static {
    /// Returns a topic's source from the local catalog, if it is a mirror or was one.
    fn topic_mirror(&self, topic: TopicId) -> Option<TopicMirror>;

    /// Describes these topics from the newest catalog, or else all that are mirrors or were.
    async fn describe_mirrors(
        &self,
        topics: Option<Vec<TopicId>>,
        deadline: Instant,
    ) -> Result<Vec<DescribedMirror>>;

    /// Changes a mirror topic, and waits until all its partitions have taken the change.
    async fn change_mirror(&self, request: MirrorRequest, deadline: Instant) -> Result<()>;

    /// Continues the copy of a partition. The implementation sets the time. Leader only.
    async fn import_batches(&self, import: Import, deadline: Instant) -> Result<()>;

    /// Records that a partition had the same keys as its source below `end`. Leader only.
    async fn confirm_verified(
        &self,
        at: TopicPartition,
        link: u64,
        end: i64,
        deadline: Instant,
    ) -> Result<()>;

    /// Returns a group's committed offsets. Linearizable. Coordinator only.
    async fn mirrored_offsets(&self, group: &str, deadline: Instant) -> Result<GroupOffsets>;

    /// Imports offsets, and returns for each whether it was taken. The implementation sets the
    /// time. Coordinator only.
    async fn import_offsets(&self, import: ImportOffsets, deadline: Instant) -> Result<Vec<bool>>;
}
