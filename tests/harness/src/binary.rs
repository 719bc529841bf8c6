//! Finds the programs of this workspace that `tests/cluster.sh` built beside the tests, so
//! that tests of real processes run what was just compiled. It never builds anything.

use std::path::{Path, PathBuf};

/// Returns the path of the named program from the same build as the running test.
///
/// # Panics
/// If the program was not built. The message says how to build it.
#[must_use]
pub fn path(name: &str) -> PathBuf {
    let this = std::env::current_exe().expect("the system knows which program runs");
    let found = this.ancestors().skip(1).take(2).find_map(|dir| program_in(dir, name));
    assert!(
        found.is_some(),
        "no program `{name}` beside {}: build all with `tests/cluster.sh --no-run`",
        this.display()
    );
    found.unwrap_or_default()
}

/// Returns the command that runs `sim` in the profile of the running program, so that cargo builds
/// only what was edited since.
#[must_use]
pub fn sim_command() -> String {
    let profile = std::env::current_exe().ok().and_then(|this| profile_of(&this));
    let option = profile.map(|name| format!(" --profile {name}")).unwrap_or_default();
    format!("cargo run{option} -p waymark-tests --bin sim --")
}

/// Returns the profile of a program, unless it is the usual one. Tests lie in `deps`.
fn profile_of(program: &Path) -> Option<String> {
    let mut folders = program.parent()?.iter().rev();
    let name = folders.find(|folder| *folder != "deps")?.to_str()?;
    ["cluster", "sim", "sim-lto"].contains(&name).then(|| name.to_owned())
}

fn program_in(dir: &Path, name: &str) -> Option<PathBuf> {
    let path = dir.join(format!("{name}{}", std::env::consts::EXE_SUFFIX));
    path.is_file().then_some(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replay_uses_the_profile_of_the_failed_run() {
        let of = |path: &str| profile_of(Path::new(path));
        assert_eq!((of("target/debug/sim"), of("target/debug/deps/simulation-01")), (None, None));
        assert_eq!(of("target/cluster/deps/simulation-01").as_deref(), Some("cluster"));
        assert_eq!(of("target/sim/sim").as_deref(), Some("sim"));
        assert_eq!(of("target/sim-lto/deps/simulation-01").as_deref(), Some("sim-lto"));
    }
}
