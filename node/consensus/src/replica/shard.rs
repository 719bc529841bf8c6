//! One replica as the broker uses it: proposals, their outcomes (S15) and reads of what was
//! applied. Never decides what a command means.

use std::collections::BTreeSet;
use std::fmt::{self, Debug};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use openraft::ReadPolicy;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{
    ClientWriteError, ForwardReason, ForwardToLeader, LinearizableReadError, RaftError,
};
use openraft::raft::ClientWriteResponse;
use parking_lot::Mutex;
use tokio::sync::{RwLock, oneshot, watch};
use tokio::time::{Instant, sleep, timeout_at};
use waymark_macros::boxed;
use waymark_node_base::coverage_marks::mark;
use waymark_node_base::metrics::Counter;
use waymark_node_base::mutants;
use waymark_node_state::{Command, ShardState, majority};
use waymark_node_storage::shard_store::ShardStore;
use waymark_proto::ids::{NodeId, ReplicaId, ShardId};

use super::ack_trace::acked;
use super::log_pins::LogPins;
use super::succession::{Succession, WatchedRaft};
use crate::network::RaftRpc;
use crate::raft::observer::Leadership;
use crate::raft::proposal::{Committed, OutcomeLost, ProposeError};
use crate::raft::replica_state::ReplicaState;
use crate::raft::state_machine::Raft;
use crate::raft::types::{C, LogId, OnComplete, Payload, RaftNode, from_raft_log_id};

/// A new leader has no lease for about one round trip; a proposal waits this long for it before it
/// is refused.
const LEASE_PATIENCE: Duration = Duration::from_millis(500);
const LEASE_PAUSE: Duration = Duration::from_millis(10);

/// Called exactly once with a proposal's outcome.
pub type ProposalCallback = Box<dyn FnOnce(Result<Committed, ProposeError>) + Send>;

/// A handle to one replica. Clones share the same state.
#[derive(Clone)]
pub struct Shard {
    pub(crate) core: Arc<ReplicaCore>,
}

impl Debug for Shard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Shard({} as {})", self.core.applied.shard, self.core.applied.replica)
    }
}

pub(crate) struct ReplicaCore {
    pub(crate) applied: Arc<ReplicaState>,
    pub(crate) raft: Raft,
    pub(crate) rpc: Arc<dyn RaftRpc>,
    pub(crate) log_pins: Arc<LogPins>,
    pub(crate) leadership: watch::Sender<Leadership>,
    /// Whether a quorum is responding. Only meaningful on a leader.
    pub(crate) followed: watch::Sender<bool>,
    /// Held shared while a proposal is submitted, and exclusively during a transfer: no entry may
    /// follow the one that the new leader must have (S13).
    pub(crate) gate: RwLock<()>,
    /// Each proposal that has passed the gate holds a clone, until it has its outcome.
    pub(super) unanswered: Arc<()>,
    pub(crate) transfer_patience: Duration,
    /// When this replica last began to hand its leadership over, or saw that done.
    pub(crate) handed_over_at: Mutex<Option<Instant>>,
    pub(super) succession: watch::Sender<Succession>,
    /// The last leader whose connection ended, and until when its successor is awaited (S32).
    pub(crate) disconnected_leader: Mutex<Option<(NodeId, Instant)>>,
    /// Leader changes that this replica has observed.
    pub(crate) leader_changes: Counter,
}

impl Shard {
    pub(crate) fn new(applied: Arc<ReplicaState>, raft: Raft, transfer_patience: Duration) -> Self {
        let unknown = Leadership { leader: None, term: 0, ready: false, followed: false };
        let succession = watch::Sender::new(Succession::default());
        let rpc = Arc::new(WatchedRaft { raft: raft.clone(), succession: succession.clone() });
        let leadership = watch::channel(unknown).0;
        let core = ReplicaCore {
            applied,
            raft,
            rpc,
            log_pins: Arc::default(),
            leadership,
            followed: watch::Sender::new(true),
            gate: RwLock::new(()),
            unanswered: Arc::default(),
            transfer_patience,
            handed_over_at: Mutex::new(None),
            succession,
            disconnected_leader: Mutex::new(None),
            leader_changes: Counter::default(),
        };
        Self { core: Arc::new(core) }
    }

