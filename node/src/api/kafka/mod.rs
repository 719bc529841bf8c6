//! Kafka's own protocol beside gRPC: its clients and tools work by a change of address. The same
//! partitions, through the same seams to the broker; what a request means is decided below.
//!
//! | file | owns |
//! |---|---|
//! | `listener`, `connection` | who may connect; frames in, answers out in order |
//! | `memory`, `address_limit` | what all of them together, and those of one address, may take |
//! | `stats`, `refusal_log` | what is counted of them, and what is logged |
//! | `versions` | which calls there are, in which versions |
//! | `decoding` | requests out of bytes, however wrong those are |
//! | `response` | an answer on its way, without a copy of its records |
//! | `error_codes` | what each failure is in Kafka's numbers |
//! | `topic_names` | names and ids of topics |
//! | `metadata`, `describe_topic_partitions` | who leads what, at once or in pages |
//! | `topics` | topics created, grown, deleted |
//! | `elect_leaders` | leaderships moved back to where they should be |
//! | `groups`, `consumer_group_heartbeat` | members of the classic and of the newer protocol |
//! | `members`, `remembered_members` | what both have in common; what the listener knows of members while they speak |
//! | `commits` | offsets that groups commit and read |
//! | `consumer_protocol` | what members tell each other, in bytes |
//! | `group_admin`, `consumer_group_describe` | groups, as operators see and delete them |
//! | `configs`, `cluster`, `log_dirs` | settings, nodes and sizes, for tools and consoles |
//! | `produce`, `producers` | records in; who sends them |
//! | `pipelined_batches` | the error code of a batch that follows a failed one |
//! | `fetch`, `fetch_session`, `fetch_response` | records out, and what a connection reads |
//! | `offsets` | where logs begin and end |
//! | `other_nodes` | what another node answers |
//!
//! Only elections and reads of committed offsets are passed on: a client that asks the wrong node
//! for anything else is told so, and looks again.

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
mod offsets;
mod other_nodes;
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

/// What the listener is built from.
#[derive(Debug, Clone)]
pub(crate) struct KafkaParts {
    /// This node.
    pub(crate) node: NodeId,
    /// The cluster, once founded.
    pub(crate) cluster: watch::Receiver<Option<ClusterId>>,
    /// Where Kafka's clients reach each node; nodes without a listener are left out.
    pub(crate) addresses: BTreeMap<NodeId, HostPort>,
    /// Whether a topic is created when a client that allows it asks for its metadata.
    pub(crate) creates_topics: bool,
    /// The partitions.
    pub(crate) logs: SharedLogs,
    /// Topics, offsets, the cluster.
    pub(crate) admin: SharedAdmin,
    /// Consumer groups.
    pub(crate) groups: SharedGroups,
    /// Batches that may wait for their disks, bytes: `broker.pending_bytes`.
    pub(crate) pending_bytes: usize,
    /// The way to the other nodes.
    pub(crate) dial: Arc<dyn Dial>,
}

/// Who asks, as groups remember it.
#[derive(Debug, Clone, Default)]
struct Caller {
    client_id: String,
    address: String,
}

/// An address as Kafka tells it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct HostPort {
    pub(crate) host: String,
    pub(crate) port: i32,
}

/// Serves the requests of all connections. A clone is the same.
#[derive(Debug, Clone)]
struct KafkaService {
    parts: Arc<KafkaParts>,
    peers: Arc<Peers>,
    names: Arc<TopicNames>,
    unconfirmed: Arc<UnconfirmedTopics>,
    /// The generations that members of the classic protocol have taken on: one that joins again
    /// does not always say its own.
    generations: Arc<RememberedMembers<i32>>,
    /// Members of the newer protocol.
    consumers: Arc<RememberedMembers<MemberView>>,
    sessions: Arc<FetchSessions>,
    memory: Memory,
    refusals: Arc<RefusalLog>,
    stats: Arc<KafkaStats>,
    /// The connection that this clone serves, by its client's address: the id of its calls in the
    /// logs of all nodes.
    connection: Arc<str>,
    /// The batches of that connection.
    batches: Arc<PipelinedBatches>,
}

/// An answer on its way; `None`: the client wants none.
type Answering = BoxFuture<'static, Result<Option<Response>, Unanswerable>>;

/// No call waits longer, whatever its client allows.
const LONGEST_WAIT: Duration = Duration::from_secs(300);

/// When a call ends that may take this long.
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

/// The connection must end without an answer.
#[derive(Debug, thiserror::Error)]
enum Unanswerable {
    /// What came is wrong, or not served.
    #[error("{0}")]
    Never(String),
    /// The client hears so that it has to look for another node, or that a batch was not taken.
    #[error("{0}")]
    NotNow(String),
}

impl Unanswerable {
    /// Names the client's library in what an operator reads.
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
    /// What its connection reads.
    session: ConnectionSession,
    /// Changes when another request comes on the connection.
    next: watch::Receiver<()>,
    body: Bytes,
}

impl Request {
    fn read<T: Decodable>(&self) -> Result<T, Unanswerable> {
        // Both came with the same version of each call.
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

    /// Begins to answer a request. Returns once what it asks for has its place in the order of the
    /// connection: batches are handed over, the outcome comes later.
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
                let answering = async move {
                    encoded(&this.metadata(asked, version, next).await?, version).map(Some)
                };
                Ok(answering.boxed())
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

    /// Answers a request that needs no place in the order.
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

    /// A client that expects to log in hears that there is nothing to log in to.
    async fn refuse_sasl(&self, _: SaslHandshakeRequest, _: i16) -> SaslHandshakeResponse {
        SaslHandshakeResponse::default().with_error_code(error_codes::ILLEGAL_SASL_STATE)
    }
}
