//! `waymark dev` with another number of nodes than its data has.

use rustix::process::Signal;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::cluster::eventually;
use crate::resources::{Turn, only_development_cluster};
use crate::restarts::free_base_port;
use crate::running::Running;

struct DevelopmentData {
    folder: TempDir,
    port: u16,
    _turn: Turn,
}

impl DevelopmentData {
    fn new() -> Self {
        Self {
            _turn: only_development_cluster(),
            folder: TempDir::new().unwrap(),
            port: free_base_port(),
        }
    }

    fn start(&self, options: &str) -> Running {
        let (data, port) = (self.folder.path().display(), self.port);
        let quick = [
            "WAYMARK_CLUSTER_SETTLE_TIME=300ms",
            "WAYMARK_CLUSTER_SHARDS_PER_NODE=1",
            "WAYMARK_JOURNAL_FILE_BYTES=8MiB",
        ];
        Running::spawn(
            &quick,
            "",
            &format!("dev --data {data} --base-port {port} --output json {options}"),
        )
    }

    /// Runs the cluster for one command, and returns how it describes itself afterwards.
    async fn run(&self, options: &str, command: &str) -> Value {
        let mut cluster = self.start(options);
        let ready: Value = serde_json::from_str(&cluster.read_until("\"ready\"").await).unwrap();
        let profile =
            ready["profile"].as_str().map(|it| format!("--profile {it}")).unwrap_or_default();
        let call = async |words: &str| {
            let running = Running::start_at(
                ready["bootstrap"].as_str().unwrap(),
                &format!("{words} {profile}"),
            );
            let (status, lines) = running.wait().await;
            assert!(status.success(), "{words}: {status}: {lines:?}");
            lines.concat()
        };
        // A new node serves clients before it can take replicas, which some of the commands need.
        eventually("no node is joining", async || {
            let nodes = call("cluster describe").await;
            if nodes.contains("joining") { Err(nodes) } else { Ok(()) }
        })
        .await;
        call(command).await;
        let described = call("cluster describe --output json").await;
        cluster.signal(Signal::TERM);
        assert!(cluster.wait().await.0.success());
        serde_json::from_str(&described).unwrap()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_development_cluster_of_three_gets_a_fourth_node() {
    let data = DevelopmentData::new();
    data.run("", "topic create orders --partitions 3").await;
    let grown = data.run("--nodes 4", "cluster balance --wait 1m").await;
    assert!(grown["nodes"][3]["replicas"].as_u64() > Some(0), "{grown}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "starts a cluster nine times: see docs/operate/scaling.md"]
async fn a_secured_development_node_grows_and_shrinks_as_far_as_its_replicas_allow() {
    let data = DevelopmentData::new();
    data.run("--nodes 1 --secure", "topic create orders --partitions 3").await;
    data.run("--nodes 3", "cluster replication 1 --to 2 --wait 1m").await;
    let mut refused = data.start("--nodes 1");
    refused.read_stderr_until("waymark cluster replication 2 --to 1").await;
    assert!(!refused.wait().await.0.success());
    assert_eq!(
        data.run("--nodes 2", "cluster health --wait 1m").await["removed_nodes"],
        json!([3])
    );
    assert_eq!(
        data.run("--nodes 3", "cluster remove 1 --wait 1m").await["removed_nodes"],
        json!([1])
    );
    data.run("", "consume orders -e").await;
}
