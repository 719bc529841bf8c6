//! The damage that a node's own reads have met in the bucket, with its causes. A restart forgets
//! it, so a partition's leader also writes the offsets into the shard's state.

use std::collections::BTreeSet;
use std::ops::Range;

use parking_lot::Mutex;
use waymark_node_state::tiering::Bundle;

use crate::bucket::BucketError;
use crate::bucket::names::PartitionFolder;

/// The most ranges that a node keeps.
const MOST_RANGES: usize = 32;

/// Offsets of a bundle whose object is missing or wrong.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DamagedBundle {
    /// Its partition.
    pub folder: PartitionFolder,
    /// The bundle.
    pub bundle: Bundle,
    /// The offsets that cannot be read.
    pub offsets: Range<i64>,
    /// The object, and what is wrong with it.
    pub what: String,
}

impl DamagedBundle {
    fn is_of(&self, folder: PartitionFolder, bundle: &Bundle) -> bool {
        self.folder == folder && self.bundle.generation == bundle.generation
    }
}

/// The damage that a node knows of.
#[derive(Debug, Default)]
pub struct KnownDamage(Mutex<Vec<DamagedBundle>>);

impl KnownDamage {
    /// Notes a failed read, unless the bucket itself has failed.
    pub(super) fn note(
        &self,
        folder: PartitionFolder,
        bundle: &Bundle,
        offsets: Range<i64>,
        error: &BucketError,
    ) {
        if !error.is_damage() {
            return;
        }
        let mut found = DamagedBundle { folder, bundle: *bundle, offsets, what: error.to_string() };
        let mut all = self.0.lock();
        all.retain(|known| {
            let Range { start, end } = known.offsets;
            let touches = known.is_of(folder, bundle)
                && start <= found.offsets.end
                && found.offsets.start <= end;
            if touches {
                found.offsets = start.min(found.offsets.start)..end.max(found.offsets.end);
            }
            !touches
        });
        if all.len() < MOST_RANGES {
            all.push(found);
        }
    }

    /// Notes that offsets were read. Checks go upward, so they shorten a range from its start.
    pub(super) fn note_sound(
        &self,
        folder: PartitionFolder,
        bundle: &Bundle,
        offsets: &Range<i64>,
    ) {
        self.0.lock().retain_mut(|known| {
            if known.is_of(folder, bundle) && offsets.contains(&known.offsets.start) {
                known.offsets.start = offsets.end;
            }
            !known.offsets.is_empty()
        });
    }

    /// Returns the damage, and forgets that of the bundles which are not `needed` any more.
    pub fn retain(&self, needed: impl Fn(&DamagedBundle) -> bool) -> Vec<DamagedBundle> {
        // `needed` takes the lock of a shard, so it runs without this one.
        let all = self.0.lock().clone();
        let (kept, gone): (Vec<_>, Vec<_>) = all.into_iter().partition(needed);
        self.0.lock().retain(|known| !gone.contains(known));
        kept
    }

    /// Returns the number of damaged bundles.
    #[must_use]
    pub fn bundle_count(&self) -> usize {
        let all = self.0.lock();
        all.iter()
            .map(|known| (known.folder, known.bundle.generation))
            .collect::<BTreeSet<_>>()
            .len()
    }
}
