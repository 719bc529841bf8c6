//! Bounds a bundle. Large bundles keep the rows few, but retention removes only whole ones.

use waymark_node_config::BucketSection;
use waymark_node_state::PartitionSettings;

const WEEK_MS: u64 = 7 * 24 * 60 * 60 * 1000;
/// Retention is late by at most this share of its limit, unless one segment is larger.
const SHARE_OF_RETENTION: u64 = 16;

/// The size up to which segments or bundles of a partition are joined.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct BundleLimits {
    pub(crate) chunks: u64,
    pub(crate) chunk_bytes: u64,
    pub(crate) bytes: u64,
    /// The time between its first batch and its last.
    pub(crate) span_ms: u64,
}

impl BundleLimits {
    pub(crate) fn of(settings: &PartitionSettings, bucket: &BucketSection) -> Self {
        let share = |limit: Option<i64>| {
            limit.map_or(u64::MAX, |all| all.unsigned_abs() / SHARE_OF_RETENTION)
        };
        let (chunks, chunk_bytes) = (u64::from(bucket.bundle_chunks), bucket.chunk_bytes.0);
        let bytes = share(settings.retention_bytes).min(chunks * chunk_bytes);
        Self { chunks, chunk_bytes, bytes, span_ms: share(settings.retention_ms).min(WEEK_MS) }
    }
}
