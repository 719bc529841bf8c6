//! Decides which bytes of a flush belong in the page cache: those that consumers will read from the
//! journal's file. A page that nobody reads costs the kernel as much to prepare, and displaces one
//! that somebody would. Never changes what is written.

use std::ops::Range;

use super::frame::JournalFrame;
use super::queue::QueueState;
use crate::disk::BLOCK;

/// A shorter distance between two cached ranges is not worth a write of its own.
const LEAST_GAP: usize = 64 << 10;

impl QueueState {
    /// Returns the blocks of a flush that consumers are likely to read here. `starts` has the
    /// position of each frame.
    pub(super) fn cached_ranges(
        &self,
        frames: &[JournalFrame],
        starts: &[u32],
    ) -> Vec<Range<usize>> {
        // Otherwise consumers read copies in segments, and every record would be cached twice.
        if !self.is_referred_to() {
            return Vec::new();
        }
        let read = frames.iter().zip(starts).filter(|(frame, _)| !self.unread.contains(&frame.key));
        whole_blocks(read.map(|(frame, at)| *at as usize..*at as usize + frame.encoded_len()))
    }

    /// Whether segments refer to the current file or the one before it.
    fn is_referred_to(&self) -> bool {
        self.files.keys().rev().take(2).any(|file| self.linked.contains(file))
    }
}

/// Widens ascending ranges to whole blocks, and joins those that are close.
fn whole_blocks(ranges: impl Iterator<Item = Range<usize>>) -> Vec<Range<usize>> {
    let mut joined: Vec<Range<usize>> = Vec::new();
    for range in ranges {
        let (start, end) = (range.start / BLOCK * BLOCK, range.end.next_multiple_of(BLOCK));
        match joined.last_mut() {
            Some(last) if start < last.end + LEAST_GAP => last.end = end,
            _ => joined.push(start..end),
        }
    }
    joined
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn close_ranges_are_joined_and_distant_ones_are_not() {
        let ranges = [100..5000, 5000..5100, 60_000..61_000, 200_000..200_001];
        assert_eq!(whole_blocks(ranges.into_iter()), [0..61_440, 196_608..200_704]);
    }
}
