//! A node's disk while the node does not run, for `waymark recover`. Never serves, and never starts
//! a replica.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use waymark_node_config::Config;
use waymark_node_consensus::env::Env;
use waymark_node_consensus::{
    Identity, NetworkOptions, NodeInfo, OfflineNode, OffloadedRecords, Recovery, RecoveryError,
    StartError, list_forgotten, recognise, topic_names,
};
use waymark_node_storage::bucket::BucketError;
use waymark_node_storage::bundles::BundleStore;
use waymark_node_storage::journal::{Journal, JournalOptions};
use waymark_node_storage::shard_store::Store;
use waymark_proto::ids::{NodeId, ShardId, TopicId};
use waymark_proto::transport::Dial;

use super::tls::Tls;
use super::{NodeError, options};

/// The opened disk of a node that does not run.
#[derive(Debug)]
pub struct StoppedNode {
    identity: Identity,
    nodes: Vec<NodeInfo>,
    network: NetworkOptions,
    dial: Arc<dyn Dial>,
    journal: Journal,
    store: Store,
    bundles: Option<BundleStore>,
}

impl StoppedNode {
    /// Opens the node's storage as a normal start would.
    ///
    /// # Errors
    /// Fails if the disk is uninitialized, belongs to another node, or cannot be opened.
    pub fn open(config: &Config, env: Env) -> BoxFuture<'_, Result<Self, NodeError>> {
        // Boxed so that the future is compiled with this library, as for a running node.
        Self::opened(config, env).boxed()
    }

    async fn opened(config: &Config, mut env: Env) -> Result<Self, NodeError> {
        Tls::open(config, &mut env).await?;
        let (node, nodes) = (NodeId(config.node.id), options::nodes(config));
        let identity = recognise(env.disk.as_ref(), node, &nodes).await?;
        let identity = identity.ok_or(StartError::EmptyDisk(node))?;
        let journal = options::journal(config, &env.random, Some(&identity));
        // An operator comes here to accept what a starting node refuses.
        let journal = JournalOptions { is_only_copy: false, ..journal };
        let journal = Journal::open(Arc::clone(&env.disk), journal).await?;
        let store = Store::open(env.disk, env.tables, options::store(config)).await?;
        let network = options::consensus(config).network;
        let bundles =
            env.bucket.map(|bucket| BundleStore::new(bucket, config.bucket.clone(), env.compute));
        let stopped = Self { identity, nodes, network, dial: env.dial, journal, store, bundles };
        list_forgotten(&stopped.offline()).await?;
        Ok(stopped)
    }

    /// Returns the shards that have a local replica, sorted.
    #[must_use]
    pub fn shards(&self) -> Vec<ShardId> {
        let shards: BTreeSet<ShardId> = self.journal.keys().iter().map(|key| key.shard).collect();
        shards.into_iter().collect()
    }

    /// Checks whether a shard can continue without its lost replicas, and what would be lost.
    ///
    /// # Errors
    /// Fails if the shard must not be recovered, or not on this node.
    pub fn plan_recovery<'a>(
        &'a self,
        shard: ShardId,
        gone: &'a BTreeSet<NodeId>,
    ) -> BoxFuture<'a, Result<Recovery, RecoveryError>> {
        async move { Recovery::plan(&self.offline(), shard, gone).await }.boxed()
    }

    /// Compares a replica with the bucket. With `protects`, keeps sweeps away from the records that
    /// only the bucket has.
    ///
    /// # Errors
    /// Fails if the bucket does, or is not the cluster's.
    pub fn check_offloaded<'a>(
        &'a self,
        recovery: &'a Recovery,
        protects: bool,
    ) -> BoxFuture<'a, Result<OffloadedRecords, BucketError>> {
        Box::pin(async move {
            let store = self.bundles.as_ref();
            let found = OffloadedRecords::check(&self.offline(), store, recovery).await?;
            if let Some(store) = store.filter(|_| protects) {
                found.protect(store).await?;
            }
            Ok(found)
        })
    }

    /// Returns the topic names in the local catalog.
    pub async fn topic_names(&self) -> BTreeMap<TopicId, String> {
        topic_names(&self.offline()).await
    }

    fn offline(&self) -> OfflineNode<'_> {
        OfflineNode {
            identity: &self.identity,
            journal: &self.journal,
            store: &self.store,
            nodes: &self.nodes,
            dial: Arc::clone(&self.dial),
            network: self.network.clone(),
        }
    }

    /// Closes the storage cleanly, ready for the next start.
    pub async fn close(self) {
        self.store.shutdown().await;
        self.journal.shutdown().await;
    }
}
