//! Tiered storage on one node, over a bucket in memory with tiny chunks.

mod compacting;
mod reading;
mod repairing;
mod restoring;
mod sweeping;
mod uploading;

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{sleep, timeout};
use waymark_node_base::mutants;
use waymark_node_config::{BucketSection, CompactionSection, Size};
use waymark_node_state::tiering::Bundle;
use waymark_proto::batch::decode;
use waymark_proto::failure::FailureCode;
use waymark_sim_disk::MemoryBucket;

use super::fixture::{BrokerFixture, NOON, TOPIC, at, change, from, limits, timed, to};
use crate::admin::{NewConfigs, TopicAdmin as _};
use crate::logs::{Batches, ReadAt, RecordLogs as _};

const SECOND: Duration = Duration::from_secs(1);
const HOUR_MS: i64 = 3_600_000;
/// After this time a checkpoint has removed the offloaded files.
const CHECKPOINT: Duration = Duration::from_secs(35);
const TWO_SWEEPS: Duration = Duration::from_secs(18);
const TIERED: [(&str, &str); 4] = [
    ("remote.storage.enable", "true"),
    ("local.retention.ms", "1000"),
    ("segment.ms", "1"),
    ("retention.ms", "-1"),
];

/// A node with a tiered topic.
struct Tiered {
    node: BrokerFixture,
    bucket: Arc<MemoryBucket>,
}

fn bucket_settings() -> BucketSection {
    BucketSection {
        chunk_bytes: Size(256),
        cache_bytes: Size::kib(16),
        claim_interval: SECOND,
        sweep_interval: 8 * SECOND,
        request_timeout: 5 * SECOND,
        ..BucketSection::default()
    }
}

/// Asserts that a rule holds, and that it no longer does with the bug.
async fn holds_unless(bug: &'static str, rule: impl AsyncFn() -> bool) {
    assert!(Box::pin(rule()).await, "the rule is broken without {bug}");
    let _planted = mutants::plant(bug);
    assert!(!Box::pin(rule()).await, "{bug} goes unnoticed");
}

impl Tiered {
    async fn start(more: &[(&str, &str)]) -> Self {
        Self::with(bucket_settings(), more).await
    }

    async fn with(settings: BucketSection, more: &[(&str, &str)]) -> Self {
        let mut limits = limits();
        limits.settings.retention_interval = SECOND;
        limits.compaction = CompactionSection { interval: SECOND, ..limits.compaction };
        limits.transaction.aborted_in_memory = 2;
        let is_kept = |(key, _): &(&str, &str)| more.iter().all(|(own, _)| own != key);
        let configs: Vec<_> = TIERED.into_iter().filter(is_kept).chain(more.to_vec()).collect();
        let bucket = Arc::<MemoryBucket>::default();
        let own = Some((Arc::clone(&bucket), settings));
        Self { node: Box::pin(BrokerFixture::with_bucket(limits, &configs, own)).await, bucket }
    }

    fn now_ms(&self) -> i64 {
        self.node.broker.core.env.clock.now_ms()
    }

    fn advance(&self, ms: i64) {
        self.node.clock.set(self.now_ms() + ms);
    }

    /// Appends segments of five batches with one record each. Offset n has the timestamp noon + n.
    async fn fill(&self, segments: usize) {
        for _ in 0..segments {
            for _ in 0..5 {
                let offset = self.node.broker.marks(at(0)).unwrap().high_watermark;
                self.node.append(to(0, timed(1, 100, NOON + offset, None))).await.unwrap();
            }
            self.advance(5);
        }
    }

    /// Lets an hour pass by the clock, and the background tasks run a few times.
    async fn age(&self) {
        self.advance(HOUR_MS);
        sleep(5 * SECOND).await;
    }

    fn bundles(&self) -> Vec<Bundle> {
        let bundles =
            self.node.shard().read(|state| Some(state.partition(at(0))?.remote?.bundles().clone()));
        bundles.unwrap_or_default().into()
    }

    fn spans(&self) -> Vec<(i64, i64)> {
        self.bundles().iter().map(|bundle| (bundle.base_offset, bundle.next_offset)).collect()
    }

    /// Returns the names of the partitions' objects that have this text.
    fn objects(&self, part: &str) -> Vec<String> {
        let names = self.bucket.objects().into_keys();
        names.filter(|name| name.contains("/topics/") && name.contains(part)).collect()
    }

    /// Fetches as a listener does: it waits for downloads, and reads again.
    async fn fetch(&self, wanted: ReadAt) -> Result<Batches, FailureCode> {
        let fetching = async {
            loop {
                let read = self.node.read(wanted.clone()).await.map_err(|failure| failure.code)?;
                if !read.is_loading() {
                    return Ok(read);
                }
                self.node.broker.changed(wanted.at, read.marks).await;
            }
        };
        timeout(60 * SECOND, fetching).await.unwrap_or(Err(FailureCode::ExpiredUnsent))
    }

    /// Returns the offsets of all records that a reader gets from an offset on.
    async fn offsets(&self, mut offset: i64) -> Result<Vec<i64>, FailureCode> {
        let mut offsets = Vec::new();
        loop {
            let read = self.fetch(from(0, offset)).await?;
            let records = decode(read.bytes.clone().join()).unwrap().into_iter();
            offsets.extend(records.map(|record| record.offset).filter(|own| *own >= offset));
            if read.is_at_end() || read.next_offset == offset {
                return Ok(offsets);
            }
            offset = read.next_offset;
        }
    }

    async fn set(&self, configs: &[(&str, &str)]) -> Result<(), String> {
        let op = |(key, value): &(&str, &str)| ((*key).to_owned(), Some((*value).to_owned()));
        let ops = configs.iter().map(op).collect();
        let configs = NewConfigs { topic: TOPIC, ops, expected_version: None };
        self.node
            .broker
            .alter_configs(configs, change())
            .await
            .map(drop)
            .map_err(|failure| failure.to_string())
    }

    /// Returns what `cluster health` has from this node.
    async fn problems(&self) -> String {
        let (consensus, node) = (&self.node.consensus, self.node.broker.core.node);
        let report =
            consensus.node_report(node, &Default::default(), change().deadline).await.unwrap();
        report.problems.into_iter().chain(report.notes).map(|note| note.message).collect()
    }
}

fn range(offsets: std::ops::Range<i64>) -> Result<Vec<i64>, FailureCode> {
    Ok(offsets.collect())
}
