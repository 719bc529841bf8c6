//! The composition root: builds the layers bottom-up, opens the listeners, and stops everything in
//! reverse. Owns only the node's lifecycle. The environment is a parameter, so the same function
//! runs on a real machine and under simulation.

mod address_check;
mod bucket;
mod grpc_server;
mod health;
mod issuer_keys;
mod listener;
mod message_chunks;
mod metrics;
mod options;
mod peer_check;
mod restore;
mod running_node;
mod serving;
mod stopped_node;
mod tls;

use std::fmt;
use std::io;
use std::pin::Pin;
use std::time::Duration;

pub use bucket::{open_bucket, open_bucket_with};
use futures::Stream;
use futures::future::BoxFuture;
pub use metrics::ProcessUsage;
pub use restore::{plan_restore, restore};
pub use running_node::RunningNode;
pub use stopped_node::StoppedNode;
pub use tls::{Certificate, check_node_files, node_name};
use waymark_node_config::{Config, MalformedAddress};
use waymark_node_consensus::StartError;
use waymark_node_consensus::env::Env;
use waymark_node_storage::journal::JournalError;
use waymark_node_storage::shard_store::StoreError;
use waymark_proto::tls::TlsError;
use waymark_proto::transport::BoxedIo;

/// The grace period for client requests in flight at shutdown.
const GOODBYE: Duration = Duration::from_secs(2);
/// The timeout for handing over leaderships. Any remaining shards elect a new leader themselves.
const HAND_OVER: Duration = Duration::from_secs(5);
/// How long Kafka's share consumers can still reach the node, if they have records from it.
const LAST_ACKNOWLEDGEMENTS: Duration = Duration::from_secs(3);
/// The timeout for the final checkpoints. Skipping them only slows the next start.
const LAST_CHECKPOINTS: Duration = Duration::from_secs(15);
/// The timeout for outstanding disk writes.
const LAST_WRITES: Duration = Duration::from_secs(5);

/// Connections that arrive at one listener.
pub type Incoming = Pin<Box<dyn Stream<Item = io::Result<BoxedIo>> + Send>>;

/// A node's listeners. Each is first polled for connections once the node can respond.
pub struct Listeners {
    /// The client listener.
    pub client: Incoming,
    /// The peer listener.
    pub peer: Incoming,
    /// The metrics listener, if enabled.
    pub metrics: Option<MetricsListener>,
    /// The Kafka listeners, in the order of [`Config::all_kafka_listeners`].
    pub kafka: Vec<Incoming>,
    /// The listener of the schema registry, if enabled.
    pub registry: Option<Incoming>,
    /// The HTTP listener for applications, if enabled.
    pub http: Option<Incoming>,
}

/// The listener that serves a node's metrics.
pub struct MetricsListener {
    /// The incoming HTTP connections.
    pub incoming: Incoming,
    /// Returns the process's resource usage, or `None` if the system does not report it.
    pub usage: fn() -> Option<ProcessUsage>,
}

impl fmt::Debug for MetricsListener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("MetricsListener")
    }
}

impl fmt::Debug for Listeners {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Listeners")
    }
}

/// Why a node did not start, or had to stop.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    /// A new node would advertise an address to which nobody can connect.
    #[error("{0}")]
    Address(MalformedAddress),
    /// The certificates cannot be used.
    #[error("{}", .0.message())]
    Tls(#[from] TlsError),
    /// The journal cannot be opened.
    #[error(transparent)]
    Journal(#[from] JournalError),
    /// The store cannot be opened.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The node may not join its cluster.
    #[error(transparent)]
    Start(#[from] StartError),
    /// A listener failed.
    #[error("the {listener} listener failed: {why}")]
    Listener {
        /// The listener's name.
        listener: &'static str,
        /// The cause of the failure.
        why: String,
    },
    /// The node cannot continue (S4).
    #[error("this node has to stop: {0}")]
    Fatal(String),
    /// Like [`Self::Fatal`], but a restart cannot fix the cause.
    #[error("this node has to stop: {0}")]
    Refused(String),
}

impl NodeError {
    /// Returns whether a restart would fail the same way until the disk or configuration changes.
    #[must_use]
    pub fn is_permanent(&self) -> bool {
        match self {
            Self::Journal(error) => error.is_permanent(),
            Self::Store(error) => matches!(error, StoreError::Damaged { .. }),
            Self::Start(error) => error.is_permanent(),
            Self::Listener { .. } | Self::Fatal(_) => false,
            Self::Address(_) | Self::Tls(_) | Self::Refused(_) => true,
        }
    }
}

/// Runs a node until `stop` resolves or a fatal error occurs.
///
/// # Errors
/// Fails if the node cannot start or has to stop; see [`NodeError`].
pub async fn run(
    config: &Config,
    env: Env,
    listeners: Listeners,
    stop: BoxFuture<'_, ()>,
) -> Result<(), NodeError> {
    let running = RunningNode::start(config, env, listeners).await?;
    tracing::info!(node = config.node.id, version = env!("CARGO_PKG_VERSION"), "node started");
    let ended = running.run_until(stop).await;
    tracing::info!(node = config.node.id, "node stopped");
    ended
}
