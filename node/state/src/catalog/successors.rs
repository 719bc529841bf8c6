//! The first leader epoch of the next topic under each recently deleted name. Kafka's clients
//! cache epochs by name and ignore a leader with a lower one, so a new topic must not begin at 0.

use super::Catalog;

/// The number of deleted names that the catalog remembers.
pub(super) const MOST: usize = 10_000;

/// What the next topic of a deleted name begins with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Successor {
    pub(crate) first_epoch: i32,
    /// The metadata version at the deletion, by which the oldest name is forgotten.
    pub(crate) metadata_version: u64,
}

impl Catalog {
    /// Returns the leader epoch at which the partitions of a topic of this name begin.
    #[must_use]
    pub fn first_epoch(&self, name: &str) -> i32 {
        self.successors.get(name).map_or(0, |successor| successor.first_epoch)
    }

    pub(super) fn note_successor(&mut self, name: String, first_epoch: i32) {
        let successor = Successor { first_epoch, metadata_version: self.metadata_version };
        self.successors.insert(name.clone(), successor);
        self.dirty.successors.insert(name);
        if self.successors.len() > MOST
            && let Some((oldest, _)) =
                self.successors.iter().min_by_key(|(_, it)| it.metadata_version)
        {
            let oldest = oldest.clone();
            self.successors.remove(&oldest);
            self.dirty.successors.insert(oldest);
        }
    }
}
