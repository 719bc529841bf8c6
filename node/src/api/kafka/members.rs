//! Rules that Kafka's two group protocols share: the partitions that a member may own in its
//! generation, and its timeouts.

use std::collections::BTreeSet;

use kafka_protocol::protocol::StrBytes;
use tokio::time::Duration;
use waymark_proto::failure::{Failure, FailureCode};
use waymark_proto::names::check_topic_name;

use crate::api::convert::fields;
use crate::api::refusal::refuse;
use crate::broker::groups::coordinator::{Assigned, MemberAssignment};

/// A client watches for itself whether its application still works.
pub(super) const LONGEST_WORK_MS: i32 = 86_400_000;
/// The longest that a member may take to give something up, ms.
pub(super) const LONGEST_DRAIN_MS: i32 = 3_600_000;
/// Members wait for an answer no longer than this.
pub(super) const WITHIN: Duration = Duration::from_secs(5);
/// The lower half of a fencing epoch is the generation that gave the partition.
const GENERATION: i64 = 0xffff_ffff;

/// Refuses what no group and no member may be called: all of it is kept.
pub(super) fn check_ids(
    group: &str,
    member: &str,
    instance: Option<&StrBytes>,
) -> Result<(), Failure> {
    fields::group(group)?;
    let is_long = |id: &str| id.len() > fields::MAX_ID;
    if is_long(member) || instance.is_some_and(|id| is_long(id)) {
        let why = format!("ids have at most {} bytes", fields::MAX_ID);
        return Err(refuse(FailureCode::InvalidArgument, why));
    }
    Ok(())
}

/// The topics that a member wants; names that no topic can have are left out.
pub(super) fn legal_names<'a>(names: impl Iterator<Item = &'a str>) -> BTreeSet<String> {
    names.filter(|name| check_topic_name(name).is_ok()).map(str::to_owned).collect()
}

/// What a member that has taken on this generation may hold: nothing that it was asked to give up,
/// and nothing that it has not heard of.
pub(super) fn kept(
    reported: &MemberAssignment,
    generation: i32,
) -> impl Iterator<Item = &Assigned> {
    reported.assigned.iter().filter(move |it| it.revoked.is_none() && since(it) <= generation)
}

pub(super) fn since(assigned: &Assigned) -> i32 {
    i32::try_from(assigned.fencing_epoch & GENERATION).unwrap_or(i32::MAX)
}
