//! The calls of a share group's member, in terms that fit both protocols.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use waymark_proto::batch::decode;

use crate::share_history::{JobAcknowledgement, LockedJob, QueuedJob};

/// How long a member waits for an answer. It is longer than any fetch waits for records.
pub(super) const ATTEMPT: Duration = Duration::from_millis(1_500);

/// What a member sends to one node at once: acknowledgements, a fetch, or both.
#[derive(Debug, Clone, Default)]
pub(crate) struct ShareCall {
    /// By partition, in the order of offsets.
    pub(super) acknowledgements: BTreeMap<u32, Vec<JobAcknowledgement>>,
    /// The partitions to fetch from.
    pub(super) partitions: Vec<u32>,
    pub(super) max_records: i32,
    pub(super) wait_ms: i32,
}

/// The answer to a [`ShareCall`].
#[derive(Debug, Default)]
pub(crate) struct ShareReply {
    /// Whether each partition's acknowledgements have taken effect, where that is known.
    pub(crate) outcomes: BTreeMap<u32, bool>,
    /// The partitions whose acknowledgements gRPC has refused with `NOT_OWNER`.
    pub(super) unowned: Vec<u32>,
    pub(crate) jobs: Vec<LockedJob>,
    /// A partition could not be read.
    pub(super) has_failure: bool,
    /// Records may have been locked without an answer, or the session has ended.
    pub(super) is_interrupted: bool,
}

/// One member's connections. Never retries.
#[async_trait(?Send)]
pub(super) trait ShareProtocol {
    /// Joins or stays, and returns the member's partitions.
    async fn heartbeat(&mut self, node: u32, joins: bool) -> Option<Vec<u32>>;

    /// Closes the member's sessions and leaves the group.
    async fn leave(&mut self, node: u32);

    async fn call(&mut self, node: u32, call: &ShareCall) -> ShareReply;
}

/// Returns the records of these offsets, with their delivery counts.
pub(super) fn locked_in(
    partition: u32,
    batches: Bytes,
    ranges: impl Iterator<Item = (RangeInclusive<i64>, i32)>,
) -> Vec<LockedJob> {
    let records = decode(batches).unwrap_or_default();
    let offsets = ranges.flat_map(|(offsets, count)| offsets.map(move |offset| (offset, count)));
    let locked = offsets.filter_map(|(offset, count)| {
        let Some(record) = records.iter().find(|record| record.offset == offset) else {
            tracing::error!(partition, offset, "a locked offset has no record in the answer");
            return None;
        };
        let job = QueuedJob::of(record.key.clone(), record.value.clone());
        Some(LockedJob { id: (partition, offset), count: count.try_into().ok()?, job })
    });
    locked.collect()
}
