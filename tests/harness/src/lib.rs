//! The harness for whole-cluster tests: a simulation that is reproducible from its seed, clients
//! that record a history, and checks of the cluster's promises. Never part of the product.
//!
//! One simulation runs in one process (see [`deterministic_libc`]); the binary `sim` is that
//! process, and tests start it by [`process::Simulation`]. A [`plan::Plan`] decides a run: its
//! [`profile`](scenarios::profile) names a scenario, or a [`swarm`] of any faults. The [`runner`]
//! drives a [`sim_hosts::SimHosts`] of nodes that a [`sim_cluster::SimCluster`] supplies, and the
//! [`oracle`] judges the [`history::History`] by the table in [`invariants`].
mod admin_workload;
pub mod batch;
pub mod binary;
pub mod calls;
pub mod checkers;
pub mod checkout;
mod compacted;
pub mod compaction_history;
pub mod context;
pub mod counters;
pub mod coverage_table;
pub mod deterministic_libc;
pub mod drawn_settings;
pub mod evidence;
mod fault_kinds;
pub mod group;
pub mod group_history;
pub mod history;
pub mod invariants;
mod links;
pub mod log_client;
pub mod meta;
mod mirrored;
pub mod mutants;
pub mod net;
pub mod node_start;
pub mod oracle;
pub mod outcome;
pub mod plain_callers;
pub mod plain_words;
pub mod plan;
pub mod process;
mod queued;
pub mod read_tokens;
pub mod readers;
pub mod rebalance_history;
pub mod regressions;
#[cfg(test)]
mod replica_fixtures;
pub mod replica_snapshot;
mod request_fields;
pub mod run_cache;
pub mod runner;
pub mod scenarios;
mod schema_users;
pub mod share_history;
pub mod shrink;
mod sim_bucket;
pub mod sim_cluster;
pub mod sim_hosts;
mod sim_run;
pub mod single_run;
pub mod swarm;
mod teams;
mod tiered;
pub mod trace_hash;
pub mod transaction_history;
mod transactional;
pub mod workload;

/// A run makes many small allocations on one thread; mimalloc cuts its time by a tenth. It stands
/// here because the profile of the tests does not optimise `sim` itself.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
