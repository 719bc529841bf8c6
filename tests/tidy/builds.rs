//! Checks what Cargo builds for the documented commands: that the tests reuse earlier builds, that
//! they cover every crate of the product, and that a release has no feature meant for tests.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

use crate::dependencies::run;
use crate::source::{Finding, root};

const HACK_MANIFEST: &str = "tests/workspace-hack/Cargo.toml";
/// The packages whose names do not begin with `waymark-node`, and which are often built alone.
const BUILT_ALONE: [&str; 7] = [
    "waymark-chaos",
    "waymark-fuzzing",
    "waymark-harness",
    "waymark-sim-disk",
    "waymark-smoke",
    "waymark-tests",
    "waymark-tidy",
];
/// Features and packages that exist for tests.
const TEST_HOOKS: [&str; 5] = ["test-util", "turmoil", "proptest", "bolero", "workspace-hack"];

/// Returns a line with the name, the version and the features of each package that is built.
fn packages(edges: &str, selection: &[&str]) -> BTreeSet<String> {
    let mut tree = Command::new(env!("CARGO"));
    tree.args(["tree", "--locked", "--offline", "--prefix=none", "--format={p} [{f}]"]);
    let tree = run(tree.args(["--edges", edges]).args(selection).current_dir(root()));
    let lines = tree.lines().filter(|line| !line.is_empty());
    lines.map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
}

fn packages_of_tests(selection: &[&str]) -> BTreeSet<String> {
    packages("normal,dev,no-proc-macro", selection)
}

fn finding(path: &str, cure: String) -> Finding {
    Finding { path: path.to_owned(), line: 0, cure }
}

/// Checks that `cargo test` and `cargo test -p LAYER` give each dependency the features of
/// `--workspace`.
pub(crate) fn check_features_of_tests() -> Vec<Finding> {
    let all = packages_of_tests(&["--workspace"]);
    let names = all.iter().filter_map(|line| line.split(' ').next());
    let layers =
        names.filter(|name| name.starts_with("waymark-node") || BUILT_ALONE.contains(name));
    let mut findings = Vec::new();
    for selection in layers.map(|layer| vec!["-p", layer]).chain([Vec::new()]) {
        let command = format!("cargo test {}", selection.join(" "));
        findings.extend(packages_of_tests(&selection).difference(&all).map(|package| {
            let cure =
                format!("`{command}` builds {package} again: ask for its other features here");
            finding(HACK_MANIFEST, cure)
        }));
    }
    findings
}

/// Checks that `cargo test` reuses each package that the alias `cargo demo` has compiled.
pub(crate) fn check_features_of_demo() -> Vec<Finding> {
    let config = fs::read_to_string(root().join(".cargo/config.toml")).expect("Cargo's settings");
    let alias = config.lines().find_map(|line| line.strip_prefix("demo = \"run "));
    let options = alias.expect("the alias `demo`").split(' ').take_while(|word| *word != "--");
    let demo = packages("normal,no-proc-macro", &options.collect::<Vec<_>>());
    let tests = packages_of_tests(&[]);
    let cure = |package| {
        format!("`cargo test` builds {package} again after `cargo demo`: give both its features")
    };
    demo.difference(&tests).map(|package| finding("node/Cargo.toml", cure(package))).collect()
}

/// Checks that neither `cargo build --release` nor `cargo install` includes a test hook.
pub(crate) fn check_release() -> Vec<Finding> {
    let mut built = packages("normal", &[]);
    built.extend(packages("normal", &["-p", "waymark-node"]));
    let has_hook = |package: &&String| {
        // The path of a local package stands between its version and its features.
        let name = package.split(' ').next().unwrap_or_default();
        let features = package.rsplit('[').next().unwrap_or_default();
        TEST_HOOKS.iter().any(|hook| name.contains(hook) || features.contains(hook))
    };
    let cure = |package| format!("a release build contains {package}: only tests may ask for it");
    built.iter().filter(has_hook).map(|package| finding("Cargo.toml", cure(package))).collect()
}

/// Checks that every package that goes into the binary is a default member.
pub(crate) fn check_default_members() -> Vec<Finding> {
    let name = |package: &String| package.split(' ').next().unwrap_or_default().to_owned();
    let tested: BTreeSet<String> = packages("normal", &["--depth=0"]).iter().map(name).collect();
    let shipped = packages("normal", &["-p", "waymark-node"]);
    let untested = shipped
        .iter()
        .map(name)
        .filter(|name| name.starts_with("waymark-") && !tested.contains(name));
    let cure = |name| format!("`cargo test` leaves out {name}: add it to `default-members`");
    untested.map(|name| finding("Cargo.toml", cure(name))).collect()
}
