//! Holds what Kafka's clients did and were told. Each record has a value of its own, and later
//! records have greater ones. Never judges.

use std::collections::BTreeMap;
use std::fmt;
use std::rc::Rc;

use super::shares::history::ShareGroupHistory;
use super::workloads::INPUTS;

/// A partition, by its topic's name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct NamedPartition {
    pub(super) topic: &'static str,
    pub(super) index: u32,
}

/// What a producer was told of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SendOutcome {
    /// The send failed or had no answer, so the record may be stored or not.
    Unknown,
    /// The record is stored. A library that infers this from a later batch may know no offset.
    Acknowledged(Option<u64>),
}

/// What a producer knows of a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CommitState {
    /// It never asked for a commit, so the transaction must abort.
    NotRequested,
    /// Its commit failed or had no answer. Not even a successful abort proves the outcome.
    Requested,
    Acknowledged,
}

/// The input of which a record is the copy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct CopySource {
    pub(super) group: Rc<str>,
    pub(super) value: u64,
}

/// A record that was given to a producer.
#[derive(Debug, Clone)]
pub(super) struct SentRecord {
    pub(super) producer: Rc<str>,
    pub(super) partition: NamedPartition,
    /// An index into [`KafkaHistory::transactions`].
    pub(super) transaction: Option<usize>,
    pub(super) source: Option<CopySource>,
    pub(super) outcome: SendOutcome,
}

/// A record that a consumer returned.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct PolledRecord {
    pub(super) partition: NamedPartition,
    pub(super) offset: u64,
    pub(super) value: u64,
}

/// The history of a run.
#[derive(Debug, Default)]
pub(super) struct KafkaHistory {
    /// A record's value is its index here.
    pub(super) sent: Vec<SentRecord>,
    pub(super) transactions: Vec<CommitState>,
    /// What each consumer without a group got, in order.
    pub(super) readers: BTreeMap<Rc<str>, Vec<PolledRecord>>,
    /// What the members of each group got.
    pub(super) groups: BTreeMap<Rc<str>, Vec<PolledRecord>>,
    pub(super) share_groups: BTreeMap<Rc<str>, ShareGroupHistory>,
    /// What a consumer got that read everything after all producers had ended.
    pub(super) last_read: Vec<PolledRecord>,
}

impl KafkaHistory {
    /// Returns the value that the next record gets.
    pub(super) fn next_value(&self) -> u64 {
        self.sent.len() as u64
    }

    pub(super) fn record(&self, value: u64) -> Option<&SentRecord> {
        self.sent.get(usize::try_from(value).ok()?)
    }

    /// Returns the offset at which the last read has ended in each partition of the inputs.
    pub(super) fn last_input_offsets(&self) -> BTreeMap<u32, u64> {
        let mut offsets = BTreeMap::new();
        for input in self.last_read.iter().filter(|record| record.partition.topic == INPUTS) {
            offsets.insert(input.partition.index, input.offset);
        }
        offsets
    }

    /// Returns the state of a record's transaction, if it has one.
    pub(super) fn commit_state(&self, record: &SentRecord) -> Option<CommitState> {
        record.transaction.map(|index| self.transactions[index])
    }
}

impl fmt::Display for NamedPartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.topic, self.index)
    }
}

impl fmt::Display for PolledRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}:{}", self.value, self.partition, self.offset)
    }
}
