//! The simulated object store. A request takes effect at a time that the seed chooses, whether or
//! not its caller still waits or lives. Applies faults, but never chooses them.

mod requests;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt as _;
use parking_lot::Mutex;
use rand::SeedableRng;
use rand::rngs::SmallRng;
use waymark_node_storage::bucket::Bucket;
use waymark_sim_disk::MemoryBucket;

use self::requests::NodeBucket;

/// Salt of the store's generator.
const SALT: u64 = 0x6275_636b_6574;

/// What goes wrong with the requests of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BucketFault {
    /// They take up to seconds, and overtake each other.
    Slow,
    /// Half of them fail: without an effect, after it, or long before it.
    Failing,
    /// They take effect when the fault ends.
    Hanging,
    /// Puts store a part of their bytes, gets return a part, and listings break off.
    Tearing,
    /// Puts store a flipped bit, and gets return one.
    Corrupting,
    /// Puts of parts store a flipped bit. The claim stays sound, so uploads go on.
    CorruptingUploads,
    /// Puts of parts and lists are refused.
    RefusingUploads,
    /// The answer to the last request of an upload arrives when the fault ends.
    StallingUploads,
}

impl BucketFault {
    /// Those that storms draw.
    pub(crate) const OF_STORMS: [Self; 5] =
        [Self::Slow, Self::Failing, Self::Hanging, Self::Tearing, Self::Corrupting];
}

/// A request that has yet to take effect.
struct PendingRequest {
    node: u32,
    due: Duration,
    /// It waits for the end of [`BucketFault::Hanging`].
    hangs: bool,
    /// The objects that it writes or deletes.
    changes: Vec<String>,
    land: Box<dyn FnOnce(&MemoryBucket) + Send>,
}

struct StoreState {
    random: SmallRng,
    now: Duration,
    faults: BTreeMap<u32, BucketFault>,
    /// The folders of the nodes that do not share the store.
    unshared: BTreeMap<u32, Arc<MemoryBucket>>,
    pending: Vec<PendingRequest>,
    /// The lists that were put under [`BucketFault::StallingUploads`].
    stalling: BTreeSet<String>,
    /// Those of them that were read back.
    stalled: BTreeSet<String>,
    changes: u64,
    wrong_reads: usize,
}

/// The store of one cluster.
pub(crate) struct SimBucket {
    shared: Arc<MemoryBucket>,
    state: Mutex<StoreState>,
}

impl fmt::Debug for SimBucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SimBucket")
    }
}

impl SimBucket {
    pub(crate) fn new(seed: u64) -> Self {
        let state = StoreState {
            random: SmallRng::seed_from_u64(seed ^ SALT),
            now: Duration::ZERO,
            faults: BTreeMap::new(),
            unshared: BTreeMap::new(),
            pending: Vec::new(),
            stalling: BTreeSet::new(),
            stalled: BTreeSet::new(),
            changes: 0,
            wrong_reads: 0,
        };
        Self { shared: Arc::default(), state: Mutex::new(state) }
    }

    /// Returns the store as a node reaches it.
    pub(crate) fn of_node(self: &Arc<Self>, node: u32) -> Arc<dyn Bucket> {
        Arc::new(NodeBucket { store: Arc::clone(self), node })
    }

    /// Lets the requests take effect that are due. Returns the names of the objects that they have
    /// replaced or deleted.
    pub(crate) fn advance(&self, now: Duration) -> Vec<String> {
        let mut state = self.state.lock();
        let StoreState { faults, unshared, pending, changes, .. } = &mut *state;
        let is_due = |request: &mut PendingRequest| {
            let hangs = request.hangs && faults.get(&request.node) == Some(&BucketFault::Hanging);
            request.due <= now && !hangs
        };
        let mut changed = Vec::new();
        for request in pending.extract_if(.., is_due) {
            let own = unshared.get(&request.node);
            let names = request.changes.into_iter().filter(|_| own.is_none());
            let before: Vec<_> = names.map(|name| (self.object(&name), name)).collect();
            (request.land)(own.unwrap_or(&self.shared));
            for (old, name) in before.into_iter().filter(|(old, name)| *old != self.object(name)) {
                *changes += 1;
                changed.extend(old.map(|_| name));
            }
        }
        state.now = now;
        changed
    }

