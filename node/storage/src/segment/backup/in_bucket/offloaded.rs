//! The objects of a backup's bundles: checks that they are there, and copies them to the id of a
//! restored cluster. Never changes or deletes an object of the original.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use waymark_node_base::mutants;
use waymark_node_state::ShardState;
use waymark_node_state::tiering::Bundle;
use waymark_proto::ids::{ClusterId, TopicPartition};

use super::with_retries;
use crate::backup::{Backup, BackupError, OnProgress};
use crate::bucket::names::{PartitionFolder, UploadedObject};
use crate::bucket::{BucketError, BucketErrorKind};
use crate::bundles::{BundleStore, ChunkList};

const PARTITIONS_AT_ONCE: usize = 4;
/// The bundles that are checked, or the parts that are copied, at a time in one partition.
const REQUESTS_AT_ONCE: usize = 8;

/// How much of a bundle a check reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BundleCheck {
    /// Its list, and the sizes of its parts.
    Sizes,
    /// Every byte.
    Bytes,
}

/// A bundle with a missing or wrong object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BundleDefect {
    /// Its partition.
    pub at: TopicPartition,
    /// The topic's name, if it is known.
    pub topic: Option<String>,
    /// Its offsets. Those in its other objects may still be readable.
    pub offsets: Range<i64>,
    /// The object, and what is wrong with it.
    pub what: String,
}

impl BundleDefect {
    /// Returns whether both are about one bundle, under whichever cluster's id.
    #[must_use]
    pub fn has_bundle_of(&self, other: &Self) -> bool {
        (self.at, &self.offsets) == (other.at, &other.offsets)
    }
}

impl fmt::Display for BundleDefect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { at, topic, offsets, what } = self;
        let topic = topic.clone().unwrap_or_else(|| at.topic.to_string());
        let (partition, first, last) = (at.partition, offsets.start, offsets.end - 1);
        write!(f, "partition {partition} of topic {topic}, offsets {first} to {last}: {what}")
    }
}

type ObjectSizes = BTreeMap<UploadedObject, u64>;

/// A partition's folder in the bucket.
#[derive(Debug, Clone, Copy)]
struct OffloadedPartition<'a> {
    store: &'a BundleStore,
    folder: PartitionFolder,
}

fn by_partition(bundles: &[(TopicPartition, Bundle)]) -> Vec<(TopicPartition, Vec<Bundle>)> {
    let runs = bundles.chunk_by(|one, next| one.0 == next.0);
    runs.map(|run| (run[0].0, run.iter().map(|(_, bundle)| *bundle).collect())).collect()
}

/// The check after a copy reports what it has left out.
fn unless_damaged<T: Default>(outcome: Result<T, BucketError>) -> Result<T, BucketError> {
    outcome.or_else(|error| if error.is_damage() { Ok(T::default()) } else { Err(error) })
}

fn verdict(mut defects: Vec<BundleDefect>) -> Result<(), BackupError> {
    defects.sort_by_key(|defect| (defect.at, defect.offsets.start));
    if defects.is_empty() { Ok(()) } else { Err(BackupError::DamagedBundles(defects)) }
}

impl Backup {
    /// Checks the bundles that the index names, and reports the size of each.
    ///
    /// # Errors
    /// If the bucket fails, or with all bundles that are damaged or missing.
    pub async fn check_bundles(
        &self,
        store: &BundleStore,
        check: BundleCheck,
        progress: OnProgress<'_>,
    ) -> Result<(), BackupError> {
        let checks = stream::iter(by_partition(&self.bundles()?)).map(|(at, bundles)| {
            let folder = PartitionFolder { cluster: self.cluster, at };
            OffloadedPartition { store, folder }.defects(bundles, check, progress)
        });
        let mut defects = checks.buffer_unordered(PARTITIONS_AT_ONCE).try_concat().await?;
        if !defects.is_empty() {
            self.name_topics(&mut defects);
        }
        verdict(defects)
    }

    fn name_topics(&self, defects: &mut [BundleDefect]) {
        let state = self.manifests().next().and_then(|catalog| catalog.state().ok());
        let Some(catalog) = state.as_ref().and_then(ShardState::catalog) else { return };
        for defect in defects {
            defect.topic = catalog.topic(defect.at.topic).map(|topic| topic.name.clone());
        }
    }
}

