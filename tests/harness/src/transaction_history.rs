//! The history of the workers that copy inputs in transactions, and of the readers of their
//! outputs. Checks nothing.

use std::collections::BTreeMap;

/// A record of one transaction for one input.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct OutputRecord {
    /// The attempt that has written it, unique in a run.
    pub transaction: u64,
    /// A partition of the inputs, which one group reads.
    pub source: u32,
    /// The input's offset there.
    pub input: i64,
}

/// An event of the transactional workload. A transaction without `Committed` and `Aborted` has an
/// unknown outcome.
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(missing_docs, reason = "a field's name means the same in every variant")]
pub enum TransactionEvent {
    /// A worker has sent these outputs and the offsets after their inputs, and asks for the commit.
    CommitAsked { transaction: u64, outputs: Vec<OutputRecord> },
    /// The worker was told that it is committed.
    Committed { transaction: u64 },
    /// The worker was told that it is not.
    Aborted { transaction: u64 },
    /// A `read_committed` reader was given an output for the first time.
    Read { output: OutputRecord },
    /// A group's offset, asked for after the commit of a transaction was acknowledged.
    OffsetRead { after: u64, source: u32, offset: i64 },
    /// After all faults: what one reader gets, and the committed offsets.
    Settled { outputs: Vec<OutputRecord>, offsets: BTreeMap<u32, i64> },
    /// A transaction blocks readers, and nothing is going to end it in time.
    Stuck { what: String },
}
