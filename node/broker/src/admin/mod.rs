//! Interface of the broker for the services of topics, offsets and the cluster, in domain types.
//! Every call works on any node unless it says otherwise. Never names a generated type.

mod backup;
mod bucket;
mod bundles;
mod config_changes;
mod erasure;
mod metrics;
mod mirror;
mod nodes;
mod offsets;
mod transactions;
mod whole;

use std::collections::BTreeMap;
use std::fmt::{Debug, Display};
use std::time::Duration;

pub use self::erasure::{ErasureAdmin, ErasureProgress, KeyErasure};
use async_trait::async_trait;
use tokio::sync::watch;
use tokio::time::Instant;
use waymark_node_base::mutants;
pub use waymark_node_consensus::{
    CompactionStatus, Directory, NodeInfo, PartitionStatus, Program, Programs,
};
use waymark_node_state::Features;
use waymark_node_storage::disk::Space;
use waymark_proto::failure::Failure;
use waymark_proto::ids::{NodeId, PartitionId, ShardId, TopicId, TopicPartition};

pub use self::backup::{BackupAdmin, CheckpointRange, HeldCheckpoint, SegmentKey};
pub use self::bucket::{
    BackupVerdict, BucketAdmin, BucketBackup, BucketCheck, BucketFault, BucketProbe, BucketReport,
    BucketStep, TierStatus,
};
pub use self::bundles::{BundleAdmin, BundleFindings, RepairedBundle};
pub use self::config_changes::stage_config;
pub use self::metrics::{Metric, MetricAdmin, MetricQuery, MetricSubject, NodeHistory};
pub use self::mirror::{
    DescribedMirror, DescribedMirrorPartition, GroupOffsets, MirrorAdmin, MirrorRequest,
};
pub use self::nodes::{
    CatalogQuorum, CatalogReplica, ClusterChange, ClusterLayout, MoveReason, MoveStatus, MoveStep,
    NodeAdmin, NodeLayout, NodePhase, PoolLayout, ShardLayout,
};
pub use self::offsets::{
    Commits, EpochEnd, FoundOffset, GroupCommit, OffsetAdmin, OffsetSpec, WantedOffsets,
};

pub use self::transactions::{
    AtomicOutcome, AtomicRequest, ConnectionAge, EndRequest, InitRequest, TransactionAdmin,
    TransactionStatus, TransactionalProducer,
};
pub use self::whole::{Admin, SharedAdmin};

/// The timeout of a lookup's catalog barrier.
pub const LOOKUP_TIME: Duration = Duration::from_secs(5);

/// A topic by name, by id or by both; both must agree.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NamedTopic {
    /// Its name.
    pub name: Option<String>,
    /// Its id.
    pub id: Option<TopicId>,
}

/// A topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Topic {
    /// Its id.
    pub id: TopicId,
    /// Its name.
    pub name: String,
    /// How many partitions it has.
    pub partitions: i32,
    /// Its replication factor.
    pub replication: i32,
    /// Incremented by each change.
    pub version: i64,
    /// Settings that differ from the defaults.
    pub configs: BTreeMap<String, String>,
}

/// A topic to create.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewTopic {
    /// Its name, already checked.
    pub name: String,
    /// Chosen by the caller, so that the call can be retried. If `None`, the node generates the id.
    pub id: Option<TopicId>,
    /// `None`: the cluster's default.
    pub partitions: Option<i32>,
    /// `None`: the cluster's default.
    pub replication: Option<i32>,
    /// Settings, key and value.
    pub configs: Vec<(String, String)>,
}

/// Options of a request that changes a topic.
#[derive(Debug, Clone, Copy)]
pub struct ConfigOperation {
    /// Validates the request without applying it.
    pub validate_only: bool,
    /// The deadline for the response.
    pub deadline: Instant,
}

/// New settings of a topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewConfigs {
    /// The topic.
    pub topic: TopicId,
    /// Key and value; `None` restores the default.
    pub ops: Vec<(String, Option<String>)>,
    /// If set, the change applies only to this version of the topic.
    pub expected_version: Option<i64>,
}

/// The leader and replicas of a partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PartitionLocation {
    /// The partition.
    pub partition: PartitionId,
    /// The shard that holds it.
    pub shard: ShardId,
    /// The leader; `None` if there is none or it is unknown.
    pub leader: Option<NodeId>,
    /// Whether another node may lead by now, because this one does and no quorum answers it; or
    /// whether this node does not know that leader's epoch or replica yet (S30).
    pub is_in_doubt: bool,
    /// The latest leader epoch known to this node.
    pub leader_epoch: i32,
    /// The preferred leader, which leads in a healthy cluster; `None` if unknown.
    pub preferred: Option<NodeId>,
    /// All voting replicas.
    pub voters: Vec<NodeId>,
    /// The voters that are in sync.
    pub in_sync: Vec<NodeId>,
    /// The voters that are unreachable.
    pub offline: Vec<NodeId>,
    /// The nodes that a move is about to make voters.
    pub adding: Vec<NodeId>,
    /// The voters that it takes away.
    pub removing: Vec<NodeId>,
}