/// Copies the objects of bundles from one cluster's id to another's, inside the store and in this
/// order of partitions. Skips the parts that are there, so any number of nodes may do it, at any
/// time. Reports the size of each part.
///
/// # Errors
/// If the bucket fails. Missing objects are reported once all others have been copied.
pub async fn copy_bundles(
    store: &BundleStore,
    (from, to): (ClusterId, ClusterId),
    bundles: &[(TopicPartition, Bundle)],
    progress: OnProgress<'_>,
) -> Result<(), BackupError> {
    if mutants::planted!("restore-shares-objects") {
        return Ok(());
    }
    let copies = stream::iter(by_partition(bundles)).map(|(at, bundles)| {
        let of = |cluster| OffloadedPartition { store, folder: PartitionFolder { cluster, at } };
        of(from).copy_to(of(to), bundles, progress)
    });
    verdict(copies.buffer_unordered(PARTITIONS_AT_ONCE).try_concat().await?)
}

impl OffloadedPartition<'_> {
    async fn listed(self) -> Result<ObjectSizes, BucketError> {
        let mut listing = self.store.bucket().list(&self.folder.name());
        let mut sizes = ObjectSizes::new();
        while let Some(listed) = listing.try_next().await? {
            if let Some((_, Some(object))) = self.folder.parse_listed(&listed.name) {
                sizes.insert(object, listed.bytes);
            }
        }
        Ok(sizes)
    }

    /// Returns the parts of a bundle with their sizes.
    async fn parts(self, bundle: Bundle) -> Result<ObjectSizes, BucketError> {
        let list = with_retries(|| self.store.download_list(self.folder, &bundle)).await?;
        Ok(list.chunks.iter().map(|chunk| (chunk.object(), chunk.range().end)).collect())
    }

    /// Returns the bundles that are not whole.
    async fn defects(
        self,
        bundles: Vec<Bundle>,
        check: BundleCheck,
        progress: OnProgress<'_>,
    ) -> Result<Vec<BundleDefect>, BucketError> {
        let listed = &with_retries(|| self.listed()).await?;
        let checks = stream::iter(bundles).map(|bundle| async move {
            let (at, offsets) = (self.folder.at, bundle.base_offset..bundle.next_offset);
            match self.check(bundle, listed, check, progress).await {
                Err(error) if error.is_damage() => {
                    Ok(vec![BundleDefect { at, topic: None, offsets, what: error.to_string() }])
                }
                outcome => outcome.map(|()| Vec::new()),
            }
        });
        checks.buffer_unordered(REQUESTS_AT_ONCE).try_concat().await
    }

    async fn check(
        self,
        bundle: Bundle,
        listed: &ObjectSizes,
        check: BundleCheck,
        progress: OnProgress<'_>,
    ) -> Result<(), BucketError> {
        for (part, bytes) in self.parts(bundle).await? {
            if listed.get(&part) < Some(&bytes) {
                let why = format!("the object {} is missing or short", self.folder.object(part));
                return Err(BucketError::new(BucketErrorKind::Damaged, why));
            }
        }
        if check == BundleCheck::Bytes {
            with_retries(|| self.store.verify(self.folder, &bundle, &drop)).await?;
        }
        progress(bundle.bytes);
        Ok(())
    }

    /// Returns the defects of the copy.
    async fn copy_to(
        self,
        target: Self,
        bundles: Vec<Bundle>,
        progress: OnProgress<'_>,
    ) -> Result<Vec<BundleDefect>, BucketError> {
        let there = &with_retries(|| target.listed()).await?;
        let copy = |object: UploadedObject| async move {
            let (from, to) = (self.folder.object(object), target.folder.object(object));
            unless_damaged(with_retries(|| self.store.bucket().copy(&from, &to)).await)
        };
        for bundle in bundles.clone() {
            let parts = unless_damaged(self.parts(bundle).await)?;
            let copies = stream::iter(parts).map(|(part, bytes)| async move {
                if there.get(&part) < Some(&bytes) {
                    copy(part).await?;
                }
                progress(bytes);
                Ok::<(), BucketError>(())
            });
            copies.buffer_unordered(REQUESTS_AT_ONCE).try_collect::<()>().await?;
            // Last, as in an upload: whoever finds a list finds its parts.
            copy(ChunkList::object_of(&bundle)).await?;
        }
        target.defects(bundles, BundleCheck::Sizes, &drop).await
    }
}
