//! A cluster of consensus nodes on loopback and temporary folders. A killed node loses every task
//! at once, and keeps what it wrote.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinHandle;
use waymark_node_base::compute::Compute;
use waymark_node_config::{ClusterSection, ConsensusSection, JournalSection, Size};
use waymark_node_consensus::env::{Env, Random, SystemClock};
use waymark_node_consensus::{
    Committed, Consensus, ConsensusOptions, ConsensusParts, NodeInfo, ProposeError, StartError,
};
use waymark_node_storage::journal::{Journal, JournalOptions};
use waymark_node_storage::real_disk::RealDisk;
use waymark_node_storage::shard_store::Store;
use waymark_node_storage::tables::MemoryTables;
use waymark_proto::ids::{NodeId, ShardId};
use waymark_proto::transport::{Purpose, TcpDial, server};

use crate::fixtures::{GROUP, Notes, StalledDisk, offset_commit, partition, store_options};

pub(crate) const PATIENCE: Duration = Duration::from_secs(30);
/// Added to a node's number to name the folder where its old disk is set aside.
const ASIDE: u32 = 100;

pub(crate) fn options() -> ConsensusOptions {
    ConsensusOptions {
        settings: ConsensusSection {
            heartbeat: Duration::from_millis(100),
            election_min: Duration::from_millis(300),
            election_max: Duration::from_millis(600),
            balance_interval: Duration::from_secs(1),
            ..ConsensusSection::default()
        },
        cluster: ClusterSection { shards_per_node: 1, ..ClusterSection::default() },
        ..ConsensusOptions::default()
    }
}

/// A running node.
pub(crate) struct Node {
    pub(crate) consensus: Consensus,
    pub(crate) notes: Arc<Notes>,
    pub(crate) journal: Journal,
    pub(crate) journal_disk: Arc<StalledDisk>,
    runtime: Option<Runtime>,
}

impl Drop for Node {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_timeout(Duration::from_secs(5));
        }
    }
}

/// Nodes, running or not.
pub(crate) struct Cluster {
    root: tempfile::TempDir,
    pub(crate) nodes: BTreeMap<u32, Node>,
    pub(crate) configured: Vec<NodeInfo>,
    pub(crate) options: ConsensusOptions,
    pub(crate) journal: JournalOptions,
    driver: Runtime,
}

impl Cluster {
    /// Configures a cluster without starting it.
    pub(crate) fn of(count: u32, options: ConsensusOptions) -> Self {
        let held: Vec<std::net::TcpListener> =
            (0..count).map(|_| std::net::TcpListener::bind("127.0.0.1:0").unwrap()).collect();
        let configured = held.iter().zip(1..).map(|(socket, node)| NodeInfo {
            node: NodeId(node),
            rack: String::new(),
            client_address: "127.0.0.1:1".to_owned(),
            peer_address: socket.local_addr().unwrap().to_string(),
            ..NodeInfo::default()
        });
        Self {
            root: tempfile::tempdir().unwrap(),
            nodes: BTreeMap::new(),
            configured: configured.collect(),
            options,
            journal: JournalOptions::from(JournalSection {
                file_bytes: Size::mib(4),
                cache_bytes: Size::mib(4),
                ..JournalSection::default()
            }),
            driver: Builder::new_current_thread().enable_all().build().unwrap(),
        }
    }

    /// Starts a cluster and waits until all shards are initialized.
    pub(crate) fn running(count: u32, options: ConsensusOptions) -> Self {
        let mut cluster = Self::of(count, options);
        for node in 1..=count {
            cluster.start(node).unwrap();
        }
        cluster.wait_until_initialized();
        cluster
    }

    pub(crate) fn folder(&self, node: u32) -> PathBuf {
        self.root.path().join(format!("node{node}"))
    }

    pub(crate) fn start(&mut self, node: u32) -> Result<(), StartError> {
        self.start_as(node, node)
    }

    /// Starts a node on the disk of another one.
    pub(crate) fn start_as(&mut self, node: u32, disk_of: u32) -> Result<(), StartError> {
        let runtime = runtime();
        let notes = Arc::new(Notes::default());
        let folder = self.folder(disk_of);
        let address = &self.configured[node as usize - 1].peer_address;
        let address: SocketAddr = address.parse().unwrap();
        let (nodes, options) = (self.configured.clone(), self.options.clone());
        let (observer, mut journal) = (Arc::clone(&notes), self.journal.clone());
        let random = Arc::new(Random::from_os());
        journal.new_journal_id = random.next_u64();
        let started = runtime.block_on(async move {
            let disk = Arc::new(RealDisk::open(folder).unwrap());
            let journal_disk = Arc::new(StalledDisk::over(RealDisk::clone(&disk)));
            let journal = Journal::open(journal_disk.clone(), journal).await.unwrap();
            let tables = Arc::new(MemoryTables::default());
            let store = Store::open(disk.clone(), tables.clone(), store_options()).await.unwrap();
            let env = Env {
                bucket: None,
                compute: Compute::Threads,
                clock: Arc::new(SystemClock),
                random,
                disk,
                tables,
                dial: Arc::new(TcpDial),
            };
            let parts = ConsensusParts { env, journal: journal.clone(), store, observer };
            let consensus = Consensus::start(NodeId(node), nodes, options, parts).await?;
            let listener = tokio::net::TcpListener::bind(address).await.unwrap();
            let incoming = tokio_stream::wrappers::TcpListenerStream::new(listener);
            let routes = server(Purpose::Peer).add_routes(consensus.peer_routes());
            tokio::spawn(routes.serve_with_incoming(incoming));
            Ok((consensus, journal, journal_disk))
        });
        match started {
            Ok((consensus, journal, journal_disk)) => {
                let runtime = Some(runtime);
                self.nodes.insert(node, Node { consensus, notes, journal, journal_disk, runtime });
                Ok(())
            }
            Err(error) => {
                runtime.shutdown_timeout(Duration::from_secs(5));
                Err(error)
            }
        }
    }

