//! Counts the markers below an offset, from a bounded number of samples. The newest quarter of the
//! samples are consecutive markers, so a reader that keeps up gets an exact count.

/// A marker, with the number of markers before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct MarkerSample {
    pub(crate) offset: i64,
    pub(crate) before: i64,
}

/// In ascending order. The first and the last marker of the partition are always among them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct MarkerCounts(pub(crate) Vec<MarkerSample>);

impl MarkerCounts {
    pub(super) fn push(&mut self, offset: i64, most: usize) {
        let before = self.0.last().map_or(0, |last| last.before.saturating_add(1));
        self.0.push(MarkerSample { offset, before });
        // Drops the sample that leaves the smallest gap for its distance from the end.
        let gap = |at: &usize| {
            let (earlier, later) = (self.0[at - 1].before, self.0[at + 1].before);
            (i128::from(later) - i128::from(earlier)) * (1 << 20)
                / (i128::from(before) - i128::from(earlier)).max(1)
        };
        let thinned = 1..self.0.len().saturating_sub((most / 4).max(1));
        if let Some(at) = thinned.filter(|_| self.0.len() > most).min_by_key(gap) {
            self.0.remove(at);
        }
    }

    /// Returns the number of markers below an offset; between samples, as if evenly spread.
    pub(super) fn below(&self, offset: i64) -> i64 {
        let next = self.0.partition_point(|sample| sample.offset < offset);
        let Some(earlier) = next.checked_sub(1).map(|at| self.0[at]) else { return 0 };
        let between = self.0.get(next).map_or(0, |later| {
            let unsampled = i128::from(later.before) - i128::from(earlier.before) - 1;
            unsampled * i128::from(offset - earlier.offset)
                / i128::from(later.offset - earlier.offset)
        });
        earlier.before.saturating_add(1).saturating_add(i64::try_from(between).unwrap_or(0))
    }

    pub(super) fn skip_from(&self, offset: i64) -> i64 {
        let later = &self.0[self.0.partition_point(|sample| sample.offset < offset)..];
        later.iter().fold(offset, |next, sample| next + i64::from(sample.offset == next))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_markers_count_exactly_and_older_ones_closely() {
        let (mut counts, mut all, mut offset) = (MarkerCounts::default(), Vec::new(), 0);
        for number in 0..100_000 {
            offset += 2 + number % 7 + number / 20_000;
            counts.push(offset, 64);
            all.push(offset);
        }
        assert_eq!(counts.0.len(), 64);
        let exact = |offset| all.partition_point(|it| *it < offset) as i64;
        assert!((all[all.len() - 16]..offset + 9).all(|it| counts.below(it) == exact(it)));
        for old in (0..offset).step_by(997) {
            let error = (counts.below(old) - exact(old)).abs();
            assert!(error * 20 <= offset - old, "{error} markers off at {old}");
        }
        assert_eq!([offset, offset - 1].map(|it| counts.skip_from(it)), [offset + 1, offset - 1]);
    }
}
