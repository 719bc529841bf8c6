//! Runs consumers of any language as child processes and collects the records that they read.

use std::collections::BTreeSet;
use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::process::{Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, ChildStdout};
use tokio::sync::watch;
use tokio::time::timeout;

use crate::cluster::{PATIENCE, eventually};

/// Bytes of standard error shown when a test fails.
const SHOWN: usize = 4_000;

/// A record's partition and offset.
type RecordPosition = (i64, i64);

/// The records that the members of a group have read, in the order reported.
#[derive(Debug, Clone, Default)]
pub(crate) struct Read(watch::Sender<Vec<RecordPosition>>);

impl Read {
    /// Waits until `count` distinct records have been read.
    pub(crate) async fn reaches(&self, count: usize) {
        let mut all = self.0.subscribe();
        let different = |all: &Vec<RecordPosition>| all.iter().collect::<BTreeSet<_>>().len();
        let reached = timeout(PATIENCE, all.wait_for(|all| different(all) >= count)).await.is_ok();
        assert!(reached, "{} of {count} records were read", different(&self.0.borrow()));
    }

    pub(crate) fn all(&self) -> Vec<RecordPosition> {
        self.0.borrow().clone()
    }

    /// Returns the records that were read more than once.
    pub(super) fn repeated(&self) -> Vec<RecordPosition> {
        let mut seen = BTreeSet::new();
        self.0.borrow().iter().filter(|position| !seen.insert(**position)).copied().collect()
    }
}

/// Killed when dropped.
pub(crate) struct ConsumerProcess {
    process: Child,
    notes: Notes,
    /// Number of records that this consumer has read.
    count: watch::Receiver<usize>,
}

impl ConsumerProcess {
    pub(crate) fn start(name: &str, command: Command, read: &Read) -> Self {
        let mut command = tokio::process::Command::from(command);
        let notes = Notes::new(name);
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(notes.writer());
        let mut process = command.kill_on_drop(true).spawn().unwrap();
        let (counter, count) = watch::channel(0);
        tokio::spawn(listen(process.stdout.take().unwrap(), read.clone(), counter));
        Self { process, notes, count }
    }

    /// Waits until the consumer reads another record.
    pub(super) async fn reads(&mut self) {
        let before = *self.count.borrow();
        let read = timeout(PATIENCE, self.count.wait_for(|count| *count > before)).await;
        assert!(matches!(read, Ok(Ok(_))), "{} has read nothing", self.notes.name);
    }

    /// Waits until the consumer has written this text to its standard error.
    pub(crate) async fn logs(&self, text: &str) {
        let what = format!("{} logs {text:?}", self.notes.name);
        eventually(&what, async || self.notes.contain(text).then_some(()).ok_or("not yet")).await;
    }

    /// Stops the consumer gracefully, as a service manager would. Returns its notes, for a later
    /// failure to show.
    pub(crate) async fn leave(mut self) -> Notes {
        let process = self.process.id().and_then(|id| i32::try_from(id).ok());
        kill_process(process.and_then(Pid::from_raw).unwrap(), Signal::TERM).unwrap();
        let ended = timeout(PATIENCE, self.process.wait()).await;
        assert!(ended.is_ok(), "{} does not end", self.notes.name);
        self.notes
    }

    /// Waits until a program ends by itself, as a producer does.
    pub(super) async fn succeeds(mut self) {
        let ended = timeout(PATIENCE, self.process.wait()).await;
        assert!(matches!(ended, Ok(Ok(it)) if it.success()), "{}: {ended:?}", self.notes.name);
    }

    pub(super) fn has_ended(&mut self) -> bool {
        self.process.try_wait().unwrap().is_some()
    }

    /// Kills the consumer with SIGKILL, so its group is not notified.
    pub(super) async fn die(mut self) {
        self.process.kill().await.unwrap();
    }
}

/// The standard error of a process; a failed test prints the end.
pub(crate) struct Notes {
    name: String,
    file: File,
}

impl Notes {
    pub(crate) fn new(name: &str) -> Self {
        Self { name: name.to_owned(), file: tempfile::tempfile().unwrap() }
    }

    pub(crate) fn writer(&self) -> File {
        self.file.try_clone().unwrap()
    }

    /// Returns the bytes so far. Leaves the file's position alone, because the process shares it.
    fn bytes(&self) -> std::io::Result<Vec<u8>> {
        let mut said = vec![0; usize::try_from(self.file.metadata()?.len()).unwrap_or_default()];
        self.file.read_exact_at(&mut said, 0)?;
        Ok(said)
    }

    pub(super) fn contain(&self, text: &str) -> bool {
        String::from_utf8_lossy(&self.bytes().unwrap()).contains(text)
    }
}

impl Drop for Notes {
    fn drop(&mut self) {
        if std::thread::panicking() {
            // A read error is not worth a second panic.
            let said = self.bytes().unwrap_or_default();
            let end = &said[said.len().saturating_sub(SHOWN)..];
            eprintln!("--- {}, end of its notes\n{}", self.name, String::from_utf8_lossy(end));
        }
    }
}

async fn listen(output: ChildStdout, read: Read, count: watch::Sender<usize>) {
    let mut lines = BufReader::new(output).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        let position = position(&line).unwrap_or_else(|| panic!("not a record: {line}"));
        read.0.send_modify(|all| all.push(position));
        count.send_modify(|count| *count += 1);
    }
}

/// Parses a line from a test program (`key value partition offset`) or from `waymark consume`.
fn position(line: &str) -> Option<RecordPosition> {
    if line.starts_with('{') {
        let record: Value = serde_json::from_str(line).ok()?;
        return Some((record["partition"].as_i64()?, record["offset"].as_i64()?));
    }
    let mut words = line.rsplit(' ');
    let offset = words.next()?.parse().ok()?;
    Some((words.next()?.parse().ok()?, offset))
}