/// A node as advertised to clients.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeView {
    /// Its id.
    pub node: NodeId,
    /// Its rack, may be empty.
    pub rack: String,
    /// `host:port` for clients.
    pub address: String,
}

/// The liveness and load of a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeState {
    /// The node.
    pub view: NodeView,
    /// Whether the node has been in contact recently.
    pub alive: bool,
    /// The number of partitions that the node leads.
    pub leaders: i32,
    /// The number of partition replicas that the node hosts.
    pub replicas: i32,
    /// The node's software version; empty while the node is unreachable.
    pub version: String,
}

/// A condition that needs an operator's attention.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    /// The affected resource, such as "topic/partition" or "node 2".
    pub subject: String,
    /// A description of the problem, and its remedy.
    pub message: String,
}

impl Problem {
    /// Builds a problem. `remedy` is a sentence that tells the operator what to do.
    pub(super) fn with_remedy(subject: String, what: impl Display, remedy: impl Display) -> Self {
        Self { subject, message: format!("{what}. {remedy}") }
    }
}

/// The result of comparing the records of a partition's replicas.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaComparison {
    /// The partition.
    pub at: TopicPartition,
    /// The offsets that were compared: from, to.
    pub range: (i64, i64),
    /// Each replica's digest in hexadecimal, or why there is none.
    pub replicas: Vec<(NodeId, Result<String, Failure>)>,
}

/// The result of comparing the replicas' state, excluding records, at one log index.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StateComparison {
    /// The compared shard, named as in log messages.
    pub part: String,
    /// The index of the entry.
    pub index: u64,
    /// Each replica's digest in hexadecimal, or why there is none.
    pub replicas: Vec<(NodeId, Result<String, Failure>)>,
}

/// Topic lookup, creation, alteration and deletion.
#[async_trait]
pub trait TopicAdmin: Send + Sync + Debug + 'static {
    /// Looks up a topic. Reports it as missing only after a linearizable read of the catalog.
    async fn topic(&self, named: &NamedTopic) -> Result<Topic, Failure>;

    /// Waits until the local catalog includes everything committed before the call (S14).
    async fn newest_catalog(&self, deadline: Instant) -> Result<(), Failure>;

    /// Looks up a topic after a linearizable read of the catalog. Every final refusal that rests on
    /// a topic's id, size or settings needs this, because the local catalog may lag.
    async fn newest_topic(&self, named: &NamedTopic) -> Result<Topic, Failure> {
        if !mutants::planted!("refuses-by-stale-catalog") {
            self.newest_catalog(Instant::now() + LOOKUP_TIME).await?;
        }
        self.topic(named).await
    }

    /// Looks up a topic that the caller expects to have this partition. If the result lacks it, the
    /// partition did not exist when the call began.
    async fn topic_with(&self, named: &NamedTopic, partition: i32) -> Result<Topic, Failure> {
        match self.topic(named).await? {
            topic if partition < topic.partitions => Ok(topic),
            _ => self.newest_topic(named).await,
        }
    }

    /// Looks up a topic for a call that shows its settings.
    async fn topic_to_show_configs(&self, named: &NamedTopic) -> Result<Topic, Failure> {
        self.topic(named).await
    }

    /// Looks up a topic for a call that changes its settings.
    async fn topic_to_alter_configs(&self, named: &NamedTopic) -> Result<Topic, Failure> {
        self.newest_topic(named).await
    }

    /// Waits for the newest catalog if the local one lacks the topic of a committed offset, which
    /// would otherwise count as deleted.
    async fn learn_topics_of(&self, commits: &[GroupCommit]) -> Result<(), Failure> {
        let mut of_each_topic = commits.chunk_by(|one, next| one.at.topic == next.at.topic);
        if of_each_topic.all(|commits| self.topic_name(commits[0].at.topic).is_some()) {
            return Ok(());
        }
        self.newest_catalog(Instant::now() + LOOKUP_TIME).await
    }

    /// Returns a topic's name from the local catalog.
    fn topic_name(&self, topic: TopicId) -> Option<String>;

    /// Lists at most `limit` topics in name order, starting after `after`.
    async fn topics(&self, after: &str, limit: usize) -> Result<Vec<Topic>, Failure>;

    /// Creates a topic and waits until every partition is usable.
    async fn create_topic(
        &self,
        topic: NewTopic,
        change: ConfigOperation,
    ) -> Result<Topic, Failure>;

    /// Deletes a topic.
    async fn delete_topic(
        &self,
        topic: &NamedTopic,
        change: ConfigOperation,
    ) -> Result<Topic, Failure>;

    /// Increases the partition count to `total`.
    async fn add_partitions(
        &self,
        topic: &NamedTopic,
        total: i32,
        change: ConfigOperation,
    ) -> Result<Topic, Failure>;

    /// Changes a topic's settings.
    async fn alter_configs(
        &self,
        configs: NewConfigs,
        change: ConfigOperation,
    ) -> Result<Topic, Failure>;
}