    /// Returns the shard's id.
    #[must_use]
    pub fn id(&self) -> ShardId {
        self.core.applied.shard
    }

    /// Returns this replica's id.
    #[must_use]
    pub fn replica(&self) -> ReplicaId {
        self.core.applied.replica
    }

    /// Returns the known leader, and whether this node may serve.
    #[must_use]
    pub fn leadership(&self) -> Leadership {
        *self.core.leadership.borrow()
    }

    /// Subscribes to changes of [`Shard::leadership`].
    #[must_use]
    pub fn watch_leadership(&self) -> watch::Receiver<Leadership> {
        self.core.leadership.subscribe()
    }

    /// Waits a moment for the successor of a leader whose connection has just ended, so that a
    /// client which has noticed the same is not sent back to it.
    pub async fn until_failed_over(&self, deadline: Instant) {
        let lost = *self.core.disconnected_leader.lock();
        let Some((node, until)) = lost.filter(|(_, until)| Instant::now() < *until) else { return };
        let mut leadership = self.watch_leadership();
        let replaced = leadership.wait_for(|now| now.leader.is_some_and(|leader| leader != node));
        let _may_be_alive = timeout_at(until.min(deadline), replaced).await;
    }

    /// Reads the applied state. `look` must be quick and must not block, because it holds up apply.
    pub fn read<T>(&self, look: impl FnOnce(&ShardState) -> T) -> T {
        look(&self.core.applied.read().state)
    }

    /// Returns the replica's segments and tables.
    #[must_use]
    pub fn store(&self) -> &ShardStore {
        &self.core.applied.store
    }

    /// Raft index of the last applied entry.
    #[must_use]
    pub fn applied_index(&self) -> Option<u64> {
        self.core.applied.read().applied.map(|id| id.index)
    }

    /// Raft index up to which the log was purged.
    #[must_use]
    pub fn purged_index(&self) -> Option<u64> {
        let applied = &self.core.applied;
        applied.journal.shard(applied.key()).last_purged().map(|id| id.index)
    }

    /// Proposes and waits until applied here.
    ///
    /// # Errors
    /// See [`ProposeError`].
    #[boxed]
    pub async fn propose(
        &self,
        command: Command,
        deadline: Instant,
    ) -> Result<Committed, ProposeError> {
        let command = command.encode(self.core.applied.features.active())?;
        self.propose_encoded(command, deadline).await
    }

    pub(crate) async fn propose_encoded(
        &self,
        command: Bytes,
        deadline: Instant,
    ) -> Result<Committed, ProposeError> {
        let patience = deadline.min(Instant::now() + LEASE_PATIENCE);
        loop {
            if Instant::now() >= deadline {
                return Err(ProposeError::ExpiredUnsent);
            }
            let (sender, receiver) = oneshot::channel();
            let done: ProposalCallback = Box::new(move |outcome| drop(sender.send(outcome)));
            let handed = timeout_at(deadline, self.hand_over(command.clone(), done)).await;
            if handed.is_err() {
                return Err(OutcomeLost::Busy.into());
            }
            let outcome = self.outcome(receiver, Instant::now(), deadline).await;
            let outcome = outcome.unwrap_or_else(|why| Err(why.into()));
            let lease = matches!(outcome, Err(ProposeError::NoQuorum(_)));
            if !lease || Instant::now() >= patience {
                return outcome;
            }
            sleep(LEASE_PAUSE).await;
        }
    }

    /// Proposes without waiting for the outcome. Entries are written in call order. `done` is
    /// called exactly once, on the replica's task, so it must be quick. There is no deadline: the
    /// caller times out its own clients and uses `done` for bookkeeping.
    pub async fn submit(&self, command: Command, done: ProposalCallback) {
        match command.encode(self.core.applied.features.active()) {
            Ok(command) => self.hand_over(command, done).await,
            Err(inactive) => done(Err(inactive.into())),
        }
    }

