//! Adapts the size of flushes to the disk (S4). A busy disk makes every flush wait, so a backlog
//! needs few large ones. But on a slow disk a large flush would look like a hung journal.

use std::time::Duration;

use waymark_node_base::mutants;

/// The limit on any disk, unless `flush_bytes` is lower.
const LEAST: usize = 1 << 20;
/// A larger flush should take no longer than this, which is far below an election timeout.
const TARGET: Duration = Duration::from_millis(150);

/// The bytes that the next flush may take from the queue.
#[derive(Debug)]
pub(super) struct FlushLimit {
    most: usize,
    now: usize,
}

impl FlushLimit {
    pub(super) fn new(flush_bytes: usize) -> Self {
        Self { most: flush_bytes, now: flush_bytes.min(LEAST) }
    }

    pub(super) fn now(&self) -> usize {
        self.now
    }

    /// Returns the lowest limit, which also bounds the work that nobody waits for.
    pub(super) fn least(&self) -> usize {
        self.most.min(LEAST)
    }

    /// Sets the limit to what the disk takes in [`TARGET`] at the speed of this flush.
    pub(super) fn flushed(&mut self, bytes: u32, took: Duration) {
        let in_target = u128::from(bytes) * TARGET.as_micros() / took.as_micros().max(1);
        let in_target = usize::try_from(in_target).ok();
        let in_target = in_target.filter(|_| !mutants::planted!("flush-ignores-slow-disk"));
        self.now = in_target.unwrap_or(usize::MAX).clamp(self.least(), self.most);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the limit after a flush of 1 MiB, in KiB.
    fn after(flush_bytes: usize, millis: u64) -> usize {
        let mut limit = FlushLimit::new(flush_bytes);
        limit.flushed(1 << 20, Duration::from_millis(millis));
        limit.now() >> 10
    }

    #[test]
    fn flushes_grow_only_as_far_as_the_disk_is_fast() {
        assert_eq!([0, 5, 50, 170].map(|millis| after(8 << 20, millis)), [8192, 8192, 3072, 1024]);
        let _bug = mutants::plant("flush-ignores-slow-disk");
        assert_eq!(after(8 << 20, 170), 8192);
    }

    #[test]
    fn a_low_setting_holds_on_any_disk() {
        assert_eq!([0, 170].map(|millis| after(64 << 10, millis)), [64, 64]);
    }
}
