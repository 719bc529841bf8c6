//! Finds the shard of a partition or a group, and checks whether this node may serve it now.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use waymark_node_base::mutants;
use waymark_node_consensus::{Leadership, ProposeError, Shard};
use waymark_node_state::Catalog;
use waymark_node_state::catalog::TopicPhase;
use waymark_node_storage::bucket::names::PartitionFolder;
use waymark_node_storage::bucket::{BucketError, BucketErrorKind};
use waymark_node_storage::bundles::BundleStore;
use waymark_proto::failure::{Failure, FailureCode, LeaderHint, Result};
use waymark_proto::ids::{ClusterId, NodeId, ShardId, TopicPartition};

use super::BrokerCore;
use crate::refusal::{failure, no_leader, unfollowed, unproposed};

/// The timeout for a quorum to confirm the leadership. A rejected caller retries.
const CONFIRM_PATIENCE: Duration = Duration::from_secs(2);

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A partition's leader, if one is known, and the epoch that belongs to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LeaderAndEpoch {
    pub(crate) node: Option<NodeId>,
    pub(crate) epoch: i32,
}

/// Derives leader and epoch together: a client that gets an old leader with a new epoch ignores the
/// true leader afterwards. A leader's first entry raises the epoch by 1, so until that entry is
/// applied the epoch is at least that much higher than the state says.
pub(crate) fn partition_leader(
    shard: &Shard,
    seen: Leadership,
    at: TopicPartition,
) -> Option<LeaderAndEpoch> {
    shard.read(|state| {
        let epoch = state.partition(at)?.leader_epoch;
        let Some(leader) = seen.leader else { return Some(LeaderAndEpoch { node: None, epoch }) };
        let (node, epoch) = match state.last_leader() {
            Some(last) if last.term == seen.term && last.replica.node == leader => (leader, epoch),
            // The state has moved on since the leadership was read.
            Some(last) if last.term > seen.term => (last.replica.node, epoch),
            _ => (leader, epoch.saturating_add(1)),
        };
        Some(LeaderAndEpoch { node: Some(node), epoch })
    })
}

impl BrokerCore {
    /// Reads the local catalog.
    pub(crate) fn catalog<T>(&self, look: impl FnOnce(&Catalog) -> T) -> Result<T> {
        let shard = self.consensus.shard(ShardId::CATALOG);
        let seen = shard.and_then(|shard| shard.read(|state| state.catalog().map(look)));
        seen.ok_or_else(|| self.no_catalog())
    }

    /// Returns a partition's shard. The local catalog may be lagging, so the failure for an unknown
    /// partition asks for a retry: only [`BrokerCore::missing`] says that it does not exist.
    pub(crate) fn shard_of(&self, at: TopicPartition) -> Result<ShardId> {
        self.catalog(|catalog| {
            let Some(topic) = catalog.topic(at.topic) else {
                return Err(no_leader("the topic is not known to this node yet"));
            };
            if topic.phase == TopicPhase::Deleting {
                return Err(failure(FailureCode::TopicNotFound, "the topic is being deleted"));
            }
            let missing = || no_leader("the partition is not known to this node yet");
            topic.shard_of(at.partition).ok_or_else(missing)
        })?
    }

    /// Returns the local replica, if it leads and has applied an entry of its own term.
    pub(crate) fn serving(&self, shard: ShardId) -> Result<Shard> {
        let Some(replica) = self.consensus.shard(shard) else {
            return Err(self.elsewhere(shard, FailureCode::NotLeader));
        };
        let now = replica.leadership();
        match now.leader {
            Some(leader) if leader == self.node && now.ready => Ok(replica),
            Some(leader) if leader == self.node => Err(no_leader("the leader is not ready yet")),
            Some(leader) => Err(self.led_by(leader, FailureCode::NotLeader)),
            None => Err(no_leader("no leader is known")),
        }
    }

    /// Waits for the end of a planned move of a shard's leadership, and returns whether there was
    /// one. A client whose refusal names no leader may wait seconds before it looks one up.
    pub(crate) async fn until_moved(&self, shard: ShardId) -> bool {
        let Some(replica) = self.consensus.shard(shard) else { return false };
        replica.until_moved().await
    }

    /// Like [`BrokerCore::serving`], but refuses only after the end of a planned move.
    pub(crate) async fn serving_after_move(&self, shard: ShardId) -> Result<Shard> {
        match self.serving(shard) {
            Err(_) if self.until_moved(shard).await => self.serving(shard),
            known => known,
        }
    }

    /// Returns the local replica, unless it is a learner, whose state may be far behind (S30).
    pub(crate) fn voting_replica(&self, shard: ShardId) -> Option<Shard> {
        let replica = self.consensus.shard(shard)?;
        let votes = self.catalog(|it| {
            it.shard(shard).is_some_and(|it| it.replicas.contains(&replica.replica()))
        });
        (votes.unwrap_or(true)
            || replica.leadership().ready
            || mutants::planted!("learner-reports-epoch"))
        .then_some(replica)
    }

