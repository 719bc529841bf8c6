//! Hands records to the application: partitions take turns, a fetched chunk is never interleaved,
//! and a failure follows the records that precede it.

use super::ConsumerState;
use crate::consumer::decode::Decoder;
use crate::error::Result;
use crate::record::ConsumerRecord;

impl ConsumerState {
    /// Hands out up to `most` records, or returns the next failure if no record is available.
    pub(in crate::consumer) fn hand_out(
        &mut self,
        most: usize,
        into: &mut Vec<ConsumerRecord>,
    ) -> Result<()> {
        while into.len() < most {
            let Some(index) = self.next_slot() else { break };
            self.current = index;
            if let Err(error) = self.hand_out_of(index, most, into) {
                self.slots[index].stopped = true;
                self.discard(index);
                self.failures.push_back(error);
            }
        }
        if !into.is_empty() {
            return Ok(());
        }
        self.failures.pop_front().or_else(|| self.ended.clone()).map_or(Ok(()), Err)
    }

    /// Returns the slot to read from: the first that has data, starting at the current one.
    fn next_slot(&self) -> Option<usize> {
        let count = self.slots.len();
        (0..count).map(|step| (self.current + step) % count).find(|i| self.slots[*i].has_data())
    }

    fn hand_out_of(
        &mut self,
        index: usize,
        most: usize,
        into: &mut Vec<ConsumerRecord>,
    ) -> Result<()> {
        let check = self.check_crcs;
        let slot = &mut self.slots[index];
        if slot.open.is_none()
            && let Some(chunk) = slot.chunks.pop_front()
        {
            let decoder = Decoder::new(slot.at.clone(), chunk.batches.clone(), check);
            slot.open = Some((decoder, chunk));
        }
        let Some((decoder, chunk)) = &mut slot.open else { return Ok(()) };
        let (before, already) = (slot.position, into.len());
        let mut outcome = Ok(());
        while into.len() < most {
            let next = match decoder.next_from(slot.position) {
                Ok(next) => next,
                Err(error) => {
                    // The records before the corrupt batch still count as handed out.
                    outcome = Err(error);
                    break;
                }
            };
            let Some(mut record) = next else {
                slot.position = slot.position.max(chunk.next_offset);
                let (stream, bytes) = (chunk.stream, chunk.credit);
                slot.open = None;
                self.piece_ended = true;
                self.current = index + 1;
                self.give_back(stream, bytes);
                break;
            };
            slot.position = record.offset + 1;
            slot.epoch = record.leader_epoch.or(slot.epoch);
            record.fencing_epoch = slot.fencing_epoch;
            slot.hand_epoch = slot.fencing_epoch;
            into.push(record);
        }
        self.in_hand += u64::try_from(into.len() - already).unwrap_or(u64::MAX);
        if self.slots[index].position != before && !self.handed.contains(&index) {
            self.handed.push(index);
        }
        outcome
    }
}
