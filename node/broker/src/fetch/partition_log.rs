//! Reads a partition across both tiers. An offset may move to the bucket, or to another bundle,
//! during a read, so a read that fails locates it again. Never holds a permit while it waits for
//! the bucket (S36).

use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, timeout_at};
use waymark_node_base::mutants;
use waymark_node_consensus::Shard;
use waymark_node_state::tiering::Bundle;
use waymark_node_storage::bundles::{BundleReader, ColdRead};
use waymark_node_storage::pieces::Pieces;
use waymark_node_storage::shard_store::{ReadBatches, StoreError};
use waymark_proto::batch::header::ReceivedBatch;
use waymark_proto::ids::TopicPartition;

use super::LogReader;

/// Bytes of one step of a search by time.
const SCAN_BYTES: usize = 1 << 20;

/// How long a read waits for a download before it fails with [`StoreError::Loading`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Patience {
    /// A fetch, which has other partitions to serve, and is woken later.
    None,
    /// A part of a fetch that cannot be woken, and whose client soon asks again.
    Short,
    /// A lookup or a pass: `bucket.request_timeout`.
    Long,
}

/// One request's view of a partition.
#[derive(Debug)]
pub(crate) struct PartitionLog<'a> {
    reader: &'a LogReader,
    pub(crate) shard: &'a Shard,
    pub(crate) at: TopicPartition,
    patience: Patience,
    /// From the first offloaded offset on.
    bundles: Option<BundleReader>,
}

impl LogReader {
    pub(crate) fn log<'a>(
        &'a self,
        shard: &'a Shard,
        at: TopicPartition,
        patience: Patience,
    ) -> PartitionLog<'a> {
        PartitionLog { reader: self, shard, at, patience, bundles: None }
    }
}

