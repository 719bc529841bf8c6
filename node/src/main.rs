//! The one binary: nodes, a cluster for development, a demonstration, and the commands of a client.

mod commands;

// The shipped binary contains no planted bugs, not even disabled ones.
#[cfg(feature = "mutants")]
compile_error!("the binary is never built with the feature `mutants`: see tests/mutated");

use std::process::ExitCode;

fn main() -> ExitCode {
    commands::run()
}
