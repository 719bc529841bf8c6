//! Nodes on real disks and real sockets, with an HTTP client for their metrics listeners.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::stream::unfold;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use waymark_client_core::{Client, ClientConfig};
use waymark_node_base::compute::Compute;
use waymark_node_config::Config;
use waymark_node_consensus::env::{Clock, Env, Random, SystemClock};
use waymark_node_storage::real_disk::RealDisk;
use waymark_node_storage::tables::MemoryTables;
use waymark_proto::transport::{BoxedIo, Purpose, TcpDial, channel};
use waymark_proto::v1::GetHealthRequest;
use waymark_proto::v1::cluster_service_client::ClusterServiceClient;

use super::page::Page;
use crate::{Incoming, Listeners, MetricsListener, NodeError, ProcessUsage};

const PATIENCE: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

pub(super) struct NodeFixture {
    client: SocketAddr,
    metrics: SocketAddr,
    stop: oneshot::Sender<()>,
    ended: JoinHandle<Result<(), NodeError>>,
    _folder: TempDir,
}

/// Returns a fixed, plausible resource usage.
fn usage() -> Option<ProcessUsage> {
    Some(ProcessUsage {
        cpu: Duration::from_millis(1500),
        resident_bytes: 1 << 20,
        virtual_bytes: 1 << 30,
        threads: 3,
        open_files: 17,
        most_files: Some(1024),
    })
}

async fn metrics_listener() -> (SocketAddr, Incoming) {
    let listener = TcpListener::bind(("127.0.0.1", 0)).await.expect("a port");
    let address = listener.local_addr().expect("bound");
    let connections = unfold(listener, |listener| async {
        let accepted = listener.accept().await;
        Some((accepted.map(|(stream, remote)| BoxedIo::new(stream, Some(remote))), listener))
    });
    (address, Box::pin(connections))
}

/// A clock that is ahead of the machine's by this many ms.
#[derive(Debug)]
struct Ahead(i64);

impl Clock for Ahead {
    fn now_ms(&self) -> i64 {
        SystemClock.now_ms() + self.0
    }
}

impl NodeFixture {
    pub(super) async fn start() -> Self {
        Self::start_cluster(&[0]).await.remove(0)
    }

    /// Starts one node for each clock, which is ahead by that many ms.
    pub(super) async fn start_cluster(clocks: &[i64]) -> Vec<Self> {
        let (mut listeners, mut list) = (Vec::new(), String::new());
        for id in 1..=clocks.len() {
            let pair = [metrics_listener().await, metrics_listener().await];
            let (client, peer) = (pair[0].0, pair[1].0);
            list +=
                &format!("[[cluster.nodes]]\nid = {id}\nclient = '{client}'\npeer = '{peer}'\n");
            listeners.push(pair);
        }
        let mut nodes = Vec::new();
        for ((id, pair), ahead) in (1..).zip(listeners).zip(clocks) {
            nodes.push(
                Self::start_one(&format!("[node]\nid = {id}\n{list}"), pair, Ahead(*ahead)).await,
            );
        }
        nodes
    }

    async fn start_one(nodes: &str, listeners: [(SocketAddr, Incoming); 2], clock: Ahead) -> Self {
        let folder = TempDir::new().expect("a folder");
        let [(client, clients), (peer, peers)] = listeners;
        let (metrics, watchers) = metrics_listener().await;
        let settings = format!(
            "[listen]\nclient = \"{client}\"\npeer = \"{peer}\"\n[journal]\nfile_bytes = \"8 MiB\"\n\
             [consensus]\ncheckpoint_interval = \"200 ms\"\n{nodes}"
        );
        let config = Config::parse(&settings, []).expect("legal settings");
        let env = Env {
            bucket: None,
            compute: Compute::Threads,
            clock: Arc::new(clock),
            random: Arc::new(Random::from_os()),
            disk: Arc::new(RealDisk::open(folder.path()).expect("a disk")),
            tables: Arc::new(MemoryTables::default()),
            dial: Arc::new(TcpDial),
        };
        let listeners = Listeners {
            registry: None,
            http: None,
            client: clients,
            peer: peers,
            metrics: Some(MetricsListener { incoming: watchers, usage }),
            kafka: Vec::new(),
        };
        let (stop, stopped) = oneshot::channel();
        let running = async move {
            let stopped = async { drop(stopped.await) };
            crate::run(&config, env, listeners, stopped.boxed()).await
        };
        let ended = tokio::spawn(running);
        Self { client, metrics, stop, ended, _folder: folder }
    }

    /// Asks this node for the cluster's problems until they satisfy `wanted`.
    pub(super) async fn health_with(&self, wanted: impl Fn(&[(String, String)]) -> bool) {
        let address = self.client.to_string();
        let channel = channel(Arc::new(TcpDial), &address, Purpose::Client).expect("an address");
        let mut cluster = ClusterServiceClient::new(channel);
        let seen = async {
            loop {
                let health = cluster.get_health(GetHealthRequest::default()).await;
                let problems = health.into_iter().flat_map(|health| health.into_inner().problems);
                if wanted(&problems.map(|it| (it.subject, it.message)).collect::<Vec<_>>()) {
                    return;
                }
                sleep(POLL_INTERVAL).await;
            }
        };
        timeout(PATIENCE, seen).await.expect("problems as wanted");
    }

    /// Starts a node, waits until it is ready, and connects a client.
    pub(super) async fn ready() -> (Self, Client) {
        let fixture = Self::start().await;
        let ready = async {
            while fixture.get("/health").await.status != 200 {
                sleep(POLL_INTERVAL).await;
            }
        };
        timeout(PATIENCE, ready).await.expect("a node that gets ready");
        let client = Client::connect(ClientConfig::new([fixture.client.to_string()])).await;
        (fixture, client.expect("a client"))
    }

    pub(super) async fn get(&self, path: &str) -> Answer {
        self.ask("GET", path).await
    }

    pub(super) async fn ask(&self, method: &str, path: &str) -> Answer {
        let mut stream = TcpStream::connect(self.metrics).await.expect("somebody listens");
        let request = format!("{method} {path} HTTP/1.1\r\nHost: node\r\n\r\n");
        stream.write_all(request.as_bytes()).await.expect("a request");
        let mut text = String::new();
        stream.read_to_string(&mut text).await.expect("an answer");
        let (head, body) = text.split_once("\r\n\r\n").expect("a head and a body");
        let status = head.split(' ').nth(1).and_then(|status| status.parse().ok());
        Answer { status: status.expect("a status"), head: head.to_owned(), body: body.to_owned() }
    }

    pub(super) async fn page(&self) -> Page {
        let answer = self.get("/metrics").await;
        assert_eq!(answer.status, 200, "{}", answer.body);
        Page::parse(&answer.body)
    }

    /// Scrapes until a page satisfies `wanted`.
    pub(super) async fn page_with(&self, wanted: impl Fn(&Page) -> bool) -> Page {
        let seen = async {
            loop {
                let page = self.page().await;
                if wanted(&page) {
                    return page;
                }
                sleep(POLL_INTERVAL).await;
            }
        };
        timeout(PATIENCE, seen).await.expect("a page as wanted")
    }

    pub(super) async fn stop(self) {
        self.stop.send(()).expect("it runs");
        self.ended.await.expect("no panic").expect("a clean end");
        assert!(TcpStream::connect(self.metrics).await.is_err(), "the listener is gone");
    }
}

pub(super) struct Answer {
    pub(super) status: u16,
    pub(super) head: String,
    pub(super) body: String,
}