    /// Pauses after a shard has said that a partition is moving, and returns whether there is time
    /// to try again. The local catalog then names the newest shard.
    pub(crate) async fn pause_for_move(&self, deadline: Instant) -> bool {
        if Instant::now() + 2 * POLL_INTERVAL >= deadline {
            return false;
        }
        sleep(POLL_INTERVAL).await;
        self.catalog_barrier(deadline).await.is_ok()
    }

    /// Returns the local replicas that lead their shards.
    pub(crate) fn led_shards(&self) -> impl Iterator<Item = Shard> {
        self.consensus.shards().into_iter().filter(|shard| shard.leadership().ready)
    }

    /// Returns the local replicas whose groups and transactional ids this node lists. A client asks
    /// each node at another moment, so it may have asked a new leader before that took over.
    pub(crate) fn listed_shards(&self) -> impl Iterator<Item = Shard> {
        self.consensus.shards().into_iter().filter(|shard| {
            shard.leadership().ready
                || (shard.has_just_handed_over() && !mutants::planted!("handed-over-is-forgotten"))
        })
    }

    /// Returns the coordinator to name for what a listed replica holds.
    pub(crate) fn coordinator_of(&self, shard: &Shard) -> NodeId {
        shard.leadership().leader.unwrap_or(self.node)
    }

    pub(crate) fn serving_partition(&self, at: TopicPartition) -> Result<Shard> {
        let shard = self.shard_of(at)?;
        self.serving(shard).map_err(|failure| self.with_epoch(shard, at, failure))
    }

    /// Like [`BrokerCore::serving_partition`], but reports a missing partition only after a read
    /// barrier, because the local catalog may be lagging. Waits for the end of a planned move.
    pub(crate) async fn serving_known(&self, at: TopicPartition) -> Result<Shard> {
        let shard = self.known_shard_of(at).await?;
        match self.serving_after_move(shard).await {
            Err(_) if Box::pin(self.learn_of_arrival(at)).await => self.serving_partition(at),
            served => served.map_err(|failure| self.with_epoch(shard, at, failure)),
        }
    }

    /// Like [`BrokerCore::shard_of`], but reports a missing partition after a read barrier.
    pub(crate) async fn known_shard_of(&self, at: TopicPartition) -> Result<ShardId> {
        match self.shard_of(at) {
            Err(_) if !self.knows(at) => Err(self.missing(at).await),
            known => known,
        }
    }

    /// Returns whether the local catalog lists a partition, or `true` if there is no catalog yet.
    pub(crate) fn knows(&self, at: TopicPartition) -> bool {
        let listed = |catalog: &Catalog| catalog.topic(at.topic)?.shard_of(at.partition);
        self.catalog(|catalog| listed(catalog).is_some()).unwrap_or(true)
    }

    /// Returns the failure for a partition missing from the local catalog, after a read barrier.
    pub(crate) async fn missing(&self, at: TopicPartition) -> Failure {
        if let Err(failure) = self.catalog_barrier(Instant::now() + CONFIRM_PATIENCE).await {
            return failure;
        }
        if self.knows(at) {
            return no_leader("this node has only just learned of the partition");
        }
        let topic = self.catalog(|catalog| catalog.topic(at.topic).is_some());
        match topic {
            Ok(true) => failure(FailureCode::PartitionNotFound, "no such partition"),
            _ => failure(FailureCode::TopicNotFound, "no such topic"),
        }
    }

    /// Waits until a quorum confirms this leader and it has applied everything committed before the
    /// call. A deposed leader has a stale log end; if it responded "out of range", the client's
    /// reset policy would repeat or skip records (S14). Callers on one shard share quorum rounds.
    pub(crate) async fn confirm_leader(&self, shard: &Shard) -> Result<()> {
        let deadline = Instant::now() + 2 * CONFIRM_PATIENCE;
        let confirmed = self.barriers.pass(shard, CONFIRM_PATIENCE, deadline).await;
        confirmed.map_err(|error| match error {
            ProposeError::NoQuorum(_) => unfollowed(),
            ProposeError::NotLeader { leader: Some(leader), .. } => {
                self.led_by(leader, FailureCode::NotLeader)
            }
            _ => no_leader(error.to_string()),
        })
    }

    /// See [`ClusterAdmin::until_followed`](crate::admin::ClusterAdmin::until_followed).
    pub(crate) async fn until_followed(&self, deadline: Instant) -> bool {
        for shard in self.consensus.shards() {
            shard.until_failed_over(deadline).await;
        }
        let alone = |shard: Shard| {
            let now = shard.leadership();
            now.ready && !now.followed
        };
        while self.consensus.shards().into_iter().any(alone) {
            if Instant::now() >= deadline {
                return false;
            }
            sleep(POLL_INTERVAL).await;
        }
        true
    }

    /// Like [`BrokerCore::confirm_leader`], but for a group's coordinator and with the caller's
    /// deadline.
    pub(crate) async fn confirm_coordinator(&self, shard: &Shard, deadline: Instant) -> Result<()> {
        let confirmed = self.barriers.pass(shard, CONFIRM_PATIENCE, deadline).await;
        confirmed.map_err(|error| moved_coordinator(unproposed(&error)))
    }

