//! The contract of the offsets table: the packed rows of groups, by replica and key. A group that
//! is not in memory is usually loaded from here. The table is never an authority (S5), and never
//! makes anything durable: the checkpoint does.

mod memory;
mod sled;

use std::fmt::Debug;

use waymark_node_base::compute::Compute;
use waymark_node_state::Row;
use waymark_proto::ids::ReplicaKey;

pub use self::memory::MemoryTables;
pub use self::sled::SledTables;

/// An error of a table engine.
#[derive(Debug, thiserror::Error)]
#[error("tables: {0}")]
pub struct TableError(pub String);

/// Rows, sorted by key.
pub type Rows = Vec<(Vec<u8>, Vec<u8>)>;

/// Storage for rows. Two engines implement this trait and share one test suite.
pub trait TableEngine: Send + Sync + Debug + 'static {
    /// Returns where the engine is called. One that may block needs a thread.
    fn compute(&self) -> Compute {
        Compute::Inline
    }
    /// Returns the size in bytes of the largest group that the engine should hold. Larger groups
    /// are only in the row files.
    fn largest_group(&self) -> u64 {
        u64::MAX
    }
    /// Makes the engine hold groups of any size. Call it before any rows are written.
    fn hold_large_groups(&self) {}
    /// Returns a number that changes when `renew` recreates the tables. The engine may also change
    /// it in `clear`, which runs before any rows are loaded.
    fn generation(&self) -> u64;
    /// Recreates the tables, empty, after an error from which the engine may not recover. Does
    /// nothing if they have already been recreated since `generation`.
    ///
    /// # Errors
    /// If the old tables cannot be removed.
    fn renew(&self, generation: u64) -> Result<(), TableError>;
    /// Removes all rows of all shards before first use: rows from before a restart are not trusted.
    ///
    /// # Errors
    /// If the engine fails.
    fn clear(&self) -> Result<(), TableError>;
    /// Removes a shard's rows.
    ///
    /// # Errors
    /// If the engine fails.
    fn clear_shard(&self, key: ReplicaKey) -> Result<(), TableError>;
    /// Applies changes to a shard's rows. After an error, some may be applied.
    ///
    /// # Errors
    /// If the engine fails.
    fn write(&self, key: ReplicaKey, rows: &[Row]) -> Result<(), TableError>;
    /// A shard's rows whose key begins with `prefix`, sorted by key.
    ///
    /// # Errors
    /// If the engine fails.
    fn scan(&self, key: ReplicaKey, prefix: &[u8]) -> Result<Rows, TableError>;
}
