//! Runs the commands of the operator's pages as they are printed. Only host names and the path of
//! the configuration are replaced.

use std::path::Path;
use std::process::Stdio;

use tokio::process::Command;
use tokio::time::sleep;
use waymark_node::config::Config;

use crate::cluster::{Cluster, POLL_INTERVAL, Program, assert_replicas_identical, eventually};
use crate::commands::waymark;

const LINUX: &str = include_str!("../../../docs/deploy/linux.md");
const PAGES: [&str; 9] = [
    LINUX,
    include_str!("../../../docs/deploy/docker.md"),
    include_str!("../../../docs/deploy/kubernetes.md"),
    include_str!("../../../docs/deploy/production.md"),
    include_str!("../../../docs/operate/monitoring.md"),
    include_str!("../../../docs/operate/alerts.md"),
    include_str!("../../../docs/operate/rolling-restart.md"),
    include_str!("../../../docs/operate/troubleshooting.md"),
    include_str!("../../../docs/operate/recovery.md"),
];
/// Pages of which only one section belongs here, with its heading.
const SINGLE_SECTIONS: [(&str, &str); 2] = [
    (include_str!("../../../docs/operate/upgrades.md"), UPGRADE),
    (include_str!("../../../docs/operate/backup.md"), EXPORT),
];
const PAGE_CONFIG: &str = "/etc/waymark/node.toml";
const PAGE_BOOTSTRAP: &str = "waymark-1:7001,waymark-2:7001,waymark-3:7001";

pub(crate) const RESTART_WITH_DRAIN: &str = "Automate the restart";
pub(crate) const RESTART_WITH_TRANSFERS: &str = "If a node cannot be drained";
pub(crate) const UPGRADE: &str = "Upgrade a cluster";
pub(crate) const EXPORT: &str = "Export and import a single topic";
pub(crate) const LOST_DISKS: &str = "Recover from the loss of two disks";

/// The sections whose blocks are run in this order, with their number of blocks. A new block is
/// never run unseen: it might change the machine that runs the tests.
const RUN: [(&str, usize); 8] = [
    (RESTART_WITH_TRANSFERS, 1),
    ("Deploy a three-node cluster", 3),
    ("Restart the nodes one at a time", 6),
    (RESTART_WITH_DRAIN, 1),
    ("Replace a disk", 1),
    (UPGRADE, 1),
    (EXPORT, 2),
    (LOST_DISKS, 2),
];

/// The sections whose blocks each have one read-only command, with their number of blocks. These
/// are run like the commands in the text.
const RUN_AS_TEXT: [(&str, usize); 6] = [
    ("Check the cluster's health", 1),
    ("Readiness and liveness probes", 1),
    ("A client cannot connect", 1),
    ("Produce requests time out", 1),
    ("A consumer group is stuck", 2),
    ("A disk is full", 1),
];

/// The first lines of the blocks that are not run, and the commands in the text that are not, each
/// with the reason. A final `…` stands for the rest of the line.
const NOT_RUN: [(&str, &str); 31] = [
    ("docker build …", "it needs Docker"),
    ("docker run …", "it needs Docker"),
    ("docker compose …", "it needs Docker"),
    ("export COMPOSE_FILE=deploy/compose.yaml", "it needs Docker"),
    ("helm install …", "it needs Kubernetes; deploy/checks installs the chart"),
    ("helm upgrade …", "it needs Kubernetes; deploy/checks upgrades the chart"),
    ("kubectl exec …", "it needs Kubernetes"),
    ("kubectl get pods …", "it needs Kubernetes; deploy/checks lists the racks"),
    ("kubectl create secret …", "it needs Kubernetes; deploy/checks renders these values"),
    ("waymark cert init certs", "it needs Kubernetes; deploy/checks runs it"),
    ("deploy/package.sh", "it builds a release"),
    ("cargo install …", "it changes the machine"),
    ("apt install …", "it changes the machine; deploy/checks runs the unit's command"),
    ("install --mode …", "it changes the machine"),
    ("systemctl enable --now waymark", "it changes the machine"),
    ("waymark bench disk FOLDER --writers 1", "it needs an idle machine; tests/bench.sh runs it"),
    ("waymark bench throughput", "it needs an idle machine; tests/bench.sh runs it"),
    ("waymark bench rate", "it needs an idle machine; tests/bench.sh runs it"),
    ("waymark dev", "the text only names it"),
    ("waymark produce", "the text only names it"),
    ("waymark topic delete-records", "the text only names it"),
    ("waymark cluster backup", "the text only names it; the tests of backups run it"),
    ("waymark recover", "the text only names it; the blocks on lost disks run it"),
    ("waymark cluster declare-lost …", "it needs a shard without a majority; other tests run it"),
    ("waymark cluster recommission NODE", "it needs a removed node; the tests of scaling run it"),
    ("waymark cluster bucket", "it needs a bucket; the tests of tiering run it"),
    ("waymark cluster bucket claim", "it needs a bucket; the tests of tiering run it"),
    ("waymark audit show --type gap", "it needs the audit topic; the tests of that run it"),
    ("waymark group remove-member …", "it needs a running member; the tests of groups run it"),
    ("waymark group redrive GROUP", "it needs dead letters; the tests of queues run it"),
    ("waymark consume TOPIC --share GROUP", "it never ends; the tests of queues run it"),
];

