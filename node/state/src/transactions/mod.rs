//! Transactions: two-phase commit between shards, in which every transaction has a number. A shard
//! accepts a write only under a number that the coordinator has registered for it, and never after
//! that number's marker. So no transaction can hang (S31).
//!
//! | file | owns |
//! |---|---|
//! | `command` | the entries, and the values in them |
//! | `transaction` | one transaction and its phase |
//! | `coordinator` | the transactional ids of this shard: epochs and decisions |
//! | `participant` | the latest transaction of each producer that has written to this shard |
//! | `partition_index` | a partition's open and aborted transactions |
//! | `lost_page` | finding aborted transactions again, for a restore that lacks their list |
//! | `marker_counts` | how many markers lie between two offsets |
//! | `marker` | the bytes of a control batch |

mod command;
mod coordinator;
mod lost_page;
pub mod marker;
pub(crate) mod marker_counts;
pub(crate) mod participant;
pub(crate) mod partition_index;
mod transaction;

pub use self::command::{
    AtomicWrite, CoordinatorEntry, CoordinatorStep, Decision, Marker, MarkerLimits,
    ProducerIdAndEpoch, Scope, ScopeAddition, TransactionEntry, TransactionRefusal,
    TransactionReply, TransactionalWrite,
};
pub(crate) use self::coordinator::Coordinator;
pub use self::coordinator::{LAST_EPOCH, TransactionalId};
pub use self::lost_page::LostPage;
pub use self::participant::OpenWrites;
pub use self::partition_index::{AbortedPage, AbortedTransaction, PartitionTransactions};
pub use self::transaction::{Transaction, TransactionPhase};