    /// Aborts all tasks of a node, without a graceful shutdown.
    pub(crate) fn kill(&mut self, node: u32) {
        self.nodes.remove(&node);
    }

    /// Kills nodes simultaneously, so that none of them notices another's failure.
    pub(crate) fn kill_at_once(&mut self, nodes: &[u32]) {
        let killed: Vec<_> = nodes.iter().filter_map(|node| self.nodes.remove(node)).collect();
        std::thread::scope(|threads| {
            for node in killed {
                threads.spawn(move || drop(node));
            }
        });
    }

    pub(crate) fn stop(&mut self, node: u32) {
        if let Some(node) = self.nodes.remove(&node) {
            node.runtime.as_ref().unwrap().block_on(node.consensus.shutdown());
        }
    }

    /// Moves a node's disk away, so that it can be restored later.
    pub(crate) fn put_aside(&self, node: u32) {
        std::fs::rename(self.folder(node), self.folder(node + ASIDE)).unwrap();
    }

    pub(crate) fn put_back(&self, node: u32) {
        self.wipe(node);
        std::fs::rename(self.folder(node + ASIDE), self.folder(node)).unwrap();
    }

    pub(crate) fn wipe(&self, node: u32) {
        std::fs::remove_dir_all(self.folder(node)).unwrap();
    }

    /// Blocks until something holds; panics with `what` when it never does.
    #[allow(clippy::disallowed_methods, reason = "the nodes run on real threads and real time")]
    pub(crate) fn wait(&self, what: &str, mut holds: impl FnMut(&Self) -> bool) {
        let end = Instant::now() + PATIENCE;
        while !holds(self) {
            assert!(Instant::now() < end, "never: {what}\n{}", self.describe());
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    fn describe(&self) -> String {
        let mut text = String::new();
        for (id, node) in &self.nodes {
            for shard in node.consensus.shards() {
                let (lead, applied) = (shard.leadership(), shard.applied_index());
                text += &format!("node {id} shard {} {lead:?} applied {applied:?}\n", shard.id());
            }
        }
        text
    }

    pub(crate) fn wait_until_initialized(&self) {
        let shards = self.configured.len() * self.options.cluster.shards_per_node as usize;
        self.wait("all shards are initialized", |cluster| {
            cluster.nodes.values().all(|node| {
                let Some(shard0) = node.consensus.shard(ShardId::CATALOG) else { return false };
                shard0.read(|state| {
                    let catalog = state.catalog().unwrap();
                    catalog.shards().count() == shards
                        && catalog.shards().all(|shard| shard.initialized)
                })
            })
        });
    }

    /// The node that is the ready leader.
    pub(crate) fn leader(&self, shard: ShardId) -> Option<u32> {
        let leads =
            |node: &Node| node.consensus.shard(shard).is_some_and(|shard| shard.leadership().ready);
        self.nodes.iter().find(|(_, node)| leads(node)).map(|(id, _)| *id)
    }

    /// Commits an offset of partition `key` through any running node. Retries if the leader is lost
    /// midway, since committing the same offset is idempotent.
    pub(crate) fn commit(
        &self,
        shard: ShardId,
        key: i32,
        offset: i64,
    ) -> Result<Committed, ProposeError> {
        let end = tokio::time::Instant::now() + PATIENCE;
        loop {
            let left = end.saturating_duration_since(tokio::time::Instant::now());
            match self.commit_within(shard, key, offset, left) {
                Err(ProposeError::OutcomeUnknown(_)) if tokio::time::Instant::now() < end => {}
                done => return done,
            }
        }
    }

    pub(crate) fn commit_within(
        &self,
        shard: ShardId,
        key: i32,
        offset: i64,
        time: Duration,
    ) -> Result<Committed, ProposeError> {
        let node = self.nodes.values().next().unwrap();
        let _in = self.driver.enter();
        let deadline = tokio::time::Instant::now() + time;
        self.driver.block_on(node.consensus.propose_anywhere(
            shard,
            offset_commit(key, offset),
            deadline,
        ))
    }

    /// Spawns a future on a node's runtime, concurrently with the test.
    pub(crate) fn beside<T: Send + 'static>(
        &self,
        node: u32,
        task: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<T> {
        self.nodes[&node].runtime.as_ref().unwrap().spawn(task)
    }

    pub(crate) fn block_on<T>(&self, future: impl Future<Output = T>) -> T {
        self.driver.block_on(future)
    }

    pub(crate) fn committed(&self, node: u32, shard: ShardId, key: i32) -> Option<i64> {
        let shard = self.nodes.get(&node)?.consensus.shard(shard)?;
        let offset =
            shard.read_group(GROUP, |_, view| Some(view?.offsets.position(partition(key))?.offset));
        self.block_on(offset).unwrap()
    }
}

/// Creates a runtime whose threads see the bugs that the test plants.
pub(crate) fn runtime() -> Runtime {
    let mut builder = Builder::new_multi_thread();
    builder.worker_threads(1).on_thread_start(waymark_node_base::mutants::inherit());
    builder.enable_all().build().unwrap()
}