/// Cluster operations: nodes, partition locations, health, upgrades and replica comparisons.
#[async_trait]
pub trait ClusterAdmin: Send + Sync + Debug + 'static {
    /// Returns the locations of a topic's partitions, in partition order.
    fn locations(&self, topic: TopicId) -> Vec<PartitionLocation>;

    /// Like [`ClusterAdmin::locations`], but reads the shards only once for all topics of a
    /// request.
    fn locator(&self) -> Box<dyn Fn(TopicId) -> Vec<PartitionLocation> + '_>;

    /// Queries the leaders for the status of these topics' partitions. Omits leaders that do not
    /// respond by the deadline or within a short timeout.
    async fn statuses(
        &self,
        topics: &[TopicId],
        deadline: Instant,
    ) -> BTreeMap<TopicPartition, PartitionStatus>;

    /// Waits until every partition of these topics has a responsive leader, or until the deadline.
    async fn until_led(&self, topics: &[TopicId], deadline: Instant);

    /// Asks the leaders of partitions without a local replica for the epochs that this node lacks.
    async fn learn_epochs(&self);

    /// Watches a version that increases with each known change of nodes, topics or leaders.
    fn metadata_version(&self) -> watch::Receiver<i64>;

    /// Waits until a quorum follows every shard that this node leads; until then, its view of the
    /// leaders may be stale. Returns `false` if the deadline passes first.
    /// Also waits a moment for the successors of leaders that have just disconnected.
    async fn until_followed(&self, deadline: Instant) -> bool;

    /// Returns whether a majority of the nodes, this one included, has been in contact recently.
    fn hears_majority(&self) -> bool;

    /// Returns the node at which a reader should go on that this node cannot serve. Returns `None`
    /// while the leader may just have died, because some readers keep to that node for minutes.
    fn next_node_for_reader(&self, at: TopicPartition) -> Option<NodeId>;

    /// Returns whether the node with this client address has been in contact recently. An unknown
    /// address counts as alive.
    fn may_be_alive_at(&self, address: &str) -> bool;

    /// Returns the nodes that serve clients. Before the cluster is formed, these are the configured
    /// nodes.
    fn nodes(&self) -> Vec<NodeView>;

    /// Returns the size and free space of this node's disk, or `None` if the query fails.
    async fn disk_space(&self) -> Option<Space>;

    /// Returns the state of every node.
    async fn node_states(&self) -> Result<Vec<NodeState>, Failure>;

    /// Returns the node that coordinates a group.
    async fn coordinator(&self, group: &str) -> Result<NodeView, Failure>;

    /// Returns the cluster's current problems.
    async fn problems(&self) -> Result<Vec<Problem>, Failure>;

    /// Returns notices for the operator that do not indicate a fault.
    async fn notes(&self) -> Vec<Problem>;

    /// Queries the program that each node runs. Also returns the active features.
    async fn programs(&self, deadline: Instant) -> (Programs, Features);

    /// Activates the features that all nodes support, and returns all active features.
    async fn finish_upgrade(&self, deadline: Instant) -> Result<Features, Failure>;

    /// Compares the replicas of a topic's partitions.
    async fn verify(
        &self,
        topic: &Topic,
        deadline: Instant,
    ) -> Result<Vec<ReplicaComparison>, Failure>;

    /// Compares the state of all replicas, excluding records.
    async fn verify_state(&self, deadline: Instant) -> Result<Vec<StateComparison>, Failure>;

    /// Transfers the leadership of a partition, and of the partitions that share its replica set.
    /// If `to` is `None`, picks an in-sync replica.
    async fn transfer_leader(
        &self,
        at: TopicPartition,
        to: Option<NodeId>,
        deadline: Instant,
    ) -> Result<(), Failure>;
}
