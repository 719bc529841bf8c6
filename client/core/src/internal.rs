//! What the commands and the mirror need beyond the API. Any release may change it.
//!
//! These are functions, not methods: even a hidden method would take precedence over a method of
//! the same name in an application's extension trait.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use waymark_macros::boxed;
use waymark_proto::ids::NodeId;
use waymark_proto::outage::Outage;
use waymark_proto::v1 as wire;

pub use crate::config::pairs::{dial_for_any_protocol, is_known, is_path, security_among};
pub use crate::config::secure_dial::read_tls;
pub use crate::connections::NodeLink;

use crate::retry::Repeat;
use crate::{
    Admin, BucketStep, Client, ClusterChange, ClusterLayout, ConsumerConfig, Header, NodeLayout,
    Notice, PartitionMoveStatus, ProducerRecord, Result, TopicPartition, rpc,
};

/// Formats durations, timestamps and lists for people.
pub mod words {
    pub use crate::admin::words::{count, listed, millis, partitions, rfc3339, span};
}

/// Builds `#[non_exhaustive]` results that have no default, for the tests of the commands.
pub mod fixtures {
    use crate::{BucketCheck, BucketStep, ClusterId, FailedStep, HistoryEntry, NodeBucket};

    /// Returns a step that has failed with this message.
    pub fn failed_step(step: BucketStep, message: &str) -> FailedStep {
        FailedStep { step, message: message.to_owned() }
    }

    /// Returns the check of a bucket that has an ownership marker and no backups.
    pub fn bucket_check(nodes: Vec<NodeBucket>) -> BucketCheck {
        BucketCheck {
            cluster_id: ClusterId([1; 16]),
            claim_number: Some(3),
            nodes,
            backups: Vec::new(),
            backups_error: None,
            old_versions: None,
        }
    }

    /// Returns an entry that has only its number.
    pub fn history_entry(sequence: i64) -> HistoryEntry {
        HistoryEntry {
            sequence,
            time_ms: 0,
            principal: String::new(),
            client_id: String::new(),
            address: String::new(),
            change: String::new(),
        }
    }
}

/// The private fields of a [`ProducerRecord`], to change in place.
#[derive(Debug)]
pub struct RecordFields<'a> {
    /// `None` leaves the choice to the partitioner.
    pub partition: &'a mut Option<i32>,
    /// The key.
    pub key: &'a mut Option<Bytes>,
    /// The value; `None` is a tombstone.
    pub value: &'a mut Option<Bytes>,
    /// The headers.
    pub headers: &'a mut Vec<Header>,
    /// The timestamp, Unix ms.
    pub timestamp_ms: &'a mut Option<i64>,
}

impl<'a> RecordFields<'a> {
    /// Borrows the fields of a record.
    #[inline]
    pub fn of(record: &'a mut ProducerRecord) -> Self {
        let ProducerRecord { topic: _, partition, key, value, headers, timestamp_ms } = record;
        Self { partition, key, value, headers, timestamp_ms }
    }
}

/// Returns the outage that the nodes report within `patience`, or `None` if none responds.
pub async fn outage(client: &Client, patience: Duration) -> Option<Outage> {
    client.outage(patience).await
}

/// Returns the address that the cluster has last advertised for a node.
pub fn node_address(client: &Client, node: NodeId) -> Option<Arc<str>> {
    client.metadata().address(i32::try_from(node.0).ok()?)
}

/// Returns a warning for each partition in which a consumer of this client has met corrupt records.
pub fn damaged_reads(client: &Client) -> Vec<String> {
    client.damaged_reads().warnings()
}

/// Returns the partition that a record specifies.
pub fn record_partition(record: &ProducerRecord) -> Option<i32> {
    record.partition
}

/// Returns the nodes that a change removes.
pub fn leaving_nodes<'a>(
    change: &ClusterChange,
    layout: &'a ClusterLayout,
) -> impl Iterator<Item = &'a NodeLayout> {
    change.leaving(layout)
}

/// Returns whether a layout comes from a node that could not confirm its catalog.
pub fn may_be_stale(layout: &ClusterLayout) -> bool {
    layout.may_be_stale()
}

/// Returns the moves of partitions for which a change waits.
pub fn partition_moves<'a>(
    change: &ClusterChange,
    layout: &'a ClusterLayout,
) -> impl Iterator<Item = &'a PartitionMoveStatus> {
    change.partition_moves(layout)
}

/// Describes a step of a bucket check. The match is here so that it needs no wildcard arm.
pub fn bucket_step_text(step: BucketStep) -> &'static str {
    match step {
        BucketStep::Write => "a write",
        BucketStep::Read => "a read",
        BucketStep::ReadRange => "a read of a range",
        BucketStep::ConditionalWrite => "a conditional write",
        BucketStep::List => "a listing",
        BucketStep::Delete => "a deletion",
        BucketStep::Other => "a request",
    }
}

/// Returns the time by the client's clock, Unix ms.
pub fn now_ms(admin: &Admin) -> i64 {
    admin.client.config().clock.now_ms()
}

/// Directs the next call to another node.
pub fn prefer_another_node(admin: &Admin) {
    admin.client.prefer_another_node();
}

/// Returns the connection to the node that would get the next call.
///
/// # Errors
/// If the node's address is invalid.
#[boxed]
pub async fn next_link(admin: &Admin) -> Result<NodeLink> {
    admin.client.call("connecting", Repeat::Harmless, |link, _| std::future::ready(Ok(link))).await
}

/// Returns a topic's partition count from the cached metadata, or looks the topic up.
///
/// # Errors
/// If the topic does not exist, or no node responds in time.
pub async fn partition_count(client: &Client, topic: &str) -> Result<usize> {
    Ok(client.topic(&topic.into(), client.config().api_timeout).await?.partitions.len())
}

/// Returns where each partition ends at this consumer's isolation level.
///
/// # Errors
/// If a partition does not exist, or no node responds in time.
#[boxed]
pub async fn readable_ends(
    client: &Client,
    partitions: &[TopicPartition],
    config: &ConsumerConfig,
) -> Result<Vec<(TopicPartition, wire::OffsetAnswer)>> {
    let query = &wire::OffsetQuery {
        spec: wire::OffsetSpec::Latest.into(),
        isolation: config.isolation().into(),
        ..Default::default()
    };
    let ends = client.call("listing offsets", Repeat::Harmless, |link, timeout| async move {
        rpc::query_offsets(&link, partitions, query.clone(), timeout).await
    });
    ends.await
}

/// Keeps the library off standard error, for an application that prints every notice itself.
pub fn leave_notices_to_the_caller() {
    Notice::leave_printing_to_the_caller();
}