    async fn hand_over(&self, command: Bytes, done: ProposalCallback) {
        let limit = self.core.applied.journal.payload_limit();
        if command.len() > limit {
            // An entry that the journal must refuse would take the replica down with it.
            return done(Err(ProposeError::TooLarge {
                bytes: command.len() as u64,
                limit: limit as u64,
            }));
        }
        let owed = PendingProposal { done: Some(done), core: Arc::downgrade(&self.core) };
        let _gate = self.core.gate.read().await;
        if self.has_just_handed_over() && self.is_led_elsewhere(self.leadership()) {
            // Raft would say the same, but only after it has synced its votes.
            return owed.refuse(self.not_leader());
        }
        let unanswered = Arc::clone(&self.core.unanswered);
        let complete = OnComplete(Box::new(move |outcome| {
            owed.complete(outcome);
            drop(unanswered);
        }));
        // An error means that the replica has stopped. The responder was dropped with the request,
        // which has already notified `done`.
        let _ = self.core.raft.client_write_ff(Payload(command), Some(complete)).await;
    }

    /// `ReadIndex` (S14): returns once this replica, the leader, has applied everything committed
    /// before the call.
    ///
    /// # Errors
    /// When another node leads, or no quorum answers in time.
    #[boxed]
    pub async fn read_barrier(&self, deadline: Instant) -> Result<(), ProposeError> {
        let no_quorum = || ProposeError::NoQuorum(self.id());
        let asked =
            timeout_at(deadline, self.core.raft.get_read_linearizer(ReadPolicy::ReadIndex)).await;
        let linearizer = match asked.map_err(|_| no_quorum())? {
            Ok(linearizer) => linearizer,
            Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(to))) => {
                return Err(self.core.forwarded(&to));
            }
            Err(RaftError::APIError(_)) => return Err(no_quorum()),
            Err(RaftError::Fatal(_)) => return Err(ProposeError::NotHere(self.id())),
        };
        let left = deadline.saturating_duration_since(Instant::now());
        match linearizer.try_await_ready(&self.core.raft, Some(left)).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) => Err(no_quorum()),
            Err(_) => Err(ProposeError::NotHere(self.id())),
        }
    }

    /// Returns the index that a replica must have applied for a read to see everything committed
    /// before the call. Leader only.
    ///
    /// # Errors
    /// As [`Shard::read_barrier`].
    #[boxed]
    pub async fn read_index(&self, deadline: Instant) -> Result<u64, ProposeError> {
        self.read_barrier(deadline).await?;
        Ok(self.applied_index().unwrap_or(0))
    }

    /// Returns the voting nodes: two sets during a membership change.
    #[must_use]
    pub fn voters(&self) -> Vec<Vec<NodeId>> {
        let metrics = self.core.raft.metrics();
        let metrics = metrics.borrow_watched();
        let sets = metrics.membership_config.membership().get_joint_config().iter();
        sets.map(|voters| voters.iter().map(|id| id.0.node).collect()).collect()
    }

    /// Returns each voting follower with its matched index. Empty unless this node leads.
    #[must_use]
    pub fn progress(&self) -> Vec<(ReplicaId, Option<u64>)> {
        let metrics = self.core.raft.metrics();
        let metrics = metrics.borrow_watched();
        let voters: BTreeSet<RaftNode> = metrics.membership_config.voter_ids().collect();
        let all = metrics.replication.iter().flatten();
        let followers = all.filter(|(id, _)| id.0 != self.replica() && voters.contains(id));
        followers.map(|(id, matched)| (id.0, matched.map(|entry| entry.index))).collect()
    }

    /// Returns a member's matched index, and the leader's last log index.
    pub(crate) fn behind(&self, replica: ReplicaId) -> (Option<u64>, u64) {
        let metrics = self.core.raft.metrics();
        let metrics = metrics.borrow_watched();
        let all = metrics.replication.as_ref();
        let matched = all.and_then(|all| all.get(&RaftNode(replica)).copied().flatten());
        (matched.map(|id| id.index), metrics.last_log_index.unwrap_or(0))
    }

    /// Returns whether the applied membership excludes `replica` and has a newer one on its node.
    pub(crate) fn is_replaced(&self, replica: ReplicaId) -> bool {
        let live = self.core.applied.read();
        let members = live.membership.membership();
        let newer =
            |id: &RaftNode| id.0.node == replica.node && id.0.incarnation > replica.incarnation;
        let mut ids = members.nodes().map(|(id, _)| *id);
        ids.any(|id| newer(&id)) && members.get_node(&RaftNode(replica)).is_none()
    }

    pub(crate) fn not_leader(&self) -> ProposeError {
        ProposeError::NotLeader { shard: self.id(), leader: self.leadership().leader }
    }
}

