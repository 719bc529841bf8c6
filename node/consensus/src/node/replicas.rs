//! The replicas of this node: which ones run, which are being started, and which must not run.
//! Never starts one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard, RwLock};
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;
use waymark_node_state::Catalog;
use waymark_proto::ids::{ReplicaId, ReplicaKey, ShardId};

use crate::network::HealthIssue;
use crate::replica::shard::Shard;

/// A replica that is starting or running.
#[derive(Debug, Clone)]
pub(crate) struct StartedReplica {
    pub(crate) replica: ReplicaId,
    /// Requests a checkpoint.
    pub(crate) checkpoint: Arc<Notify>,
    /// Stops the replica when another one replaces it.
    pub(crate) stop: CancellationToken,
}

impl StartedReplica {
    pub(crate) fn new(replica: ReplicaId) -> Self {
        Self { replica, checkpoint: Arc::default(), stop: CancellationToken::new() }
    }
}

/// The replicas of one node.
#[derive(Debug, Default)]
pub(crate) struct Replicas {
    running: RwLock<BTreeMap<ShardId, Shard>>,
    /// Never removed while a replica's tasks live.
    started: Mutex<BTreeMap<ShardId, StartedReplica>>,
    /// Replicas on this disk that must not run again (S11).
    barred: Mutex<BTreeSet<ReplicaKey>>,
    /// Shards whose replica is not running, with the reason: it is waiting for a peer to restore
    /// damaged data, or the program is too old.
    pub(crate) waiting: watch::Sender<BTreeMap<ShardId, String>>,
    /// Followers that lost acknowledged entries and await replacement, in shards led by this node.
    pub(crate) reverted: Mutex<BTreeSet<(ShardId, ReplicaId)>>,
    /// Problems that higher layers have found in the shards that this node leads, by their source.
    pub(crate) leader_issues: Mutex<BTreeMap<&'static str, Vec<HealthIssue>>>,
    /// Notified when this node's assignments may have changed, or a replica has become able to
    /// start.
    pub(crate) catalog_changed: Arc<Notify>,
}

impl Replicas {
    pub(crate) fn get(&self, shard: ShardId) -> Option<Shard> {
        self.running.read().get(&shard).cloned()
    }

    /// The replica of the catalog's shard.
    pub(crate) fn catalog(&self) -> Option<Shard> {
        self.get(ShardId::CATALOG)
    }

    /// Reads the locally applied catalog.
    pub(crate) fn read_catalog<T>(&self, look: impl FnOnce(&Catalog) -> Option<T>) -> Option<T> {
        self.catalog()?.read(|state| look(state.catalog()?))
    }

    /// Returns the running replicas, sorted by shard.
    pub(crate) fn all(&self) -> Vec<Shard> {
        self.running.read().values().cloned().collect()
    }

    /// Makes a replica reachable.
    pub(crate) fn publish(&self, shard: Shard) {
        self.running.write().insert(shard.id(), shard);
    }

    pub(crate) fn withdraw(&self, shard: ShardId) {
        self.running.write().remove(&shard);
    }

    /// Returns the shard's replica if it is starting or running.
    pub(crate) fn started(&self, shard: ShardId) -> Option<StartedReplica> {
        self.all_started().get(&shard).cloned()
    }

    /// Locks the map of started replicas, which includes those that are not reachable yet.
    pub(crate) fn all_started(&self) -> MutexGuard<'_, BTreeMap<ShardId, StartedReplica>> {
        self.started.lock()
    }

    /// Bars a replica from running.
    pub(crate) fn bar(&self, key: ReplicaKey) {
        self.barred.lock().insert(key);
    }

    /// Removes the bar, which is unnecessary once the replica is being replaced.
    pub(crate) fn forget_barred(&self, key: ReplicaKey) {
        self.barred.lock().remove(&key);
    }

    /// Returns the shards whose replica on this disk must not run again.
    pub(crate) fn barred_shards(&self) -> BTreeSet<ShardId> {
        self.barred.lock().iter().map(|key| key.shard).collect()
    }

    pub(crate) fn is_barred(&self, key: ReplicaKey) -> bool {
        self.barred.lock().contains(&key)
    }
}
