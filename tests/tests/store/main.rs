//! Tests of segments, tables and checkpoints on the simulated disk (S5–S9): `crash` covers power
//! cuts, `pull` a lagging follower that installs a manifest, `damage` corruption, `brittle_tables`
//! a failing table engine, `removal` files removed while in use, `any_order` random mixes of
//! failures, manifests and restarts, `refusals` disks that a node must reject, `references` large
//! batches that stay in the journal, and `reclaim` the space around them. `model` and `truth`
//! compute the expected content. `backlog` covers a replica that applies faster than it writes.
//!
//! Each planted bug must be found by the same search that finds nothing without it.

#![allow(clippy::unwrap_used, clippy::panic, reason = "a test that cannot go on must fail")]

mod any_order;
mod backlog;
mod brittle_tables;
mod crash;
mod damage;
mod model;
mod pull;
mod reclaim;
mod references;
mod refusals;
mod removal;
mod truth;
