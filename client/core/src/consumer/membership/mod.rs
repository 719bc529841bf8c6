//! Group membership: one task per subscribed consumer joins, sends heartbeats, and acquires and
//! releases partitions, so that [`crate::Consumer`] reads the coordinator's assignment. Never
//! fetches or returns a record.
//!
//! - `member` holds the member's state and builds its messages, without I/O.
//! - `task` drives it, on commands from its `handle`. `session` and `coordinator` do the I/O,
//!   `session_clock` tracks acknowledgements, `updates` applies responses, `handoff` acquires and
//!   releases partitions, and `leave` leaves the group. `pending_work` defines background work.
//! - `listener_queue` calls the application's `listener`, with a `rebalance_context`.
//!
//! # Rules
//!
//! - A partition's records are delivered only under the fencing epoch that the coordinator
//!   assigned, and only after the listener has been notified.
//! - A revoke stops that partition immediately, and no other. The partition is released once the
//!   application has finished its records, and the release carries the final offset.
//! - An unsolicited update from the coordinator is not a response: it can change the assignment,
//!   but acknowledges no message.
//! - All partitions are lost one session timeout after the last acknowledged message was sent,
//!   regardless of the coordinator's view.

mod coordinator;
mod handle;
mod handoff;
mod leave;
mod listener;
mod listener_queue;
mod member;
mod pending_work;
mod rebalance_context;
mod session;
mod session_clock;
mod task;
mod updates;

pub(super) use handle::Handle;
pub use listener::RebalanceListener;
pub use rebalance_context::{OwnedPartition, RebalanceContext};
pub(super) use task::start;
