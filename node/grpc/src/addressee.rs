//! Refuses a call that was meant for another node or cluster, so that its caller dials again.

use http::{HeaderMap, Response};
use tonic::body::Body;
use waymark_node_consensus::MISDIRECTED_HEADER;
use waymark_proto::failure::{Failure, FailureCode};
use waymark_proto::ids::{ClusterId, NodeId};

use super::call::{HOP, check_cluster};
use super::methods::Method;
use super::refusal::refuse;
use super::status::{CODE, whole_call};

/// The node that a client expects.
pub(super) const NODE_ID: &str = "waymark-node-id";
/// Asks whichever node a call reaches to relay it to the node that the client expects.
pub(super) const RELAY: &str = "waymark-relay";
/// The node that a forwarding node expects. Older programs forward a client's header unchanged.
pub(super) const HOP_TO: &str = "waymark-hop-to";

/// Returns the refusal of a misdirected call. It precedes the login, because a stranger's refusal
/// of the credential would end the caller's retries.
pub(super) fn refusal(
    headers: &HeaderMap,
    method: Method,
    node: NodeId,
    cluster: Option<ClusterId>,
) -> Option<Response<Body>> {
    let of_cluster = check_cluster(headers, cluster).err();
    let of_cluster = of_cluster.filter(|failure| failure.code != FailureCode::InvalidArgument);
    let failure = of_cluster.or_else(|| of_node(headers, method, node))?;
    let mut response = whole_call(failure).into_http();
    response.headers_mut().insert(MISDIRECTED_HEADER, node.0.into());
    Some(response)
}

/// Returns the other node to which a client asks this one to relay its call.
pub(super) fn relay_target(headers: &HeaderMap, method: Method, node: NodeId) -> Option<NodeId> {
    let asks = method.is_relayed && headers.contains_key(RELAY) && !headers.contains_key(HOP);
    asks.then(|| other_node(headers, method, node)).flatten()
}

fn of_node(headers: &HeaderMap, method: Method, node: NodeId) -> Option<Failure> {
    let meant = other_node(headers, method, node)?;
    relay_target(headers, method, node)
        .is_none()
        .then(|| refuse(FailureCode::NotLeader, format!("this is node {node}, not node {meant}")))
}

/// Returns the node that a call is meant for, unless it is this one.
fn other_node(headers: &HeaderMap, method: Method, node: NodeId) -> Option<NodeId> {
    let meant = match headers.contains_key(HOP) {
        true => headers.get(HOP_TO),
        // A call that any node serves also works through a load balancer.
        false => headers.get(NODE_ID).filter(|_| !method.any_node),
    };
    Some(NodeId(meant?.to_str().ok()?.parse().ok()?)).filter(|meant| *meant != node)
}

/// Returns whether a response is such a refusal. Older programs compare only the cluster.
pub(super) fn is_misdirected(response: &HeaderMap) -> bool {
    let code = response.get(CODE).and_then(|code| code.to_str().ok()?.parse::<i32>().ok());
    response.contains_key(MISDIRECTED_HEADER) || code == Some(FailureCode::ClusterMismatch.into())
}