    /// Begins or ends the fault of a node. Requests that are on their way keep their fate.
    pub(crate) fn set_fault(&self, node: u32, fault: Option<BucketFault>) {
        let faults = &mut self.state.lock().faults;
        match fault {
            Some(fault) => faults.insert(node, fault),
            None => faults.remove(&node),
        };
    }

    pub(crate) fn has_fault(&self, node: u32) -> bool {
        self.state.lock().faults.contains_key(&node)
    }

    /// Gives a node a copy of the store, which no other node sees.
    pub(crate) fn unshare(&self, node: u32) {
        let own = MemoryBucket::default();
        self.objects().into_iter().for_each(|(name, data)| own.set(&name, Some(data)));
        self.state.lock().unshared.insert(node, Arc::new(own));
    }

    /// Gives a node the shared store back, and drops its own.
    pub(crate) fn share(&self, node: u32) {
        self.state.lock().unshared.remove(&node);
    }

    /// Returns the list of an upload that lacks only its last answer.
    pub(crate) fn stalled_upload(&self) -> Option<String> {
        self.state.lock().stalled.first().cloned()
    }

    /// Returns how often nodes have created, changed or deleted an object.
    pub(crate) fn changes(&self) -> u64 {
        self.state.lock().changes
    }

    /// Returns how often a get of a list or a chunk has returned other bytes.
    pub(crate) fn wrong_reads(&self) -> usize {
        self.state.lock().wrong_reads
    }

    /// Returns the time by which all requests so far have taken effect, unless they hang.
    pub(crate) fn busy_until(&self) -> Duration {
        self.state.lock().pending.iter().map(|request| request.due).max().unwrap_or_default()
    }

    pub(crate) fn object(&self, name: &str) -> Option<Bytes> {
        self.shared.get(name, None).now_or_never()?.ok()
    }

    pub(crate) fn objects(&self) -> BTreeMap<String, Bytes> {
        self.shared.objects()
    }

    /// Creates, replaces or deletes an object, as somebody outside of the cluster.
    pub(crate) fn set(&self, name: &str, data: Option<Bytes>) {
        self.shared.set(name, data);
    }

    /// Returns an object that contains these bytes.
    pub(crate) fn object_with(&self, bytes: &[u8]) -> Option<String> {
        let has_them = |data: &Bytes| data.windows(bytes.len()).any(|window| window == bytes);
        self.objects().into_iter().find(|(_, data)| has_them(data)).map(|(name, _)| name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LATER: Duration = Duration::from_secs(60);

    #[test]
    fn a_hanging_put_lands_when_the_fault_ends_though_its_caller_has_gone() {
        let store = Arc::new(SimBucket::new(1));
        store.set("a", Some("old".into()));
        store.set_fault(1, Some(BucketFault::Hanging));
        assert!(store.of_node(1).put("a", "new".into()).now_or_never().is_none());
        assert_eq!(store.advance(LATER), [""; 0]);
        assert_eq!(store.object("a"), Some("old".into()));
        store.set_fault(1, None);
        assert_eq!(store.advance(LATER), ["a"]);
        assert_eq!((store.object("a"), store.changes()), (Some("new".into()), 1));
    }

    #[test]
    fn no_other_node_sees_what_a_node_puts_into_an_unshared_folder() {
        let store = Arc::new(SimBucket::new(1));
        store.unshare(1);
        for (node, name) in [(1, "own"), (2, "shared")] {
            let _ = store.of_node(node).put(name, Bytes::new()).now_or_never();
        }
        store.advance(LATER);
        assert_eq!(Vec::from_iter(store.objects().into_keys()), ["shared"]);
    }
}
