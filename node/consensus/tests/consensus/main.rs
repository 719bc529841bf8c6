//! The log and the state machine over the real journal and the real store. This includes openraft's
//! own suite.

#![allow(clippy::unwrap_used, clippy::panic, reason = "a test that cannot go on must stop")]
#![allow(
    clippy::await_holding_lock,
    reason = "the guard keeps planted bugs out for the whole test"
)]

mod any_order;
mod blind_disk;
#[path = "../fixtures/mod.rs"]
mod fixtures;
mod machine;
