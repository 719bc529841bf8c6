//! A node's persistent storage: the journal (every replica's log and votes), segments (committed
//! batches), tables and checkpoints, all built on the `Disk` trait. Never decides which entries are
//! committed; the consensus layer does.

#![allow(clippy::disallowed_macros, reason = "the tests enable debug assertions in this crate")]

pub mod bucket;
mod damaged_range;
pub mod digest;
pub mod disk;
pub mod journal;
pub mod pieces;
pub mod raft_record;
pub mod real_disk;
mod scrubber;
mod segment;
mod segment_writer;
pub mod shard_store;
pub mod sort;
mod store_error;
pub mod tables;
mod write_limit;

pub use segment::{backup, bundles};
