//! Installs the outside libraries of `tests/libraries/pins.txt`, and decides what a test does
//! without one.

use std::io::Write as _;
use std::path::PathBuf;
use std::process::Command;

const INSTALLER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/libraries/install.sh");

/// Returns the folder of a pinned library, which is installed once for each version. The caller
/// keeps its own files elsewhere.
pub(crate) fn pinned_library(name: &str) -> Option<PathBuf> {
    let why = match Command::new(INSTALLER).arg(name).output() {
        Ok(ran) if ran.status.success() => {
            return Some(String::from_utf8(ran.stdout).unwrap().trim_end().into());
        }
        Ok(ran) => String::from_utf8_lossy(&ran.stderr).trim().to_owned(),
        Err(error) => format!("{INSTALLER}: {error}"),
    };
    report_unavailable(name, &why);
    None
}

/// Reports that a test is skipped for lack of a program. With `CI=true` it fails the test, since
/// nobody reads the output of a run that passes.
pub(crate) fn report_unavailable(name: &str, why: &str) {
    let is_required = std::env::var_os("CI").is_some_and(|value| value == "true");
    assert!(!is_required, "{name} is not available, and CI=true requires it: {why}");
    let last_line = why.lines().next_back().unwrap_or_default();
    // The test harness would hide `eprintln!` of a test that passes.
    let _ = writeln!(std::io::stderr(), "skipped: {name} is not available here: {last_line}");
}
