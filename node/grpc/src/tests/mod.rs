//! End-to-end protocol tests: real gRPC over in-memory streams, a paused clock and fake partitions.

mod calls;
mod fetching;
mod grouping;
mod memory;
mod network;
mod producing;
mod relaying;
mod tiers;

fn code_of(status: &tonic::Status) -> Option<i32> {
    status.metadata().get("waymark-code")?.to_str().ok()?.parse().ok()
}
