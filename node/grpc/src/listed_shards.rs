//! Checks that a merged list of groups or transactions covers every shard. No node lists a shard
//! that has no leader, so a list can be incomplete although all nodes have responded.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use tonic::Response;
use waymark_proto::ids::ShardId;

use super::Api;
use super::call::CallContext;
use super::convert::cluster::node_number;

/// In the response to another node: the shards that the list covers, separated by commas.
const LISTED_SHARDS: &str = "waymark-listed-shards";
/// The longest that a list waits for an election.
const ELECTION_AWAITED: Duration = Duration::from_secs(1);
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The shards that one attempt at a list has covered.
pub(super) struct ListedShards {
    /// `None` once a node has not reported its shards, as releases before 0.6.0 do not.
    shards: Option<BTreeSet<ShardId>>,
}

impl ListedShards {
    /// Begins with the shards of this node. Call it just before reading them.
    pub(super) fn own(api: &Api) -> Self {
        Self { shards: Some(api.groups.listed_shards()) }
    }

    /// Adds the shards of another node's response, and returns its message.
    pub(super) fn add<T>(&mut self, response: Response<T>) -> T {
        let text = response.metadata().get(LISTED_SHARDS).and_then(|value| value.to_str().ok());
        match (text, &mut self.shards) {
            (Some(text), Some(shards)) => {
                shards.extend(text.split(',').filter_map(|id| id.parse().ok()).map(ShardId));
            }
            _ => self.shards = None,
        }
        response.into_inner()
    }

    /// Returns the nodes of the shards that no response has covered, as far as that is known.
    pub(super) fn nodes_of_others(&self, api: &Api) -> Vec<i32> {
        let nodes =
            self.shards.iter().flat_map(|shards| api.groups.nodes_of_unlisted_shards(shards));
        nodes.map(node_number).collect()
    }

    /// Returns the response, which tells the shards to a node that merges it with others.
    pub(super) fn respond<T>(self, call: &CallContext, message: T) -> Response<T> {
        let mut response = Response::new(message);
        let ids: Vec<String> = self.shards.iter().flatten().map(|id| id.0.to_string()).collect();
        if let Some(value) = ids.join(",").parse().ok().filter(|_| !call.may_hop()) {
            response.metadata_mut().insert(LISTED_SHARDS, value);
        }
        response
    }
}

/// Repeats a list for a short time while a shard elects its leader.
pub(super) struct ElectionWait {
    /// `None` on a node that only contributes its part to the list of another node.
    until: Option<Instant>,
}

impl ElectionWait {
    pub(super) fn new(call: &CallContext) -> Self {
        let until = Instant::now() + ELECTION_AWAITED.min(call.remaining() / 2);
        Self { until: call.may_hop().then_some(until) }
    }

    /// Returns whether to make the list again. Otherwise `missing_nodes` then has the nodes of any
    /// shard that the list does not cover, unless it already shows the list to be incomplete.
    pub(super) async fn repeats(
        &self,
        api: &Api,
        listed: &ListedShards,
        missing_nodes: &mut Vec<i32>,
    ) -> bool {
        let Some(until) = self.until.filter(|_| missing_nodes.is_empty()) else { return false };
        let nodes = listed.nodes_of_others(api);
        if nodes.is_empty() || Instant::now() + RETRY_PAUSE > until {
            *missing_nodes = nodes;
            return false;
        }
        sleep(RETRY_PAUSE).await;
        true
    }
}
