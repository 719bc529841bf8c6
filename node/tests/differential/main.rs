//! Sends the same requests to Apache Kafka and to a Waymark cluster, and compares the answers and
//! the state that they leave. Every difference must stand in `known.txt` with its reason.
//!
//! | file | owns |
//! |---|---|
//! | `calls` | the situations of each call: a new call needs only a row there |
//! | `cases` | the versions and edge values that a situation is sent with |
//! | `session`, `state` | playing a case on one side; the state that it leaves |
//! | `normal`, `compare` | what need not agree; the differences, and the table of known ones |
//! | `schema`, `wire`, `batches`, `connection` | Kafka's protocol, from and to JSON |
//! | `oracle` | installing and running Kafka |
//!
//! `DIFFERENTIAL_CALLS=Produce,Fetch` runs only these calls.

#![allow(clippy::unwrap_used, clippy::panic, reason = "a test that cannot go on must stop")]

mod batches;
mod calls;
mod cases;
#[allow(dead_code, reason = "the end-to-end tests use the rest")]
#[path = "../e2e/cluster.rs"]
mod cluster;
mod compare;
mod connection;
#[path = "../e2e/installation.rs"]
mod installation;
mod normal;
mod oracle;
#[allow(dead_code, reason = "the end-to-end tests use the rest")]
#[path = "../e2e/resources.rs"]
mod resources;
mod schema;
mod session;
mod state;
mod wire;
#[allow(dead_code, reason = "the end-to-end tests use the rest")]
#[path = "../e2e/wires.rs"]
mod wires;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::Write as _;
use std::ops::RangeInclusive;
use std::path::Path;
use std::process::Command;

use futures::future::{join, join_all};
use serde_json::{Value, json};

use self::cases::{Case, Message};
use self::cluster::Cluster;
use self::compare::{KnownDifferences, differences};
use self::oracle::KafkaNode;
use self::session::CaseSession;

/// Kafka creates topics on first use by default.
const LIKE_KAFKA: &str = "[broker]\nauto_create_topics = true\n";
/// Cases mostly wait for disks, so several run at a time.
const WORKERS: usize = 12;
/// More cases than this with new differences are no accident, and are not played again.
const MOST_REPEATED: usize = 30;

#[tokio::test]
#[ignore = "installs Apache Kafka from Maven Central, and takes minutes"]
async fn waymark_answers_as_kafka_does_except_for_the_known_differences() {
    let Some(installation) = oracle::install() else { return };
    load_schemas(&installation);
    let table = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/differential/known.txt");
    let known = KnownDifferences::parse(&fs::read_to_string(table).unwrap());
    let kafka = KafkaNode::start(&installation);
    let cluster = Cluster::start_for_kafka(LIKE_KAFKA).await;
    let sides = BothSides::prepare(&kafka.address, &cluster.kafka_addresses()).await;

    let chosen = std::env::var("DIFFERENTIAL_CALLS").ok();
    let mut cases = all_cases(&sides.advertised().await);
    cases.retain(|case| {
        chosen.as_ref().is_none_or(|calls| calls.split(',').any(|it| it == case.request.call))
    });
    assert!(!cases.is_empty(), "DIFFERENTIAL_CALLS names no call");
    let found = sides.compare_all(&cases, &known).await;
    drop((kafka, cluster));

    let list = Path::new(env!("CARGO_TARGET_TMPDIR")).join("differences.txt");
    fs::write(&list, found.join("\n")).unwrap();
    let versions: BTreeSet<_> =
        cases.iter().map(|it| (it.request.call, it.request.version)).collect();
    let calls: BTreeSet<_> = versions.iter().map(|(call, _)| call).collect();
    let (calls, versions, cases) = (calls.len(), versions.len(), cases.len());
    say(&format!(
        "compared {cases} cases of {calls} calls in {versions} versions; {} has all differences",
        list.display()
    ));
    let new: Vec<&str> = found.iter().map(String::as_str).filter(|it| !known.has(it)).collect();
    let outdated = if chosen.is_none() { known.outdated(&found) } else { Vec::new() };
    assert!(
        new.is_empty() && outdated.is_empty(),
        "differences that known.txt lacks (call | situation | change | field | Kafka | Waymark):\n\
         {}\n\nlines of known.txt that match no difference:\n{}\n",
        new.join("\n"),
        outdated.join("\n")
    );
}

/// Loads the schemas of Kafka's messages, which are in the jar of its clients.
fn load_schemas(installation: &Path) {
    let mut jars = fs::read_dir(installation.join("lib")).unwrap().map(Result::unwrap);
    let clients = jars.find(|jar| jar.file_name().to_string_lossy().starts_with("kafka-clients-"));
    let folder = tempfile::tempdir().unwrap();
    let mut unpack = Command::new("jar");
    unpack.arg("xf").arg(clients.unwrap().path()).arg("common/message").current_dir(&folder);
    assert!(unpack.status().unwrap().success(), "{unpack:?}");
    schema::load(&folder.path().join("common/message"));
}

