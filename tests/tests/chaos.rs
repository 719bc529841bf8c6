//! Runs two minutes of the chaos run with Kafka's own clients and the Python package. It is a test
//! program of its own, so no other test competes for the processors.

use std::env;
use std::io::{Write as _, stderr};
use std::process::Command;

use waymark_harness::binary;

const INSTALLER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/libraries/install.sh");
/// A whole replacement takes over a minute. The checks of the others expect a node to notice
/// something in time, which a busy machine may not. Every other fault joins by itself.
const LEFT_OUT: &str = "replace,full-majority,rot,rot-two";

#[test]
#[ignore = "installs Kafka's clients; runs in .ci/run"]
fn kafkas_clients_lose_and_repeat_nothing_in_two_minutes_of_faults() {
    let libraries = ["confluent-kafka", "kafka-clients", "franz-go", "grpcio"];
    let installed = Command::new(INSTALLER).args(libraries).output().unwrap();
    if !installed.status.success() {
        let why = String::from_utf8_lossy(&installed.stderr);
        assert!(env::var("CI").as_deref() != Ok("true"), "CI=true requires the libraries: {why}");
        writeln!(stderr(), "skipped: Kafka's clients cannot be installed here: {why}").unwrap();
        return;
    }
    let node = env::var_os("WAYMARK_TESTED_PROGRAM");
    let mut chaos = Command::new(env!("CARGO_BIN_EXE_chaos"));
    chaos.args([
        "--minutes",
        "2",
        "--kafka-clients",
        "--python",
        "--except",
        LEFT_OUT,
        "--waymark",
    ]);
    chaos.arg(node.unwrap_or_else(|| binary::path("waymark").into()));
    let status = chaos.status().unwrap();
    assert!(status.success(), "the run has ended with {status}; its output above says why");
}
