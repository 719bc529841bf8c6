//! Drives a client program step by step, so that a test can act between two calls of one client.
//!
//! Each line of the program's input is a step, and the program answers with one line. Every program
//! with the command `steps` knows `send TOPIC VALUE`, which uses one idempotent producer and is
//! answered with the record's offset or with the client's error. Some know more steps.

use std::process::{Command, Stdio};

use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdout};
use tokio::time::timeout;

use super::libraries::ClientProgram;
use super::member::Notes;
use crate::cluster::PATIENCE;

/// A running program. Killed when dropped.
pub(crate) struct Steps {
    pub(super) package: &'static str,
    pub(super) notes: Notes,
    process: Child,
    answers: Lines<BufReader<ChildStdout>>,
}

impl Steps {
    /// Starts a library's own program.
    pub(crate) fn start(program: &ClientProgram, address: &str) -> Self {
        Self::of(program.package, program.command(["steps", address]))
    }

    pub(crate) fn of(package: &'static str, command: Command) -> Self {
        let notes = Notes::new(package);
        let mut command = tokio::process::Command::from(command);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(notes.writer());
        let mut process = command.kill_on_drop(true).spawn().unwrap();
        let answers = BufReader::new(process.stdout.take().unwrap()).lines();
        Self { package, notes, process, answers }
    }

    pub(crate) async fn ask(&mut self, step: &str) -> String {
        self.begin(step).await;
        self.answer(step).await
    }

    /// Runs a step that has no result and must succeed.
    pub(crate) async fn run(&mut self, step: &str) {
        assert_eq!(self.ask(step).await, "done", "{}: {step}", self.package);
    }

    /// Starts a step without waiting for its answer.
    pub(super) async fn begin(&mut self, step: &str) {
        let input = self.process.stdin.as_mut().unwrap();
        input.write_all(format!("{step}\n").as_bytes()).await.unwrap();
    }

    pub(super) async fn answer(&mut self, step: &str) -> String {
        match timeout(PATIENCE, self.answers.next_line()).await {
            Ok(Ok(Some(line))) => line,
            other => panic!("{} did not answer {step:?}: {other:?}", self.package),
        }
    }

    /// Returns once the program is gone.
    pub(super) async fn kill(mut self) {
        self.process.kill().await.unwrap();
    }
}

pub(super) fn json(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|_| panic!("this is not JSON: {text}"))
}