impl PartitionLog<'_> {
    pub(super) fn is_offloaded(&self, offset: i64) -> bool {
        self.shard.bundle_holding(self.at, offset).is_some()
    }

    /// Reads whole batches from `offset` up to `limit`: always the first, then as many as fit in
    /// `most` bytes. The result is empty if no record lies between the two.
    pub(super) async fn read_pieces(
        &mut self,
        mut offset: i64,
        limit: i64,
        most: usize,
    ) -> Result<ReadBatches<Pieces>, StoreError> {
        let mut is_offloaded = self.is_offloaded(offset);
        loop {
            if is_offloaded {
                match Box::pin(self.read_bundles(offset, limit, most)).await? {
                    ColdRead::Batches(read) => return Ok(read),
                    ColdRead::Loading(download) => return Err(StoreError::Loading(download)),
                    ColdRead::EmptyTo(next) if next >= limit => {
                        return Ok(ReadBatches { bytes: Pieces::default(), next_offset: offset });
                    }
                    ColdRead::EmptyTo(next) if next > offset => {
                        (offset, is_offloaded) = (next, self.is_offloaded(next));
                        continue;
                    }
                    // The bundle has expired meanwhile.
                    ColdRead::EmptyTo(_) => {}
                }
            }
            let _turn = self.reader.reads.acquire().await;
            let read = self.shard.store().read_pieces(self.at, offset, limit, most).await;
            // A partition without any segment seems to end at offset 0.
            let has_batches = read.as_ref().is_ok_and(|read| !read.bytes.is_empty());
            is_offloaded = !has_batches && self.is_offloaded(offset);
            if !is_offloaded || mutants::planted!("seam-out-of-range") {
                return read;
            }
        }
    }

    /// Like [`Self::read_pieces`], in one buffer.
    pub(crate) async fn read(
        &mut self,
        offset: i64,
        limit: i64,
        most: usize,
    ) -> Result<ReadBatches, StoreError> {
        let ReadBatches { bytes, next_offset } = self.read_pieces(offset, limit, most).await?;
        Ok(ReadBatches { bytes: bytes.join(), next_offset })
    }

    async fn read_bundles(
        &mut self,
        offset: i64,
        limit: i64,
        most: usize,
    ) -> Result<ColdRead, StoreError> {
        let (store, folder) = self.reader.core.folder_of(self.at)?;
        let reader = self.bundles.get_or_insert_with(|| store.reader(folder));
        let deadline = match self.patience {
            Patience::None if mutants::planted!("miss-holds-permit") => {
                Some(Duration::from_secs(9))
            }
            Patience::None => None,
            Patience::Short => Some(Duration::from_secs(2)),
            Patience::Long => Some(store.settings().request_timeout),
        };
        let deadline = deadline.map(|patience| Instant::now() + patience);
        loop {
            let turn = self.reader.reads.acquire().await;
            let holding = |offset| self.shard.bundle_holding(self.at, offset);
            let read = reader.read(holding, offset, limit, most)?;
            let _turn = mutants::planted!("miss-holds-permit").then_some(turn);
            let (ColdRead::Loading(download), Some(deadline)) = (&read, deadline) else {
                return Ok(read);
            };
            if timeout_at(deadline, reader.wait_for(*download)).await.is_err() {
                let failure = store.download_failure_of(self.at);
                return failure.map_or(Ok(read), |failure| Err(failure.into()));
            }
        }
    }

    /// Returns the first batch with an offset in `from..to` that may hold a record with a timestamp
    /// of at least `time_ms`. It may begin below `from`.
    pub(super) async fn batch_at_time(
        &mut self,
        time_ms: i64,
        mut from: i64,
        to: i64,
    ) -> Result<Option<Bytes>, StoreError> {
        loop {
            let (bundle, local_start) = self.first_bundle_at_time(time_ms, from);
            if let Some(bundle) = bundle.filter(|_| !mutants::planted!("time-from-tail")) {
                let search = Box::pin(self.search_bundle(bundle, time_ms, from, to)).await;
                match search {
                    _ if self.shard.bundle_holding(self.at, bundle.base_offset) != Some(bundle) => {
                    }
                    Ok(None) => from = bundle.next_offset,
                    found => return found,
                }
                continue;
            }
            from = from.max(local_start.unwrap_or(from));
            let found = self.shard.store().batch_at_time(self.at, time_ms, from, to).await;
            // The search does not see a segment that has left meanwhile.
            if !self.is_offloaded(from) {
                return found;
            }
        }
    }

    /// Returns the first bundle that may hold such a record, and the offset after all bundles.
    fn first_bundle_at_time(&self, time_ms: i64, from: i64) -> (Option<Bundle>, Option<i64>) {
        let may_hold =
            |bundle: &&Bundle| bundle.next_offset > from && bundle.max_timestamp >= time_ms;
        let found = self.shard.read(|state| {
            let view = state.partition(self.at)?;
            Some((view.remote?.bundles().iter().find(may_hold).copied(), Some(view.local_start)))
        });
        found.unwrap_or_default()
    }

    async fn search_bundle(
        &mut self,
        bundle: Bundle,
        time_ms: i64,
        from: i64,
        to: i64,
    ) -> Result<Option<Bytes>, StoreError> {
        let (store, folder) = self.reader.core.folder_of(self.at)?;
        let list = store.list(folder, &bundle).await?;
        for chunk in list.above(from).iter().filter(|chunk| chunk.max_timestamp >= time_ms) {
            let (mut offset, end) = (chunk.base_offset.max(from), chunk.next_offset.min(to));
            while offset < end {
                let read = self.read_pieces(offset, end, SCAN_BYTES).await?;
                offset = if read.bytes.is_empty() { end } else { read.next_offset };
                let mut batches = read.bytes.join();
                while let Ok(batch) = ReceivedBatch::split_from(&mut batches, false) {
                    if batch.header.max_timestamp >= time_ms {
                        return Ok(Some(batch.whole));
                    }
                }
            }
        }
        Ok(None)
    }
}
