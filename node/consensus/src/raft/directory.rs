//! The nodes of the cluster and their addresses, as far as this node knows them (S25). The newest
//! list from any catalog wins, so a replica that replays old entries changes nothing here. Before
//! the feature `elastic`, the configuration decides. Never contacts a node.

use std::collections::BTreeMap;

use tokio::sync::watch;
use waymark_node_state::catalog::{NodeList, NodePhase, NodeRecord};
use waymark_node_state::command::NodeInfo;
use waymark_node_state::{Feature, ShardState};
use waymark_node_storage::raft_record::LogId;
use waymark_proto::ids::NodeId;

/// The nodes of the cluster. Clones share the same state.
#[derive(Debug, Clone, Default)]
pub struct Directory(watch::Sender<NodeSources>);

#[derive(Debug, Default)]
struct NodeSources {
    /// `cluster.nodes`, or this node alone.
    configured: Vec<NodeInfo>,
    /// What the seeds have said about themselves since their entries last changed.
    seeds: BTreeMap<NodeId, NodeInfo>,
    /// The nodes of a catalog that is not elastic.
    founders: Option<Vec<NodeId>>,
    list: Option<NodeList>,
    /// Follows from the other fields.
    resolved: Vec<NodeRecord>,
}

impl NodeSources {
    fn configured(&self, node: NodeId) -> Option<&NodeInfo> {
        self.configured.iter().find(|info| info.node == node)
    }

    fn record(&self, node: NodeId) -> Option<&NodeRecord> {
        self.resolved.iter().find(|record| record.info.node == node)
    }

    fn are_shut_out(&self, nodes: &[NodeId]) -> bool {
        let is_shut_out =
            |record: &NodeRecord| record.phase == NodePhase::Removed && !record.may_return;
        !nodes.is_empty() && nodes.iter().all(|node| self.record(*node).is_some_and(is_shut_out))
    }

    /// Addresses from a list or from a seed itself come before the catalog's: when most nodes get
    /// new addresses at once, the catalog has no majority that could record them.
    fn resolve(&self) -> Vec<NodeRecord> {
        let Some(list) = &self.list else {
            let is_member = |info: &&NodeInfo| {
                self.founders.as_ref().is_none_or(|all| all.contains(&info.node))
            };
            let all = self.configured.iter().chain(self.seeds.values()).filter(is_member);
            return all
                .map(|info| NodeRecord { info: info.clone(), ..NodeRecord::default() })
                .collect();
        };
        let with_addresses = |record: &NodeRecord| {
            let node = record.info.node;
            let listed =
                self.configured(node).filter(|it| it.uses_seeds || !record.info.uses_seeds);
            let info = listed.or(self.seeds.get(&node)).unwrap_or(&record.info).clone();
            NodeRecord { info, ..*record }
        };
        list.nodes.iter().map(with_addresses).collect()
    }
}

impl Directory {
    /// Creates a directory that knows only the configured nodes.
    #[must_use]
    pub fn new(configured: Vec<NodeInfo>) -> Self {
        let directory = Self::default();
        directory.change(|sources| sources.configured = configured);
        directory
    }

    fn change(&self, change: impl FnOnce(&mut NodeSources)) {
        self.0.send_if_modified(|sources| {
            change(sources);
            let resolved = sources.resolve();
            std::mem::replace(&mut sources.resolved, resolved) != sources.resolved
        });
    }

    /// Takes the nodes from the local catalog. Ignores the state of any other shard.
    pub(crate) fn follow(&self, state: &ShardState, applied: Option<LogId>) {
        let (Some(catalog), Some(at)) = (state.catalog(), applied) else { return };
        if catalog.features().contains(Feature::Elastic) {
            self.adopt(NodeList { version: (at.term, at.index), nodes: catalog.node_records() });
        } else if catalog.cluster().is_some() {
            self.change(|it| it.founders = Some(catalog.nodes().map(|it| it.node).collect()));
        }
    }

    /// Takes a list of this node's cluster, unless it knows a newer one.
    pub(crate) fn adopt(&self, list: NodeList) {
        self.change(|sources| {
            if sources.list.as_ref().is_some_and(|known| known.version >= list.version) {
                return;
            }
            let before = sources.list.take().unwrap_or_default().nodes;
            for changed in list.nodes.iter().filter(|it| !before.contains(it)) {
                sources.seeds.remove(&changed.info.node);
            }
            sources.list = Some(list);
        });
    }

    /// Records what a seed says about itself.
    pub(crate) fn add_seed(&self, info: NodeInfo) {
        self.change(|sources| {
            if sources.configured(info.node).is_none() {
                sources.seeds.retain(|_, other| other.peer_address != info.peer_address);
                sources.seeds.insert(info.node, info);
            }
        });
    }

    /// Returns the newest list, or `None` while the cluster is not known to be elastic.
    pub(crate) fn list(&self) -> Option<NodeList> {
        self.0.borrow().list.clone()
    }

    /// Returns the version of that list.
    pub(crate) fn version(&self) -> Option<(u64, u64)> {
        self.0.borrow().list.as_ref().map(|list| list.version)
    }

    /// Returns the nodes of a cluster that is known and not elastic.
    pub(crate) fn founders(&self) -> Option<Vec<NodeId>> {
        let sources = self.0.borrow();
        sources.founders.clone().filter(|_| sources.list.is_none())
    }

