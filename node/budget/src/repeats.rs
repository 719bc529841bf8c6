//! Limits the names that one request repeats. A name takes a few bytes, and its answer may describe
//! a whole group, so repeats would let a short request take any amount of memory.

use std::collections::BTreeSet;

/// The repeats that one request may have.
pub const MOST_REPEATS: usize = 100;

/// The names of a request so far.
#[derive(Debug)]
pub struct Repeats<K> {
    seen: BTreeSet<K>,
    left: usize,
}

impl<K: Ord> Repeats<K> {
    /// Allows repeats up to this total weight.
    pub fn up_to(most: usize) -> Self {
        Self { seen: BTreeSet::new(), left: most }
    }

    /// Whether a name is new, or its weight is still within the limit.
    pub fn admits(&mut self, name: K, weight: usize) -> bool {
        if self.seen.insert(name) {
            return true;
        }
        self.left.checked_sub(weight).map(|left| self.left = left).is_some()
    }

    /// Drops the entries that repeat a name beyond [`MOST_REPEATS`]. Each name keeps an entry.
    pub fn limit<T>(mut all: Vec<T>, name: impl Fn(&T) -> K) -> Vec<T> {
        let mut repeats = Self::up_to(MOST_REPEATS);
        all.retain(|entry| repeats.admits(name(entry), 1));
        all
    }
}