    /// Adds the partition's leader epoch to the failure's leader hint.
    pub(crate) fn with_epoch(
        &self,
        shard: ShardId,
        at: TopicPartition,
        mut failure: Failure,
    ) -> Failure {
        if let Some(hint) = &mut failure.leader {
            let now = match self.voting_replica(shard) {
                Some(replica) => partition_leader(&replica, replica.leadership(), at),
                None => self.remote_epoch(at).filter(|it| it.node == hint.node).map(Into::into),
            };
            hint.leader_epoch = now.map_or(0, |led| led.epoch);
            // If a third node took over since the hint was made, the epoch belongs to that node.
            if let Some(node) = now.and_then(|led| led.node)
                && node != hint.node
                && node != self.node
            {
                (hint.node, hint.address) = (node, self.address(node));
            }
        }
        failure
    }

    /// Converts the error of a local proposal, adding a leader hint if the leader is known.
    pub(crate) fn unwritten(&self, error: &ProposeError) -> Failure {
        match error {
            ProposeError::NotLeader { leader: Some(leader), .. } => {
                self.led_by(*leader, FailureCode::NotLeader)
            }
            _ => unproposed(error),
        }
    }

    /// Returns the local replica of a group's shard, if this node coordinates the group.
    pub(crate) fn coordinating(&self, group: &str) -> Result<Shard> {
        let shard = self.group_shard(group)?;
        self.serving(shard).map_err(moved_coordinator)
    }

    pub(crate) fn group_shard(&self, group: &str) -> Result<ShardId> {
        let shard = self.catalog(|catalog| catalog.group_shard(group))?;
        shard.ok_or_else(|| no_leader("there are no shards for groups yet"))
    }

    /// Redirects a request for a shard without a local replica to the reported leader, or else to a
    /// voter, which knows more than this node.
    fn elsewhere(&self, shard: ShardId, code: FailureCode) -> Failure {
        let location = self.shard_location(shard);
        match location.leader.or_else(|| location.available().find(|node| *node != self.node)) {
            Some(node) => self.led_by(node, code),
            None => no_leader("no leader is known"),
        }
    }

    pub(crate) fn led_by(&self, node: NodeId, code: FailureCode) -> Failure {
        let mut failure = failure(code, format!("node {node} is the leader"));
        failure.leader = Some(LeaderHint { node, leader_epoch: 0, address: self.address(node) });
        failure
    }

    pub(crate) fn address(&self, node: NodeId) -> String {
        self.consensus.directory().info(node, |it| it.client_address.clone()).unwrap_or_default()
    }

    /// Checks the caller's leader epoch against this leader's epoch.
    pub(crate) fn check_epoch(&self, given: Option<i32>, now: i32) -> Result<()> {
        let code = match given {
            Some(epoch) if epoch < now => FailureCode::LeaderEpochOld,
            Some(epoch) if epoch > now => FailureCode::LeaderEpochAhead,
            _ => return Ok(()),
        };
        let mut failure = failure(code, format!("the leader epoch is {now}"));
        if code == FailureCode::LeaderEpochOld {
            let address = self.address(self.node);
            failure.leader = Some(LeaderHint { node: self.node, leader_epoch: now, address });
        }
        Err(failure)
    }

    /// Returns this node's bucket, and the cluster whose folder it uses there.
    pub(crate) fn bucket(&self) -> Result<(&BundleStore, ClusterId), BucketError> {
        let store = self.consensus.bundles().ok_or_else(|| {
            let node = self.node;
            let why = format!(
                "node {node} has no bucket configured: set bucket.url on that node, and restart it"
            );
            BucketError::new(BucketErrorKind::Misconfigured, why)
        })?;
        let unformed = || BucketError::new(BucketErrorKind::Unavailable, "no cluster exists yet");
        Ok((store, self.consensus.cluster_id().borrow().ok_or_else(unformed)?))
    }

    /// Returns this node's bucket, and a partition's folder there.
    pub(crate) fn folder_of(
        &self,
        at: TopicPartition,
    ) -> Result<(&BundleStore, PartitionFolder), BucketError> {
        self.bucket().map(|(store, cluster)| (store, PartitionFolder { cluster, at }))
    }

    /// Returns the group's local replica once it has applied everything committed before the call.
    pub(crate) async fn fresh(&self, group: &str, deadline: Instant) -> Result<Shard> {
        let shard = self.coordinating(group)?;
        self.confirm_coordinator(&shard, deadline).await?;
        Ok(shard)
    }
}

/// Maps leader failure codes to their coordinator equivalents.
pub(crate) fn moved_coordinator(mut failure: Failure) -> Failure {
    match failure.code {
        FailureCode::NotLeader => failure.code = FailureCode::NotCoordinator,
        FailureCode::NoLeader => failure.code = FailureCode::CoordinatorLoading,
        _ => {}
    }
    failure
}
