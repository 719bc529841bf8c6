//! Three secured nodes in this process, each on a runtime of its own, with real sockets and disks.

use std::cell::Cell;
use std::fmt::Write as _;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures::FutureExt as _;
use futures::stream::unfold;
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tracing::dispatcher::DefaultGuard;
use tracing::{Dispatch, Level};
use waymark_client::{Admin, Client, ClientConfig, NewTopic, Security};
use waymark_node::config::Config;
use waymark_node::env::{Compute, Env, Random, SystemClock};
use waymark_node::mutants;
use waymark_node::node::{Incoming, Listeners, MetricsListener, NodeError};
use waymark_node::storage::real_disk::RealDisk;
use waymark_node::storage::tables::MemoryTables;
use waymark_proto::transport::{BoxedIo, TcpDial};

use super::certificates::Certificates;
use crate::cluster::{TOPIC, described, eventually, serves};
use crate::resources::{Turn, free_ports};

pub(super) const ALL: [usize; 3] = [1, 2, 3];

#[derive(Debug, Clone, Copy)]
pub(super) enum Port {
    Client,
    Peer,
    Metrics,
    /// The Kafka listener for certificates.
    Ssl,
    /// The Kafka listener for passwords and tokens.
    SaslSsl,
    Registry,
}

struct StartedNode {
    runtime: Runtime,
    stop: oneshot::Sender<()>,
    ended: JoinHandle<Result<(), NodeError>>,
}

pub(super) struct Nodes {
    pub(super) certificates: Certificates,
    /// Settings as environment variables without their prefix. A node reads them when it starts.
    pub(super) settings: Vec<(&'static str, String)>,
    /// `DEBUG` makes a node much slower.
    pub(super) log_level: Level,
    folder: TempDir,
    ports: [[u16; 6]; 3],
    started: [Option<StartedNode>; 3],
    _turn: Turn,
}

async fn incoming(address: &str) -> Incoming {
    Box::pin(unfold(TcpListener::bind(address).await.unwrap(), |listener| async {
        let accepted = listener.accept().await.and_then(|(stream, remote)| {
            stream.set_nodelay(true)?;
            Ok(BoxedIo::new(stream, Some(remote)))
        });
        Some((accepted, listener))
    }))
}

impl Nodes {
    /// Makes certificates and chooses ports, but starts no node.
    pub(super) fn prepare() -> Self {
        let (turn, folder) = (Turn::wait(), TempDir::new().unwrap());
        let (ports, started) = (ALL.map(|_| free_ports()), [None, None, None]);
        Self {
            certificates: Certificates::new(),
            settings: Vec::new(),
            log_level: Level::INFO,
            folder,
            ports,
            started,
            _turn: turn,
        }
    }

    pub(super) async fn start() -> (Self, Admin) {
        Self::prepare().begin().await
    }

    /// Starts all nodes, and creates the topic. Also returns the administrator's client.
    pub(super) async fn begin(mut self) -> (Self, Admin) {
        for node in ALL {
            self.boot(node);
        }
        self.ready().await;
        let client = self.client_of(&self.certificates.admin()).await;
        client.admin().create_topic(NewTopic::new(TOPIC).partitions(1)).await.unwrap();
        described(&client, |partition| partition.leader.is_some()).await;
        (self, client.admin())
    }

    pub(super) async fn ready(&self) {
        for node in ALL.into_iter().filter(|node| self.started[node - 1].is_some()) {
            let address = self.address(node, Port::Client);
            eventually("the node is ready", async || {
                serves(&address).await.then_some(()).ok_or(node)
            })
            .await;
        }
    }

    pub(super) fn address(&self, node: usize, port: Port) -> String {
        format!("127.0.0.1:{}", self.ports[node - 1][port as usize])
    }

    pub(super) fn data(&self, node: usize) -> PathBuf {
        self.folder.path().join(node.to_string())
    }

    pub(super) fn log(&self, node: usize) -> String {
        fs::read_to_string(self.data(node).with_extension("log")).unwrap_or_default()
    }

    /// Waits until some node has logged a line with these words.
    pub(super) async fn logs(&self, words: &str) {
        let has_them =
            async || ALL.into_iter().find(|node| self.log(*node).contains(words)).ok_or(words);
        eventually("a node logs the words", has_them).await;
    }

