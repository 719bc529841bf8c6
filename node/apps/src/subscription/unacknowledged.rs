//! The unacknowledged records of one partition. They are delivered in order, and most callers
//! acknowledge them in order too, which a queue serves without a search.

use std::collections::VecDeque;

use tokio::time::Instant;

/// Offsets in rising order, each with the time of its delivery.
#[derive(Debug, Default)]
pub(super) struct Unacknowledged(VecDeque<(i64, Instant)>);

impl Unacknowledged {
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn first(&self) -> Option<(i64, Instant)> {
        self.0.front().copied()
    }

    /// Returns whether the offset is new.
    pub(super) fn insert(&mut self, offset: i64, delivered_at: Instant) -> bool {
        let is_last = self.0.back().is_none_or(|(last, _)| *last < offset);
        let place = if is_last { Err(self.0.len()) } else { self.search(offset) };
        place.inspect_err(|index| self.0.insert(*index, (offset, delivered_at))).is_err()
    }

    /// Returns whether it had the offset.
    pub(super) fn remove(&mut self, offset: i64) -> bool {
        let is_first = self.0.front().is_some_and(|(first, _)| *first == offset);
        let place = if is_first { Ok(0) } else { self.search(offset) };
        let removed = place.ok().and_then(|index| self.0.remove(index));
        if self.0.is_empty() {
            // Each of 1,000 partitions could otherwise keep the memory of a whole window.
            self.0 = VecDeque::new();
        }
        removed.is_some()
    }

    fn search(&self, offset: i64) -> Result<usize, usize> {
        self.0.binary_search_by_key(&offset, |(own, _)| *own)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_offset_stays_until_it_is_acknowledged_in_any_order() {
        let (mut open, now) = (Unacknowledged::default(), Instant::now());
        let inserted = [5, 7, 9, 6, 7].map(|offset| open.insert(offset, now));
        assert_eq!(inserted, [true, true, true, true, false]);
        assert_eq!([9, 6, 6, 8].map(|offset| open.remove(offset)), [true, true, false, false]);
        assert_eq!(open.first(), Some((5, now)));
        assert!(open.remove(5));
        assert_eq!((open.first(), open.len()), (Some((7, now)), 1));
    }
}