    /// Resolves at the next change of a node.
    pub(crate) async fn changed(&self) {
        let _never_closed = self.0.subscribe().changed().await;
    }

    /// Reads what is known of a node of the cluster, even of a removed one.
    pub fn read<T>(&self, node: NodeId, look: impl FnOnce(&NodeRecord) -> T) -> Option<T> {
        self.0.borrow().record(node).map(look)
    }

    /// Reads the rack and the addresses of a node, even of one that is only configured.
    pub fn info<T>(&self, node: NodeId, look: impl FnOnce(&NodeInfo) -> T) -> Option<T> {
        let sources = self.0.borrow();
        sources.record(node).map(|it| &it.info).or_else(|| sources.configured(node)).map(look)
    }

    /// Returns whether each of these nodes is removed, and may not return.
    #[must_use]
    pub fn are_shut_out(&self, nodes: &[NodeId]) -> bool {
        self.0.borrow().are_shut_out(nodes)
    }

    /// Resolves once [`Self::are_shut_out`] returns `expected`.
    pub async fn until_shut_out_is(&self, nodes: &[NodeId], expected: bool) {
        let mut changes = self.0.subscribe();
        let reached = changes.wait_for(|sources| sources.are_shut_out(nodes) == expected);
        let _never_closed = reached.await.is_ok();
    }

    /// Returns a node's phase.
    #[must_use]
    pub fn phase(&self, node: NodeId) -> Option<NodePhase> {
        self.read(node, |record| record.phase)
    }

    fn ids(&self, is_meant: impl Fn(NodePhase) -> bool) -> Vec<NodeId> {
        let sources = self.0.borrow();
        sources.resolved.iter().filter(|it| is_meant(it.phase)).map(|it| it.info.node).collect()
    }

    /// Returns all nodes but the removed ones.
    #[must_use]
    pub fn nodes(&self) -> Vec<NodeId> {
        self.ids(|phase| phase != NodePhase::Removed)
    }

    /// Returns the nodes that serve clients and count in majorities: no joining or removed ones.
    #[must_use]
    pub fn members(&self) -> Vec<NodeId> {
        self.ids(NodePhase::is_member)
    }

    /// Returns the members that may get the replicas of new shards: those that are not leaving.
    #[must_use]
    pub fn staying(&self) -> Vec<NodeInfo> {
        let sources = self.0.borrow();
        let staying = sources.resolved.iter().filter(|it| it.phase.stays());
        staying.map(|record| record.info.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn info(node: u32, address: &str, uses_seeds: bool) -> NodeInfo {
        NodeInfo {
            node: NodeId(node),
            peer_address: address.to_owned(),
            uses_seeds,
            ..NodeInfo::default()
        }
    }

    fn list(version: (u64, u64), nodes: &[(NodeInfo, NodePhase)]) -> NodeList {
        let record = |(info, phase)| NodeRecord { info, phase, ..NodeRecord::default() };
        NodeList { version, nodes: nodes.iter().cloned().map(record).collect() }
    }

    #[test]
    fn the_newest_list_decides_the_members() {
        let directory = Directory::new(vec![info(1, "a:1", false)]);
        let nodes: Vec<_> = (1..).map(|node| info(node, "b:1", true)).zip(NodePhase::ALL).collect();
        directory.adopt(list((2, 5), &nodes));
        directory.adopt(list((1, 9), &nodes[..1]));
        assert_eq!(directory.members(), [2, 3, 4].map(NodeId));
        assert_eq!(directory.nodes(), [1, 2, 3, 4].map(NodeId));
    }

    #[test]
    fn nodes_are_shut_out_only_if_all_are_removed_and_an_older_list_brings_none_back() {
        let directory = Directory::default();
        let nodes =
            |second| [(info(1, "a:1", true), NodePhase::Active), (info(2, "b:1", true), second)];
        directory.adopt(list((1, 9), &nodes(NodePhase::Removed)));
        directory.adopt(list((1, 8), &nodes(NodePhase::Leaving)));
        assert!(directory.are_shut_out(&[NodeId(2)]));
        for others in [&[NodeId(2), NodeId(1)][..], &[NodeId(3)], &[]] {
            assert!(!directory.are_shut_out(others), "{others:?}");
        }
    }

    #[test]
    fn a_configured_address_holds_until_its_node_uses_seeds() {
        let directory = Directory::new(vec![info(2, "listed:1", false)]);
        let address = || directory.info(NodeId(2), |it| it.peer_address.clone()).unwrap();
        directory.adopt(list((1, 1), &[(info(2, "old:1", false), NodePhase::Active)]));
        assert_eq!(address(), "listed:1");
        directory.adopt(list((1, 2), &[(info(2, "new:1", true), NodePhase::Active)]));
        assert_eq!(address(), "new:1");
    }

    #[test]
    fn the_address_that_a_seed_tells_holds_until_the_catalog_changes_it() {
        let directory = Directory::default();
        let address = || directory.info(NodeId(2), |it| it.peer_address.clone()).unwrap();
        let old = [(info(2, "old:1", true), NodePhase::Active)];
        directory.adopt(list((1, 1), &old));
        directory.add_seed(info(2, "seed:1", true));
        directory.adopt(list((1, 2), &old));
        assert_eq!(address(), "seed:1");
        directory.adopt(list((1, 3), &[(info(2, "new:1", true), NodePhase::Active)]));
        assert_eq!(address(), "new:1");
    }
}
