//! Bounds the size of a flush by the time that the disk takes for it.

use std::time::Duration;

use crate::write_limit::WriteLimit;

/// The limit of a flush on any disk, unless `flush_bytes` is lower. It also bounds the work that
/// nobody waits for.
const LEAST_FLUSH: usize = 1 << 20;
/// A larger flush should take no longer than this, which is far below an election timeout.
const FLUSH_TARGET: Duration = Duration::from_millis(150);

pub(super) fn flush_limit(flush_bytes: usize) -> WriteLimit {
    WriteLimit::new(flush_bytes.min(LEAST_FLUSH)..=flush_bytes, FLUSH_TARGET)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the limit after a flush of 1 MiB, in KiB.
    fn after(flush_bytes: usize, millis: u64) -> usize {
        let mut limit = flush_limit(flush_bytes);
        limit.wrote(1 << 20, Duration::from_millis(millis));
        limit.now() >> 10
    }

    #[test]
    fn a_flush_takes_at_most_150_ms_or_has_1_mib() {
        assert_eq!([50, 170].map(|millis| after(8 << 20, millis)), [3072, 1024]);
    }

    #[test]
    fn a_low_setting_holds_on_any_disk() {
        assert_eq!([0, 170].map(|millis| after(64 << 10, millis)), [64, 64]);
    }
}
