//! Removes files once the newest checkpoint does not list them and no pull holds them (S7). A
//! removed folder no longer needs a sync. Never removes a file that apply or a pull has recreated
//! since.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::sync::atomic::Ordering;

use waymark_node_base::mutants;
use waymark_node_state::rows::PartitionExtent;
use waymark_proto::ids::TopicPartition;

use super::key::SegmentKey;
use super::partition::{PartitionSegments, Segment};
use super::replica::{ReplicaFiles, ReplicaStore};

/// The extent of each partition's log at a cut.
pub(super) type Extents = BTreeMap<TopicPartition, PartitionExtent>;

/// A segment or partition that is scheduled for removal.
#[derive(Debug, Clone, Copy)]
pub(super) enum PendingRemoval {
    Segment(SegmentKey),
    Partition(TopicPartition),
}

impl ReplicaFiles {
    /// Whether `gone` is needed again. A pulled file is scheduled for removal when the next
    /// manifest does not list it. While a peer's pull delays the removal, apply or another pull may
    /// recreate the same file.
    fn has_back(&self, gone: PendingRemoval) -> bool {
        match gone {
            PendingRemoval::Segment(key) => {
                self.segment(key).is_some() || self.pulled.contains_key(&key)
            }
            PendingRemoval::Partition(at) => {
                let pulled = self.pulled.range(SegmentKey::all_of(at)).next();
                self.partitions.contains_key(&at) || pulled.is_some()
            }
        }
    }
}

impl ReplicaStore {
    /// Marks a partition as closed, so that its files are removed after the next checkpoint.
    pub fn close_partition(&self, at: TopicPartition) {
        let mut known = self.known();
        if let Some(partition) = known.partitions.get_mut(&at) {
            partition.closed = true;
        }
        // Nobody reads these segments any more, and peers may have removed theirs.
        known.damaged.retain(|key, _| key.at != at);
    }

    /// Drops the segments that the newest checkpoint, of the cut at `index`, does not list. Removes
    /// their files unless a pull holds them (S7).
    pub(super) async fn retire(&self, extents: &Extents, index: u64) {
        let _turn = self.io.lock().await;
        {
            let mut known = self.known();
            let gone = self.take_unnamed(&mut known, extents, index);
            known.obsolete.extend(gone);
        }
        self.remove_obsolete().await;
    }

    /// Performs the scheduled removals, unless a pull holds the files. The caller must hold `io`.
    pub(super) async fn remove_obsolete(&self) {
        if self.holds.load(Ordering::SeqCst) > 0 {
            return;
        }
        // Exclude folder syncs, which would treat a missing folder as damage.
        let _naming = self.naming.lock().await;
        let disk = &self.context.disk;
        for gone in self.take_obsolete() {
            let (path, removed) = match gone {
                PendingRemoval::Segment(key) => {
                    let path = self.path(key);
                    let removed = disk.remove(&path).await;
                    self.remove_references(key).await;
                    (path, removed)
                }
                PendingRemoval::Partition(at) => {
                    let links = self.forget_links(at);
                    let path = self.partition_folder(at);
                    let removed = disk.remove_dir(&path).await;
                    self.context.linked.close(&links);
                    (path, removed)
                }
            };
            if let Err(error) = removed
                && error.kind() != ErrorKind::NotFound
            {
                // A restart removes all files that the checkpoint does not list.
                tracing::warn!(path, %error, "an obsolete file could not be removed");
            }
        }
    }

    fn take_obsolete(&self) -> Vec<PendingRemoval> {
        let mut known = self.known();
        let mut obsolete = std::mem::take(&mut known.obsolete);
        obsolete.retain(|gone| !known.has_back(*gone));
        for gone in &obsolete {
            if let PendingRemoval::Partition(at) = gone
                && !mutants::planted!("removed-folder-synced")
            {
                known.new_names.remove(&self.partition_folder(*at));
            }
        }
        obsolete
    }

    fn take_unnamed(
        &self,
        known: &mut ReplicaFiles,
        extents: &Extents,
        index: u64,
    ) -> Vec<PendingRemoval> {
        let mut obsolete = Vec::new();
        let ReplicaFiles { partitions, pulled, .. } = known;
        partitions.retain(|at, partition| {
            let row = extents.get(at);
            if row.is_none() && partition.closed {
                self.forget_handles(partition.all());
                // A manifest that lists this partition is older than the applied state, and so
                // obsolete.
                pulled.retain(|key, _| key.at != *at);
                obsolete.push(PendingRemoval::Partition(*at));
                return false;
            }
            let gone = take_unlisted(partition, row, index);
            self.forget_handles(gone.iter());
            obsolete.extend(gone.iter().map(|segment| PendingRemoval::Segment(segment.key(*at))));
            let has_left = row.is_none() && partition.all().next().is_none();
            obsolete.extend(has_left.then_some(PendingRemoval::Partition(*at)));
            !has_left
        });
        obsolete
    }
}

/// Takes the segments that neither the checkpoint of the cut at `index` nor a later one lists.
fn take_unlisted(
    partition: &mut PartitionSegments,
    row: Option<&PartitionExtent>,
    index: u64,
) -> Vec<Segment> {
    let is_discarded = |rewrite: &mut Segment| {
        let listed = row.and_then(|row| row.rewrite);
        let goes_on = listed.is_some_and(|listed| listed.generation == rewrite.generation);
        rewrite.generation <= index && !goes_on
    };
    let mut gone: Vec<Segment> = partition.rewrites.extract_if(.., is_discarded).collect();
    gone.extend(partition.replaced.extract_if(.., |(swap, _)| *swap <= index).map(|(_, old)| old));
    // The row says nothing of the segments with which its partition has returned since.
    let is_below = |segment: &&Segment| {
        segment.swapped_in <= index && row.is_some_and(|row| passed(segment, row))
    };
    let below_start = partition.segments.iter().take_while(is_below).count();
    gone.extend(partition.segments.drain(..below_start));
    gone
}

/// Whether a segment is entirely deleted or offloaded, and will not grow. An empty log starts a new
/// segment, whereas a non-empty log still appends to its last one.
fn passed(segment: &Segment, row: &PartitionExtent) -> bool {
    let grows = row.segment_bytes > 0 && segment.base >= row.segment_base;
    segment.next <= row.local_start && !grows
}
