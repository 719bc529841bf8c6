//! The one binary: nodes, a cluster for development, a demonstration, and the commands of a client.

mod commands;

use std::process::ExitCode;

/// A node makes many small allocations. With glibc's allocator, they took a quarter of the CPU time
/// of offset commits.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    waymark_node_base::compute::set_collector(|| mimalloc::collect(false));
    commands::run()
}
