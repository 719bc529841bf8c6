//! Lists the partitions of a member, for its own response and for operators.

use tokio::time::Instant;
use waymark_node_state::ShardState;
use waymark_node_state::groups::Group;

use super::coordinator::{Assigned, Revoked};
use super::liveness::{GroupLiveness, millis};

/// Returns a member's partitions with their committed offsets. Revoked partitions show the full
/// drain timeout.
pub(super) fn assigned(
    state: &ShardState,
    name: &str,
    group: &Group,
    member: &str,
) -> Vec<Assigned> {
    let limit = group.members.get(member).map_or(0, |owner| owner.limits.drain_ms);
    let offsets = state.active_offsets(name);
    let held = group.held_by(member).filter(|(at, _)| !state.is_withheld(name, *at));
    let shared = group.is_share().then(|| group.share_assignment(member)).into_iter().flatten();
    let all = held.map(|(at, holding)| (at, Some(holding))).chain(shared.map(|at| (at, None)));
    let all = all.map(|(at, holding)| {
        let fencing_epoch = holding.map_or(0, |holding| group.fencing_epoch(holding));
        let committed = offsets.position(at).map(|commit| (commit.offset, commit.leader_epoch));
        let revoke = holding.and_then(|holding| holding.revoke.as_ref());
        let revoked = revoke.map(|revoke| Revoked {
            left_ms: limit.max(0),
            asked_ms: revoke.asked_ms,
            reason: revoke.reason,
        });
        let topic = group.topics.get(&at.topic).map(|topic| topic.name.clone()).unwrap_or_default();
        Assigned { at, topic, fencing_epoch, committed, revoked }
    });
    all.collect()
}

/// Subtracts the elapsed time from the drain timeout of each revoked partition.
pub(super) fn count_down(assigned: &mut [Assigned], presences: &GroupLiveness, now: Instant) {
    for partition in assigned {
        let Some(revoked) = &mut partition.revoked else { continue };
        let past = presences.revoked_for(partition.at, revoked.asked_ms, now);
        let past_ms = i32::try_from(millis(past)).unwrap_or(i32::MAX);
        revoked.left_ms = revoked.left_ms.saturating_sub(past_ms).max(0);
    }
}
