//! Redirects the requests that arrive while a partition switches to another shard (S39). A client
//! whose refusal has no leader hint must request metadata, which franz-go does only every five
//! seconds. The refusal therefore waits for the switch, and then specifies the new leader.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout_at};
use waymark_node_consensus::StatusRequest;
use waymark_proto::failure::{Failure, FailureCode};
use waymark_proto::ids::{NodeId, ShardId, TopicPartition};

use super::BrokerCore;
use super::leaders::LEADER_ANSWERS;
use super::routing::{LeaderAndEpoch, partition_leader};
use crate::refusal::not_open;

const POLL_INTERVAL: Duration = Duration::from_millis(10);

impl BrokerCore {
    /// Replaces a failure that a switch has caused with a redirect to the partition's new leader.
    /// Any other failure is returned unchanged, and so is this one if the switch takes too long.
    pub(crate) async fn redirect_after_switch(
        &self,
        at: TopicPartition,
        failure: Failure,
    ) -> Failure {
        if !matches!(failure.code, FailureCode::NoLeader | FailureCode::NotLeader) {
            return failure;
        }
        let Some((node, epoch)) = Box::pin(self.until_switched(at)).await else { return failure };
        let mut redirect = self.led_by(node, FailureCode::NotLeader);
        if let Some(hint) = &mut redirect.leader {
            hint.leader_epoch = epoch;
        }
        redirect
    }

    /// Adapts the refusal of a batch to its partition's switch, without waiting. A batch without
    /// sequence numbers must not wait: its producer would keep sending, and Java's producer retries
    /// batches that are refused together in reverse order.
    pub(crate) fn explain_switch(
        &self,
        at: TopicPartition,
        mut failure: Failure,
        is_idempotent: bool,
    ) -> Failure {
        match failure.code {
            FailureCode::NoLeader if !is_idempotent && self.notifier.switch_of(at).is_some() => {
                // Even without a new epoch, a hint makes franz-go retry after its usual back-off.
                failure.leader = self.led_by(self.node, failure.code).leader.take();
                failure
            }
            FailureCode::NotLeader if self.has_arrived_early(at) => not_open(),
            _ => failure,
        }
    }

    /// Updates the local catalog if a partition has arrived here before the entry that records its
    /// switch, and returns whether it did. A redirected client may be faster than that entry.
    pub(crate) async fn learn_of_arrival(&self, at: TopicPartition) -> bool {
        self.has_arrived_early(at)
            && self.catalog_barrier(Instant::now() + LEADER_ANSWERS).await.is_ok()
    }

    fn has_arrived_early(&self, at: TopicPartition) -> bool {
        let moving = self.catalog(|catalog| catalog.partition_move(at)).ok().flatten();
        let unswitched = moving.filter(|moving| !moving.is_switched);
        let target = unswitched.and_then(|moving| self.serving(moving.to).ok());
        target.is_some_and(|shard| shard.read(|state| state.partition(at).is_some()))
    }

    /// Waits for a partition's switch, and returns its new leader and epoch. Returns `None` if no
    /// switch has just begun here, or if it takes too long.
    pub(crate) async fn until_switched(&self, at: TopicPartition) -> Option<(NodeId, i32)> {
        let switch = self.notifier.switch_of(at)?;
        let leader = async {
            loop {
                if let Some(target) = self.shard_of(at).ok().filter(|it| *it != switch.source)
                    && let Some(LeaderAndEpoch { node: Some(node), epoch }) =
                        self.leader_in(target, at).await
                {
                    return (node, epoch);
                }
                sleep(POLL_INTERVAL).await;
            }
        };
        timeout_at(switch.awaited_until, leader).await.ok()
    }

    /// Returns a partition's leader in a shard. A node without a voter may have to ask for it.
    async fn leader_in(&self, shard: ShardId, at: TopicPartition) -> Option<LeaderAndEpoch> {
        if let Some(replica) = self.voting_replica(shard) {
            return partition_leader(&replica, replica.leadership(), at);
        }
        let location = self.shard_location(shard);
        let known = || self.remote_epoch(at).filter(|epoch| epoch.covers(shard, &location));
        if known().is_none() {
            let request = StatusRequest { topics: vec![at.topic], ..StatusRequest::default() };
            self.ask_peer(location.leader?, &request, Instant::now() + LEADER_ANSWERS).await;
        }
        known().map(Into::into)
    }
}
