//! Which letters of one partition are done: all below a committed offset, and the ranges beyond it
//! that its metadata lists. Never calls a node.

use std::ops::Range;

use crate::record::OffsetAndMetadata;

/// So many ranges fit into the 4,096 characters of an offset's metadata.
pub(super) const MAX_RANGES: usize = 200;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct DoneLetters {
    below: i64,
    /// Ascending, with a gap before each.
    ranges: Vec<Range<i64>>,
}

/// The metadata names its offset, so that it means nothing after a reset.
fn heading(offset: i64) -> String {
    format!("redriven beyond {offset}:")
}

impl DoneLetters {
    pub(super) fn read(position: &OffsetAndMetadata) -> Self {
        let mut done = Self { below: position.offset.max(0), ranges: Vec::new() };
        let metadata = position.metadata.as_deref().unwrap_or_default();
        let listed = metadata.strip_prefix(heading(done.below).as_str()).unwrap_or_default();
        let mut end = done.below;
        for (gap, length) in listed.split(' ').filter_map(|range| range.split_once('+')) {
            let (Ok(gap), Ok(length)) = (gap.parse::<i64>(), length.parse::<i64>()) else { break };
            let start = end.saturating_add(gap);
            end = start.saturating_add(length);
            done.add(start..end);
        }
        done
    }

    /// Writes each range as the gap before it and its length, which are short numbers.
    pub(super) fn position(&self) -> OffsetAndMetadata {
        let mut words = vec![heading(self.below)];
        let mut end = self.below;
        for range in &self.ranges {
            words.push(format!("{}+{}", range.start - end, range.end - range.start));
            end = range.end;
        }
        let metadata = (!self.ranges.is_empty()).then(|| words.join(" "));
        OffsetAndMetadata { metadata, ..OffsetAndMetadata::from(self.below) }
    }

    pub(super) fn add(&mut self, mut new: Range<i64>) {
        if new.is_empty() {
            return;
        }
        let first = self.ranges.partition_point(|range| range.end < new.start);
        let end = self.ranges.partition_point(|range| range.start <= new.end);
        for touched in self.ranges.drain(first..end) {
            new = new.start.min(touched.start)..new.end.max(touched.end);
        }
        if new.start <= self.below {
            self.below = self.below.max(new.end);
        } else {
            self.ranges.insert(first, new);
        }
    }

    pub(super) fn merge(&mut self, other: Self) {
        self.add(0..other.below);
        other.ranges.into_iter().for_each(|range| self.add(range));
    }

    /// Returns the first offset from this one on that is not done.
    pub(super) fn next_open(&self, offset: i64) -> i64 {
        let around = self.ranges.iter().find(|range| range.contains(&offset));
        around.map_or(offset.max(self.below), |range| range.end)
    }

    pub(super) fn contains(&self, offset: i64) -> bool {
        self.next_open(offset) != offset
    }

    /// Returns how many letters from an offset on surely fit, whichever of them get done.
    pub(super) fn room(&self, offset: i64, max_ranges: usize) -> usize {
        max_ranges.saturating_sub(self.ranges.len()).max(usize::from(self.contains(offset - 1)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn letters_that_are_done_out_of_order_are_remembered_until_the_gaps_close() {
        let mut done = DoneLetters::default();
        for range in [7..9, 3..4, 0..1, 4..5] {
            done.add(range);
        }
        assert_eq!(Vec::from_iter((0..10).filter(|at| !done.contains(*at))), [1, 2, 5, 6, 9]);
        assert_eq!(DoneLetters::read(&done.position()), done);
        let reset = OffsetAndMetadata { offset: 0, ..done.position() };
        assert_eq!(DoneLetters::read(&reset), DoneLetters::default());
        done.add(1..7);
        assert_eq!(done.position(), OffsetAndMetadata::from(9));
    }

    #[test]
    fn a_full_list_fits_into_the_metadata_and_takes_only_letters_that_extend_a_range() {
        let mut done = DoneLetters::default();
        for start in (1..).take(MAX_RANGES).map(|number: i64| number * 1_000_000_000) {
            done.add(start..start + 500_000_000);
        }
        assert!(done.position().metadata.unwrap().len() <= 4_096);
        assert_eq!([0, 5].map(|offset| done.room(offset, MAX_RANGES)), [1, 0]);
    }
}
