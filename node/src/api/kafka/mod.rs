//! The Kafka wire protocol, served alongside gRPC: Kafka clients and tools only need a new address.
//! Serves the same partitions through the same broker traits; the layers below decide a request's
//! effect.
//!
//! | file | owns |
//! |---|---|
//! | `listener`, `connection` | accepting connections; framing and response order |
//! | `memory`, `address_limit` | the shared memory budget; the connection limit per address |
//! | `pace` | when a slow client loses its connection |
//! | `stats`, `refusal_log` | counters; rate-limited logging |
//! | `versions` | the supported APIs and versions |
//! | `decoding` | decoding requests from untrusted bytes |
//! | `response` | encoded responses, without copying records |
//! | `error_codes` | the mapping from failures to Kafka's error codes |
//! | `topic_names` | names and ids of topics |
//! | `metadata`, `describe_topic_partitions` | partition leaders, in full or paginated |
//! | `metadata_cache` | the encoded Metadata response for all topics |
//! | `topics` | creating, growing and deleting topics |
//! | `elect_leaders` | preferred leader elections |
//! | `groups`, `consumer_group_heartbeat` | members of the classic and of the newer protocol |
//! | `members`, `remembered_members` | rules shared by both protocols; in-memory state of active members |
//! | `commits` | offsets that groups commit and read |
//! | `consumer_protocol` | the encoding of subscriptions and assignments |
//! | `group_admin`, `consumer_group_describe` | listing, describing and deleting groups |
//! | `configs`, `cluster`, `log_dirs` | settings, nodes and sizes, for tools and consoles |
//! | `produce`, `producers` | appending records; producer ids |
//! | `pipelined_batches` | the error code of a batch that follows a failed one |
//! | `fetch`, `fetch_session`, `fetch_response` | reading records; fetch sessions |
//! | `offsets` | offset lookups |
//! | `other_nodes` | forwarding to other nodes |
//!
//! Only elections and reads of committed offsets are forwarded. Any other request to the wrong node
//! gets an error, and the client refreshes its metadata.

mod address_limit;
mod cluster;
mod commits;
mod configs;
mod connection;
mod consumer_group_describe;
mod consumer_group_heartbeat;
mod consumer_protocol;
mod decoding;
mod describe_topic_partitions;
mod elect_leaders;
mod error_codes;
mod fetch;
mod fetch_response;
mod fetch_session;
mod group_admin;
mod groups;
mod listener;
mod log_dirs;
mod members;
mod memory;
mod metadata;
mod metadata_cache;
mod offsets;
mod other_nodes;
mod pace;
mod pipelined_batches;
mod produce;
mod producers;
mod refusal_log;
mod remembered_members;
mod response;
mod stats;
mod topic_names;
mod topics;
mod versions;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use kafka_protocol::messages::{
    AlterConfigsRequest, ApiKey, ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest,
    CreateAclsRequest, CreatePartitionsRequest, CreateTopicsRequest, DeleteAclsRequest,
    DeleteGroupsRequest, DeleteRecordsRequest, DeleteTopicsRequest, DescribeAclsRequest,
    DescribeClusterRequest, DescribeConfigsRequest, DescribeGroupsRequest, DescribeLogDirsRequest,
    DescribeProducersRequest, DescribeTopicPartitionsRequest, ElectLeadersRequest, FetchRequest,
    FindCoordinatorRequest, HeartbeatRequest, IncrementalAlterConfigsRequest,
    InitProducerIdRequest, JoinGroupRequest, LeaveGroupRequest, ListGroupsRequest,
    ListOffsetsRequest, ListPartitionReassignmentsRequest, MetadataRequest, OffsetCommitRequest,
    OffsetDeleteRequest, OffsetFetchRequest, OffsetForLeaderEpochRequest, ProduceRequest,
    SaslHandshakeRequest, SaslHandshakeResponse, SyncGroupRequest,
};
use kafka_protocol::protocol::Decodable;
use tokio::sync::watch;
use tokio::time::{Duration, Instant};
use waymark_proto::batch::Compression;
use waymark_proto::batch::header::{CODEC_BITS, field};
use waymark_proto::ids::{ClusterId, NodeId};
use waymark_proto::transport::Dial;

