//! Gives a shard its first leader: when the shard is new (S12), or leaderless after a node starts.
//! The preferred leader acts immediately, the others only after their timers. Never raises the term
//! of a shard that has a leader.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use openraft::EmptyNode;
use openraft::errors::{InitializeError, RaftError};
use tokio::time::{Instant, sleep, timeout};
use waymark_node_state::command::ShardEntry;
use waymark_node_state::{CatalogCommand, Command};
use waymark_proto::ids::{NodeId, ShardId};

use crate::node::context::NodeContext;
use crate::node::leader_client::LeaderClient;
use crate::node::replicas::Replicas;
use crate::raft::types::RaftNode;

const PROPOSAL_TIME: Duration = Duration::from_secs(5);
/// Poll interval, which bounds the cost of a missed wake-up.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Length of a replica's turn: enough for an election on loopback or within a rack. Starting a
/// whole cluster takes a few turns.
const TURN: Duration = Duration::from_millis(40);

/// Initializes a shard, but only if the local replica is empty: a replica that has ever voted or
/// written must not start over.
pub(crate) async fn initialize(replicas: &Replicas, entry: &ShardEntry) {
    let Some(shard) = replicas.get(entry.shard) else { return };
    let raft = &shard.core.raft;
    if !matches!(raft.is_initialized().await, Ok(false)) {
        return;
    }
    let members: BTreeMap<RaftNode, EmptyNode> =
        entry.replicas.iter().map(|id| (RaftNode(*id), EmptyNode {})).collect();
    match raft.initialize(members).await {
        Ok(()) => tracing::info!(shard = %entry.shard, "shard initialized"),
        Err(error) => {
            let why = match error {
                RaftError::Fatal(_) => "the replica has stopped",
                RaftError::APIError(InitializeError::NotAllowed(_)) => "already initialized",
                RaftError::APIError(InitializeError::NotInMembers(_)) => "no replica on this node",
                RaftError::APIError(InitializeError::InvalidMembership(_)) => "it has no voters",
            };
            tracing::warn!(shard = %entry.shard, why, "shard not initialized");
        }
    }
}

/// Reports a shard to the catalog as initialized, once its first entry is committed. Returns the
/// shard when it has to be reported again.
pub(crate) async fn report_initialized(
    replicas: &Replicas,
    leaders: &LeaderClient,
    shard: ShardId,
) -> Option<ShardId> {
    loop {
        let Some(replica) = replicas.get(shard) else {
            sleep(POLL_INTERVAL).await;
            continue;
        };
        // Subscribe before checking, so that no change is missed.
        let mut leadership = replica.watch_leadership();
        if replica.applied_index().is_some() {
            break;
        }
        let _changed_or_not = timeout(POLL_INTERVAL, leadership.changed()).await;
    }
    let command = Command::Catalog(CatalogCommand::ShardInitialized { shard });
    let deadline = Instant::now() + PROPOSAL_TIME;
    let reported = leaders.propose(ShardId::CATALOG, &command, deadline).await;
    let error = reported.err()?;
    tracing::debug!(%shard, %error, "the catalog has not recorded yet that the shard is initialized");
    Some(shard)
}

/// For one election timeout after a start, replicas campaign in turns instead of waiting for their
/// timers: the preferred leader first, then the others, one of which may have a longer log. A
/// pre-vote comes first, so an existing leader is not disrupted. A replica that has followed a
/// leader before its restart takes no turn: it waits for that one.
pub(crate) async fn stagger_elections(context: Arc<NodeContext>, entry: ShardEntry) {
    let Some(turn) = turn(&entry, context.node) else { return };
    let round = TURN * u32::try_from(entry.replicas.len()).unwrap_or(u32::MAX);
    let until = Instant::now() + context.options.settings.election_max;
    let mut pause = TURN * turn;
    while Instant::now() < until && !context.shutdown.stopping.is_cancelled() {
        let Some(replica) = context.replicas.get(entry.shard) else { return };
        let mut leadership = replica.watch_leadership();
        if timeout(pause, leadership.wait_for(|now| now.leader.is_some())).await.is_ok() {
            return;
        }
        if replica.core.raft.trigger().elect(true).await.is_err() {
            return;
        }
        pause = round;
    }
}

/// Returns how many replicas campaign before the one on `node`.
fn turn(entry: &ShardEntry, node: NodeId) -> Option<u32> {
    let first =
        entry.replicas.iter().position(|replica| replica.node == entry.initializer).unwrap_or(0);
    let own = entry.replicas.iter().position(|replica| replica.node == node)?;
    let count = entry.replicas.len();
    u32::try_from((own + count - first) % count).ok()
}

#[cfg(test)]
mod tests {
    use waymark_proto::ids::ReplicaId;

    use super::*;

    #[test]
    fn the_preferred_leader_s_turn_is_first_and_everybody_has_another_one() {
        let replicas = [4, 7, 9].map(|node| ReplicaId { node: NodeId(node), incarnation: 0 });
        let entry = ShardEntry {
            shard: ShardId(1),
            replicas: replicas.to_vec(),
            initializer: NodeId(7),
            initialized: true,
            replication: 3,
        };
        let turns = [4, 7, 9].map(|node| turn(&entry, NodeId(node)));
        assert_eq!(turns, [Some(2), Some(0), Some(1)]);
        assert_eq!(turn(&entry, NodeId(1)), None);
    }
}
