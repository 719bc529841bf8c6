//! Installs Apache Kafka from Maven Central, and runs one node of it on loopback.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use tempfile::TempDir;

use crate::installation::pinned_library;
use crate::resources::free_ports;

/// A JVM that runs for two minutes gains nothing from the optimising compiler.
const JVM: [&str; 4] = [
    "-XX:TieredStopAtLevel=1",
    "-XX:+UseSerialGC",
    "-Xmx1g",
    "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
];
/// What one node needs, and no delays that make an answer depend on the time. Settings of topics
/// keep their defaults, because they are compared.
const SETTINGS: &str = "
process.roles=broker,controller
node.id=1
controller.listener.names=CONTROLLER
offsets.topic.replication.factor=1
offsets.topic.num.partitions=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
transaction.state.log.num.partitions=1
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
share.coordinator.state.topic.num.partitions=1
group.initial.rebalance.delay.ms=0
group.consumer.assignment.interval.ms=0
group.consumer.assignor.offload.enable=false
group.share.assignment.interval.ms=0
group.share.assignor.offload.enable=false
broker.session.timeout.ms=60000
";

/// Returns the folder with Kafka's jars in `lib`, or `None` if they cannot be installed.
pub(crate) fn install() -> Option<PathBuf> {
    pinned_library("kafka-server")
}

fn run(command: &mut Command) {
    let ran = command.output().unwrap_or_else(|why| panic!("{command:?}: {why}"));
    let said = [ran.stdout, ran.stderr].concat();
    assert!(ran.status.success(), "{command:?}: {}", String::from_utf8_lossy(&said));
}

/// A running node of Kafka. Dropping it kills the process and removes its data.
pub(crate) struct KafkaNode {
    pub(crate) address: String,
    command: Command,
    process: Child,
    folder: TempDir,
}

impl KafkaNode {
    /// Returns before the node listens.
    pub(crate) fn start(installation: &Path) -> Self {
        Self::start_with(installation, "", "", &[])
    }

    /// As [`Self::start`], with further listeners, each after a comma, further settings, and
    /// further arguments of the tool that formats the storage.
    pub(crate) fn start_with(
        installation: &Path,
        listeners: &str,
        settings: &str,
        format: &[&str],
    ) -> Self {
        let folder = TempDir::new().unwrap();
        let [address, controller] = free_ports().map(|port| format!("127.0.0.1:{port}"));
        let settings = format!(
            "{SETTINGS}listeners=PLAINTEXT://{address},CONTROLLER://{controller}{listeners}\n\
             controller.quorum.voters=1@{controller}\nlog.dirs={}\n{settings}",
            folder.path().join("data").display()
        );
        fs::write(folder.path().join("settings"), settings).unwrap();
        let java = |words: &[&str]| {
            let mut java = Command::new("java");
            java.args(JVM).arg("-cp").arg(installation.join("lib/*"));
            java.args(words).current_dir(&folder).stdin(Stdio::null());
            java
        };
        let id = "4L6g3nShT-eMCtK--X86sw";
        run(java(&["kafka.tools.StorageTool", "format", "-t", id, "-c", "settings"]).args(format));
        let log = File::create(folder.path().join("log")).unwrap();
        let mut command = java(&["kafka.Kafka", "settings"]);
        let process = command.stdout(Stdio::null()).stderr(log).spawn().unwrap();
        Self { address, command, process, folder }
    }

    /// Kills the node with SIGKILL, and starts it again.
    #[allow(dead_code, reason = "only the end-to-end tests use it")]
    pub(crate) fn restart(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
        self.process = self.command.spawn().unwrap();
    }
}

impl Drop for KafkaNode {
    fn drop(&mut self) {
        if let Ok(Some(status)) = self.process.try_wait() {
            let log = fs::read_to_string(self.folder.path().join("log")).unwrap_or_default();
            eprintln!("--- Kafka ended by itself with {status}\n{log}");
        }
        // Both fail only if the process has ended already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
