//! Exports the layers' statistics to Prometheus. Owns names, units, labels and help texts, and
//! reads all values at scrape time. No layer depends on the exporter, which only reads.
//!
//! | file | owns |
//! |---|---|
//! | `endpoint` | HTTP: `GET /metrics`, `GET /health` |
//! | `scrape` | collecting shared data and rendering the page |
//! | `family` | how a family of metrics is declared and written |
//! | `process` | the node, its process and its disk |
//! | `partitions` | partitions led and hosted here |
//! | `requests` | produce, fetch, offset commits, admission |
//! | `kafka` | the listener for clients of Kafka's protocol |
//! | `apps` | the streams and HTTP calls of applications |
//! | `security` | certificates, logins, denials, quotas |
//! | `tenants` | the limits of tenants, and their use |
//! | `standby` | the cluster's role in its pair, and the reports of mirrors |
//! | `groups` | consumer groups coordinated here: lag, members |
//! | `transactions` | transactions coordinated here |
//! | `storage` | journal, segments, checkpoints |
//! | `bucket` | tiered partitions, and the use of the bucket |
//! | `raft` | replicas and their followers |
//!
//! Each group of families is a file with a `write` function, listed in [`GROUPS`]. A new family
//! also needs a panel in `deploy/grafana/waymark.json`, which a test enforces.
//!
//! The number of series is bounded by the local partitions, topics, shards, peers and failure
//! codes. Consumer group series have a fixed limit.

mod apps;
mod bucket;
mod endpoint;
mod family;
mod groups;
mod kafka;
mod partitions;
mod process;
mod raft;
mod requests;
mod scrape;
mod security;
mod standby;
mod storage;
mod tenants;
#[cfg(test)]
mod tests;
mod transactions;

use std::fmt;
use std::sync::Arc;

pub(super) use endpoint::Endpoint;
use family::MetricsPage;
pub use process::ProcessUsage;
use scrape::Scrape;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use waymark_node_apps::Apps;
use waymark_node_broker::Broker;
use waymark_node_broker::access::AccessControl;
use waymark_node_consensus::Consensus;
use waymark_node_grpc::ClientPolicy;
use waymark_node_kafka::KafkaStats;
use waymark_node_storage::disk::Disk;
use waymark_node_storage::journal::Journal;
use waymark_node_storage::shard_store::Store;
use waymark_proto::ids::NodeId;

use super::tls::Tls;

/// The components that a scrape reads.
#[derive(Debug)]
pub(super) struct Sources {
    pub(super) node: NodeId,
    pub(super) broker: Broker,
    pub(super) consensus: Consensus,
    pub(super) journal: Journal,
    pub(super) store: Store,
    pub(super) disk: Arc<dyn Disk>,
    /// The Kafka listener's statistics; `None` if there is no such listener.
    pub(super) kafka: Option<Arc<KafkaStats>>,
    pub(super) apps: Apps,
    pub(super) access: Arc<AccessControl>,
    pub(super) tls: Option<Arc<Tls>>,
    /// What the endpoint demands of a scraper.
    pub(super) policy: ClientPolicy,
    pub(super) usage: fn() -> Option<ProcessUsage>,
    pub(super) started: Instant,
    /// Cancelled when the node begins to stop.
    pub(super) draining: CancellationToken,
}

/// Writes families that belong together.
type FamilyGroup = fn(&Scrape, &mut MetricsPage<'_>) -> fmt::Result;

/// The family groups, in output order.
const GROUPS: [FamilyGroup; 13] = [
    process::write,
    partitions::write,
    requests::write,
    kafka::write,
    apps::write,
    security::write,
    tenants::write,
    standby::write,
    groups::write,
    transactions::write,
    storage::write,
    bucket::write,
    raft::write,
];
