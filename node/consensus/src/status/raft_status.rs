//! Reports a replica's current log and vote, for tests that check all replicas and disks together.
//! Sends no requests and decides nothing.

use std::collections::BTreeSet;

use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use waymark_node_storage::journal::ShardLog;
use waymark_node_storage::raft_record::{LogId, Vote};
use waymark_proto::ids::ReplicaId;

use crate::node::context::Consensus;
use crate::raft::types::{from_raft_log_id, from_raft_vote};
use crate::replica::shard::Shard;

/// The state of a replica's log and vote.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RaftStatus {
    /// The last entry applied.
    pub applied: Option<LogId>,
    /// The last entry of the log, on disk or not, or the purge mark.
    pub last: Option<LogId>,
    /// The last entry purged.
    pub purged: Option<LogId>,
    /// The greatest vote, on disk or not.
    pub vote: Option<Vote>,
    /// The greatest vote that the journal holds as durable.
    pub durable_vote: Option<Vote>,
    /// The vote that Raft believes to be durable.
    pub believed_vote: Vote,
    /// Whether the replica is the leader, ready or not.
    pub leads: bool,
    /// On a leader, the last entry it believes to be durable on each replica, including itself.
    pub believed: Vec<(ReplicaId, LogId)>,
    /// The newest entry that has changed the members, committed or not.
    pub members_at: Option<LogId>,
}

/// The members of a shard, as of [`RaftStatus::members_at`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RaftMembers {
    /// One set of voters, or the old and the new one of a joint configuration.
    pub voters: Vec<BTreeSet<ReplicaId>>,
    /// The voters and the learners.
    pub all: BTreeSet<ReplicaId>,
}

impl Consensus {
    /// Returns each journal file with the length of its durable prefix.
    #[must_use]
    pub fn durable_bytes(&self) -> Vec<(String, u64)> {
        self.context.parts.journal.durable_bytes()
    }
}

impl Shard {
    /// Returns the state of this replica's log and vote.
    #[must_use]
    pub fn raft_status(&self) -> RaftStatus {
        let log = self.log();
        let metrics = self.core.raft.metrics();
        let metrics = metrics.borrow_watched();
        let (vote, believed_vote) = (log.vote(), from_raft_vote(metrics.vote));
        // After a new vote, the metrics may still describe the previous leadership, although the
        // log may already be truncated.
        let is_of_now = vote.is_none_or(|vote| vote.rank() <= believed_vote.rank());
        let held = metrics.replication.iter().flatten().filter(|_| is_of_now);
        let held = held.filter_map(|(id, matched)| Some((id.0, from_raft_log_id((*matched)?))));
        RaftStatus {
            applied: self.core.applied.read().applied,
            last: log.last(),
            purged: log.last_purged(),
            vote,
            durable_vote: log.durable_vote(),
            believed_vote,
            leads: is_of_now && metrics.state == ServerState::Leader,
            believed: held.collect(),
            members_at: metrics.membership_config.log_id().map(from_raft_log_id),
        }
    }

    /// Returns the newest members that this replica knows.
    #[must_use]
    pub fn raft_members(&self) -> RaftMembers {
        let stored = self.core.raft.metrics().borrow_watched().membership_config.clone();
        let configs = stored.membership().get_joint_config().iter();
        RaftMembers {
            voters: configs.map(|voters| voters.iter().map(|id| id.0).collect()).collect(),
            all: stored.membership().nodes().map(|(id, _)| id.0).collect(),
        }
    }

    /// Returns the id of the entry at `index`, which may be the last purged index.
    #[must_use]
    pub fn entry_id(&self, index: u64) -> Option<LogId> {
        self.log().id_at(index)
    }

    /// Returns whether an entry is durable in the journal, or already purged.
    #[must_use]
    pub fn has_on_disk(&self, id: LogId) -> bool {
        self.log().is_durable(id)
    }

    fn log(&self) -> ShardLog {
        self.core.applied.journal.shard(self.core.applied.key())
    }
}
