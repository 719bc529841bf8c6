//! The names of a cluster's objects.
//!
//! ```text
//! CLUSTER_ID/claim                                      the number that proves the cluster's claim
//! CLUSTER_ID/topics/TOPIC_ID.PARTITION/UPLOAD/part-N    frames of segments
//! CLUSTER_ID/topics/TOPIC_ID.PARTITION/UPLOAD/list      the chunks of a bundle
//! CLUSTER_ID/topics/TOPIC_ID.PARTITION/UPLOAD/keep-N    a recovery has lost its offsets from N on
//! CLUSTER_ID/backups/NAME/…                             a backup
//! CLUSTER_ID/probes/…                                   objects with which nodes try the bucket
//! ```

use waymark_node_state::tiering::UploadId;
use waymark_proto::ids::{ClusterId, PartitionId, TopicPartition};

/// Returns the name of a cluster's claim.
#[must_use]
pub fn claim(cluster: ClusterId) -> String {
    format!("{cluster}/claim")
}

/// Returns the folder of a cluster's partitions.
#[must_use]
pub fn topics(cluster: ClusterId) -> String {
    format!("{cluster}/topics")
}

/// Returns the folder of a cluster's backups.
#[must_use]
pub fn backups(cluster: ClusterId) -> String {
    format!("{cluster}/backups")
}

/// Returns the folder in which a cluster's nodes try the bucket.
#[must_use]
pub fn probes(cluster: ClusterId) -> String {
    format!("{cluster}/probes")
}

/// An object of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct UploadedObject {
    /// The upload that has written it.
    pub upload: UploadId,
    /// The number of a part; `None` for the list.
    pub part: Option<u32>,
}

/// The folder of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct PartitionFolder {
    /// The cluster.
    pub cluster: ClusterId,
    /// The partition.
    pub at: TopicPartition,
}

impl PartitionFolder {
    /// Parses the name of a folder in [`topics`].
    #[must_use]
    pub fn parse(cluster: ClusterId, name: &str) -> Option<Self> {
        let (topic, partition) = name.rsplit_once('.')?;
        let (topic, partition) = (topic.parse().ok()?, PartitionId(partition.parse().ok()?));
        Some(Self { cluster, at: TopicPartition { topic, partition } })
    }

    /// Returns the folder's name.
    #[must_use]
    pub fn name(self) -> String {
        format!("{}/{}.{}", topics(self.cluster), self.at.topic, self.at.partition)
    }

    /// Returns the folder of an upload.
    #[must_use]
    pub fn upload(self, upload: UploadId) -> String {
        format!("{}/{upload}", self.name())
    }

    /// Returns the name of an object.
    #[must_use]
    pub fn object(self, object: UploadedObject) -> String {
        match object.part {
            Some(part) => format!("{}/part-{part}", self.upload(object.upload)),
            None => format!("{}/list", self.upload(object.upload)),
        }
    }

    /// Returns the name of the object that keeps sweeps away from an upload, because it has the
    /// only copy of what a recovery has lost from an offset on.
    #[must_use]
    pub fn keep_mark(self, upload: UploadId, lost_from: i64) -> String {
        format!("{}/keep-{lost_from}", self.upload(upload))
    }

    /// Returns the offset in a name of [`Self::keep_mark`].
    #[must_use]
    pub fn parse_keep_mark(name: &str) -> Option<i64> {
        name.rsplit_once("/keep-")?.1.parse().ok()
    }

    /// Returns the upload that has a listed name, and the object unless the name is only what an
    /// unfinished put has left.
    #[must_use]
    pub fn parse_listed(self, name: &str) -> Option<(UploadId, Option<UploadedObject>)> {
        let (upload, last) = name.strip_prefix(&self.name())?.strip_prefix('/')?.split_once('/')?;
        let upload = UploadId::parse(upload)?;
        let part = last.strip_prefix("part-").and_then(|number| number.parse().ok());
        let is_object = part.is_some() || last == "list";
        Some((upload, is_object.then_some(UploadedObject { upload, part })))
    }
}
