//! Runs the program that holds the clients of one library, and passes commands to them. Never
//! chooses a command, or interprets a result.
//!
//! The program gets the bootstrap servers as its argument. It reads lines `CLIENT COMMAND …`, and
//! answers each with `CLIENT done RESULT…` or `CLIENT failed REASON`. Clients work concurrently,
//! each on one command at a time. All consumers are `read_committed`.
//!
//! | command | does | results |
//! |---|---|---|
//! | `produce [ID]` | opens an idempotent producer with small batches; with an id, a transactional one | |
//! | `assign RACK TOPIC:PARTITION:OFFSET…` | opens a consumer without a group | |
//! | `join GROUP TOPIC [ID]` | opens a member; with an id, also a transactional producer | |
//! | `share GROUP TOPIC` | opens a share consumer that acknowledges explicitly | |
//! | `send TOPIC:PARTITION:VALUE…` | sends all records, and then waits for them | for each its offset, a negative number if the library has none, or `failed` |
//! | `poll` | waits briefly for records | `TOPIC:PARTITION:OFFSET:VALUE…` |
//! | `acknowledge TYPE…` | gives each record of the last poll its `ACCEPT`, `RELEASE` or `REJECT`, and waits | each `TOPIC:PARTITION` that has confirmed all of them |
//! | `begin` | begins a transaction | |
//! | `commit` | commits the transaction, the offsets of the last poll, or both together | |
//! | `abort` | aborts the transaction; a member returns to its committed offsets | |
//! | `close` | closes the client, and commits nothing | |

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::rc::Rc;

use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::sync::{Mutex, oneshot};
use tokio::task::spawn_local;
use tokio::time::Instant;

/// The reason of every failure while the program does not run.
pub(super) const DEAD: &str = "its process is dead";

/// The clients that wait for an answer of one process, or `None` once its output has ended.
type Waiting = Rc<RefCell<Option<BTreeMap<String, oneshot::Sender<String>>>>>;

/// A library with its program.
#[derive(Debug)]
pub(super) struct LibraryProgram {
    /// The name of the program's file.
    pub(super) name: String,
    path: PathBuf,
    bootstrap: String,
    /// Takes the library's own log, and each command and answer with the second of the run.
    log: File,
    begun: Instant,
    process: Mutex<Option<LibraryProcess>>,
}

#[derive(Debug)]
struct LibraryProcess {
    child: Child,
    input: ChildStdin,
    waiting: Waiting,
}

impl LibraryProgram {
    pub(super) fn new(path: &Path, bootstrap: String, folder: &Path) -> io::Result<Self> {
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let log = folder.join(format!("{name}.log"));
        Ok(Self {
            name,
            path: path.to_owned(),
            bootstrap,
            log: OpenOptions::new().create(true).append(true).open(log)?,
            begun: Instant::now(),
            process: Mutex::default(),
        })
    }

    /// Starts the program, without any client.
    pub(super) async fn start(&self) -> io::Result<()> {
        let mut command = Command::new(&self.path);
        command.arg(&self.bootstrap).kill_on_drop(true);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(self.log.try_clone()?);
        let cannot_start = |error| format!("{} does not start: {error}", self.path.display());
        let mut child = command.spawn().map_err(cannot_start).map_err(io::Error::other)?;
        let input = child.stdin.take().expect("the input is piped");
        let output = child.stdout.take().expect("the output is piped");
        let waiting = Rc::new(RefCell::new(Some(BTreeMap::new())));
        spawn_local(pass_answers(output, Rc::clone(&waiting)));
        *self.process.lock().await = Some(LibraryProcess { child, input, waiting });
        Ok(())
    }

    /// Sends SIGKILL: no transaction ends, and no member leaves its group.
    pub(super) async fn kill(&self) -> io::Result<()> {
        match self.process.lock().await.take() {
            Some(mut process) => process.child.kill().await,
            None => Ok(()),
        }
    }

    /// Fails if the program has exited without being killed.
    pub(super) async fn check_alive(&self) -> io::Result<()> {
        let mut process = self.process.lock().await;
        match process.as_mut().map(|process| process.child.try_wait()).transpose()?.flatten() {
            Some(status) => Err(io::Error::other(format!("{} has ended, {status}", self.name))),
            None => Ok(()),
        }
    }

    /// Returns the results of a command, or the reason why it failed.
    pub(super) async fn call(&self, client: &str, command: &str) -> Result<String, String> {
        // Most polls return nothing, and would bury the rest.
        let is_poll = command == "poll";
        if !is_poll {
            self.note(client, command);
        }
        let answer = self.exchange(client, command).await;
        let answer = answer.unwrap_or_else(|| format!("failed {DEAD}"));
        if !is_poll || answer != "done" {
            self.note(client, &answer);
        }
        match answer.split_once(' ').unwrap_or((&answer, "")) {
            ("done", results) => Ok(results.to_owned()),
            (_, reason) => Err(reason.to_owned()),
        }
    }

    async fn exchange(&self, client: &str, command: &str) -> Option<String> {
        let (answered, answer) = oneshot::channel();
        {
            let mut process = self.process.lock().await;
            let process = process.as_mut()?;
            process.waiting.borrow_mut().as_mut()?.insert(client.to_owned(), answered);
            process.input.write_all(format!("{client} {command}\n").as_bytes()).await.ok()?;
        }
        answer.await.ok()
    }

    fn note(&self, client: &str, text: &str) {
        let line = format!("{:>9.3} s  {client} {text}\n", self.begun.elapsed().as_secs_f64());
        // No verdict depends on the log.
        let _ = (&self.log).write_all(line.as_bytes());
    }
}

async fn pass_answers(output: ChildStdout, waiting: Waiting) {
    let mut output = BufReader::new(output);
    let mut line = String::new();
    // A line without its end was cut short by the program's death, and would name a wrong number.
    while output.read_line(&mut line).await.is_ok() && line.ends_with('\n') {
        let (client, answer) = line.trim_end().split_once(' ').unwrap_or_default();
        if let Some(answered) = waiting.borrow_mut().as_mut().and_then(|all| all.remove(client)) {
            // The run may be over.
            let _ = answered.send(answer.to_owned());
        }
        line.clear();
    }
    waiting.take();
}
