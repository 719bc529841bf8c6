//! Finds the shards whose groups and transactions no node lists, because they have no leader.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use waymark_proto::ids::NodeId;

use crate::BrokerCore;

/// The longest that a list waits for an election.
const ELECTION_AWAITED: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

impl BrokerCore {
    /// Waits briefly for elections, and returns the nodes of the shards that then have no leader.
    pub(super) async fn nodes_of_leaderless_groups(&self, deadline: Instant) -> Vec<NodeId> {
        let began = Instant::now();
        let until = began + ELECTION_AWAITED.min(deadline.saturating_duration_since(began) / 2);
        loop {
            let nodes = self.leaderless_voters();
            if nodes.is_empty() || Instant::now() + POLL_INTERVAL > until {
                return nodes.into_iter().collect();
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Leaves out a shard with an unreachable node, because a list reports that node anyway.
    fn leaderless_voters(&self) -> BTreeSet<NodeId> {
        let has_groups = |shard| self.catalog(|it| it.has_groups(shard)).unwrap_or(false);
        let shards = self.shard_locations().into_iter();
        let leaderless = shards.filter(|(shard, location)| {
            location.is_offline() && location.offline.is_empty() && has_groups(*shard)
        });
        leaderless.flat_map(|(_, location)| location.voters).collect()
    }
}