/// The commands in the text that are run: those that only call the test's cluster.
const RUN_IN_TEXT: [&str; 8] = [
    "waymark cluster ",
    "waymark group ",
    "waymark mirror ",
    "waymark offsets ",
    "waymark probe ",
    "waymark quota ",
    "waymark topic ",
    "waymark transaction ",
];

/// Returns each fenced block of a text with its language.
pub(crate) fn blocks(text: &str) -> impl Iterator<Item = (&str, &str)> {
    text.split("```").skip(1).step_by(2).map(|block| block.split_once('\n').unwrap())
}

pub(crate) fn shell_blocks(text: &str) -> impl Iterator<Item = &str> {
    let is_shell = |language: &str| !["toml", "json", "yaml", "ini", "text"].contains(&language);
    blocks(text).filter(move |(language, _)| is_shell(language)).map(|(_, block)| block)
}

/// Returns Waymark's commands in sentences and tables.
fn commands_in_text(page: &str) -> Vec<String> {
    let spans = page.split("```").step_by(2).flat_map(|text| text.split('`').skip(1).step_by(2));
    spans.map(|span| span.replace('\n', " ")).filter(|span| span.starts_with("waymark ")).collect()
}

fn sections(page: &str) -> impl Iterator<Item = (&str, &str)> {
    page.split("\n## ").map(|section| section.split_once('\n').unwrap())
}

/// Returns the heading and the text of every section that these tests cover.
fn all_sections() -> Vec<(&'static str, &'static str)> {
    let singles = SINGLE_SECTIONS
        .map(|(page, heading)| sections(page).find(|(found, _)| *found == heading).expect(heading));
    PAGES.into_iter().flat_map(sections).chain(singles).collect()
}

fn expected_blocks(heading: &str) -> usize {
    RUN.iter().chain(&RUN_AS_TEXT).find(|(run, _)| *run == heading).map_or(0, |(_, count)| *count)
}

/// Returns the blocks to run below a heading. Panics if there are more or fewer than expected.
pub(crate) fn commands(heading: &str) -> Vec<&'static str> {
    let (_, text) = all_sections().into_iter().find(|(found, _)| *found == heading).expect(heading);
    let found: Vec<&str> = shell_blocks(text).filter(|block| !is_excused(block)).collect();
    assert_eq!(found.len(), expected_blocks(heading), "{heading}: {found:?}");
    found
}

fn has_first_line(commands: &str, pattern: &str) -> bool {
    let line = commands.lines().next().unwrap_or_default();
    pattern.strip_suffix('…').map_or(line == pattern, |start| line.starts_with(start))
}

fn is_excused(commands: &str) -> bool {
    NOT_RUN.iter().any(|(pattern, _)| has_first_line(commands, pattern))
}

fn is_run_in_text(line: &str) -> bool {
    !is_excused(line) && RUN_IN_TEXT.iter().any(|run| line.starts_with(run))
}

/// Returns what a section has that is neither run nor listed with a reason.
fn unaccounted((heading, text): (&str, &str)) -> Vec<String> {
    let mut found = commands_in_text(text);
    found.retain(|line| !is_excused(line) && !is_run_in_text(line));
    let expected = expected_blocks(heading);
    let count = shell_blocks(text).filter(|block| !is_excused(block)).count();
    if count != expected {
        found.push(format!("{heading}: {count} blocks, of which {expected} are run"));
    }
    found
}

/// Returns the commands in the text that are run, and those of the blocks in [`RUN_AS_TEXT`].
fn single_commands() -> Vec<String> {
    let mut lines: Vec<String> =
        all_sections().into_iter().flat_map(|(_, text)| commands_in_text(text)).collect();
    lines.retain(|line| is_run_in_text(line));
    for block in RUN_AS_TEXT.into_iter().flat_map(|(heading, _)| commands(heading)) {
        assert!(block.lines().count() == 1 && is_run_in_text(block), "{block}");
        lines.push(block.trim_end().to_owned());
    }
    lines.sort_unstable();
    lines.dedup();
    lines
}