impl ReplicaCore {
    fn forwarded(&self, to: &ForwardToLeader<C>) -> ProposeError {
        let shard = self.applied.shard;
        let leader = to.leader_id.map(|id| id.0.node);
        match to.reason {
            ForwardReason::LeaseExpired => {
                mark!("lease-expired");
                ProposeError::NoQuorum(shard)
            }
            ForwardReason::NotLeader | ForwardReason::LeadershipTransfer => {
                // The hint may name this node if the request was for one of its earlier
                // leaderships.
                let leader = leader.filter(|node| *node != self.applied.replica.node);
                ProposeError::NotLeader { shard, leader }
            }
        }
    }

    /// Returns a lower bound on the replicas that have an applied entry on disk (S21), and the
    /// number of voters. The bound is a quorum, since the entry is applied, or the number of voters
    /// known to match if that is higher.
    fn durability(&self, index: u64) -> (u32, u32) {
        // Raft may be at a later membership, whose larger quorum never saw this entry.
        let live = self.applied.read();
        let voters = live.membership.membership().get_joint_config().last();
        let quorum = voters.map_or(1, |voters| majority::least(voters.len()));
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let all = metrics.replication.iter().flatten();
        let trusts_all = mutants::planted!("ack-counts-everyone");
        let has =
            |matched: &Option<LogId>| matched.is_some_and(|id| id.index >= index) || trusts_all;
        // Learners do not count.
        let votes = |id: &RaftNode| voters.is_some_and(|voters| voters.contains(id));
        let known = all.filter(|(id, matched)| has(matched) && votes(id)).count();
        let count = |number: usize| u32::try_from(number).unwrap_or(u32::MAX);
        (count(quorum.max(known)), count(voters.map_or(0, BTreeSet::len)))
    }
}

/// Calls `done` exactly once, even if a stopping replica silently drops the proposal.
struct PendingProposal {
    done: Option<ProposalCallback>,
    /// Weak: the replica's own queue must not keep it alive.
    core: std::sync::Weak<ReplicaCore>,
}

impl PendingProposal {
    fn refuse(mut self, error: ProposeError) {
        if let Some(done) = self.done.take() {
            done(Err(error));
        }
    }

    fn complete(mut self, outcome: Result<ClientWriteResponse<C>, ClientWriteError<C>>) {
        let Some(done) = self.done.take() else { return };
        let Some(core) = self.core.upgrade() else {
            return done(Err(OutcomeLost::Stopped.into()));
        };
        done(match outcome {
            Ok(response) => {
                let at = from_raft_log_id(response.log_id);
                let (durable_replicas, replicas) = core.durability(at.index);
                acked(core.applied.shard, at, durable_replicas);
                Ok(Committed { reply: response.data, at, durable_replicas, replicas })
            }
            Err(ClientWriteError::ForwardToLeader(to)) => Err(core.forwarded(&to)),
            Err(ClientWriteError::LogEntryDiscarded(_)) => Err(OutcomeLost::Deposed.into()),
            Err(other) => Err(OutcomeLost::Raft(Box::new(other)).into()),
        });
    }
}

impl Drop for PendingProposal {
    fn drop(&mut self) {
        if let Some(done) = self.done.take() {
            done(Err(OutcomeLost::Stopped.into()));
        }
    }
}
