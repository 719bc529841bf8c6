//! This node and its view of the cluster, which every other directory uses. It knows no feature.
//!
//! | file | owns |
//! |---|---|
//! | `routing`, `startup` | finding a shard, and whether this node may serve it |
//! | `switches` | redirecting requests while a partition switches to another shard |
//! | `catalog`, `topic_lookup` | reading and changing the catalog |
//! | `read_barrier`, `read_token` | confirming a leadership, and positions in a Raft log |
//! | `peer_reports`, `availability_log` | polling the other nodes, and logging outages |
//! | `nodes`, `leaders`, `shard_claims`, `remote_epochs` | where nodes, replicas and leaders are |
//! | `clocks`, `checked_clock` | the time on which a majority of the nodes agrees |
//! | `change_notifier` | waking the requests that wait for a change |
//! | `group_summaries` | reading very many groups without delaying entries |
//! | `stats` | counters for the metrics |

mod availability_log;
mod catalog;
mod change_notifier;
mod checked_clock;
pub(crate) mod clocks;
mod group_summaries;
mod leaders;
mod nodes;
mod peer_reports;
mod read_barrier;
mod read_token;
mod remote_epochs;
pub(crate) mod routing;
mod shard_claims;
mod startup;
mod stats;
mod switches;
mod topic_lookup;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use waymark_node_config::{
    AuthSection, BrokerSection, ClusterSection, CompactionSection, RegistrySection,
    TransactionSection,
};
use waymark_node_consensus::Consensus;
use waymark_node_consensus::env::Env;
use waymark_node_state::{Feature, InactiveFeature};
use waymark_proto::environment::Clock;
use waymark_proto::failure::{FailureCode, Result};
use waymark_proto::ids::{NodeId, TopicPartition};

use self::catalog::Barrier;
pub(crate) use self::catalog::{is_passive, role};
pub use self::change_notifier::ChangeNotifier;
pub(crate) use self::checked_clock::{CheckedClock, FAR_MS, sorted_clocks};
use self::clocks::ClockLog;
pub(crate) use self::group_summaries::SummaryCursor;
pub(crate) use self::leaders::ShardLocation;
pub(crate) use self::nodes::shard_sizes;
use self::peer_reports::LastReport;
pub(crate) use self::peer_reports::{BROKEN_AFTER, SILENCE, ask_peers, publish_metadata_version};
use self::read_barrier::Barriers;
pub(crate) use self::read_token::ReadToken;
use self::remote_epochs::RemoteEpoch;
pub(crate) use self::routing::moved_coordinator;
pub use self::stats::{BrokerStats, Failures, QueueUsage, TopicStats, TransactionCounts};
pub(crate) use self::stats::{FetchWait, is_team_mistake};
pub(crate) use self::topic_lookup::topic_page;
use crate::refusal::failure;

/// The timeout of a proposal that a background task makes.
pub(crate) const PROPOSAL_TIME: Duration = Duration::from_secs(10);
/// The maximum timestamp of a segment without timestamps: its batches carry -1, and the maximum
/// starts at 0.
pub(crate) const NO_TIME: i64 = 0;

/// The settings that the broker reads, and what the node derives for it.
#[derive(Debug, Clone)]
pub struct BrokerOptions {
    /// The section `[broker]`.
    pub settings: BrokerSection,
    /// The section `[cluster]`.
    pub cluster: ClusterSection,
    /// The section `[auth]`.
    pub auth: AuthSection,
    /// The section `[compaction]`.
    pub compaction: CompactionSection,
    /// The section `[transaction]`.
    pub transaction: TransactionSection,
    /// The section `[registry]`.
    pub registry: RegistrySection,
    /// A shard whose entries take longer than this to commit sends fewer of them at a time.
    pub commit_target: Duration,
    /// `network.pull_rate`, from which the duration of a repair is estimated.
    pub repair_rate: u64,
}

impl BrokerOptions {
    /// Returns the number of partitions of a topic that is given none.
    #[must_use]
    pub fn default_partitions(&self) -> i32 {
        i32::try_from(self.cluster.partitions).unwrap_or(i32::MAX)
    }

    /// Returns how long an empty group's offsets are kept; `None` for as long as their topics.
    #[must_use]
    pub fn offset_retention(&self) -> Option<Duration> {
        Some(self.settings.offset_retention).filter(|time| !time.is_zero())
    }
}

/// This node and its view of the cluster. It knows no feature.
#[derive(Debug, derive_new::new)]
pub(crate) struct BrokerCore {
    pub(crate) node: NodeId,
    pub(crate) consensus: Consensus,
    /// Its clock is checked against the majority's.
    pub(crate) env: Env,
    /// The machine's clock, for comparisons with those of other nodes.
    pub(crate) own_clock: Arc<dyn Clock>,
    pub(crate) options: BrokerOptions,
    pub(crate) notifier: Arc<ChangeNotifier>,
    #[new(default)]
    pub(crate) stats: BrokerStats,
    /// The latest report of each peer.
    #[new(default)]
    pub(crate) reported: Mutex<BTreeMap<NodeId, LastReport>>,
    /// Leader epochs of partitions without a replica here.
    #[new(default)]
    epochs: Mutex<BTreeMap<TopicPartition, RemoteEpoch>>,
    #[new(default)]
    barriers: Arc<Barriers>,
    #[new(default)]
    barrier: Barrier,
    #[new(default)]
    clock_log: Mutex<ClockLog>,
    #[new(default)]
    team_mistakes: Mutex<BTreeMap<&'static str, u64>>,
}

impl BrokerCore {
    /// Returns whether this node may write the entries of a feature.
    pub(crate) fn is_active(&self, feature: Feature) -> bool {
        self.consensus.features().active().contains(feature)
    }

    /// Fails unless this node may write the entries of a feature.
    pub(crate) fn check_active(&self, feature: Feature) -> Result<()> {
        let inactive = || failure(FailureCode::Unsupported, InactiveFeature(feature).to_string());
        self.is_active(feature).then_some(()).ok_or_else(inactive)
    }
}
