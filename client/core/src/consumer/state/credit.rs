//! Accumulates fetch credit for bytes that the consumer has released, until the driver grants it.
//! Never decides which bytes to release.

use super::ConsumerState;
use crate::connections::StreamId;

impl ConsumerState {
    /// Adds credit for released bytes.
    pub(in crate::consumer) fn give_back(&mut self, stream: StreamId, bytes: usize) {
        *self.returned.entry(stream).or_default() += i64::try_from(bytes).unwrap_or(i64::MAX);
    }

    pub(in crate::consumer) fn returned(&self, stream: StreamId) -> i64 {
        self.returned.get(&stream).copied().unwrap_or(0)
    }

    /// Takes the stream's accumulated credit, or returns 0 if it is below `least`.
    pub(in crate::consumer) fn take_returned(&mut self, stream: StreamId, least: i64) -> i64 {
        if self.returned(stream) < least { 0 } else { self.returned.remove(&stream).unwrap_or(0) }
    }

    pub(in crate::consumer) fn forget_stream(&mut self, stream: StreamId) {
        self.returned.remove(&stream);
    }
}