use self::connection::LONGEST;
use self::consumer_group_heartbeat::MemberView;
use self::decoding::Lengths;
use self::fetch_session::{ConnectionSession, FetchSessions};
pub(crate) use self::listener::KafkaListener;
use self::memory::Memory;
use self::metadata_cache::MetadataCache;
use self::pipelined_batches::PipelinedBatches;
use self::refusal_log::RefusalLog;
use self::remembered_members::RememberedMembers;
use self::response::{Response, encoded};
pub(crate) use self::stats::KafkaStats;
use self::topic_names::TopicNames;
use self::topics::UnconfirmedTopics;
use super::admin::SharedAdmin;
use super::forwarding::Peers;
use super::logs::SharedLogs;
use crate::broker::groups::coordinator::SharedGroups;

/// The dependencies of the listener.
#[derive(Debug, Clone)]
pub(crate) struct KafkaParts {
    /// This node.
    pub(crate) node: NodeId,
    /// The cluster id, once the cluster is bootstrapped.
    pub(crate) cluster: watch::Receiver<Option<ClusterId>>,
    /// The advertised Kafka address of each node that has a listener.
    pub(crate) addresses: BTreeMap<NodeId, HostPort>,
    /// Whether a topic is created when a client that allows it asks for its metadata.
    pub(crate) creates_topics: bool,
    /// The partitions.
    pub(crate) logs: SharedLogs,
    /// Topics, offsets, the cluster.
    pub(crate) admin: SharedAdmin,
    /// Consumer groups.
    pub(crate) groups: SharedGroups,
    /// Limit on the bytes of batches waiting for disk: `broker.pending_bytes`.
    pub(crate) pending_bytes: usize,
    /// Opens connections to other nodes.
    pub(crate) dial: Arc<dyn Dial>,
}

/// The client's identity, as recorded in group history.
#[derive(Debug, Clone, Default)]
struct Caller {
    client_id: String,
    address: String,
}

/// An address in Kafka's form.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct HostPort {
    pub(crate) host: String,
    pub(crate) port: i32,
}

/// Serves the requests of all connections. Clones share their state.
#[derive(Debug, Clone)]
struct KafkaService {
    parts: Arc<KafkaParts>,
    peers: Arc<Peers>,
    names: Arc<TopicNames>,
    metadata_cache: Arc<MetadataCache>,
    unconfirmed: Arc<UnconfirmedTopics>,
    /// The current generation of each classic member, because a rejoining member does not always
    /// send its own.
    generations: Arc<RememberedMembers<i32>>,
    /// Members of the newer protocol.
    consumers: Arc<RememberedMembers<MemberView>>,
    sessions: Arc<FetchSessions>,
    memory: Memory,
    refusals: Arc<RefusalLog>,
    stats: Arc<KafkaStats>,
    /// The client address of the connection that this clone serves. Used as the request id in the
    /// logs of all nodes.
    connection: Arc<str>,
    /// The batches of that connection.
    batches: Arc<PipelinedBatches>,
}

/// A pending response. Resolves to `None` if the client expects no response.
type Answering = BoxFuture<'static, Result<Option<Response>, Unanswerable>>;

/// Upper bound on the timeout of any request.
const LONGEST_WAIT: Duration = Duration::from_secs(300);

/// Converts a request's timeout to a deadline.
fn deadline(timeout_ms: i32) -> Instant {
    let wait = Duration::from_millis(u64::try_from(timeout_ms).unwrap_or(0));
    Instant::now() + wait.min(LONGEST_WAIT)
}

/// Whether the first of these batches uses zstd, which older clients cannot read.
fn is_zstd(batches: &[u8]) -> bool {
    let attributes = batches.get(field::ATTRIBUTES).and_then(|bytes| bytes.try_into().ok());
    let codec = attributes.map(|bytes| i16::from_be_bytes(bytes) & CODEC_BITS);
    codec.and_then(Compression::from_bits) == Some(Compression::Zstd)
}

