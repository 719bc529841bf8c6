//! SIGINT, SIGTERM and SIGHUP: the first starts a graceful shutdown, and a later one ends the
//! command immediately. Stopping a service or closing a terminal acts like Ctrl-C.

use std::io;
use std::time::Duration;

use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::time::Instant;

use super::exit::Exit;

/// Signals within this time of the first are duplicates: `timeout` and terminals signal both a
/// process and its group.
const ONE_WISH: Duration = Duration::from_millis(500);

/// The signals that ask a process to end.
#[derive(Debug)]
pub struct Signals {
    interrupt: Option<Signal>,
    terminate: Option<Signal>,
    hang_up: Option<Signal>,
}

impl Signals {
    /// Installs the handlers. Signals that were ignored at startup, as under `nohup`, stay ignored.
    pub(super) fn listen() -> io::Result<Self> {
        let ignored = ignored();
        let listen = |kind: SignalKind| {
            let is_ignored = ignored & (1 << (kind.as_raw_value() - 1)) != 0;
            if is_ignored { Ok(None) } else { signal(kind).map(Some) }
        };
        Ok(Self {
            interrupt: listen(SignalKind::interrupt())?,
            terminate: listen(SignalKind::terminate())?,
            hang_up: listen(SignalKind::hangup())?,
        })
    }

    /// Listens to SIGINT and SIGTERM, and to SIGHUP unless that was ignored at the start. A shell
    /// starts background jobs with SIGINT ignored, and scripts stop their nodes with it.
    ///
    /// # Errors
    /// When a signal handler cannot be installed.
    pub fn listen_as_server() -> io::Result<Self> {
        Ok(Self {
            interrupt: Some(signal(SignalKind::interrupt())?),
            terminate: Some(signal(SignalKind::terminate())?),
            ..Self::listen()?
        })
    }

    /// Waits for a signal, and returns its exit code.
    pub async fn first(&mut self) -> Exit {
        tokio::select! {
            () = received(&mut self.interrupt) => Exit::Interrupted,
            () = received(&mut self.terminate) => Exit::Terminated,
            () = received(&mut self.hang_up) => Exit::HungUp,
        }
    }

    /// Returns the exit code of a later signal. Call it right after [`Self::first`].
    pub async fn another(&mut self) -> Exit {
        let first = Instant::now();
        loop {
            let exit = self.first().await;
            if first.elapsed() >= ONE_WISH {
                return exit;
            }
        }
    }
}

async fn received(signal: &mut Option<Signal>) {
    match signal {
        Some(signal) => {
            signal.recv().await;
        }
        None => std::future::pending().await,
    }
}

/// Returns the bit mask of ignored signals, or 0 if the system does not report it.
fn ignored() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok()).unwrap_or(0)
}
