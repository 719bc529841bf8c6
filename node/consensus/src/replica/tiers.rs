//! Shows a partition's bundles and segments as one log. Never calls the bucket, so lag and
//! retention go on while it is down.

use waymark_node_state::PartitionView;
use waymark_node_state::tiering::Bundle;
use waymark_node_storage::shard_store::{SegmentInfo, StoreError};
use waymark_proto::ids::TopicPartition;

use super::shard::Shard;

fn as_segment(bundle: &Bundle) -> SegmentInfo {
    let Bundle { base_offset, generation, next_offset, bytes, max_timestamp, .. } = *bundle;
    SegmentInfo { base_offset, generation, next_offset, bytes, max_timestamp, sealed: true }
}

impl Shard {
    /// Returns a partition's bundles as sealed segments, and then the segments that are not
    /// offloaded. Those below the log start may be listed until the next checkpoint.
    #[must_use]
    pub fn segments(&self, at: TopicPartition) -> Vec<SegmentInfo> {
        self.read(|state| Some(self.segments_in(at, &state.partition(at)?))).unwrap_or_default()
    }

    /// Like [`Self::segments`], for a caller that reads the state already. Apply changes the
    /// segments under the state's lock.
    #[must_use]
    pub fn segments_in(&self, at: TopicPartition, view: &PartitionView<'_>) -> Vec<SegmentInfo> {
        let mut local = self.store().segments(at);
        let Some(remote) = view.remote else { return local };
        local.retain(|segment| segment.next_offset > view.local_start);
        remote.bundles().iter().map(as_segment).chain(local).collect()
    }

    /// Returns the bundle that holds an offset, if it is offloaded.
    #[must_use]
    pub fn bundle_holding(&self, at: TopicPartition, offset: i64) -> Option<Bundle> {
        self.read(|state| state.partition(at)?.remote?.holding(offset).copied())
    }

    /// Returns when the record at `offset` was appended, or `None` at the end of the partition. The
    /// time is an estimate within a bundle.
    ///
    /// # Errors
    /// On damage, or if the offset is outside the stored range.
    pub async fn append_time(
        &self,
        at: TopicPartition,
        offset: i64,
    ) -> Result<Option<i64>, StoreError> {
        let offloaded = || Some(self.bundle_holding(at, offset)?.append_time_ms(offset));
        if let Some(time_ms) = offloaded() {
            return Ok(Some(time_ms));
        }
        // The segment may leave during the lookup.
        match self.store().append_time(at, offset).await {
            Ok(Some(time_ms)) => Ok(Some(time_ms)),
            missing => offloaded().map_or(missing, |time_ms| Ok(Some(time_ms))),
        }
    }
}