/// Runs commands in a separate folder, as on the machine of `node`. `systemctl` stops and starts
/// that node, with this program.
pub(crate) async fn operate(
    cluster: &mut Cluster,
    folder: &Path,
    commands: &str,
    node: u32,
    program: Program,
) {
    let (asked, config) = (folder.join("systemctl"), folder.join("node.toml"));
    cluster.copy_config(node, &config);
    let bootstrap = cluster.addresses().join(",");
    let commands = commands.replace(PAGE_CONFIG, "node.toml").replace(PAGE_BOOTSTRAP, &bootstrap);
    let script = format!(
        "set -euo pipefail\nsystemctl() {{ ln -s \"$*\" {asked:?}; while [ -L {asked:?} ]; do sleep 0.05; done; }}\n{commands}"
    );
    let programs = Path::new(env!("CARGO_BIN_EXE_waymark")).parent().unwrap().display();
    let mut command = Command::new("bash");
    command.args(["-c", &script]).current_dir(folder).stdin(Stdio::null()).kill_on_drop(true);
    command.env("PATH", format!("{programs}:{}", std::env::var("PATH").unwrap()));
    // Without these, a command that names no address would reach for the default one.
    command.env("WAYMARK_BOOTSTRAP", bootstrap).env("WAYMARK_LISTEN_CLIENT", cluster.address(node));
    command.stdout(Stdio::null());
    let mut running = command.spawn().unwrap();
    let ended = loop {
        if let Some(ended) = running.try_wait().unwrap() {
            break ended;
        }
        // A link appears together with its text, unlike a file.
        if let Ok(request) = std::fs::read_link(&asked) {
            let (stops, starts) = match request.to_str().unwrap() {
                "stop waymark" => (true, false),
                "start waymark" => (false, true),
                "restart waymark" => (true, true),
                other => panic!("systemctl {other} is not simulated"),
            };
            if stops {
                cluster.stop(node).await;
            }
            if starts {
                cluster.install(node, program);
                cluster.boot(node);
            }
            std::fs::remove_file(&asked).unwrap();
        }
        sleep(POLL_INTERVAL).await;
    };
    assert!(ended.success(), "{ended}: {commands}");
}

#[test]
fn every_command_of_the_page_is_run_or_listed_with_a_reason() {
    let all = all_sections();
    let missed: Vec<String> = all.iter().copied().flat_map(unaccounted).collect();
    assert_eq!(missed, [""; 0], "add each to RUN or to NOT_RUN");
    let mut present: Vec<String> = Vec::new();
    for (_, text) in all.iter().copied() {
        present.extend(commands_in_text(text));
        present.extend(shell_blocks(text).map(str::to_owned));
    }
    for (pattern, reason) in NOT_RUN {
        let is_present = present.iter().any(|commands| has_first_line(commands, pattern));
        assert!(is_present, "{pattern} has left the pages: {reason}");
    }
    for (heading, count) in RUN.into_iter().chain(RUN_AS_TEXT) {
        assert_eq!(commands(heading).len(), count);
    }
    for added in ["```sh\nls\n```\n", "```\nls\n```\n", "```bash\nls\n```", "`waymark demo`"] {
        for (heading, text) in all.iter().copied().chain([("New", "")]) {
            let longer = format!("{text}\n{added}");
            assert_eq!(unaccounted((heading, longer.as_str())).len(), 1, "{heading}: {added}");
        }
    }
}

#[test]
fn the_configuration_of_the_page_is_valid() {
    let (_, text) = blocks(LINUX).find(|(language, _)| *language == "toml").unwrap();
    assert_eq!(Config::parse(text, []).unwrap().nodes.len(), 3);
}

async fn wait_for_success(cluster: &Cluster, words: &str) {
    eventually(words, async || {
        let ran = waymark(cluster, words, "");
        if ran.status.success() { Ok(()) } else { Err(ran) }
    })
    .await;
}

async fn wait_until_healthy(cluster: &mut Cluster) {
    cluster.ready().await;
    wait_for_success(cluster, "cluster health").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_commands_of_the_page_succeed_one_after_the_other() {
    let (mut cluster, client) = Cluster::start("").await.with_topic(3).await;
    let folder = tempfile::tempdir().unwrap();
    cluster.run_with("produce orders --key-regex .", "1\n2\n3\n4\n5\n");
    cluster.run("consume orders --group billing -n 2");
    for (heading, _) in RUN {
        wait_until_healthy(&mut cluster).await;
        let lost = if heading == LOST_DISKS { vec![2, 3] } else { Vec::new() };
        if !lost.is_empty() {
            assert_replicas_identical(&client).await;
            wait_for_success(&cluster, "cluster verify").await;
        }
        for node in &lost {
            cluster.kill(*node);
            cluster.lose_disk(*node);
        }
        for block in commands(heading) {
            operate(&mut cluster, folder.path(), block, 1, Program::Current).await;
        }
        lost.into_iter().for_each(|node| cluster.boot(node));
    }
    wait_until_healthy(&mut cluster).await;
    assert_eq!(cluster.run("consume orders -e").lines().count(), 5);
    for line in single_commands() {
        // On a busy machine, a node may miss a heartbeat or the second that a probe allows.
        let line = line.replace("GROUP", "billing");
        let both = format!(
            "for _ in {{1..20}}; do {line} && {line} --output json > out && exit; sleep 1; done; false"
        );
        operate(&mut cluster, folder.path(), &both, 1, Program::Current).await;
        let json = std::fs::read_to_string(folder.path().join("out")).unwrap();
        assert!(serde_json::from_str::<serde_json::Value>(&json).is_ok(), "{line}: {json}");
    }
}
