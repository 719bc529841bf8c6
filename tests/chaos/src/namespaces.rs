//! Starts a chaos run in private namespaces, so that none of its links, mounts and processes
//! outlives it, however it ends. Reports the reason if this machine does not permit that.

use std::env;
use std::io;
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};

/// Set for the process that runs inside.
const INSIDE: &str = "WAYMARK_CHAOS_INSIDE";
/// The namespaces of a run: network, mounts, processes. Non-root users also need a user namespace.
const OWN: [&str; 3] = ["--net", "--mount", "--pid"];
const AS_USER: [&str; 2] = ["--user", "--map-root-user"];

/// The isolation of a run.
#[derive(Debug)]
pub(super) enum Namespaces {
    /// In namespaces of its own: links can be cut and slowed, file systems made.
    Own,
    /// In the host's namespaces, on loopback; carries the reason.
    Shared(String),
    /// A child process did the run inside namespaces, and exited with this status.
    Ran(ExitStatus),
}

/// Runs this program again inside namespaces, if this process is not inside yet and some can be
/// made. That process gets the variable.
///
/// # Errors
/// When the program cannot be started again.
pub(super) fn enter(variable: Option<(&str, &Path)>) -> io::Result<Namespaces> {
    if env::var_os(INSIDE).is_some() {
        return Ok(Namespaces::Own);
    }
    let way = match way_in() {
        Ok(way) => way,
        Err(reason) => return Ok(Namespaces::Shared(reason)),
    };
    // Killing this process kills all processes inside.
    let inside = Command::new("unshare")
        .args(way)
        .args(["--fork", "--kill-child", "--mount-proc", "--"])
        .arg(env::current_exe()?)
        .args(env::args_os().skip(1))
        .env(INSIDE, "1")
        .envs(variable)
        .status()?;
    Ok(Namespaces::Ran(inside))
}

/// Returns the `unshare` arguments that work on this machine, or the reason why none do.
fn way_in() -> Result<Vec<&'static str>, String> {
    let as_root = OWN.to_vec();
    let as_user = [&AS_USER[..], &OWN[..]].concat();
    let mut reason = String::new();
    for way in [as_root, as_user] {
        let tried = Command::new("unshare")
            .args(&way)
            .args(["--fork", "--mount-proc", "--", "ip", "link", "add", "probe", "type", "bridge"])
            .stdin(Stdio::null())
            .output();
        match tried {
            Ok(output) if output.status.success() => return Ok(way),
            Ok(output) => reason = String::from_utf8_lossy(&output.stderr).trim().to_owned(),
            Err(error) => reason = format!("unshare: {error}"),
        }
    }
    Err(reason)
}

/// Runs a program to its end.
///
/// # Errors
/// When the program cannot start, or fails; the error includes its standard error output.
pub(super) fn call(line: &str) -> io::Result<()> {
    let mut words = line.split_whitespace();
    let program = words.next().unwrap_or_default();
    let output = Command::new(program).args(words).stdin(Stdio::null()).output()?;
    if output.status.success() {
        return Ok(());
    }
    let said = String::from_utf8_lossy(&output.stderr);
    Err(io::Error::other(format!("{line}: {}", said.trim())))
}
