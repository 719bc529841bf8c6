//! Compares bundles with what the bucket holds: cheaply by the sizes in a listing, or byte by byte.
//! Damage is a finding here, and only a failure of the bucket is an error.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use futures::future::{BoxFuture, try_join_all};
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use waymark_node_state::tiering::{Bundle, UploadId};

use super::list::{Chunk, ChunkList};
use super::store::{BundleStore, CHUNKS_AHEAD};
use crate::bucket::names::{PartitionFolder, UploadedObject};
use crate::bucket::{BucketError, BucketErrorKind};

/// The small objects that are read at a time.
pub(super) const REQUESTS_AT_ONCE: usize = 8;

/// What a partition's folder holds.
#[derive(Debug, Clone)]
pub struct PartitionListing {
    pub(super) store: BundleStore,
    pub(super) folder: PartitionFolder,
    pub(super) sizes: BTreeMap<UploadedObject, u64>,
    /// All uploads, also those of which only an unfinished put is left.
    pub uploads: BTreeSet<UploadId>,
    /// The uploads that have what a recovery has lost, each with the first such offset.
    pub kept: BTreeMap<UploadId, i64>,
}

/// The result of comparing bundles with a listing.
#[derive(Debug, Default)]
pub struct SizeCheck {
    /// The uploads that the bundles need, as far as their lists can be read.
    pub needed: BTreeSet<UploadId>,
    /// The offsets whose objects are missing or short, in their order.
    pub damaged: Vec<(Bundle, Range<i64>)>,
}

/// The result of reading one chunk, or of failing to read a bundle's list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChunkCheck {
    /// Its offsets.
    pub offsets: Range<i64>,
    /// Its size.
    pub bytes: u64,
    /// Whether it cannot be read.
    pub is_damaged: bool,
}

/// Returns `None` for damage. Bytes may also change on their way, so it reads a second time first.
pub(super) async fn unless_damaged<T, F>(read: impl Fn() -> F) -> Result<Option<T>, BucketError>
where
    F: Future<Output = Result<T, BucketError>>,
{
    for _ in 0..2 {
        match read().await {
            Err(error) if error.is_damage() => {}
            outcome => return outcome.map(Some),
        }
    }
    Ok(None)
}

impl BundleStore {
    /// Lists a partition's folder.
    ///
    /// # Errors
    /// If the bucket fails.
    pub async fn list_partition(
        &self,
        folder: PartitionFolder,
    ) -> Result<PartitionListing, BucketError> {
        let mut found = PartitionListing {
            store: self.clone(),
            folder,
            sizes: BTreeMap::new(),
            uploads: BTreeSet::new(),
            kept: BTreeMap::new(),
        };
        let mut listing = self.bucket().list(&folder.name());
        while let Some(listed) = listing.try_next().await? {
            let Some((upload, object)) = folder.parse_listed(&listed.name) else { continue };
            found.uploads.insert(upload);
            found.sizes.extend(object.map(|object| (object, listed.bytes)));
            if let Some(offset) = PartitionFolder::parse_keep_mark(&listed.name) {
                let lowest = found.kept.entry(upload).or_insert(offset);
                *lowest = offset.min(*lowest);
            }
        }
        Ok(found)
    }

    /// Reads the first few chunks that have any of these offsets of a bundle, past the cache.
    ///
    /// # Errors
    /// If the bucket fails.
    pub fn check_chunks<'a>(
        &'a self,
        folder: PartitionFolder,
        bundle: &'a Bundle,
        offsets: Range<i64>,
    ) -> BoxFuture<'a, Result<Vec<ChunkCheck>, BucketError>> {
        let check = move |chunk: Chunk| async move {
            let frames = unless_damaged(|| self.download_chunk(folder, bundle, chunk)).await?;
            Ok::<_, BucketError>(ChunkCheck {
                offsets: chunk.offsets(),
                bytes: chunk.bytes.into(),
                is_damaged: frames.is_none(),
            })
        };
        Box::pin(async move {
            let Some(list) = unless_damaged(|| self.download_list(folder, bundle)).await? else {
                return Ok(vec![ChunkCheck {
                    offsets: bundle.offsets(),
                    bytes: bundle.bytes,
                    is_damaged: true,
                }]);
            };
            let chunks = list.above(offsets.start);
            let count =
                chunks.partition_point(|chunk| chunk.base_offset < offsets.end).min(CHUNKS_AHEAD);
            let checks = try_join_all(chunks[..count].iter().copied().map(check)).await?;
            for sound in checks.iter().filter(|check| !check.is_damaged) {
                self.damage().note_sound(folder, bundle, &sound.offsets);
            }
            Ok(checks)
        })
    }
}

impl PartitionListing {
    /// Reads the lists of bundles that were named before the listing, and compares the sizes of
    /// their parts.
    ///
    /// # Errors
    /// If the bucket fails, or has an object that the listing lacks.
    pub fn check_sizes(
        &self,
        bundles: Vec<Bundle>,
    ) -> BoxFuture<'_, Result<SizeCheck, BucketError>> {
        let checks = stream::iter(bundles).map(|bundle| self.check_bundle(bundle));
        let join = |mut all: SizeCheck, one: SizeCheck| async move {
            all.needed.extend(one.needed);
            all.damaged.extend(one.damaged);
            Ok(all)
        };
        checks.buffered(REQUESTS_AT_ONCE).try_fold(SizeCheck::default(), join).boxed()
    }

    async fn check_bundle(&self, bundle: Bundle) -> Result<SizeCheck, BucketError> {
        let Self { ref store, folder, .. } = *self;
        let Some(list) = unless_damaged(|| store.download_list(folder, &bundle)).await? else {
            return Ok(SizeCheck {
                damaged: vec![(bundle, bundle.offsets())],
                ..SizeCheck::default()
            });
        };
        let is_listed = |chunk: &Chunk| self.sizes.get(&chunk.object()) >= Some(&chunk.range().end);
        let runs: Vec<&[Chunk]> = list
            .chunks
            .chunk_by(|one, next| is_listed(one) == is_listed(next))
            .filter(|run| !is_listed(&run[0]))
            .collect();
        let mut damaged = Vec::new();
        for run in runs {
            let offsets = run[0].base_offset..run[run.len() - 1].next_offset;
            match store.download_chunk(folder, &bundle, run[0]).await {
                Err(error) if error.is_damage() => {
                    store.damage().note(folder, &bundle, offsets.clone(), &error)
                }
                Err(error) => return Err(error),
                Ok(_) => {
                    let why = "a listing lacks an object that exists: the store must be strongly consistent";
                    return Err(BucketError::new(BucketErrorKind::Misconfigured, why));
                }
            }
            damaged.push((bundle, offsets));
        }
        let needed = list.objects(&bundle).into_iter().map(|object| object.upload).collect();
        Ok(SizeCheck { needed, damaged })
    }

    /// Returns the finished uploads that no bundle needs, each with the offset at which it ends.
    ///
    /// # Errors
    /// If the bucket fails.
    pub async fn unnamed_ends(
        &self,
        named: &BTreeSet<UploadId>,
    ) -> Result<Vec<(UploadId, i64)>, BucketError> {
        let unnamed: Vec<UploadId> = self.uploads.difference(named).copied().collect();
        let ends = stream::iter(unnamed).map(|upload| async move {
            let name = self.folder.object(UploadedObject { upload, part: None });
            let list = unless_damaged(|| self.store.bucket().get(&name, None)).await?;
            Ok(Vec::from_iter(list.and_then(ChunkList::end_of).map(|end| (upload, end))))
        });
        ends.buffered(REQUESTS_AT_ONCE).try_concat().await
    }
}
