//! Implements openraft's traits for one replica's log, state machine and snapshots, and maps
//! openraft's types to ours.

pub mod apply_shutdown;
pub(crate) mod directory;
pub(crate) mod feature_gate;
pub(crate) mod group_cache;
pub mod log;
pub mod membership;
pub(crate) mod observer;
pub(crate) mod proposal;
pub(crate) mod replica_state;
pub mod snapshot;
mod state_digest;
pub mod state_machine;
pub mod types;
