//! The state of one shard, as a pure function of its own log (S16): partitions, producers,
//! committed offsets, groups and, on shard 0, the catalog. The same entries give the same state,
//! the same rows and the same effects on every replica. Never reads a clock, draws a random number,
//! iterates a hash map, waits, or touches a file.
//!
//! | file | owns |
//! |---|---|
//! | `command`, `reply` | inputs and outputs |
//! | `codec` | commands as bytes of a Raft entry |
//! | `feature`, `needed_features` | kinds of entries that not every program knows |
//! | `shard` | the whole state, one line per command |
//! | `leader` | the latest leader and the leader count |
//! | `partition_table`, `partition`, `log_start`, `batch`, `producer` | offsets, stamps, segments, idempotence |
//! | `producer_status` | what a leader asks about producers |
//! | `compaction` | rewrites of segments, and how far a log is clean |
//! | `tiering` | the bundles of a partition, which lie in the bucket |
//! | `groups`, `offsets` | consumer groups: members, hand-off, committed offsets and their history |
//! | `transactions`, `transactional_writes`, `pending_offsets` | transactions, their records and their offsets |
//! | `share` | which records share groups have finished |
//! | `mirror` | imports of another cluster's batches and offsets |
//! | `moves` | partitions that leave this shard or arrive in it |
//! | `standby` | a cluster's role in its pair, and the reports of mirrors |
//! | `retention_holds` | the floors at which groups hold back retention |
//! | `deleted` | topics that are gone, so that a late command does not bring them back |
//! | `majority` | the one definition of a majority |
//! | `catalog`, `topic_config` | nodes, pools, topics and their configuration |
//! | `access` | the catalog's ACLs, users and quotas, and the history of changes |
//! | `group_slot` | group → slot |
//! | `rows` | the state as rows of the tables, and back |

pub mod access;
pub mod batch;
pub mod catalog;
pub mod codec;
pub mod command;
pub mod compaction;
mod deleted;
pub mod feature;
pub mod group_slot;
pub mod groups;
mod leader;
mod log_start;
pub mod majority;
pub mod mirror;
pub mod moves;
mod needed_features;
pub mod offsets;
pub mod partition;
mod partition_table;
mod pending_offsets;
pub mod producer;
mod producer_status;
pub mod reply;
mod retention_holds;
pub mod rows;
pub mod schemas;
mod shard;
pub mod share;
pub mod standby;
pub mod tiering;
pub mod topic_config;
mod transactional_writes;
pub mod transactions;

#[cfg(test)]
mod fuzz;
#[cfg(test)]
mod tests;

pub use batch::STAMP_LEN;
pub use catalog::Catalog;
pub use codec::DecodeError;
pub use command::{CatalogCommand, Command, PartitionRole, PartitionSettings};
pub use feature::{Feature, Features, InactiveFeature};
pub use leader::LeaderId;
pub use offsets::CommittedOffset;
pub use partition::{EpochEnd, PartitionView};
pub use producer::{PRODUCER_WINDOW, SequenceRule};
pub use producer_status::ProducerStatus;
pub use reply::{Effect, Receipt, Refusal, Reply, Row, StampedBatch};
pub use retention_holds::Hold;
pub use rows::RowError;
pub use shard::{AppliedOutcome, EntryAt, LaterEntry, NotApplied, NotLoaded, ShardState};

/// Bytes that a segment frame adds to a batch; `state` counts them to decide where a segment rolls
/// (S8).
pub const FRAME_OVERHEAD: usize = 32;
