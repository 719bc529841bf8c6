//! Runs a `waymark` command in the background, reads its output and sends it signals.

use std::process::{ExitStatus, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use tokio::io::{AsyncBufReadExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStderr, ChildStdin, ChildStdout, Command};
use tokio::time::timeout;

use crate::cluster::{Cluster, PATIENCE, Program, eventually};

/// Killed when dropped.
pub(crate) struct Running {
    process: Child,
    pub(crate) input: Option<ChildStdin>,
    output: Option<Lines<BufReader<ChildStdout>>>,
    notes: Lines<BufReader<ChildStderr>>,
}

impl Running {
    /// Starts a command that knows all nodes.
    pub(crate) fn start(cluster: &Cluster, words: &str) -> Self {
        Self::start_at(&cluster.addresses().join(","), words)
    }

    /// As [`Self::start`], at these addresses.
    pub(crate) fn start_at(bootstrap: &str, words: &str) -> Self {
        // A shell's background jobs ignore some signals, and their children would inherit that.
        Self::spawn(&["--default-signal=HUP,INT,TERM"], bootstrap, words)
    }

    /// As [`Self::start`], with SIGHUP ignored as under `nohup`.
    pub(crate) fn start_ignoring_sighup(cluster: &Cluster, words: &str) -> Self {
        let signals = ["--default-signal=INT,TERM", "--ignore-signal=HUP"];
        Self::spawn(&signals, &cluster.addresses().join(","), words)
    }

    /// As [`Self::start_at`], with these options or variables of `env`.
    pub(crate) fn spawn(for_env: &[&str], bootstrap: &str, words: &str) -> Self {
        let mut command = Command::new("env");
        command.args(for_env).arg(Program::Current.path());
        command.args(words.split_whitespace()).env("WAYMARK_BOOTSTRAP", bootstrap);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut process = command.kill_on_drop(true).spawn().unwrap();
        let input = process.stdin.take();
        let output = process.stdout.take().map(|output| BufReader::new(output).lines());
        let notes = BufReader::new(process.stderr.take().unwrap()).lines();
        Self { process, input, output, notes }
    }

    /// The next lines of standard output.
    pub(crate) async fn read_lines(&mut self, count: usize) -> Vec<String> {
        let mut lines = Vec::new();
        while lines.len() < count {
            let next = timeout(PATIENCE, self.output.as_mut().unwrap().next_line()).await;
            let next = next.unwrap_or_else(|_| panic!("{} of {count} lines", lines.len()));
            lines.push(next.unwrap().unwrap_or_else(|| panic!("ended after {lines:?}")));
        }
        lines
    }

    /// Reads standard output until a line contains `what`, and returns that line.
    pub(crate) async fn read_until(&mut self, what: &str) -> String {
        loop {
            let line = self.read_lines(1).await.remove(0);
            if line.contains(what) {
                return line;
            }
        }
    }

    /// Reads standard error until a line contains `what`, and returns that line.
    pub(crate) async fn read_stderr_until(&mut self, what: &str) -> String {
        let mut all = Vec::new();
        loop {
            let next = timeout(PATIENCE, self.notes.next_line()).await;
            let next = next.unwrap_or_else(|_| panic!("nothing of {what:?} in {all:?}"));
            let line = next.unwrap().unwrap_or_else(|| panic!("ended without {what:?}: {all:?}"));
            if line.contains(what) {
                return line;
            }
            all.push(line);
        }
    }

    /// Closes the read end of the command's standard output.
    pub(crate) fn close_output(&mut self) {
        self.output = None;
    }

    pub(crate) fn id(&self) -> u32 {
        self.process.id().unwrap()
    }

    pub(crate) fn signal(&self, signal: Signal) {
        let process = self.process.id().and_then(|id| i32::try_from(id).ok());
        kill_process(process.and_then(Pid::from_raw).unwrap(), signal).unwrap();
    }

    /// Repeats a signal until the process has ended.
    pub(crate) async fn signal_until_ended(&mut self, signal: Signal) {
        eventually("the process ends", async || {
            self.signal(signal);
            self.process.try_wait().unwrap().ok_or("it runs")
        })
        .await;
    }

    /// Waits for the process to exit. Returns its status and remaining standard output.
    pub(crate) async fn wait(mut self) -> (ExitStatus, Vec<String>) {
        self.input = None;
        let mut rest = Vec::new();
        while let Some(output) = &mut self.output {
            match timeout(PATIENCE, output.next_line()).await.expect("it does not end").unwrap() {
                Some(line) => rest.push(line),
                None => self.output = None,
            }
        }
        let ended = timeout(PATIENCE, self.process.wait()).await.expect("it does not end");
        (ended.unwrap(), rest)
    }
}
