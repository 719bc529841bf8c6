//! Sends and answers the calls about one member, whose locks may lie at any node that leads.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use waymark_node_consensus::{Shard, ShareLocks, ShareMemberCall, ShareMemberStep};
use waymark_node_state::groups::{Group, GroupChange};
use waymark_proto::ids::{NodeId, ShardId};

use super::calls::ShareMember;
use super::leader::ShareLeader;
use crate::BrokerCore;

/// All nodes notice the end of a member's connections within this time.
pub(super) const CRASH_SPREAD: Duration = Duration::from_secs(1);

fn leading_nodes(core: &BrokerCore) -> BTreeSet<NodeId> {
    let leaders = core.shard_locations().into_values().filter_map(|location| location.leader);
    leaders.chain([core.node]).collect()
}

/// Returns for each node whether the member is busy there, if it answers.
pub(super) async fn call_leaders(
    core: &BrokerCore,
    member: &ShareMember,
    step: ShareMemberStep,
) -> Vec<Option<bool>> {
    let call =
        ShareMemberCall { group: Arc::clone(&member.group), member: Arc::clone(&member.id), step };
    let calls =
        leading_nodes(core).into_iter().map(|node| core.consensus.share_member(node, &call));
    join_all(calls).await.into_iter().map(Result::ok).collect()
}

/// Returns the calls that must follow a change of a group.
pub(crate) fn expulsions(shard: &Shard, group: &str, change: &GroupChange) -> Vec<ShareMemberCall> {
    let GroupChange::Expel { members, .. } = change else { return Vec::new() };
    let is_share = shard.read(|state| state.active_group(group).is_some_and(Group::is_share));
    let expelled = members.iter().filter(|_| is_share).map(|(member, ..)| ShareMemberCall {
        group: group.into(),
        member: Arc::clone(member),
        step: ShareMemberStep::Expelled,
    });
    expelled.collect()
}

/// Makes calls in the background. At a node that does not answer, the locks expire as usual.
pub(crate) fn announce(core: &BrokerCore, calls: Vec<ShareMemberCall>) {
    if calls.is_empty() {
        return;
    }
    let calls: Arc<[ShareMemberCall]> = calls.into();
    for node in leading_nodes(core) {
        let consensus = core.consensus.clone();
        let calls = Arc::clone(&calls);
        tokio::spawn(async move {
            for call in calls.iter() {
                if consensus.share_member(node, call).await.is_err() {
                    break;
                }
            }
        });
    }
}

impl ShareLocks for BrokerCore {
    fn answer(&self, call: &ShareMemberCall) -> bool {
        let member = ShareMember {
            group: Arc::clone(&call.group),
            id: Arc::clone(&call.member),
            session: 0,
        };
        let leaders = || self.shares.leaders.matching(|leader| leader.key.group == call.group);
        let is_busy = |leader: &ShareLeader, within| {
            leader.with_locks(|locks, _| locks.is_busy(&member.id, within)) == Some(true)
        };
        let answer = match call.step {
            ShareMemberStep::Ask { except, within } => {
                leaders().iter().any(|leader| leader.key.at != except && is_busy(leader, within))
            }
            // The pause comes first, so that no fetch locks a record after the look.
            ShareMemberStep::Isolate(owner) => {
                !self.shares.pauses.isolate(&member, owner)
                    || leaders().iter().any(|leader| is_busy(leader, CRASH_SPREAD))
            }
            ShareMemberStep::EndIsolation(owner) => {
                self.shares.pauses.end_isolation(&member, owner);
                false
            }
            ShareMemberStep::Expelled => {
                for leader in leaders() {
                    leader.with_locks(|locks, settings| locks.note_expulsion(&member.id, settings));
                }
                false
            }
        };
        leaders().iter().for_each(|leader| leader.changed.notify_waiters());
        answer
    }

    fn pause_deliveries(&self, shard: ShardId) -> bool {
        let is_meant = |leader: &ShareLeader| leader.shard.id() == shard && leader.is_current();
        let mut has_deliveries = false;
        for leader in self.shares.leaders.matching(is_meant) {
            self.shares.pauses.pause_shard(shard, leader.id.term);
            has_deliveries |= leader.with_locks(|locks, _| locks.has_deliveries()) == Some(true);
            leader.changed.notify_waiters();
        }
        has_deliveries
    }
}
