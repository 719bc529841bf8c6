//! Handles requests on this node, in domain types: finds out who leads, decides what may be taken,
//! and wakes readers. Owns the interfaces that the services are written against. Never names a
//! generated type, so that another listener can call it.
//!
//! | file | owns |
//! |---|---|
//! | `logs`, `admin` | what the services ask for |
//! | `routing` | which shard, and whether this node may serve it |
//! | `batch_validation` | checks of a batch |
//! | `startup` | what a node waits for that has no catalog yet |
//! | `batcher` | coalescing: small batches of a shard travel in one entry |
//! | `records` | appending and reading |
//! | `admission` | the limit on bytes that wait for the disks |
//! | `disk_full` | what becomes of records while disks are full |
//! | `topics` | finding and changing topics, and their way through the shards |
//! | `offsets` | places in partitions, and what groups have committed |
//! | `groups` | consumer groups: members, hand-off, history |
//! | `cluster` | who is alive and leads, what is wrong, whether replicas are the same |
//! | `retention`, `old_timestamps` | which records go by age and by size, and saying so where that surprises |
//! | `idle_producers` | forgetting producers that have gone |
//! | `retention_holds` | how far groups hold retention up |
//! | `read_barrier`, `read_token` | reads that must be fresh share their rounds, and how fresh one must be |
//! | `change_notifier` | readers that wait |
//! | `stats` | what the broker counts of itself |
//! | `refusal` | the state's words as failures |

pub mod admin;
mod admission;
mod batch_validation;
mod batcher;
mod change_notifier;
mod cluster;
mod disk_full;
pub mod groups;
mod idle_producers;
pub mod logs;
mod offsets;
mod old_timestamps;
mod read_barrier;
mod read_token;
mod records;
mod refusal;
mod retention;
mod retention_holds;
mod routing;
mod startup;
mod stats;
mod topics;

#[cfg(test)]
pub(crate) mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

use parking_lot::Mutex;
use waymark_proto::ids::{NodeId, ShardId, TopicPartition};

use crate::consensus::{ConfiguredNode, Consensus};
use crate::env::Env;

use batcher::ShardBatcher;
pub use change_notifier::ChangeNotifier;
use cluster::LastReport;
pub use cluster::{HostedPartition, LedPartition, PartitionStats};
use read_barrier::Barriers;
use retention_holds::RetentionHolds;
pub use stats::{BrokerStats, Failures, Room, TopicStats};
use topics::Barrier;

/// Limits of the broker.
#[derive(Debug, Clone)]
pub struct BrokerOptions {
    /// Bytes of the whole node that wait: batches for their outcome, entries for the journal,
    /// committed batches for their segments. More are refused.
    pub pending_bytes: usize,
    /// Most bytes of batches in one entry, unless a single batch is larger.
    pub entry_bytes: usize,
    /// Large entries of one shard on the way at once. Small ones go one by one: meanwhile batches
    /// gather for the next.
    pub entries_in_flight: usize,
    /// Partitions of a topic that does not say how many it wants.
    pub default_partitions: i32,
    /// Replicas of a topic that does not say how many it wants, never more than there are nodes.
    pub default_replication: u32,
    /// Shards for each node in a pool that has to be made.
    pub shards_per_node: u32,
    /// How often a leader looks whether segments may go.
    pub retention_interval: Duration,
    /// A producer that appended nothing for this long is forgotten.
    pub producer_idle: Duration,
    /// Committed offsets of a group without members go after this long; `None`: they stay as long
    /// as their topics.
    pub offset_retention: Option<Duration>,
}

/// Requests of clients, on this node. A clone is the same.
#[derive(Debug, Clone)]
pub struct Broker {
    core: Arc<BrokerCore>,
}

#[derive(Debug)]
struct BrokerCore {
    node: NodeId,
    nodes: Vec<ConfiguredNode>,
    consensus: Consensus,
    env: Env,
    options: BrokerOptions,
    notifier: Arc<ChangeNotifier>,
    /// Bytes that were taken and have no outcome yet.
    pending: AtomicUsize,
    batchers: Mutex<BTreeMap<ShardId, Arc<ShardBatcher>>>,
    barriers: Arc<Barriers>,
    /// What peers told last, by node.
    reported: Mutex<BTreeMap<NodeId, LastReport>>,
    /// Leader epochs of partitions without a replica here.
    epochs: Mutex<BTreeMap<TopicPartition, i32>>,
    barrier: Barrier,
    coordination: groups::Coordination,
    /// The run of producer ids that this node hands out of: next, and the end.
    producer_ids: tokio::sync::Mutex<(i64, i64)>,
    holds: RetentionHolds,
    stats: BrokerStats,
}

impl Broker {
    /// A broker over the replicas of this node, which tell `notifier` of what they apply.
    #[must_use]
    pub fn new(
        node: NodeId,
        nodes: Vec<ConfiguredNode>,
        consensus: Consensus,
        env: Env,
        notifier: Arc<ChangeNotifier>,
        options: BrokerOptions,
    ) -> Self {
        let core = BrokerCore {
            node,
            nodes,
            consensus,
            env,
            options,
            notifier,
            pending: AtomicUsize::new(0),
            batchers: Mutex::default(),
            barriers: Arc::default(),
            reported: Mutex::default(),
            epochs: Mutex::default(),
            barrier: Barrier::default(),
            coordination: groups::Coordination::default(),
            producer_ids: tokio::sync::Mutex::new((0, 0)),
            holds: RetentionHolds::default(),
            stats: BrokerStats::default(),
        };
        Self { core: Arc::new(core) }
    }

    /// The name of a topic that this node knows.
    #[must_use]
    pub fn name_of(&self, topic: waymark_proto::ids::TopicId) -> Option<String> {
        self.core.topic_name(topic)
    }

    /// Carries topics through the shards, asks around how replicas are, and gives old records up,
    /// for as long as it is polled.
    pub async fn run(&self) {
        futures::join!(
            topics::driver::drive(&self.core),
            cluster::peer_reports::ask_peers(&self.core),
            cluster::peer_reports::publish_metadata_version(&self.core),
            retention::run(&self.core),
            groups::run(&self.core),
            groups::measure(&self.core),
            retention_holds::run(&self.core),
        );
    }
}
