//! Kafka's own scripts and kcat, as people use them every day.

use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};

use parking_lot::Mutex;

use super::libraries::ClientProgram;
use crate::installation::report_unavailable;

const TOPIC: &str = "daily";
const GROUP: &str = "scripts";

/// Runs a command that must succeed, and returns its output.
pub(super) fn printed(command: &mut Command, input: &str) -> String {
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut process = command.spawn().unwrap();
    process.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
    let ended = process.wait_with_output().unwrap();
    let (said, notes) = (ended.stdout, String::from_utf8_lossy(&ended.stderr));
    assert!(ended.status.success(), "{command:?} ended with {}: {notes}", ended.status);
    String::from_utf8(said).unwrap()
}

fn sorted(lines: &str) -> Vec<&str> {
    let mut lines: Vec<&str> = lines.lines().collect();
    lines.sort_unstable();
    lines
}

/// Archives the classes that a script loads, which halves the start-up time of later scripts.
/// Returns the JVM option that uses the archive.
pub(super) fn share_classes(scripts: &ClientProgram, options: &[&str], archive: &Path) -> String {
    let dump = format!("-XX:ArchiveClassesAtExit={}", archive.display());
    let mut list = scripts.command([&dump, "org.apache.kafka.tools.TopicCommand", "--list"]);
    // Not every JVM can write an archive, and a missing one is ignored.
    let _ = list.args(options).output();
    format!("-XX:SharedArchiveFile={}", archive.display())
}

/// The scripts of Kafka's distribution start these classes.
pub(super) fn scripts_work(scripts: &ClientProgram, address: &str) {
    let folder = tempfile::tempdir().unwrap();
    let shared = share_classes(
        scripts,
        &["--bootstrap-server", address],
        &folder.path().join("classes.jsa"),
    );
    let run = |class: &str, words: &str, input: &str| {
        let class = format!("org.apache.kafka.tools.{class}");
        let mut command = scripts.command([&shared, &class, "--bootstrap-server", address]);
        printed(command.args(words.split(' ')), input)
    };
    run("TopicCommand", &format!("--create --topic {TOPIC} --partitions 3"), "");
    let topic = run("TopicCommand", &format!("--describe --topic {TOPIC}"), "");
    assert!(topic.contains("PartitionCount: 3"), "{topic}");
    run("ConsoleProducer", &format!("--topic {TOPIC}"), "a\nb\nc\n");
    let group = format!("--topic {TOPIC} --group {GROUP}");
    let read = format!("{group} --from-beginning --max-messages 3");
    let lines = run("consumer.ConsoleConsumer", &read, "");
    assert_eq!(sorted(&lines), ["a", "b", "c"]);
    let groups = |words: &str| run("consumer.group.ConsumerGroupCommand", words, "");
    let described = groups(&format!("--describe --group {GROUP}"));
    assert!(described.contains(TOPIC), "{described}");
    let moved = groups(&format!("{group} --reset-offsets --to-earliest --execute"));
    assert!(moved.contains(TOPIC), "{moved}");
    let lines = run("consumer.ConsoleConsumer", &read, "");
    assert_eq!(sorted(&lines), ["a", "b", "c"], "after the reset");
    let settings = format!("--entity-type topics --entity-name {TOPIC}");
    run("ConfigCommand", &format!("{settings} --alter --add-config retention.ms=86400000"), "");
    let settings = run("ConfigCommand", &format!("{settings} --describe"), "");
    assert!(settings.contains("retention.ms=86400000"), "{settings}");
    let brokers = "--entity-type brokers --entity-default";
    run("ConfigCommand", &format!("{brokers} --alter --add-config log.retention.bytes=99999"), "");
    let defaults = run("ConfigCommand", &format!("{brokers} --describe"), "");
    assert!(defaults.contains("log.retention.bytes=99999"), "{defaults}");
    let topic = run("TopicCommand", &format!("--describe --topic {TOPIC}"), "");
    assert!(topic.contains("retention.bytes=99999"), "{topic}");
    run("ConfigCommand", &format!("{brokers} --alter --delete-config log.retention.bytes"), "");
    let ends = run("GetOffsetShell", &format!("--topic {TOPIC}"), "");
    let ends = ends.lines().filter_map(|line| line.rsplit(':').next()?.parse::<i64>().ok());
    assert_eq!(ends.sum::<i64>(), 3);
    run(
        "ProducerPerformance",
        &format!(
            "--topic {TOPIC} --num-records 1 --record-size 1 --throughput -1 --transactional-id daily-1"
        ),
        "",
    );
    let listed = run("TransactionsCommand", "list", "");
    assert!(listed.contains("daily-1") && listed.contains("CompleteCommit"), "{listed}");
    let described = run("TransactionsCommand", "describe --transactional-id daily-1", "");
    assert!(described.contains("CompleteCommit"), "{described}");
    let election = format!("--election-type preferred --topic {TOPIC} --partition 0");
    let elected = run("LeaderElectionCommand", &election, "");
    assert!(elected.contains("already elected"), "{elected}");
}

/// Installs a missing program from Debian's package of its name. Reports a skip if that fails.
pub(super) fn has_program(name: &str) -> bool {
    // Only one installation can run at a time.
    static TURN: Mutex<()> = Mutex::new(());
    let _turn = TURN.lock();
    let is_there = || Command::new(name).arg("-h").output().is_ok();
    let install = ["-qq", "install", "--no-install-recommends", name];
    if !is_there() && (Command::new("apt-get").args(install).output().is_err() || !is_there()) {
        report_unavailable(name, "apt-get does not install it");
        return false;
    }
    true
}

/// Tests kcat, or reports a skip if it is unavailable.
pub(super) fn kcat_works(address: &str) {
    if !has_program("kcat") {
        return;
    }
    let run = |words: &str, input: &str| {
        printed(Command::new("kcat").args(["-q", "-b", address]).args(words.split(' ')), input)
    };
    run("-P -t kcat -K:", "k1:v1\nk2:v2\n");
    let topic = run("-L -t kcat", "");
    assert!(topic.contains("topic \"kcat\" with"), "{topic}");
    let read = run("-C -t kcat -o beginning -e -f %k=%s\\n", "");
    assert_eq!(sorted(&read), ["k1=v1", "k2=v2"]);
    let read = run("-G kcats -X auto.offset.reset=earliest -c 2 kcat", "");
    assert_eq!(sorted(&read), ["v1", "v2"]);
}
