//! What the calls of an erasure share: their time, their id and their answer.

use tokio::time::Instant;
use tonic::Status;
use waymark_node_broker::admin::ErasureProgress;
use waymark_proto::v1;

use super::call::CallContext;
use super::refusal::missing;
use super::status::whole_call;
use super::topic_refs::deadline;

/// Returns the time until which a call may work, and still say what it waits for.
pub(super) fn work_until(call: &CallContext, timeout_ms: i32) -> Result<Instant, Status> {
    Ok(deadline(call, timeout_ms)?.min(call.deadline - call.remaining() / 8))
}

/// Refuses the default, which would make separate erasures look like attempts of one.
pub(super) fn erasure_id(given: i64) -> Result<u64, Status> {
    Some(given.cast_unsigned())
        .filter(|id| *id != 0)
        .ok_or_else(|| whole_call(missing("erasure_id")))
}

pub(super) fn erasure_progress(progress: ErasureProgress) -> v1::EraseKeyResponse {
    let ErasureProgress { tombstone, pending, backups, old_versions } = progress;
    v1::EraseKeyResponse {
        done: pending.is_none(),
        pending: pending.unwrap_or_default(),
        tombstone_offset: tombstone,
        backups,
        old_versions: old_versions.unwrap_or_default(),
        ..Default::default()
    }
}
