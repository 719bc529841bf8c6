//! One transaction, as its coordinator knows it.

use super::command::{AtomicWrite, Decision, ProducerIdAndEpoch, Scope};

/// How far a transaction is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TransactionPhase {
    /// Its producer may write.
    Open,
    /// It is decided, and some shard may lack its marker.
    Ending(Decision),
    /// All its markers are applied.
    Complete(Decision),
}

impl TransactionPhase {
    /// Returns the decision, if there is one.
    #[must_use]
    pub fn outcome(self) -> Option<Decision> {
        match self {
            Self::Open => None,
            Self::Ending(outcome) | Self::Complete(outcome) => Some(outcome),
        }
    }
}

/// One transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Transaction {
    /// Counts the transactions of its id, from 1.
    pub number: u64,
    /// The identity under which it is written.
    pub producer: ProducerIdAndEpoch,
    /// Whether that identity has had no earlier transaction.
    pub is_first_of_epoch: bool,
    /// How far it is.
    pub phase: TransactionPhase,
    /// Empty once it is complete.
    pub scope: Scope,
    /// When it opened, Unix ms; for people only.
    pub began_ms: i64,
    /// It has been open for at least so long.
    pub age_ms: i64,
    /// Set if its coordinator runs it.
    pub atomic: Option<AtomicWrite>,
}
