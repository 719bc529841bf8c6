//! Runs the commands of `docs/operating.md` verbatim.

use std::path::Path;
use std::process::Stdio;

use tokio::process::Command;
use tokio::time::sleep;

use crate::cluster::{Cluster, POLL_INTERVAL, Program};

const PAGE: &str = include_str!("../../../docs/operating.md");

/// The blocks of commands below a heading.
pub(crate) fn commands(heading: &str) -> Vec<&'static str> {
    let (_, section) = PAGE.split_once(&format!("\n## {heading}\n")).unwrap();
    let section = section.split("\n## ").next().unwrap();
    let blocks = section.split("```sh\n").skip(1);
    blocks.map(|block| block.split_once("```").unwrap().0).collect()
}

/// Runs commands in a separate folder. A restart command restarts this node with this program.
pub(crate) async fn operate(
    cluster: &mut Cluster,
    folder: &Path,
    commands: &str,
    node: u32,
    program: Program,
) {
    let asked = folder.join("restart");
    let script = format!(
        "set -euo pipefail\nsystemctl() {{ touch {asked:?}; while [ -e {asked:?} ]; do sleep 0.05; done; }}\n{commands}"
    );
    let programs = Path::new(env!("CARGO_BIN_EXE_waymark")).parent().unwrap().display();
    let mut command = Command::new("bash");
    command.args(["-c", &script]).current_dir(folder).stdin(Stdio::null()).kill_on_drop(true);
    command.env("PATH", format!("{programs}:{}", std::env::var("PATH").unwrap()));
    command.env("WAYMARK_BOOTSTRAP", cluster.addresses().join(","));
    let mut running = command.spawn().unwrap();
    let ended = loop {
        if let Some(ended) = running.try_wait().unwrap() {
            break ended;
        }
        if asked.exists() {
            cluster.stop(node).await;
            cluster.install(node, program);
            cluster.boot(node);
            std::fs::remove_file(&asked).unwrap();
        }
        sleep(POLL_INTERVAL).await;
    };
    assert!(ended.success(), "{ended}: {commands}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_topic_and_a_group_come_back_from_files() {
    let mut cluster = Cluster::start("").await;
    let folder = tempfile::tempdir().unwrap();
    let [back_up, restore] = commands("Back up and restore")[..] else { panic!("{PAGE}") };
    cluster.run("topic create orders --partitions 3");
    let records: String = (0..90)
        .map(|number| format!("{{\"key\":\"{number}\",\"value\":\"v{number}\",\"headers\":[]}}\n"))
        .collect();
    cluster.run_with("produce orders --input json", &records);
    cluster.run("consume orders --group billing -n 60 -X auto.offset.reset=earliest");
    let all = "consume orders --from beginning -e -f %p@%o:%k=%v\\n";
    let sorted = |text: String| {
        let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
        lines.sort_unstable();
        lines
    };
    let before = sorted(cluster.run(all));
    operate(&mut cluster, folder.path(), back_up, 1, Program::Current).await;
    cluster.run("topic delete orders");
    operate(&mut cluster, folder.path(), restore, 1, Program::Current).await;
    assert_eq!(sorted(cluster.run(all)), before);
    assert_eq!(cluster.run("consume orders --group billing -e").lines().count(), 30);
}