/// An error that closes the connection without a response.
#[derive(Debug, thiserror::Error)]
enum Unanswerable {
    /// The request is malformed or unsupported.
    #[error("{0}")]
    Never(String),
    /// Closing signals the client to find another node, or that a batch was refused.
    #[error("{0}")]
    NotNow(String),
}

impl Unanswerable {
    /// Adds the name of the client's library to the logged message.
    fn with_software(self, software: &str) -> Self {
        match self {
            Self::Never(why) if !software.is_empty() => Self::Never(format!("{why} ({software})")),
            other => other,
        }
    }
}

/// From this version on, the header of a request ends with tagged fields.
const HEADER_WITH_TAGS: i16 = 2;

/// A request without its header.
#[derive(Debug)]
struct Request {
    key: ApiKey,
    version: i16,
    caller: Caller,
    /// The connection's fetch session.
    session: ConnectionSession,
    /// Changes when another request arrives on the connection.
    next: watch::Receiver<()>,
    body: Bytes,
}

impl Request {
    fn read<T: Decodable>(&self) -> Result<T, Unanswerable> {
        // Every API introduced tagged fields and compact lengths in the same version.
        let has_tags = self.key.request_header_version(self.version) >= HEADER_WITH_TAGS;
        let lengths = if has_tags { Lengths::Variable } else { Lengths::Fixed };
        let mut body = self.body.clone();
        let read = decoding::read(&mut body, self.version, lengths);
        let whole = read.and_then(|read| match body.len() {
            0 => Ok(read),
            left => Err(format!("{left} bytes are left over")),
        });
        whole.map_err(|why| {
            Unanswerable::Never(format!(
                "{:?} version {} cannot be read: {why}",
                self.key, self.version
            ))
        })
    }
}

impl KafkaService {
    fn new(parts: KafkaParts) -> Self {
        Self {
            memory: Memory::new(parts.pending_bytes, LONGEST),
            peers: Arc::new(Peers::new(Arc::clone(&parts.dial))),
            parts: Arc::new(parts),
            names: Arc::default(),
            metadata_cache: Arc::default(),
            unconfirmed: Arc::default(),
            generations: Arc::default(),
            consumers: Arc::default(),
            sessions: Arc::default(),
            refusals: Arc::default(),
            stats: Arc::default(),
            connection: Arc::default(),
            batches: Arc::default(),
        }
    }

    /// Starts handling a request. Returns once its order on the connection is fixed: batches have
    /// been submitted, and the returned future yields the outcome.
    async fn begin(&self, request: Request) -> Result<Answering, Unanswerable> {
        let (this, version) = (self.clone(), request.version);
        match request.key {
            ApiKey::Produce => self.produce(request.read::<ProduceRequest>()?, version).await,
            ApiKey::Fetch => {
                let (asked, session): (FetchRequest, _) = (request.read()?, request.session);
                Ok(async move { Ok(Some(this.fetch(asked, version, session).await)) }.boxed())
            }
            ApiKey::OffsetFetch => {
                let asked: OffsetFetchRequest = request.read()?;
                let answering = async move {
                    encoded(&this.fetch_offsets(asked, version).await?, version).map(Some)
                };
                Ok(answering.boxed())
            }
            ApiKey::Metadata => {
                let (asked, next): (MetadataRequest, _) = (request.read()?, request.next);
                Ok(async move { this.metadata(asked, version, next).await.map(Some) }.boxed())
            }
            ApiKey::DescribeTopicPartitions => {
                let asked: DescribeTopicPartitionsRequest = request.read()?;
                let answering = async move {
                    encoded(&this.describe_topic_partitions(asked).await?, version).map(Some)
                };
                Ok(answering.boxed())
            }
            _ => this.answer(request),
        }
    }

