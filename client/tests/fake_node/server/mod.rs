//! A fake node: the services that producers and consumers use, on in-memory connections, with one
//! log per partition, real sequence checks, and faults on demand. Nothing here is durable or
//! replicated.

#![allow(
    unreachable_pub,
    missing_docs,
    clippy::unwrap_used,
    clippy::panic,
    clippy::type_complexity,
    clippy::result_large_err,
    clippy::disallowed_methods,
    reason = "a test fixture"
)]

mod fetch;
pub mod groups;
mod produce;
mod services;
mod topics;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::mpsc;
use tokio_stream::wrappers::UnboundedReceiverStream;
use waymark_client::{Client, ClientConfig, Compression, ProducerConfig, ProducerRecord};
use waymark_proto::transport::{self, BoxedIo, Connecting, Dial, Purpose};
use waymark_proto::v1 as wire;

pub const TOPIC_ID: [u8; 16] = [7; 16];
pub const TOPIC: &str = "t";

/// A fault to inject for the next batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fault {
    /// Refused, not appended.
    Refuse(wire::FailureCode, wire::RetryClass),
    /// Appended, and the connection breaks before the answer.
    AppendAndBreak,
    /// Not appended, and the connection breaks.
    Break,
    /// Neither appended nor answered.
    Swallow,
    /// The node forgets the producer before it checks the batch.
    ForgetProducer,
}

#[derive(Debug, Default)]
pub struct FakeLog {
    /// Batches as they were sent, with their base offsets.
    pub batches: Vec<(i64, Bytes)>,
    pub next_offset: i64,
    pub log_start: i64,
    pub producers: BTreeMap<(i64, i16), Vec<(i32, i32, i64)>>,
}

#[derive(Debug, Default)]
pub struct Inner {
    pub logs: BTreeMap<i32, FakeLog>,
    pub faults: VecDeque<Fault>,
    /// Every batch that arrived: partition and bytes.
    pub arrived: Vec<(i32, Bytes)>,
    /// A larger batch is refused with this limit.
    pub max_batch_bytes: Option<usize>,
    /// The number of batches in each request that arrived.
    pub request_batches: Vec<usize>,
    /// The limits that a client is told when it connects.
    pub limits: Option<wire::Limits>,
    /// While set, batches wait unanswered.
    pub held: bool,
    pub committed: BTreeMap<(String, i32), i64>,
    /// Returned with every committed offset.
    pub offset_metadata: Option<String>,
    pub commit_seqs: Vec<i64>,
    /// The sequence that `commit_seq_in_line` commits must exceed.
    pub highest_seq: i64,
    /// The cause of each accepted commit.
    pub commit_causes: Vec<wire::CommitCause>,
    /// Members that commits named; empty for a commit without one.
    pub committers: BTreeSet<String>,
    pub controls: Vec<wire::FetchControl>,
    pub sent_bytes: i64,
    pub next_producer: i64,
    pub partitions: i32,
    /// A partition for which metadata names no leader.
    pub leaderless: Option<i32>,
    /// Sent with every receipt and every accepted commit.
    pub throttle_ms: i32,
    /// Stale frames to send after a removal, to prove that they are ignored.
    pub stale_after_remove: bool,
    pub group: groups::FakeGroup,
    /// Failures to return for the next commits, in order, each for the whole request.
    pub commit_faults: VecDeque<wire::Failure>,
    /// While set, commits wait unanswered.
    pub commits_held: bool,
    /// While set, offset lookups wait unanswered.
    pub offsets_held: bool,
    /// The topic was deleted and recreated with this id.
    pub made_anew: Option<[u8; 16]>,
    /// The next deletion succeeds but its response is lost, and the topic is recreated with this
    /// id.
    pub made_anew_unheard: Option<[u8; 16]>,
    /// Requested deletions: the topic id, and whether the topic was deleted.
    pub deletions: Vec<(Vec<u8>, bool)>,
    /// The number of upcoming metadata responses that report every topic as unavailable.
    pub untold: u32,
}

#[derive(Debug, Clone)]
pub struct Fake {
    pub inner: Arc<Mutex<Inner>>,
    dial: Wire,
}

/// Connects to one server in memory. Refuses addresses that start with `dead`.
#[derive(Debug, Clone)]
pub struct Wire(mpsc::UnboundedSender<io::Result<BoxedIo>>);