/// Prints a line that is shown also if the test passes.
#[allow(clippy::explicit_write, reason = "the test harness captures `eprintln!`")]
fn say(line: &str) {
    writeln!(std::io::stderr(), "{line}").unwrap();
}

/// Returns the cases of all calls that Waymark advertises.
fn all_cases(advertised: &BTreeMap<&str, RangeInclusive<i16>>) -> Vec<Case> {
    let situations = calls::all();
    let cases: Vec<Case> =
        situations.iter().flat_map(|it| it.cases(&advertised[it.call])).collect();
    for (call, versions) in advertised {
        for version in versions.clone() {
            let is_sent = |it: &Case| (it.request.call, it.request.version) == (*call, version);
            assert!(cases.iter().any(is_sent), "{call} v{version} has no case: add it to `calls`");
        }
    }
    cases
}

struct BothSides {
    kafka: Vec<String>,
    waymark: Vec<String>,
    played: Cell<usize>,
}

impl BothSides {
    /// Waits until both sides serve, their coordinators too.
    async fn prepare(kafka: &str, waymark: &str) -> Self {
        let list = |addresses: &str| addresses.split(',').map(str::to_owned).collect();
        let sides = Self { kafka: list(kafka), waymark: list(waymark), played: Cell::new(0) };
        for addresses in [&sides.kafka, &sides.waymark] {
            let mut session = CaseSession::new(addresses, 0, 0);
            let ready = calls::groups::coordinator_is_ready();
            for request in ready.into_iter().chain(calls::shares::empty_group()) {
                session.insist(&request).await.unwrap();
            }
            for worker in 0..WORKERS {
                CaseSession::new(addresses, worker, 0).create_marker().await.unwrap();
            }
        }
        sides
    }

    async fn advertised(&self) -> BTreeMap<&'static str, RangeInclusive<i16>> {
        let request = Message::new("ApiVersions", 0, json!({}));
        let answer = CaseSession::new(&self.waymark, 0, 0).insist(&request).await.unwrap();
        let version = |value: &Value| i16::try_from(value.as_i64().unwrap()).unwrap();
        let calls = answer["ApiKeys"].as_array().unwrap().iter().map(|it| {
            let call = schema::call_of(it["ApiKey"].as_i64().unwrap());
            (call, version(&it["MinVersion"])..=version(&it["MaxVersion"]))
        });
        calls.collect()
    }

    /// Returns the differences of all cases. On a busy machine a leader may move in the middle of a
    /// case, so a case with a new difference is played again, alone, and that outcome counts.
    async fn compare_all(&self, cases: &[Case], known: &KnownDifferences) -> Vec<String> {
        // All cases share the group with the empty name, so one worker plays these in order.
        let (shared, own): (Vec<_>, Vec<_>) =
            cases.iter().enumerate().partition(|(_, case)| case.has_empty_group());
        let queues = [shared, own].map(|cases| parking_lot::Mutex::new(cases.into_iter()));
        let workers = (0..WORKERS).map(async |worker| {
            let next = || queues[usize::from(worker > 0)..].iter().find_map(|it| it.lock().next());
            let mut found = Vec::new();
            while let Some((index, case)) = next() {
                found.push((index, self.compare(case, worker).await));
            }
            found
        });
        let mut found: BTreeMap<_, _> = join_all(workers).await.into_iter().flatten().collect();
        let is_new = |lines: &[String]| !lines.iter().all(|line| known.has(line));
        let doubtful: Vec<_> = found.iter_mut().filter(|(_, lines)| is_new(lines)).collect();
        if doubtful.len() <= MOST_REPEATED {
            for (index, lines) in doubtful {
                let first = std::mem::replace(lines, self.compare(&cases[*index], 0).await);
                for line in first.iter().filter(|it| !known.has(it) && !lines.contains(it)) {
                    say(&format!("a difference that did not repeat: {line}"));
                }
            }
        }
        found.into_values().flatten().collect()
    }

    async fn compare(&self, case: &Case, worker: usize) -> Vec<String> {
        self.played.set(self.played.get() + 1);
        let play = |side| CaseSession::new(side, worker, self.played.get()).play(case);
        let lines = match join(play(&self.kafka), play(&self.waymark)).await {
            (Ok(kafka), Ok(waymark)) => differences("", &kafka, &waymark),
            (Err(why), _) => vec![format!("cannot be played on Kafka: {why}")],
            (_, Err(why)) => vec![format!("cannot be played on Waymark: {why}")],
        };
        lines.iter().map(|line| format!("{} | {line}", case.name)).collect()
    }
}