    /// Handles a request that needs no ordering.
    fn answer(self, request: Request) -> Result<Answering, Unanswerable> {
        let (this, version) = (self, request.version);
        macro_rules! answered {
            ($asked:ty, $answer:ident) => {{
                let asked: $asked = request.read()?;
                let answering =
                    async move { encoded(&this.$answer(asked, version).await, version).map(Some) };
                Ok(answering.boxed())
            }};
        }
        macro_rules! answered_to {
            ($asked:ty, $answer:ident) => {{
                let (asked, caller): ($asked, _) = (request.read()?, request.caller);
                let answering = async move {
                    encoded(&this.$answer(asked, version, caller).await, version).map(Some)
                };
                Ok(answering.boxed())
            }};
        }
        match request.key {
            ApiKey::ListOffsets => answered!(ListOffsetsRequest, list_offsets),
            ApiKey::OffsetForLeaderEpoch => answered!(OffsetForLeaderEpochRequest, epoch_ends),
            ApiKey::InitProducerId => answered!(InitProducerIdRequest, init_producer_id),
            ApiKey::DescribeProducers => answered!(DescribeProducersRequest, describe_producers),
            ApiKey::CreateTopics => answered!(CreateTopicsRequest, create_topics),
            ApiKey::DeleteTopics => answered!(DeleteTopicsRequest, delete_topics),
            ApiKey::CreatePartitions => answered!(CreatePartitionsRequest, create_partitions),
            ApiKey::DeleteRecords => answered!(DeleteRecordsRequest, delete_records),
            ApiKey::ElectLeaders => answered!(ElectLeadersRequest, elect_leaders),
            ApiKey::FindCoordinator => answered!(FindCoordinatorRequest, find_coordinator),
            ApiKey::JoinGroup => answered_to!(JoinGroupRequest, join_group),
            ApiKey::SyncGroup => answered!(SyncGroupRequest, sync_group),
            ApiKey::Heartbeat => answered_to!(HeartbeatRequest, heartbeat),
            ApiKey::ConsumerGroupHeartbeat => {
                answered_to!(ConsumerGroupHeartbeatRequest, consumer_heartbeat)
            }
            ApiKey::LeaveGroup => answered_to!(LeaveGroupRequest, leave_group),
            ApiKey::OffsetCommit => answered_to!(OffsetCommitRequest, commit_offsets),
            ApiKey::ListGroups => answered!(ListGroupsRequest, list_groups),
            ApiKey::DescribeGroups => answered!(DescribeGroupsRequest, describe_groups),
            ApiKey::ConsumerGroupDescribe => {
                answered!(ConsumerGroupDescribeRequest, describe_consumer_groups)
            }
            ApiKey::DeleteGroups => answered_to!(DeleteGroupsRequest, delete_groups),
            ApiKey::OffsetDelete => answered_to!(OffsetDeleteRequest, delete_offsets),
            ApiKey::DescribeConfigs => answered!(DescribeConfigsRequest, describe_configs),
            ApiKey::AlterConfigs => answered!(AlterConfigsRequest, replace_configs),
            ApiKey::IncrementalAlterConfigs => {
                answered!(IncrementalAlterConfigsRequest, set_configs)
            }
            ApiKey::DescribeCluster => answered!(DescribeClusterRequest, describe_cluster),
            ApiKey::DescribeLogDirs => answered!(DescribeLogDirsRequest, describe_log_dirs),
            ApiKey::CreateAcls => answered!(CreateAclsRequest, create_acls),
            ApiKey::DeleteAcls => answered!(DeleteAclsRequest, delete_acls),
            ApiKey::DescribeAcls => answered!(DescribeAclsRequest, describe_acls),
            ApiKey::ListPartitionReassignments => {
                answered!(ListPartitionReassignmentsRequest, list_reassignments)
            }
            ApiKey::SaslHandshake => answered!(SaslHandshakeRequest, refuse_sasl),
            other => Err(Unanswerable::Never(format!("{other:?} is not served"))),
        }
    }

    /// Refuses a SASL handshake, since there is no authentication.
    async fn refuse_sasl(&self, _: SaslHandshakeRequest, _: i16) -> SaslHandshakeResponse {
        SaslHandshakeResponse::default().with_error_code(error_codes::ILLEGAL_SASL_STATE)
    }
}
