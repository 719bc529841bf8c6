//! Applies the `BatchSize` of a fetch as Kafka does: a range of locked records ends at the first
//! border of a stored batch at which it has that size.

use bytes::{Buf as _, Bytes};
use waymark_node_broker::share::AcquiredRange;

use crate::response::Frame;

/// Splits ranges whose records are in `batches`.
pub(super) fn split(
    ranges: Vec<AcquiredRange>,
    batches: &[Bytes],
    size: i64,
) -> Vec<AcquiredRange> {
    if ranges.iter().all(|range| range.offsets.end - range.offsets.start <= size) {
        return ranges;
    }
    let mut borders = base_offsets(batches).peekable();
    let mut parts = Vec::new();
    for mut range in ranges {
        while let Some(border) = borders.next_if(|border| *border < range.offsets.end) {
            if border - range.offsets.start >= size.max(1) {
                parts.push(AcquiredRange { offsets: range.offsets.start..border, ..range });
                range.offsets.start = border;
            }
        }
        parts.push(range);
    }
    parts
}

fn base_offsets(batches: &[Bytes]) -> impl Iterator<Item = i64> {
    let mut rest = Frame::of(batches.iter().cloned());
    std::iter::from_fn(move || {
        let base_offset = rest.try_get_i64().ok()?;
        let length = usize::try_from(rest.try_get_i32().ok()?).ok()?;
        rest.advance(length);
        Some(base_offset)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_is_split_only_between_stored_batches_wherever_their_pieces_end() {
        let batch = |base: i64| [&base.to_be_bytes()[..], &[0, 0, 0, 1, 7]].concat();
        let stored = [0, 3, 6, 9].map(batch).concat();
        let pieces = Vec::from_iter(stored.chunks(5).map(Bytes::copy_from_slice));
        let range = |offsets| AcquiredRange { offsets, delivery_count: 1 };
        assert_eq!(split(vec![range(1..12)], &pieces, 4), [range(1..6), range(6..12)]);
    }
}