    fn config(&self, node: usize) -> Config {
        let at = |node, port| format!("{:?}", self.address(node, port));
        let addresses = |it| {
            format!(
                "client = {}\npeer = {}\nkafka = {}",
                at(it, Port::Client),
                at(it, Port::Peer),
                at(it, Port::Ssl)
            )
        };
        let advertised = ALL.map(|it| format!("{it} = {}", at(it, Port::SaslSsl))).join(", ");
        let mut text = format!(
            "[node]\nid = {node}\n[listen]\n{}\nkafka_protocol = 'SSL'\n\
             [[listen.kafka_listeners]]\nname = 'passwords'\naddress = {}\nprotocol = 'SASL_SSL'\n\
             advertise = {{ {advertised} }}\n\
             [tls]\ndir = {:?}\nmetrics = 'required'\nreload_interval = '100 ms'\n\
             [auth]\nmode = 'enforce'\nsuper_users = ['User:admin']\n\
             [journal]\nfile_bytes = '8 MiB'\n[cluster]\nshards_per_node = 1\n\
             [store]\nmin_free_bytes = '64 MiB'\ncritical_free_bytes = '32 MiB'\n",
            addresses(node),
            at(node, Port::SaslSsl),
            self.certificates.path(&format!("node-{node}")),
        );
        for it in ALL {
            writeln!(text, "[[cluster.nodes]]\nid = {it}\n{}", addresses(it)).unwrap();
        }
        let settings =
            self.settings.iter().map(|(key, value)| (format!("WAYMARK_{key}"), value.clone()));
        Config::parse(&text, settings).unwrap()
    }

    /// Returns a runtime whose threads see this thread's planted bugs, and write the node's log.
    fn runtime(&self, node: usize) -> Runtime {
        thread_local!(static LOG: Cell<Option<DefaultGuard>> = const { Cell::new(None) });
        let log =
            File::options().create(true).append(true).open(self.data(node).with_extension("log"));
        let lines = tracing_subscriber::fmt().with_max_level(self.log_level).with_ansi(false);
        let (log, inherit) =
            (Dispatch::new(lines.with_writer(Arc::new(log.unwrap())).finish()), mutants::inherit());
        let begin = move || {
            inherit();
            LOG.set(Some(tracing::dispatcher::set_default(&log)));
        };
        Builder::new_multi_thread()
            .worker_threads(1)
            .on_thread_start(begin)
            .on_thread_stop(|| LOG.set(None))
            .enable_all()
            .build()
            .unwrap()
    }

    pub(super) fn boot(&mut self, node: usize) {
        let (config, data, runtime) = (self.config(node), self.data(node), self.runtime(node));
        let addresses = self.ports[node - 1].map(|port| format!("127.0.0.1:{port}"));
        let (stop, stopped) = oneshot::channel();
        let ended = runtime.spawn(async move {
            let env = Env {
                bucket: None,
                compute: Compute::Threads,
                clock: Arc::new(SystemClock),
                random: Arc::new(Random::from_os()),
                disk: Arc::new(RealDisk::open(data).unwrap()),
                tables: Arc::new(MemoryTables::default()),
                dial: Arc::new(TcpDial),
            };
            let [client, peer, metrics, ssl, sasl, registry] = &addresses;
            let listeners = Listeners {
                registry: Some(incoming(registry).await),
                http: None,
                client: incoming(client).await,
                peer: incoming(peer).await,
                metrics: Some(MetricsListener {
                    incoming: incoming(metrics).await,
                    usage: || None,
                }),
                kafka: vec![incoming(ssl).await, incoming(sasl).await],
            };
            waymark_node::node::run(&config, env, listeners, stopped.map(drop).boxed()).await
        });
        self.started[node - 1] = Some(StartedNode { runtime, stop, ended });
    }

    /// Stops a node, and waits until it has released its ports and its disk.
    pub(super) async fn stop(&mut self, node: usize) {
        let StartedNode { runtime, stop, ended } = self.started[node - 1].take().unwrap();
        drop(stop);
        ended.await.unwrap().unwrap();
        #[allow(clippy::disallowed_methods, reason = "dropping a runtime blocks")]
        tokio::task::spawn_blocking(|| drop(runtime)).await.unwrap();
    }

    pub(super) fn client_config(&self, security: Security) -> ClientConfig {
        ClientConfig::new(ALL.map(|node| self.address(node, Port::Client))).security(security)
    }

    /// Returns a client with the certificate in a folder.
    pub(super) async fn client_of(&self, folder: &Path) -> Client {
        Client::connect(self.client_config(self.certificates.holding(folder))).await.unwrap()
    }
}

impl Drop for Nodes {
    fn drop(&mut self) {
        for life in self.started.iter_mut().filter_map(Option::take) {
            life.runtime.shutdown_background();
        }
        for node in ALL.into_iter().filter(|_| std::thread::panicking()) {
            let log = self.log(node);
            let lines: Vec<&str> = log
                .lines()
                .filter(|line| line.contains(" WARN ") || line.contains(" ERROR "))
                .collect();
            eprintln!("--- node {node}\n{}", lines[lines.len().saturating_sub(10)..].join("\n"));
        }
    }
}
