//! Adapts the size of a write that is waited for to the disk. A busy disk makes every such
//! write wait, so a backlog needs few large ones. But on a slow disk a large one would delay the
//! next sync of the journal, which would look like a hung disk.

use std::ops::RangeInclusive;
use std::time::Duration;

/// The bytes that the next write may have.
#[derive(Debug)]
pub(crate) struct WriteLimit {
    bounds: RangeInclusive<usize>,
    /// A write above the lower bound should take no longer than this.
    target: Duration,
    now: usize,
}

impl WriteLimit {
    /// Begins at the lower bound, because nothing is known of the disk.
    pub(crate) fn new(bounds: RangeInclusive<usize>, target: Duration) -> Self {
        Self { now: *bounds.start(), bounds, target }
    }

    pub(crate) fn now(&self) -> usize {
        self.now
    }

    pub(crate) fn least(&self) -> usize {
        *self.bounds.start()
    }

    /// Sets the limit to what the disk takes within the target at the speed of this write.
    pub(crate) fn wrote(&mut self, bytes: u64, took: Duration) {
        let in_target = u128::from(bytes) * self.target.as_micros() / took.as_micros().max(1);
        let in_target = usize::try_from(in_target).unwrap_or(usize::MAX);
        self.now = in_target.min(*self.bounds.end()).max(self.least());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the limit after a write of 1 MiB, in KiB.
    fn after(millis: u64) -> usize {
        let mut limit = WriteLimit::new(1 << 20..=8 << 20, Duration::from_millis(150));
        limit.wrote(1 << 20, Duration::from_millis(millis));
        limit.now() >> 10
    }

    #[test]
    fn writes_grow_only_as_far_as_the_disk_is_fast() {
        assert_eq!([0, 5, 50, 170].map(after), [8192, 8192, 3072, 1024]);
    }
}
