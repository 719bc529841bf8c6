//! Tests of segments, tables and checkpoints on the simulated disk (S5–S9): `crash` covers power
//! cuts, `pull` a lagging follower that installs a manifest, `damage` corruption, `brittle_tables`
//! a failing table engine, `removal` files removed while in use, `references` large batches that
//! stay in the journal, and `reclaim` the space around them. `backlog` covers a replica that
//! applies faster than it writes, `many_files` hundreds of segments at once, `sort` the external
//! sort, `swap` rewritten segments, and `readers` a follower that no consumer reads.
//!
//! Each planted bug must be found by the same search that finds nothing without it.

#![allow(clippy::unwrap_used, clippy::panic, reason = "a test that cannot go on must fail")]

mod backlog;
mod backup;
mod bucket_backup;
mod cold_replay;
mod crash;
mod damage;
mod many_files;
mod moves;
mod offsets_table;
mod pull;
mod readers;
mod reclaim;
mod references;
mod removal;
mod resumption;
mod sort;
mod swap;
