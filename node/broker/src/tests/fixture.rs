//! A single node without listeners, which tests append to, read from and restart.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::task::AbortOnDropHandle;
use waymark_node_base::compute::Compute;
use waymark_node_config::{
    BrokerSection, BucketSection, ClusterSection, CompactionSection, ConsensusSection,
    JournalSection, Size, StoreSection,
};
use waymark_node_consensus::env::{Clock, Env, Random};
use waymark_node_consensus::{Consensus, ConsensusOptions, ConsensusParts, NodeInfo, Shard};
use waymark_node_state::command::{CommitOffsets, Committer, OffsetCommit};
use waymark_node_state::groups::Actor;
use waymark_node_storage::journal::{Journal, JournalOptions};
use waymark_node_storage::shard_store::Store;
use waymark_node_storage::tables::MemoryTables;
use waymark_proto::batch::{Compression, PlainRecord, ProducerStamp, encode};
use waymark_proto::failure::{Failure, FailureCode};
use waymark_proto::ids::{NodeId, PartitionId, ShardId, TopicId, TopicPartition};
use waymark_proto::transport::{Connecting, Dial};
use waymark_sim_disk::MemoryBucket;

use super::disk::MemoryDisk;
use crate::admin::{ConfigOperation, NamedTopic, NewTopic, OffsetAdmin, TopicAdmin};
use crate::logs::{Append, AppendReceipt, Batches, ReadAt, RecordLogs};
use crate::{Broker, BrokerOptions, ChangeNotifier};

pub(crate) const TOPIC: TopicId = TopicId([7; 16]);

/// The clock's initial time.
pub(crate) const NOON: i64 = 43_200_000;

fn cluster() -> ClusterSection {
    ClusterSection {
        shards_per_node: 1,
        replication: 1,
        partitions: 4,
        ..ClusterSection::default()
    }
}

/// The tests let hours pass, and a node without peers would spend most of their processor time on
/// heartbeats that nobody receives.
fn consensus_settings() -> ConsensusSection {
    ConsensusSection {
        heartbeat: Duration::from_secs(2),
        election_min: Duration::from_secs(5),
        election_max: Duration::from_secs(9),
        ..ConsensusSection::default()
    }
}

fn store_settings() -> StoreSection {
    StoreSection {
        segment_write_bytes: Size::kib(64),
        segment_write_after: Duration::from_millis(200),
        segment_sync_bytes: Size::mib(1),
        refer_bytes: Size(0),
        min_free_bytes: Size(0),
        reclaim_interval: Duration::from_secs(300),
        pending_bytes: Size::mib(4),
        open_files: 16,
        index_interval_bytes: Size(4096),
        scrub_bytes_per_second: Size(0),
        scrub_interval: Duration::from_secs(1),
        // Every checkpoint evicts the groups without members, so requests must load them.
        group_cache_bytes: Size(0),
        ..StoreSection::default()
    }
}

pub(crate) const PATIENCE: Duration = Duration::from_secs(30);
/// Longer than any operation on a healthy disk, but shorter than a leader tolerates a disk stall.
pub(crate) const MOMENT: Duration = Duration::from_millis(40);

/// A clock that stands still until it is set.
#[derive(Debug)]
pub(crate) struct Hands(AtomicI64);

impl Clock for Hands {
    fn now_ms(&self) -> i64 {
        self.0.load(Ordering::SeqCst)
    }
}

impl Hands {
    pub(crate) fn set(&self, now_ms: i64) {
        self.0.store(now_ms, Ordering::SeqCst);
    }
}

/// A dialer that refuses every connection, since there are no peers.
#[derive(Debug)]
struct Alone;

impl Dial for Alone {
    fn connect(&self, _: &str) -> Connecting {
        Box::pin(async { Err(io::ErrorKind::ConnectionRefused.into()) })
    }
}

pub(crate) fn settings() -> BrokerSection {
    BrokerSection {
        pending_bytes: Size::mib(1),
        entry_bytes: Size::kib(64),
        entries_in_flight: 4,
        ..BrokerSection::default()
    }
}

pub(crate) fn limits() -> BrokerOptions {
    limits_with(settings())
}

pub(crate) fn limits_with(settings: BrokerSection) -> BrokerOptions {
    let compaction = CompactionSection::default();
    BrokerOptions {
        settings,
        cluster: cluster(),
        compaction,
        auth: waymark_node_config::AuthSection::default(),
        repair_rate: 1 << 20,
        commit_target: Duration::from_millis(250),
        transaction: Default::default(),
        registry: waymark_node_config::RegistrySection::default(),
    }
}

