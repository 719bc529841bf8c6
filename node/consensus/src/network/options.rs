//! Settings of the peer network: limits and timeouts. They come from the node's
//! configuration, which documents them for operators.

use waymark_node_config::NetworkSection;
use waymark_node_state::Features;

/// Limits and timeouts of the peer network.
#[derive(Debug, Clone)]
pub struct NetworkOptions {
    /// Features that this node supports and advertises. The simulation uses fewer to model older
    /// versions.
    pub features: Features,
    /// The section `[network]`.
    pub settings: NetworkSection,
}

impl Default for NetworkOptions {
    fn default() -> Self {
        NetworkSection::default().into()
    }
}

impl From<NetworkSection> for NetworkOptions {
    fn from(settings: NetworkSection) -> Self {
        Self { features: Features::all(), settings }
    }
}