impl Wire {
    /// Returns a dialler and the server's incoming connections.
    pub fn listen() -> (Self, UnboundedReceiverStream<io::Result<BoxedIo>>) {
        let (connections, receiver) = mpsc::unbounded_channel();
        (Self(connections), UnboundedReceiverStream::new(receiver))
    }
}

impl Dial for Wire {
    fn connect(&self, address: &str) -> Connecting {
        let connections = self.0.clone();
        let alive = !address.starts_with("dead");
        Box::pin(async move {
            if !alive {
                return Err(io::ErrorKind::ConnectionRefused.into());
            }
            let (near, far) = tokio::io::duplex(1 << 20);
            let _ = connections.send(Ok(BoxedIo::new(far, None)));
            Ok(BoxedIo::new(near, None))
        })
    }
}

impl Fake {
    pub fn start(partitions: i32) -> Self {
        let (dial, incoming) = Wire::listen();
        let group = groups::FakeGroup { dealing: true, ..groups::FakeGroup::default() };
        let inner = Inner { partitions, next_producer: 100, group, ..Inner::default() };
        let fake = Self { inner: Arc::new(Mutex::new(inner)), dial };
        let server = fake.clone();
        tokio::spawn(async move {
            transport::server(Purpose::Client)
                .add_service(
                    wire::produce_service_server::ProduceServiceServer::new(server.clone())
                        .max_decoding_message_size(transport::MAX_MESSAGE),
                )
                .add_service(wire::fetch_service_server::FetchServiceServer::new(server.clone()))
                .add_service(wire::offset_service_server::OffsetServiceServer::new(server.clone()))
                .add_service(wire::group_service_server::GroupServiceServer::new(server.clone()))
                .add_service(wire::topic_service_server::TopicServiceServer::new(server.clone()))
                .add_service(wire::cluster_service_server::ClusterServiceServer::new(server))
                .serve_with_incoming(incoming)
                .await
                .unwrap();
        });
        fake
    }

    /// Starts a fake with `records` records in total, spread round-robin over its partitions.
    pub async fn filled(partitions: i32, records: i32, compression: Compression) -> Self {
        let fake = Self::start(partitions);
        let config = ProducerConfig::default().linger(Duration::ZERO).compression(compression);
        let producer = fake.client().await.producer(config).await.unwrap();
        for i in 0..records {
            let record = ProducerRecord::new(TOPIC).partition(i % partitions);
            drop(producer.send(record.value(format!("v{i}"))).await.unwrap());
        }
        producer.close(Duration::from_secs(10)).await.unwrap();
        fake
    }

    pub fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock()
    }

    pub fn config(&self) -> ClientConfig {
        let first = Duration::from_millis(1);
        ClientConfig::new(["dead:1", "alive:1"])
            .seed(1)
            .retry_backoff(first, 10 * first)
            .dial(Arc::new(self.dial.clone()))
    }

    pub async fn client(&self) -> Client {
        Client::connect(self.config()).await.unwrap()
    }

    /// Injects these faults for the next batches, in order.
    pub fn faults(&self, faults: impl IntoIterator<Item = Fault>) {
        self.lock().faults.extend(faults);
    }

    /// Waits until the condition holds.
    pub async fn until(&self, holds: impl Fn(&Inner) -> bool) {
        let patience = Duration::from_secs(20);
        let waiting = async {
            while !holds(&self.lock()) {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        };
        tokio::time::timeout(patience, waiting).await.expect("it never came to hold");
    }
}

pub fn i32_at(batch: &[u8], at: usize) -> i32 {
    i32::from_be_bytes(batch[at..at + 4].try_into().unwrap())
}

pub fn base_sequence(batch: &[u8]) -> i32 {
    i32_at(batch, 53)
}

pub fn record_count(batch: &[u8]) -> i32 {
    i32_at(batch, 57)
}

pub fn producer(batch: &[u8]) -> (i64, i16) {
    let id = i64::from_be_bytes(batch[43..51].try_into().unwrap());
    (id, i16::from_be_bytes(batch[51..53].try_into().unwrap()))
}

pub fn failure(code: wire::FailureCode, retry: wire::RetryClass) -> wire::Failure {
    let mut failure = wire::Failure { message: "planned".to_owned(), ..wire::Failure::default() };
    failure.set_code(code);
    failure.set_retry(retry);
    failure
}
