//! `waymark dev` in an application's tests: temporary clusters, their command, and free ports.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, Write as _};
use std::net::TcpStream;
use std::process::{Command, Output};

use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use serde_json::Value;
use tempfile::TempDir;

use crate::cluster::{Program, eventually};
use crate::first_steps::steps;
use crate::metrics::get;
use crate::resources::{Turn, only_development_cluster};
use crate::restarts::free_base_port;
use crate::running::Running;

const PAGE: &str = include_str!("../../../docs/develop/application-tests.md");
/// Names each signal that it gets, and ends at SIGTERM.
const NAMES_SIGNALS: &str =
    "trap 'echo INT' INT; trap 'echo HUP' HUP; trap 'echo TERM; exit 7' TERM
    echo started; while :; do sleep 0.05; done";

/// Gives `waymark dev` a `TMPDIR` of its own, by which its folders and processes can be found.
struct Sandbox {
    temporary: TempDir,
    scripts: TempDir,
    _turn: Turn,
}

impl Sandbox {
    fn new() -> Self {
        Self {
            _turn: Turn::wait(),
            temporary: TempDir::new().unwrap(),
            scripts: TempDir::new().unwrap(),
        }
    }

    fn variables(&self) -> [String; 2] {
        let program = Program::Current.path();
        let (folder, others) = (program.parent().unwrap(), std::env::var("PATH").unwrap());
        [
            format!("TMPDIR={}", self.temporary.path().display()),
            format!("PATH={}:{others}", folder.display()),
        ]
    }

    /// Runs a line of the shell to its end.
    fn shell(&self, line: &str) -> Output {
        let mut shell = Command::new("env");
        shell.args(self.variables()).args(["bash", "-c", line]).current_dir(self.scripts.path());
        shell.output().unwrap()
    }

    /// Starts `waymark dev` as the leader of a process group.
    fn start(&self, options: &str) -> Running {
        let [temporary, path] = self.variables();
        let for_env = ["--default-signal=HUP,INT,TERM", &temporary, &path, "setsid"];
        Running::spawn(&for_env, "", &format!("dev {options}"))
    }

    /// Starts a temporary cluster for a script.
    fn start_script(&self, options: &str, script: &str) -> Running {
        let (_, file) = tempfile::NamedTempFile::new_in(&self.scripts).unwrap().keep().unwrap();
        fs::write(&file, script).unwrap();
        self.start(&format!("--temporary {options} -- sh -e {}", file.display()))
    }

    /// Returns the command line of each running process that has started here.
    fn processes(&self) -> BTreeMap<i32, String> {
        let [temporary, _] = self.variables();
        let read = |id: i32, file: &str| {
            let bytes = fs::read(format!("/proc/{id}/{file}")).unwrap_or_default();
            String::from_utf8_lossy(&bytes).into_owned()
        };
        let names = fs::read_dir("/proc").unwrap().flatten().map(|entry| entry.file_name());
        let ids = names.filter_map(|name| name.to_str()?.parse::<i32>().ok());
        let own = ids.filter(|id| read(*id, "environ").split('\0').any(|pair| pair == temporary));
        own.map(|id| (id, read(id, "cmdline"))).collect()
    }

    /// Waits for a process that has `word` in its command line.
    async fn process_with(&self, word: &str) -> Pid {
        let found = eventually(word, async || {
            let all = self.processes();
            let found = all.iter().find(|(_, line)| line.contains(word)).map(|(id, _)| *id);
            found.ok_or(all)
        });
        Pid::from_raw(found.await).unwrap()
    }

    fn leftovers(&self) -> Vec<String> {
        let entries = fs::read_dir(self.temporary.path()).unwrap().flatten();
        let files = entries.map(|entry| entry.path().display().to_string());
        files.chain(self.processes().into_values()).collect()
    }

