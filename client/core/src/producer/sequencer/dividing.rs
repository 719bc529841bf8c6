//! Splits a batch that exceeds a node's size limit, without a gap in its sequence.

use super::{CompletedBatch, PartitionSequencer, Sent};
use crate::error::Error;
use crate::producer::encode;
use crate::producer::queue::BatchPromise;

impl PartitionSequencer {
    /// Retries the records in smaller batches with the same sequences, provided that they are
    /// certainly not in the log.
    pub(super) fn too_large(&mut self, at: usize, error: Error) -> Vec<CompletedBatch> {
        let limit = error.server_error().and_then(|refusal| refusal.limit);
        let limit = limit.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(usize::MAX);
        if self.inflight[at].unknown || !self.halve(at, limit) {
            return self.dropped(at, error);
        }
        self.resend = true;
        Vec::new()
    }

    /// Splits an oversized batch before its first send. Returns `false` if it has only one record.
    pub(crate) fn divide(&mut self, serial: u32, limit: usize) -> bool {
        let at = self.inflight.iter().position(|sent| sent.serial == serial);
        let divided = at.is_some_and(|at| self.halve(at, limit));
        self.resend |= divided;
        divided
    }

    /// Halves a batch, and recursively any half that still exceeds the limit.
    fn halve(&mut self, at: usize, limit: usize) -> bool {
        let Some(sent) = self.inflight.get(at).filter(|sent| sent.records >= 2) else {
            return false;
        };
        let parts = encode::halves(&sent.bytes, self.identity, sent.first_sequence);
        let Ok(parts) = parts else { return false };
        let Some(whole) = self.inflight.remove(at) else { return false };
        let (early, all) = (parts[0].2.unsigned_abs(), whole.records.unsigned_abs());
        let tickets: [BatchPromise; 2] = whole.ticket.split(early, all).into();
        for (nth, ((bytes, first_sequence, records), ticket)) in
            parts.into_iter().zip(tickets).enumerate()
        {
            let (serial, order) = (self.new_serial(), whole.order);
            let (on_wire, unknown) = (false, false);
            let part =
                Sent { serial, order, first_sequence, records, bytes, ticket, on_wire, unknown };
            self.inflight.insert(at + nth, part);
        }
        // Split the second half first, because splitting the first half would shift its index.
        for at in [at + 1, at] {
            if self.inflight[at].bytes.len() > limit {
                self.halve(at, limit);
            }
        }
        true
    }
}
