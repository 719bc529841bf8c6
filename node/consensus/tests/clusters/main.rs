//! Whole nodes in one process, over the real journal, store and network. Each has a runtime of its
//! own, so that it can be killed at any moment. They run in real time, and without optimisation
//! they would miss their heartbeats on busy cores.

#![allow(clippy::unwrap_used, clippy::panic, reason = "a test that cannot go on must stop")]

mod caching;
mod cluster;
mod comparing;
#[path = "../fixtures/mod.rs"]
mod fixtures;
mod formation;
mod journal_damage;
mod recovery;
mod replacement;
mod replication;
mod upgrade;
