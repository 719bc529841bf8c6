//! Settings of the peer network: nodes, limits and timeouts. They come from the node's
//! configuration, which documents them for operators.

use std::time::Duration;

use waymark_proto::ids::NodeId;

use crate::state::Features;

/// A node of the configured list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfiguredNode {
    /// Its id.
    pub node: NodeId,
    /// Its rack.
    pub rack: String,
    /// Its address for clients.
    pub client_address: String,
    /// Its address for peers.
    pub peer_address: String,
}

/// Limits and timeouts of the peer network.
#[derive(Debug, Clone)]
pub struct NetworkOptions {
    /// Features that this node supports and advertises. The simulation uses fewer to model older
    /// versions.
    pub features: Features,
    /// Maximum in-flight append requests per stream (one shard, one follower). At least 1.
    pub append_window: usize,
    /// Maximum in-flight bytes per stream. One request always fits, however large.
    pub append_window_bytes: usize,
    /// Maximum in-flight bytes across all streams to one node. One request per stream always fits.
    pub node_window_bytes: usize,
    /// An append stream with requests in flight fails after this long without a response.
    pub append_timeout: Duration,
    /// Maximum concurrent append streams served per peer.
    pub append_streams: usize,
    /// Time that a commit notification waits for entries to piggyback on, except in the catalog.
    pub commit_notify_delay: Duration,
    /// A heartbeat waits this long for those of other shards; also delays a linearizable read.
    pub heartbeat_batch_delay: Duration,
    /// Minimum and maximum reconnect backoff.
    pub reconnect: (Duration, Duration),
    /// Timeout of calls that have no deadline of their own.
    pub call_timeout: Duration,
    /// The leader considers a snapshot pull failed after this long without progress.
    pub pull_stall: Duration,
    /// Rate limit across all pulls that this node serves, in bytes per second.
    pub pull_rate: u64,
    /// Bytes by which a log may grow while a follower pulls its manifest. The entries after the
    /// manifest are retained up to this limit.
    pub pull_catchup_log_bytes: u64,
    /// Maximum concurrent pulls by this node.
    pub pulls: usize,
    /// Maximum size of an accepted manifest, in bytes.
    pub manifest_bytes: usize,
}

impl Default for NetworkOptions {
    fn default() -> Self {
        Self {
            features: Features::all(),
            append_window: 64,
            append_window_bytes: 8 << 20,
            node_window_bytes: 64 << 20,
            append_timeout: Duration::from_secs(2),
            append_streams: 4096,
            commit_notify_delay: Duration::from_millis(20),
            heartbeat_batch_delay: Duration::from_millis(1),
            reconnect: (Duration::from_millis(50), Duration::from_secs(1)),
            call_timeout: Duration::from_secs(2),
            pull_stall: Duration::from_secs(10),
            pull_rate: 128 << 20,
            pull_catchup_log_bytes: 1 << 30,
            pulls: 4,
            manifest_bytes: 256 << 20,
        }
    }
}