/// A bucket, and the settings of its node.
pub(crate) type TestBucket = (Arc<MemoryBucket>, BucketSection);

/// A running node.
#[derive(Debug)]
pub(crate) struct BrokerFixture {
    pub(crate) broker: Broker,
    pub(crate) disk: Arc<MemoryDisk>,
    pub(crate) clock: Arc<Hands>,
    pub(crate) consensus: Consensus,
    pub(crate) journal: Journal,
    pub(crate) store: Store,
    bucket: Option<TestBucket>,
    _upkeep: AbortOnDropHandle<()>,
}

pub(crate) fn at(partition: i32) -> TopicPartition {
    TopicPartition { topic: TOPIC, partition: PartitionId(partition) }
}

/// A batch of `records` records with one byte each.
pub(crate) fn batch(records: usize, producer: Option<ProducerStamp>) -> Bytes {
    sized(records, 1, producer)
}

pub(crate) fn sized(records: usize, bytes: usize, producer: Option<ProducerStamp>) -> Bytes {
    timed(records, bytes, NOON, producer)
}

/// A batch whose records have this timestamp; -1 means no timestamp.
pub(crate) fn timed(
    records: usize,
    bytes: usize,
    timestamp_ms: i64,
    producer: Option<ProducerStamp>,
) -> Bytes {
    let value = Some(Bytes::from(vec![b'v'; bytes]));
    let record = PlainRecord { value, timestamp_ms, ..PlainRecord::default() };
    encode(&vec![record; records], Compression::None, producer).expect("a good batch")
}

pub(crate) fn to(partition: i32, batch: Bytes) -> Append {
    Append {
        sequence_rule: waymark_node_state::SequenceRule::Strict,
        at: at(partition),
        leader_epoch: None,
        expected_base_offset: None,
        deadline: Instant::now() + PATIENCE,
        batch,
        transaction: None,
    }
}

pub(crate) fn from(partition: i32, offset: i64) -> ReadAt {
    ReadAt {
        rack: None,
        at: at(partition),
        offset,
        leader_epoch: None,
        last_fetched_epoch: None,
        max_bytes: 1 << 20,
        view: Default::default(),
    }
}

/// The topic of a fixture.
pub(crate) fn orders() -> NamedTopic {
    NamedTopic { name: Some("orders".to_owned()), id: Some(TOPIC) }
}

pub(crate) fn change() -> ConfigOperation {
    ConfigOperation { validate_only: false, deadline: Instant::now() + PATIENCE }
}

/// An unconditional commit of `offset`.
pub(crate) fn position(at: TopicPartition, offset: i64) -> OffsetCommit {
    OffsetCommit { at, offset, ..OffsetCommit::default() }
}

/// A committer that is not a group member.
pub(crate) fn outside() -> Committer {
    Committer::Outside { name: String::new(), in_line: false }
}

/// A stopped node that can be restarted.
#[derive(Debug)]
pub(crate) struct Down(Arc<MemoryDisk>, Option<TestBucket>);

impl Down {
    /// Restarts the node without waiting until it serves.
    pub(crate) async fn start(self) -> BrokerFixture {
        BrokerFixture::open(self.0, limits(), self.1).await
    }
}

impl BrokerFixture {
    /// Starts a node that leads a topic of four partitions.
    pub(crate) async fn start() -> Self {
        Self::with(limits(), &[]).await
    }

    pub(crate) async fn with(limits: BrokerOptions, configs: &[(&str, &str)]) -> Self {
        Self::with_bucket(limits, configs, None).await
    }

    pub(crate) async fn with_bucket(
        limits: BrokerOptions,
        configs: &[(&str, &str)],
        bucket: Option<TestBucket>,
    ) -> Self {
        let fixture = Self::open(Arc::new(MemoryDisk::new()), limits, bucket).await;
        let configs = configs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        let topic = NewTopic {
            name: "orders".to_owned(),
            id: Some(TOPIC),
            partitions: Some(4),
            replication: Some(1),
            configs: configs.collect(),
        };
        let made = async {
            while fixture.broker.create_topic(topic.clone(), change()).await.is_err() {
                sleep(MOMENT).await;
            }
        };
        timeout(PATIENCE, made).await.expect("a topic");
        fixture.ready().await;
        fixture
    }

