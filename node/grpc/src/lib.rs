//! The public gRPC services on top of the broker. Each service parses its request into domain
//! types, calls the layer below under the call's deadline, and builds the response. Owns the stream
//! protocols and call metadata; the layers below decide a request's effect.
//!
//! | file | owns |
//! |---|---|
//! | `middleware`, `call`, `methods`, `features`, `status`, `refusal` | metadata of calls, deadlines, refusals |
//! | `budget` | counting requests and responses against the memory that all clients share |
//! | `topic_refs` | resolving topic references |
//! | `forwarding`, `fan_out`, `node_clients` | forwarding a call, or its items, to the leader |
//! | `other_nodes` | calls to another node for the Kafka listener |
//! | `produce`, `produce_stream`, `receipt_order` | appending |
//! | `fetch`, `fetch_stream`, `cursors`, `frame`, `read_consistency` | reading |
//! | `groups` | group membership and administration |
//! | `records`, `offsets`, `topics`, `cluster`, `compaction`, `metadata_stream` | everything else |
//! | `reflection` | gRPC reflection |
//! | `convert` | wire ⇄ domain |

mod budget;
mod call;
mod cluster;
mod compaction;
mod convert;
mod cursors;
mod fan_out;
mod features;
mod fetch;
mod fetch_stream;
mod forwarding;
mod frame;
mod groups;
mod metadata_stream;
mod methods;
mod middleware;
mod node_clients;
mod offsets;
mod other_nodes;
mod produce;
mod produce_stream;
mod read_consistency;
mod receipt_order;
mod records;
mod reflection;
mod refusal;
mod status;
#[cfg(test)]
mod tests;
mod topic_refs;
mod topics;

use std::sync::Arc;

use tokio::sync::{Semaphore, watch};
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tonic::service::{Routes, RoutesBuilder};
use waymark_node_broker::admin::SharedAdmin;
use waymark_node_broker::groups::coordinator::SharedGroups;
use waymark_node_broker::logs::SharedLogs;
use waymark_node_consensus::env::{Clock, Random};
use waymark_proto::failure::{Failure, FailureCode};
use waymark_proto::ids::{ClusterId, NodeId};
use waymark_proto::transport::{Dial, MAX_MESSAGE};
use waymark_proto::v1;
use waymark_proto::v1::cluster_service_server::ClusterServiceServer;
use waymark_proto::v1::compaction_service_server::CompactionServiceServer;
use waymark_proto::v1::fetch_service_server::FetchServiceServer;
use waymark_proto::v1::group_service_server::GroupServiceServer;
use waymark_proto::v1::offset_service_server::OffsetServiceServer;
use waymark_proto::v1::produce_service_server::ProduceServiceServer;
use waymark_proto::v1::record_service_server::RecordServiceServer;
use waymark_proto::v1::topic_service_server::TopicServiceServer;

pub use self::budget::{CountRequests, GrpcSocket};
use self::call::CallContext;
use self::forwarding::Peers;
use self::middleware::CallMiddleware;
pub use self::other_nodes::GrpcNodes;

/// The dependencies of the services.
#[derive(Debug, Clone)]
pub struct ApiParts {
    /// This node.
    pub node: NodeId,
    /// The cluster, once bootstrapped.
    pub cluster: watch::Receiver<Option<ClusterId>>,
    /// The partitions.
    pub logs: SharedLogs,
    /// Topics, offsets, the cluster.
    pub admin: SharedAdmin,
    /// Consumer groups.
    pub groups: SharedGroups,
    /// Opens connections to other nodes.
    pub dial: Arc<dyn Dial>,
    /// Generates request ids for calls that have none.
    pub random: Arc<Random>,
    /// Supplies timestamps for records that have none.
    pub clock: Arc<dyn Clock>,
    /// Cancelled when the node is about to stop. Streams get a notice and continue until their
    /// clients end them.
    pub draining: CancellationToken,
}

/// Returns the notice that this node is about to stop, sent along with responses.
fn draining_notice() -> v1::Notice {
    v1::Notice {
        kind: v1::NoticeKind::Draining.into(),
        message: "this node is about to stop; open a stream elsewhere and keep this one until all is answered"
            .to_owned(),
    }
}

/// The implementation of every service. Clones share their state.
#[derive(Debug, Clone)]
struct Api {
    parts: Arc<ApiParts>,
    peers: Arc<Peers>,
    /// Limits the CPU use of calls that encode or decode batches.
    codec: Arc<Semaphore>,
}

/// The public services, for health and reflection.
pub const SERVICES: [&str; 8] = [
    "waymark.v1.ClusterService",
    "waymark.v1.CompactionService",
    "waymark.v1.FetchService",
    "waymark.v1.GroupService",
    "waymark.v1.OffsetService",
    "waymark.v1.ProduceService",
    "waymark.v1.RecordService",
    "waymark.v1.TopicService",
];

/// The public services, to be served at the client address.
#[must_use]
pub fn routes(parts: ApiParts) -> Routes {
    let peers = Arc::new(Peers::new(Arc::clone(&parts.dial)));
    let codec = Arc::new(Semaphore::new(records::CODEC_PERMITS));
    let api = Api { parts: Arc::new(parts), peers, codec };
    macro_rules! served {
        ($server:ident) => {{
            let service = $server::new(api.clone())
                .max_decoding_message_size(MAX_MESSAGE)
                .max_encoding_message_size(MAX_MESSAGE);
            CallMiddleware::new(service, api.clone())
        }};
    }
    let described = reflection::routes().unwrap_or_else(|error| {
        tracing::error!(%error, "gRPC reflection is off: the services cannot be described");
        Routes::default()
    });
    let mut routes = RoutesBuilder::from(described);
    routes
        .add_service(served!(ClusterServiceServer))
        .add_service(served!(CompactionServiceServer))
        .add_service(served!(FetchServiceServer))
        .add_service(served!(GroupServiceServer))
        .add_service(served!(OffsetServiceServer))
        .add_service(served!(ProduceServiceServer))
        .add_service(served!(RecordServiceServer))
        .add_service(served!(TopicServiceServer));
    routes.routes()
}

impl Api {
    fn admin(&self) -> &SharedAdmin {
        &self.parts.admin
    }

    fn logs(&self) -> &SharedLogs {
        &self.parts.logs
    }

    fn cluster(&self) -> Option<ClusterId> {
        *self.parts.cluster.borrow()
    }

    fn draining(&self) -> CancellationToken {
        self.parts.draining.clone()
    }

    fn new_request_id(&self) -> Arc<str> {
        format!("{:016x}", self.parts.random.next_u64()).into()
    }

    /// Returns a `map_err` function that converts a failure to the status of the whole call. If
    /// another node must respond, it also asks the middleware to forward the call.
    fn refused(&self, call: &CallContext) -> impl Fn(Failure) -> Status {
        move |failure| {
            let elsewhere =
                matches!(failure.code, FailureCode::NotLeader | FailureCode::NotCoordinator);
            if let (true, Some(leader)) = (elsewhere, &failure.leader)
                && leader.node != self.parts.node
                && !leader.address.is_empty()
            {
                call.pass_on(leader.address.clone());
            }
            status::whole_call(failure)
        }
    }
}
