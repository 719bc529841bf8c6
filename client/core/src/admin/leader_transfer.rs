//! Moves all leaderships off a node before it is stopped, using calls that every release supports.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use waymark_macros::boxed_body;

use super::model::{LeaderTransfer, LeadersMoved, PartitionDescription};
use super::{Admin, PartialFailure};
use crate::error::{ErrorCode, Result};
use crate::record::TopicPartition;

/// The polling interval while a leader change propagates.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

impl Admin {
    /// Transfers each of a node's leaderships to the eligible in-sync node that leads the fewest
    /// partitions. The new leaders keep them, so the node can be stopped without pausing any
    /// client.
    ///
    /// # Errors
    /// When no node answers in time.
    #[boxed_body]
    pub async fn transfer_leaders_from(&self, node: i32) -> Result<LeadersMoved> {
        self.transfer_leaders_in_steps(node).await.map_err(|failure| failure.error)
    }

    /// As [`Self::transfer_leaders_from`].
    ///
    /// # Errors
    /// As there, with the number of leaders that have moved.
    #[doc(hidden)]
    #[boxed_body]
    pub async fn transfer_leaders_in_steps(
        &self,
        node: i32,
    ) -> std::result::Result<LeadersMoved, PartialFailure> {
        let mut done = LeadersMoved::default();
        match self.transfer_each(node, &mut done).await {
            Ok(()) => Ok(done),
            Err(error) => {
                Err(PartialFailure::after("moved", done.moved.len() as u64, "leader", error))
            }
        }
    }

    async fn transfer_each(&self, node: i32, done: &mut LeadersMoved) -> Result<()> {
        loop {
            let all = self.all_partitions().await?;
            let is_left = |led: &&Partition| {
                led.about.leader == Some(node) && !done.left.contains_key(&led.at)
            };
            let Some(next) = all.iter().find(is_left) else { return Ok(()) };
            match self.transfer_to_any(&next.at, node, least_busy_first(&all, next, node)).await? {
                Ok(transfer) => done.moved.push(transfer),
                Err(reason) => drop(done.left.insert(next.at.clone(), reason)),
            }
        }
    }

    /// Transfers a leadership to the first candidate that may lead, or returns why it has stayed.
    async fn transfer_to_any(
        &self,
        at: &TopicPartition,
        from: i32,
        candidates: Vec<i32>,
    ) -> Result<std::result::Result<LeaderTransfer, String>> {
        let mut reason = "no other replica is in sync".to_owned();
        for to in candidates {
            let transfer = LeaderTransfer { at: at.clone(), to_node: Some(to) };
            match self.transfer_leaders([transfer.clone()]).await?.remove(0) {
                Ok(()) if self.has_left(at, from).await? => return Ok(Ok(transfer)),
                Ok(()) => return Ok(Err(format!("node {to} did not take over in time"))),
                // Only the leader knows whether a node is drained, slow or misconfigured.
                Err(error) if error.is(ErrorCode::InvalidArgument) => reason = error.to_string(),
                Err(error) => return Ok(Err(error.to_string())),
            }
        }
        Ok(Err(reason))
    }

    async fn all_partitions(&self) -> Result<Vec<Partition>> {
        let names: Vec<String> =
            self.list_topics().await?.into_iter().map(|topic| topic.name).collect();
        let described = self.describe_topics(names).await?;
        // A topic that was deleted meanwhile has no leaders.
        let topics = described.into_iter().filter_map(Result::ok);
        let partitions = topics.flat_map(|topic| {
            let name = Arc::clone(&topic.name);
            topic.partitions.into_iter().map(move |about| Partition {
                at: TopicPartition::new(Arc::clone(&name), about.partition),
                about,
            })
        });
        Ok(partitions.collect())
    }

    /// Waits until another node is reported as leader. Returns `false` after `api_timeout`.
    async fn has_left(&self, at: &TopicPartition, node: i32) -> Result<bool> {
        let deadline = Instant::now() + self.client.config().api_timeout;
        while Instant::now() < deadline {
            let topic = self.describe_topic(&*at.topic).await?;
            let about = topic.partitions.iter().find(|about| about.partition == at.partition);
            if about.is_none_or(|about| about.leader.is_some_and(|leader| leader != node)) {
                return Ok(true);
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(false)
    }
}

struct Partition {
    at: TopicPartition,
    about: PartitionDescription,
}

fn least_busy_first(all: &[Partition], partition: &Partition, leaving: i32) -> Vec<i32> {
    let mut leads: BTreeMap<i32, usize> = BTreeMap::new();
    for leader in all.iter().filter_map(|other| other.about.leader) {
        *leads.entry(leader).or_default() += 1;
    }
    let in_sync = partition.about.in_sync.iter().copied();
    let others = in_sync.filter(|node| *node != leaving && !partition.about.offline.contains(node));
    let mut others: Vec<i32> = others.collect();
    others.sort_by_key(|node| (leads.get(node).copied().unwrap_or(0), *node));
    others
}

#[cfg(test)]
mod tests {
    use super::*;

    fn led_by(leader: i32, in_sync: &[i32]) -> Partition {
        let about = PartitionDescription {
            leader: Some(leader),
            in_sync: in_sync.to_vec(),
            ..PartitionDescription::default()
        };
        Partition { at: TopicPartition::new("t", 0), about }
    }

    #[test]
    fn a_leadership_goes_to_the_node_in_sync_that_leads_fewest() {
        let all = [led_by(1, &[1, 2, 3]), led_by(2, &[1, 2, 3]), led_by(1, &[1])];
        assert_eq!(least_busy_first(&all, &all[0], 1), [3, 2]);
        assert_eq!(least_busy_first(&all, &all[2], 1), [0; 0]);
    }
}
