//! The latest transaction of each producer that has written to this shard. No write follows its
//! marker: a row remembers the ended number, and once that row is dropped, `forgotten` refuses
//! every write that may be older than the marker.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use waymark_node_base::mutants;
use waymark_proto::ids::TopicPartition;

use super::command::{ProducerIdAndEpoch, TransactionRefusal, TransactionalWrite};

/// What an open transaction has written to this shard.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OpenWrites {
    /// The transactional id.
    pub id: Arc<str>,
    /// The producer.
    pub producer: ProducerIdAndEpoch,
    /// The transaction.
    pub number: u64,
    /// The partitions, each with the offset of its first record there.
    pub partitions: BTreeMap<TopicPartition, i64>,
    /// The groups in which it has, or has had, pending offsets.
    pub groups: BTreeSet<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct EndedTransaction {
    pub(crate) number: u64,
    pub(crate) marker_index: u64,
}

/// A producer is in one of `open` and `ended` at most.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Participant {
    pub(crate) open: BTreeMap<i64, OpenWrites>,
    pub(crate) ended: BTreeMap<i64, EndedTransaction>,
    /// The producers of `ended` by the index of their marker; derived.
    by_index: BTreeMap<u64, i64>,
    /// The highest index of a marker whose row was dropped.
    pub(crate) forgotten: u64,
    pub(crate) dirty: BTreeSet<i64>,
    pub(crate) is_forgotten_dirty: bool,
}

impl Participant {
    /// Checks that the write's marker is still to come.
    pub(crate) fn check(&self, write: &TransactionalWrite) -> Result<(), TransactionRefusal> {
        let producer = write.producer.id;
        let refusal = match (self.open.get(&producer), self.ended.get(&producer)) {
            (Some(open), _) if open.number == write.number => return Ok(()),
            // Only after a loss of entries, until the leader finds that nobody will end it.
            (Some(open), _) if open.number < write.number => TransactionRefusal::StillEnding,
            (Some(_), _) => TransactionRefusal::Fenced,
            (_, Some(ended))
                if ended.number >= write.number && !mutants::planted!("write-after-marker") =>
            {
                TransactionRefusal::Fenced
            }
            _ if write.as_of < self.forgotten && !mutants::planted!("forgotten-ignored") => {
                TransactionRefusal::TooLate
            }
            _ => return Ok(()),
        };
        Err(refusal)
    }

    /// Returns the row of a write that has passed [`Self::check`], to note what it has written.
    pub(crate) fn writes_of(&mut self, write: &TransactionalWrite) -> &mut OpenWrites {
        let TransactionalWrite { producer, number, .. } = *write;
        self.remove_ended(producer.id);
        self.dirty.insert(producer.id);
        self.open.entry(producer.id).or_insert_with(|| {
            let (partitions, groups) = Default::default();
            OpenWrites { id: Arc::clone(&write.id), producer, number, partitions, groups }
        })
    }

    /// Ends a number, also if nothing was written under it. Returns the open transaction that this
    /// ends: one with a lower number has lost its own marker. A repeat changes nothing.
    pub(crate) fn end(
        &mut self,
        producer: i64,
        ended: EndedTransaction,
        most_ended: u32,
    ) -> Option<OpenWrites> {
        if self.open.get(&producer).is_some_and(|open| open.number > ended.number)
            || self.ended.get(&producer).is_some_and(|known| known.number >= ended.number)
        {
            return None;
        }
        self.insert_ended(producer, ended);
        self.dirty.insert(producer);
        while self.ended.len() > most_ended as usize
            && let Some((index, oldest)) = self.by_index.pop_first()
        {
            self.ended.remove(&oldest);
            self.dirty.insert(oldest);
            (self.forgotten, self.is_forgotten_dirty) = (self.forgotten.max(index), true);
        }
        self.open.remove(&producer)
    }

    pub(crate) fn insert_ended(&mut self, producer: i64, ended: EndedTransaction) {
        self.remove_ended(producer);
        self.by_index.insert(ended.marker_index, producer);
        self.ended.insert(producer, ended);
    }

    fn remove_ended(&mut self, producer: i64) {
        if let Some(ended) = self.ended.remove(&producer) {
            self.by_index.remove(&ended.marker_index);
        }
    }
}
