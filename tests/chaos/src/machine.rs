//! One machine of a chaos run: a real node process, its folder, and optionally a small private file
//! system. Manipulates the process and its disk from outside, and never inspects either.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tokio::time::{Instant, sleep};

use super::namespaces::call;

/// The file that fills the disk, outside the node's data directory.
const FILLER: &str = "filler";
/// The write size while filling a disk.
const CHUNK: usize = 1 << 20;
/// A slow node stands still and runs in turn, for these times.
const SLOW_NODE_STANDS: Duration = Duration::from_millis(450);
const SLOW_NODE_RUNS: Duration = Duration::from_millis(50);

/// A machine.
#[derive(Debug)]
pub(super) struct NodeHost {
    /// Holds the configuration, the log and, under `disk`, all of the node's data.
    folder: PathBuf,
    process: Option<Child>,
    frozen: bool,
}

impl NodeHost {
    /// # Errors
    /// When the folder or its private file system cannot be created.
    pub(super) fn new(folder: PathBuf, own_disk_mib: Option<u32>) -> io::Result<Self> {
        let disk = folder.join("disk");
        fs::create_dir_all(&disk)?;
        if let Some(mib) = own_disk_mib {
            call(&format!("mount -t tmpfs -o size={mib}m none {}", disk.display()))?;
        }
        Ok(Self { folder, process: None, frozen: false })
    }

    /// Returns the node's data directory.
    pub(super) fn data(&self) -> PathBuf {
        self.folder.join("disk/data")
    }

    /// Returns the path of the configuration file.
    pub(super) fn config(&self) -> PathBuf {
        self.folder.join("node.toml")
    }

    /// Returns the path of the log file.
    pub(super) fn log(&self) -> PathBuf {
        self.folder.join("node.log")
    }

    /// Starts the node unless it is running.
    ///
    /// # Errors
    /// When the program cannot be started.
    pub(super) fn start(&mut self, mut program: Command) -> io::Result<()> {
        if self.process.is_some() {
            return Ok(());
        }
        let log = OpenOptions::new().create(true).append(true).open(self.log())?;
        program.args(["node", "--until-stdin-closes", "--config"]).arg(self.config());
        let child = program.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(log).spawn()?;
        self.process = Some(child);
        Ok(())
    }

    /// Sends SIGKILL: the node flushes nothing and notifies no one.
    ///
    /// # Errors
    /// When there is no such process any more.
    pub(super) fn kill(&mut self) -> io::Result<()> {
        self.frozen = false;
        let Some(mut process) = self.process.take() else { return Ok(()) };
        process.kill()?;
        process.wait().map(drop)
    }

    /// Sends SIGSTOP: the node pauses, and its connections stay open.
    ///
    /// # Errors
    /// When there is no such process any more.
    pub(super) fn freeze(&mut self) -> io::Result<()> {
        self.frozen = true;
        self.signal(Signal::STOP)
    }

    /// Sends SIGCONT: the node resumes.
    ///
    /// # Errors
    /// When there is no such process any more.
    pub(super) fn thaw(&mut self) -> io::Result<()> {
        self.frozen = false;
        self.signal(Signal::CONT)
    }

    /// Lets the node run only in short bursts for this time, and leaves it frozen.
    ///
    /// # Errors
    /// When there is no such process any more.
    pub(super) async fn freeze_mostly(&mut self, time: Duration) -> io::Result<()> {
        let begun = Instant::now();
        while begun.elapsed() < time {
            self.thaw()?;
            sleep(SLOW_NODE_RUNS).await;
            self.freeze()?;
            sleep(SLOW_NODE_STANDS).await;
        }
        Ok(())
    }

    /// Returns the exit status if the node exited by itself.
    ///
    /// # Errors
    /// When the status cannot be queried.
    pub(super) fn ended(&mut self) -> io::Result<Option<String>> {
        let Some(process) = &mut self.process else { return Ok(None) };
        let status = process.try_wait()?;
        if status.is_some() {
            self.process = None;
        }
        Ok(status.map(|status| status.to_string()))
    }

    /// Fills the file system, leaving `free` bytes.
    ///
    /// # Errors
    /// On any I/O error other than a full disk.
    pub(super) fn fill(&self, free: u64) -> io::Result<()> {
        use io::Write as _;
        let mut filler = File::create(self.filler())?;
        let chunk = vec![0x5a; CHUNK];
        loop {
            match filler.write_all(&chunk) {
                Ok(()) => {}
                Err(error) if error.kind() == io::ErrorKind::StorageFull => {
                    let taken = filler.metadata()?.len();
                    return filler.set_len(taken.saturating_sub(free));
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Frees the space that `fill` took.
    ///
    /// # Errors
    /// When the filler file cannot be removed.
    pub(super) fn make_room(&self) -> io::Result<()> {
        fs::remove_file(self.filler())
    }

    /// Deletes all of the node's data.
    ///
    /// # Errors
    /// When the data directory cannot be removed.
    pub(super) fn lose_data(&self) -> io::Result<()> {
        fs::remove_dir_all(self.data())
    }

    /// Returns the last lines of the node's log.
    pub(super) fn last_words(&self, lines: usize) -> String {
        let log = fs::read_to_string(self.log()).unwrap_or_default();
        let all: Vec<&str> = log.lines().collect();
        all[all.len().saturating_sub(lines)..].join("\n")
    }

    fn filler(&self) -> PathBuf {
        Path::new(&self.folder).join("disk").join(FILLER)
    }

    fn signal(&self, signal: Signal) -> io::Result<()> {
        let pid = self.process.as_ref().and_then(|child| i32::try_from(child.id()).ok());
        let Some(pid) = pid.and_then(Pid::from_raw) else { return Ok(()) };
        kill_process(pid, signal).map_err(io::Error::from)
    }
}

impl Drop for NodeHost {
    fn drop(&mut self) {
        // A stopped process cannot exit by itself.
        let _ = self.kill();
    }
}