    async fn open(
        disk: Arc<MemoryDisk>,
        limits: BrokerOptions,
        bucket: Option<TestBucket>,
    ) -> Self {
        let clock = Arc::new(Hands(AtomicI64::new(NOON)));
        let env = Env {
            bucket: bucket.clone().map(|(objects, _)| objects as _),
            compute: Compute::Inline,
            clock: Arc::clone(&clock) as _,
            random: Arc::new(Random::seeded(1)),
            disk: Arc::clone(&disk) as _,
            tables: Arc::new(MemoryTables::default()),
            dial: Arc::new(Alone),
        };
        let options = JournalOptions::from(JournalSection {
            file_bytes: Size::mib(1),
            ..JournalSection::default()
        });
        let journal = Journal::open(Arc::clone(&env.disk), options).await.expect("a journal");
        let tables = Arc::clone(&env.tables);
        let store =
            Store::open(Arc::clone(&env.disk), tables, store_settings()).await.expect("a store");
        let notifier = Arc::new(ChangeNotifier::default());
        let parts = ConsensusParts {
            env: env.clone(),
            journal: journal.clone(),
            store: store.clone(),
            observer: Arc::clone(&notifier) as _,
        };
        let node = NodeId(1);
        let nodes = vec![NodeInfo {
            node,
            rack: String::new(),
            client_address: "n1:1".to_owned(),
            peer_address: "n1:2".to_owned(),
            ..NodeInfo::default()
        }];
        let mut options = ConsensusOptions { cluster: cluster(), ..ConsensusOptions::default() };
        options.settings = consensus_settings();
        options.bucket = bucket.clone().map(|(_, settings)| settings).unwrap_or_default();
        let consensus = Consensus::start(node, nodes, options, parts).await;
        let consensus = consensus.expect("a node");
        let broker = Broker::new(node, consensus.clone(), env, notifier, limits);
        let running = broker.clone();
        let upkeep = AbortOnDropHandle::new(tokio::spawn(async move { running.run().await }));
        Self { broker, disk, clock, consensus, journal, store, bucket, _upkeep: upkeep }
    }

    /// Restarts the node on the same disk, which begins a new leadership.
    pub(crate) async fn restart(self) -> Self {
        let fixture = self.stop().await.start().await;
        fixture.ready().await;
        fixture
    }

    /// Shuts the node down gracefully.
    pub(crate) async fn stop(self) -> Down {
        let Self { broker, disk, clock: _, consensus, journal, store, bucket, _upkeep } = self;
        drop((broker, _upkeep));
        consensus.shutdown().await;
        store.shutdown().await;
        journal.shutdown().await;
        drop((consensus, journal, store));
        Down(disk, bucket)
    }

    async fn ready(&self) {
        let led = async {
            while self.broker.marks(at(0)).is_none() {
                sleep(MOMENT).await;
            }
        };
        timeout(PATIENCE, led).await.expect("a leader");
    }

    /// The shard that the partitions live in.
    pub(crate) fn shard(&self) -> Shard {
        let shards = self.consensus.shards();
        shards.into_iter().find(|shard| shard.id() != ShardId::CATALOG).expect("a shard for topics")
    }

    pub(crate) async fn append(&self, append: Append) -> Result<AppendReceipt, Failure> {
        self.broker.append(append)?.await
    }

    pub(crate) async fn base_of(&self, append: Append) -> Result<i64, FailureCode> {
        let outcome = self.append(append).await;
        outcome.map(|appended| appended.receipt.base_offset).map_err(|failure| failure.code)
    }

    /// Commits offsets of a group; each succeeds or fails independently.
    pub(crate) async fn commit(
        &self,
        group: &str,
        committer: Committer,
        items: Vec<OffsetCommit>,
    ) -> Result<Vec<Result<(), Failure>>, Failure> {
        let commit = CommitOffsets {
            allows_negative: false,
            group: group.to_owned(),
            committer,
            items,
            all_or_nothing: false,
            commit_seq: 0,
            commit_time_ms: 0,
            cause: 1,
            note: String::new(),
            actor: Actor::default(),
        };
        let committed = self.broker.commit_offsets(commit, Instant::now() + PATIENCE).await;
        committed.map(|commits| commits.verdicts)
    }

    pub(crate) async fn read(&self, read: ReadAt) -> Result<Batches, Failure> {
        self.broker.read(read).await
    }
}
