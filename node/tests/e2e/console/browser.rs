//! Runs the tests of `client/console/tests/browser`, which start their own clusters and drive the
//! pages in Chromium.

use std::path::Path;
use std::process::Command;

use crate::cluster::Program;

/// Runs one file of tests. `WAYMARK_BROWSER=required` makes a missing tool a failure.
fn run(file: &str) {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../client/console");
    let mut command = Command::new("node");
    command.args(["tests/browser/tools.js"]).current_dir(&folder);
    if !command.output().is_ok_and(|it| it.status.success()) {
        let why = "the console's pages need Node.js, Chromium, and `npm ci` in client/console";
        assert!(std::env::var_os("WAYMARK_BROWSER").is_none_or(|it| it != "required"), "{why}");
        return skipped!("{file}: {why}");
    }
    let _turn = crate::resources::Turn::wait();
    let mut command = Command::new("node");
    command.args(["--test", "--test-reporter=spec", &format!("tests/browser/{file}")]);
    let ran = command.current_dir(folder).env("WAYMARK", Program::Current.path()).output().unwrap();
    assert!(
        ran.status.success(),
        "{}",
        String::from_utf8_lossy(&[ran.stdout, ran.stderr].concat())
    );
}

#[test]
fn topics_and_messages() {
    run("topics.test.js");
}

#[test]
fn schemas_conditions_and_exports() {
    run("schemas.test.js");
}

#[test]
fn consumer_groups() {
    run("groups.test.js");
}

#[test]
fn share_groups() {
    run("queues.test.js");
}

#[test]
fn audit() {
    run("audit.test.js");
}

#[test]
fn transactions() {
    run("transactions.test.js");
}

#[test]
fn mirrors() {
    run("mirrors.test.js");
}

#[test]
fn nodes_that_leave_and_die() {
    run("nodes.test.js");
}

#[test]
fn logins_users_and_acls() {
    run("access.test.js");
}

#[test]
fn limits_of_tenants() {
    run("limits.test.js");
}

#[test]
fn single_sign_on() {
    run("sign-on.test.js");
}

#[test]
fn the_login_of_commands() {
    run("device-login.test.js");
}

#[test]
fn screenshots() {
    run("screenshots.test.js");
}
