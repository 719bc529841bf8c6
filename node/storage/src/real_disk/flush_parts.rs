//! Divides a journal flush into the parts that stay in the page cache and those that leave it after
//! the sync. Each part needs a write of its own, because the kernel drops only whole folios, and
//! sizes them by the write. Direct writes of the parts that leave would each wait for the disk: an
//! eighth less throughput. Never writes.

use std::ops::Range;

/// A range of a flush.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct FlushPart {
    pub(super) bytes: Range<usize>,
    pub(super) is_cached: bool,
}

/// Returns the parts that cover `len` bytes, in order, or none if nothing is to be `cached`.
pub(super) fn parts_of(len: usize, cached: &[Range<usize>]) -> Vec<FlushPart> {
    let (mut parts, mut end) = (Vec::new(), 0);
    for range in cached {
        parts.push(FlushPart { bytes: end..range.start, is_cached: false });
        parts.push(FlushPart { bytes: range.clone(), is_cached: true });
        end = range.end;
    }
    if !cached.is_empty() {
        parts.push(FlushPart { bytes: end..len, is_cached: false });
    }
    parts.retain(|part| !part.bytes.is_empty());
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    fn divided(len: usize, cached: &[Range<usize>]) -> Vec<(Range<usize>, bool)> {
        parts_of(len, cached).into_iter().map(|part| (part.bytes, part.is_cached)).collect()
    }

    #[test]
    fn the_parts_cover_a_flush_without_a_gap() {
        let middle = [(0..2, false), (2..4, true), (4..6, false), (6..7, true), (7..9, false)];
        assert_eq!(divided(9, &[2..4, 6..7]), middle);
        assert_eq!(divided(9, &[0..2, 6..9]), [(0..2, true), (2..6, false), (6..9, true)]);
        assert_eq!(divided(9, &[]), []);
    }
}