    fn assert_clean(&self) {
        assert_eq!(self.leftovers(), [""; 0]);
    }
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

fn group_of(leader: &Running) -> Pid {
    Pid::from_raw(leader.id().try_into().unwrap()).unwrap()
}

async fn ready_event(dev: &mut Running) -> Value {
    serde_json::from_str(&dev.read_until("\"ready\"").await).unwrap()
}

async fn stop(dev: Running) {
    dev.signal(Signal::INT);
    assert!(dev.wait().await.0.success());
}

/// Returns the address of each listener of each node.
fn listeners(ready: &Value) -> Vec<String> {
    let nodes = ready["nodes"].as_array().unwrap().iter();
    let all = nodes.flat_map(|node| {
        ["client", "kafka", "metrics", "console", "registry", "http"]
            .map(|key| node[key].as_str().unwrap())
    });
    all.map(|url| url.trim_start_matches("http://").trim_end_matches('/').to_owned()).collect()
}

#[test]
fn the_commands_of_the_page_print_what_it_shows_and_nothing_else() {
    let sandbox = Sandbox::new();
    assert!(steps(PAGE).count() > 0);
    for (line, shown) in steps(PAGE) {
        let ran = sandbox.shell(line);
        assert_eq!((ran.status.code(), text(&ran.stderr)), (Some(0), String::new()), "{line}");
        assert_eq!(text(&ran.stdout).trim_end(), shown.trim_end(), "{line}");
        sandbox.assert_clean();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_fixture_reads_the_addresses_and_ends_the_cluster_by_closing_its_input() {
    let sandbox = Sandbox::new();
    let script = "echo $WAYMARK_REGISTRY_URL; echo $WAYMARK_CONSOLE_URL; echo $WAYMARK_BOOTSTRAP
        echo $WAYMARK_KAFKA_BOOTSTRAP; cat";
    let mut dev = sandbox.start_script("--output json", script);
    let values = dev.read_lines(4).await;
    let registry = values[0].strip_prefix("http://").unwrap();
    let ready: Value = serde_json::from_str(&dev.read_stderr_until("\"ready\"").await).unwrap();
    assert_eq!(ready["nodes"].as_array().unwrap().len(), 1);
    for (key, value) in ["registry", "console", "client", "kafka"].into_iter().zip(&values) {
        assert_eq!(ready["nodes"][0][key].as_str(), Some(value.as_str()), "{key}");
    }
    let mut connection = TcpStream::connect(registry).unwrap();
    connection
        .write_all(b"GET /subjects HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
        .unwrap();
    let answer = io::read_to_string(connection).unwrap();
    assert!(answer.contains(" 200 ") && answer.ends_with("[]"), "{answer}");
    let (status, rest) = dev.wait().await;
    assert_eq!((status.code(), rest), (Some(0), Vec::new()));
    sandbox.assert_clean();
}

#[test]
fn a_secured_cluster_gives_its_command_the_credentials_that_the_page_lists() {
    let sandbox = Sandbox::new();
    let ran = sandbox.shell(
        "waymark dev --temporary --secure -- sh -ec 'waymark user list >&2
         cat $WAYMARK_SSL_CA_LOCATION $WAYMARK_SSL_CERTIFICATE_LOCATION $WAYMARK_SSL_KEY_LOCATION \
             $WAYMARK_JAVA_PROPERTIES $WAYMARK_LIBRDKAFKA_PROPERTIES >/dev/null; env'",
    );
    assert!(ran.status.success(), "{}", text(&ran.stderr));
    let environment = text(&ran.stdout);
    assert!(environment.contains("WAYMARK_REGISTRY_URL=https://"));
    let listed = PAGE.lines().filter_map(|row| row.strip_prefix("| `WAYMARK_")?.split_once('`'));
    let names = Vec::from_iter(listed.map(|(name, _)| format!("WAYMARK_{name}=")));
    assert!(names.len() > 4, "{names:?}");
    for name in names {
        assert!(environment.lines().any(|line| line.starts_with(&name)), "{name}");
    }
    sandbox.assert_clean();
}

#[test]
fn the_variables_of_an_outer_cluster_disturb_neither_the_nodes_nor_the_command() {
    let sandbox = Sandbox::new();
    let ran = sandbox.shell(
        "waymark dev --temporary --secure -- waymark dev --temporary -- waymark topic create inner",
    );
    assert!(ran.status.success(), "{}", text(&ran.stderr));
    sandbox.assert_clean();
}

#[test]
fn with_a_bucket_the_command_can_create_a_tiered_topic_at_once() {
    let ran = Sandbox::new().shell(
        "waymark dev --temporary --bucket bucket -- \
         waymark topic create tiered -c remote.storage.enable=true",
    );
    assert!(ran.status.success(), "{}", text(&ran.stderr));
}

#[test]
fn the_exit_code_is_that_of_the_command_or_says_why_it_did_not_run() {
    let sandbox = Sandbox::new();
    for (line, code, said) in [
        ("waymark dev --temporary -- sh -c 'exit 42'", 42, ""),
        ("waymark dev --temporary -- sh -c 'kill -KILL $$'", 137, ""),
        ("waymark dev --temporary -- ./missing", 127, "cannot run \"./missing\""),
        ("touch plain; waymark dev --temporary -- ./plain", 126, "specify an executable file"),
        ("WAYMARK_NODE_THREADS=many waymark dev --temporary -- echo ran", 125, "node.threads"),
        ("TMPDIR=$TMPDIR/missing waymark dev --temporary -- echo ran", 125, "set TMPDIR"),
        ("waymark dev -- echo ran", 2, "--temporary"),
        ("waymark dev --temporary --data kept", 2, "--data"),
    ] {
        let ran = sandbox.shell(line);
        assert_eq!((ran.status.code(), text(&ran.stdout)), (Some(code), String::new()), "{line}");
        assert!(text(&ran.stderr).contains(said), "{line}: {}", text(&ran.stderr));
        sandbox.assert_clean();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_signal_reaches_the_command_once_whether_it_goes_to_the_group_or_not() {
    let sandbox = Sandbox::new();
    // The signal to the group ends a `sleep` too, which must not end the script.
    let mut dev = sandbox.start_script("", &format!("set +e; {NAMES_SIGNALS}"));
    dev.read_until("started").await;
    sandbox.process_with("--witness-signals").await;
    dev.signal(Signal::HUP);
    assert_eq!(dev.read_lines(1).await, ["HUP"]);
    kill_process_group(group_of(&dev), Signal::INT).unwrap();
    assert_eq!(dev.read_lines(1).await, ["INT"]);
    dev.signal(Signal::TERM);
    let (status, rest) = dev.wait().await;
    assert_eq!((status.code(), rest), (Some(7), vec!["TERM".to_owned()]));
    sandbox.assert_clean();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_stays_after_sigkill_of_the_process_or_of_its_group() {
    let sandbox = Sandbox::new();
    for kills_group in [false, true] {
        let mut dev = sandbox.start_script("", NAMES_SIGNALS);
        dev.read_until("started").await;
        sandbox.process_with("--witness-signals").await;
        if kills_group {
            kill_process_group(group_of(&dev), Signal::KILL).unwrap();
        } else {
            dev.signal(Signal::KILL);
        }
        assert_eq!(dev.wait().await.0.code(), None);
        eventually("nothing stays", async || {
            let leftovers = sandbox.leftovers();
            if leftovers.is_empty() { Ok(()) } else { Err(leftovers) }
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_death_of_the_only_node_ends_the_command() {
    let sandbox = Sandbox::new();
    let mut dev = sandbox.start_script("", NAMES_SIGNALS);
    dev.read_until("started").await;
    kill_process(sandbox.process_with("node-1.toml").await, Signal::KILL).unwrap();
    dev.read_stderr_until("error: node 1 exited unexpectedly").await;
    let (status, rest) = dev.wait().await;
    assert_eq!((status.code(), rest), (Some(125), vec!["TERM".to_owned()]));
    sandbox.assert_clean();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_node_of_three_is_started_again_while_the_command_goes_on() {
    let sandbox = Sandbox::new();
    let script = "echo started; cat; waymark cluster health --wait 50s >&2";
    let mut dev = sandbox.start_script("--nodes 3", script);
    dev.read_until("started").await;
    kill_process(sandbox.process_with("node-2.toml").await, Signal::KILL).unwrap();
    dev.read_stderr_until("Node 2 restarts").await;
    sandbox.process_with("node-2.toml").await;
    let (status, rest) = dev.wait().await;
    assert_eq!((status.code(), rest), (Some(0), Vec::new()));
    sandbox.assert_clean();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_command_a_temporary_cluster_runs_until_it_is_interrupted() {
    let sandbox = Sandbox::new();
    let mut dev = sandbox.start("--temporary --output json");
    let ready = ready_event(&mut dev).await;
    assert_eq!(get(ready["nodes"][0]["metrics"].as_str().unwrap(), "/metrics").await.0, 200);
    stop(dev).await;
    sandbox.assert_clean();
}

async fn assert_start_at_once(count: usize) {
    let sandbox = Sandbox::new();
    // Each can create the topic only if its cluster is its own.
    let script = "waymark topic create own >&2; echo $WAYMARK_KAFKA_BOOTSTRAP; cat";
    let mut all = Vec::from_iter((0..count).map(|_| sandbox.start_script("", script)));
    let mut addresses = BTreeSet::new();
    for dev in &mut all {
        addresses.extend(dev.read_lines(1).await);
    }
    assert_eq!(addresses.len(), count);
    for dev in all {
        assert!(dev.wait().await.0.success());
    }
    sandbox.assert_clean();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn four_temporary_clusters_start_at_once() {
    assert_start_at_once(4).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs twenty nodes: see docs/develop/application-tests.md"]
async fn twenty_temporary_clusters_start_at_once() {
    assert_start_at_once(20).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clusters_with_different_base_ports_share_no_default_port() {
    let _kafka_ports = only_development_cluster();
    let sandbox = Sandbox::new();
    let mut all = [free_base_port(), free_base_port(), free_base_port(), 0].map(|port| {
        let data = sandbox.scripts.path().join(port.to_string());
        let data = data.display();
        sandbox.start(&format!("--nodes 1 --data {data} --base-port {port} --output json"))
    });
    let mut addresses = Vec::new();
    for dev in &mut all {
        addresses.extend(listeners(&ready_event(dev).await));
    }
    assert_eq!(BTreeSet::from_iter(&addresses).len(), addresses.len(), "{addresses:?}");
    for dev in all {
        stop(dev).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_on_free_ports_keeps_its_data_and_its_folder_for_itself() {
    let sandbox = Sandbox::new();
    let options = format!("--data {} --output json", sandbox.scripts.path().display());
    for (ports, call) in [("--base-port 0", "topic create kept"), ("", "topic describe kept")] {
        let mut dev = sandbox.start(&format!("{options} {ports}"));
        let ready = ready_event(&mut dev).await;
        let is_default = |address: &String| {
            [":0", ":7001", ":8081", ":9092"].iter().any(|port| address.ends_with(port))
        };
        assert!(!listeners(&ready).iter().any(is_default), "{ready}");
        let mut second = sandbox.start(&format!("{options} --base-port 7501"));
        second.read_stderr_until("another cluster is running in").await;
        assert_eq!(second.wait().await.0.code(), Some(1));
        let (status, _) =
            Running::start_at(ready["bootstrap"].as_str().unwrap(), call).wait().await;
        assert!(status.success(), "{call}: {status}");
        stop(dev).await;
    }
}

#[test]
fn a_cluster_starts_with_the_contents_of_a_file_and_a_misspelt_one_starts_nothing() {
    let sandbox = Sandbox::new();
    let run = |key: &str| {
        let file = format!("format = 1\n[topics.orders]\n{key} = 7\n");
        fs::write(sandbox.scripts.path().join("cluster.toml"), file).unwrap();
        sandbox.shell("waymark dev --temporary --apply cluster.toml -- waymark export")
    };
    let applied = run("partitions");
    assert!(String::from_utf8_lossy(&applied.stdout).contains("partitions = 7"), "{applied:?}");
    let refused = run("partitons");
    assert!(String::from_utf8_lossy(&refused.stderr).contains("partitons"), "{refused:?}");
    assert_eq!((refused.status.code(), sandbox.leftovers()), (Some(125), Vec::new()));
}
