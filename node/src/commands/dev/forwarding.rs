//! Passes each signal to the user's command once.
//!
//! The command stays in our process group, so that it can read the terminal. A signal to that
//! group, such as Ctrl-C, reaches it without us, and many test runners skip their cleanup after a
//! second one. A signal does not say to whom it was sent. So an idle process in the group, the
//! witness, tells by dying of it.

use std::convert::Infallible;
use std::os::unix::process::ExitStatusExt as _;
use std::process::Stdio;
use std::{io, mem};

use rustix::process::{Signal, getpgid, getpgrp};
use tokio::process::{Child, Command};
use waymark_client::cli::{Exit, Signals};

use crate::commands::process;

#[derive(Debug)]
pub(super) struct SignalForwarder {
    signals: Signals,
    /// The process id of the user's command.
    command: u32,
    /// Without a witness, every signal is forwarded.
    witness: Option<Child>,
    /// The signal that has ended a witness, until we have handled it too: another may come first.
    witnessed: Option<i32>,
}

impl SignalForwarder {
    /// Call this after the command has started, so that the witness sees no signal that it missed.
    pub(super) fn new(signals: Signals, command: u32) -> Self {
        Self { signals, command, witness: start_witness(), witnessed: None }
    }

    /// Forwards signals until the future is dropped.
    pub(super) async fn run(&mut self) -> Infallible {
        loop {
            let signal = match self.signals.first().await {
                Exit::Interrupted => Signal::INT,
                Exit::HungUp => Signal::HUP,
                _ => Signal::TERM,
            };
            let went_to_group = self.went_to_group(signal).await;
            // An interactive shell, for one, moves to a group of its own.
            let is_in_group = getpgid(process::pid(self.command)) == Ok(getpgrp());
            if !(went_to_group && is_in_group) {
                process::send_signal(self.command, signal);
            }
        }
    }

    async fn went_to_group(&mut self, signal: Signal) -> bool {
        if let Some(mut witness) = mem::replace(&mut self.witness, start_witness()) {
            // A signal that the witness has got ends it before it can see the end of its input.
            drop(witness.stdin.take());
            let cause = witness.wait().await.ok().and_then(|status| status.signal());
            self.witnessed = cause.or(self.witnessed);
        }
        self.witnessed.take_if(|witnessed| *witnessed == signal.as_raw()).is_some()
    }

    pub(super) async fn stop(self) {
        if let Some(mut witness) = self.witness {
            // It may be dead already.
            let _ = witness.kill().await;
        }
    }
}

fn start_witness() -> Option<Child> {
    let mut command = Command::new(process::own_program().ok()?);
    command.args(["dev", "--witness-signals"]).kill_on_drop(true);
    command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().ok()
}

/// Runs as the witness: handles no signal, and ends with its input.
pub(super) fn witness() {
    // An error ends the wait just as well.
    let _ = io::copy(&mut io::stdin(), &mut io::sink());
}
