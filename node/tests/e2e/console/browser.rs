//! Runs the tests of `client/console/tests/browser`, which start their own clusters and drive the
//! pages in Chromium.

use std::path::Path;
use std::process::Command;

use crate::cluster::Program;
use crate::installation::report_unavailable;

/// Runs one file of tests.
fn run(file: &str) {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../client/console");
    let mut command = Command::new("node");
    command.args(["tests/browser/tools.js"]).current_dir(&folder);
    if !command.output().is_ok_and(|it| it.status.success()) {
        return report_unavailable(
            "a browser",
            "install Node.js and Chromium, and run `npm ci` in client/console",
        );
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
#[ignore = "needs Chromium; runs in .ci/run"]
fn topics_and_messages() {
    run("topics.test.js");
}

#[test]
#[ignore = "needs Chromium; runs in .ci/run"]
fn schemas_conditions_and_exports() {
    run("schemas.test.js");
}

#[test]
#[ignore = "needs Chromium; runs in .ci/run"]
fn consumer_groups() {
    run("groups.test.js");
}

#[test]
#[ignore = "needs Chromium; runs in .ci/run"]
fn share_groups() {
    run("queues.test.js");
}

#[test]
#[ignore = "needs Chromium; runs in .ci/run"]
fn audit() {
    run("audit.test.js");
}

#[test]
#[ignore = "needs Chromium; runs in .ci/run"]
fn transactions() {
    run("transactions.test.js");
}

#[test]
#[ignore = "needs Chromium; runs in .ci/run"]
fn mirrors() {
    run("mirrors.test.js");
}

#[test]
#[ignore = "needs Chromium; runs in .ci/run"]
fn nodes_that_leave_and_die() {
    run("nodes.test.js");
}

#[test]
#[ignore = "needs Chromium; runs in .ci/run"]
fn logins_users_and_acls() {
    run("access.test.js");
}

#[test]
#[ignore = "needs Chromium; runs in .ci/run"]
fn limits_of_tenants() {
    run("limits.test.js");
}

#[test]
#[ignore = "needs Chromium; runs in .ci/run"]
fn single_sign_on() {
    run("sign-on.test.js");
}

#[test]
#[ignore = "needs Chromium; runs in .ci/run"]
fn the_login_of_commands() {
    run("device-login.test.js");
}

#[test]
#[ignore = "needs Chromium; runs in .ci/run"]
fn screenshots() {
    run("screenshots.test.js");
}
