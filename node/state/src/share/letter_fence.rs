//! Decides for ever, in the log of their destination, whether a batch of dead letters is stored.

use super::command::LetterBatch;
use crate::producer::{Producer, RememberedBatch};
use crate::reply::Refusal;
use crate::shard::ShardState;

/// Each batch of letters begins its epoch at sequence 0, which is out of order after this one.
const FENCE_SEQUENCE: i32 = 1 << 20;

impl ShardState {
    /// The fence is the row of the batch's producer, so it expires like the memory of a stored one.
    pub(super) fn fence_letters(
        &mut self,
        batch: &LetterBatch,
        time_ms: i64,
    ) -> Result<(), Refusal> {
        let LetterBatch { destination, producer_id, producer_epoch, .. } = *batch;
        let partition = self.partitions.by_id.get_mut(&destination);
        let partition = partition.ok_or_else(|| self.partitions.moves.missing(destination))?;
        let known = partition.producers.get(&producer_id);
        if let Some(known) = known.filter(|known| known.epoch >= producer_epoch) {
            let is_stored =
                known.epoch == producer_epoch && known.last_sequence() != FENCE_SEQUENCE;
            return if is_stored { Err(Refusal::DuplicateSequence) } else { Ok(()) };
        }
        let fence = RememberedBatch {
            first_sequence: FENCE_SEQUENCE,
            last_sequence: FENCE_SEQUENCE,
            base_offset: partition.next_offset,
            append_time_ms: time_ms,
            leader_epoch: 0,
        };
        let was_active = partition.has_active_producer(producer_id);
        partition.producers.insert(producer_id, Producer::starting_with(producer_epoch, fence));
        self.partitions.active_producers += usize::from(!was_active);
        self.partitions.dirty_producers.insert((destination, producer_id));
        Ok(())
    }
}
