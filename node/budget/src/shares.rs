//! Limits the connections of one address or one principal, so that it cannot use them all up.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

/// Counts open connections by a key. Clones share the counts.
#[derive(Debug, Clone)]
pub(super) struct ConnectionCounts<K>(Arc<Mutex<BTreeMap<K, usize>>>);

/// One counted connection, released on drop.
#[derive(Debug)]
pub(super) struct CountedConnection<K: Ord> {
    counts: ConnectionCounts<K>,
    pub(super) key: K,
}

impl<K> Default for ConnectionCounts<K> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<K: Ord + Clone> ConnectionCounts<K> {
    /// Counts a connection, or returns `None` if the key has `most` already.
    pub(super) fn enter(&self, key: K, most: usize) -> Option<CountedConnection<K>> {
        let mut open = self.0.lock();
        let count = open.get(&key).copied().unwrap_or(0);
        (count < most).then(|| {
            open.insert(key.clone(), count + 1);
            CountedConnection { counts: self.clone(), key }
        })
    }
}

impl<K: Ord> Drop for CountedConnection<K> {
    fn drop(&mut self) {
        let mut open = self.counts.0.lock();
        let Some(count) = open.get_mut(&self.key) else { return };
        *count -= 1;
        if *count == 0 {
            open.remove(&self.key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_gets_its_connections_back_and_leaves_those_of_others_alone() {
        let counts = ConnectionCounts::default();
        let (first, _second) = (counts.enter("one", 2), counts.enter("one", 2));
        assert!(first.is_some() && counts.enter("one", 2).is_none());
        assert!(counts.enter("other", 2).is_some());
        drop(first);
        assert!(counts.enter("one", 2).is_some());
        assert!(!counts.0.lock().contains_key("other"));
    }
}
