//! The settings that consensus reads, and what the node derives for it.

use waymark_node_config::{BucketSection, ClusterSection, ConsensusSection};

use crate::network::{DiskSpaceOptions, NetworkOptions, Note};

/// Timers and limits of consensus.
#[derive(Debug, Clone, Default)]
pub struct ConsensusOptions {
    /// The section `[consensus]`.
    pub settings: ConsensusSection,
    /// The section `[cluster]`.
    pub cluster: ClusterSection,
    /// The section `[bucket]`.
    pub bucket: BucketSection,
    /// Free-space thresholds of this node's disk (S19).
    pub room: DiskSpaceOptions,
    /// The peer network's own limits.
    pub network: NetworkOptions,
    /// Whether this node is set up for peers, so it may have had some before it lost its disk.
    pub expects_peers: bool,
    /// Whether a node with an empty disk asks who answers at its advertised peer address.
    pub checks_peer_address: bool,
    /// Whether this node listens for Kafka's clients, which its status report says.
    pub kafka_listener: bool,
    /// The settings of `[auth]` that all nodes should share, for its status report.
    pub auth_settings: String,
    /// Notes on the configuration, which the status report carries too.
    pub notes: Vec<Note>,
}
