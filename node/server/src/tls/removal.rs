//! Cuts the connection of a node's certificate when that node is removed, or may return. The next
//! handshake then gives the holder its new identity.

use waymark_node_consensus::Directory;
use waymark_proto::ids::NodeId;
use waymark_proto::transport::{BoxedIo, TlsPeer};

use super::cut_stream::CutStream;

/// Returns the stream and the identity of a certificate that names `nodes`. One that several nodes
/// share stays valid until all of them are removed, because they have the same key.
pub(super) fn of_nodes(
    stream: BoxedIo,
    nodes: Vec<NodeId>,
    directory: Directory,
) -> (BoxedIo, TlsPeer) {
    let is_removed = directory.are_shut_out(&nodes);
    let peer =
        if is_removed { TlsPeer::removed(nodes.clone()) } else { TlsPeer::nodes(nodes.clone()) };
    let change = async move { directory.until_shut_out_is(&nodes, !is_removed).await };
    let remote = stream.remote();
    (BoxedIo::new(CutStream::new(stream, change, || false), remote), peer)
}
