//! One replica as the rest of the node uses it, and the tasks that run beside it.

pub mod ack_trace;
pub(crate) mod checkpointer;
mod groups;
mod leader_transfer;
pub(crate) mod leadership;
pub(crate) mod log_pins;
pub(crate) mod open_retry;
pub(crate) mod quorum_contact;
pub(crate) mod shard;
mod succession;
mod tiers;
pub(crate) mod write_rate;
