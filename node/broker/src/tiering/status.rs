//! Keeps what this node knows of its bucket, and reports it to its peers and to operators. Decides
//! whether a leader may upload.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::{Instant, sleep};
use waymark_node_base::mutants;
use waymark_node_consensus::{BucketReport, Note, Shard};
use waymark_node_state::majority;
use waymark_node_storage::bundles::BundleStore;
use waymark_proto::ids::{NodeId, ShardId, TopicPartition};

use super::{Tiering, damage};
use crate::Broker;

const REPORT_INTERVAL: Duration = Duration::from_millis(500);
const MISSING_BUCKET_INTERVAL: Duration = Duration::from_secs(5);
/// From this share on, all sealed segments of the disk's shards leave.
const FILLING_PERCENT: u128 = 85;

/// What this node knows of its bucket.
#[derive(Debug, Default)]
pub(crate) struct BucketStatus {
    /// Until when the last proof of the claim counts.
    pub(super) claimed_until: Option<Instant>,
    /// Why the last check of the claim has failed.
    pub(super) claim_failure: Option<String>,
    /// Since when the bucket has had an old claim.
    pub(super) stale_since: Option<Instant>,
    /// When the claim was last wrong, unless the named objects have been checked since.
    pub(super) doubted_at: Option<Instant>,
    /// The term in which this node has checked the objects of a shard, and when it began.
    pub(super) inspected: BTreeMap<ShardId, (u64, Instant)>,
    pub(super) inspection_failure: Option<String>,
    /// The partitions whose last upload has failed, with the cause and the time of the next one.
    pub(super) failed_uploads: BTreeMap<TopicPartition, (String, Instant)>,
    /// Why segments that are due stay, although this node's own claim holds.
    pub(super) held_back: Option<String>,
    pub(super) backlog_bytes: u64,
    pub(super) sweep_failure: Option<String>,
    pub(super) last_sweep_ms: Option<i64>,
    /// The partitions that get a second sweep after an erasure.
    pub(super) erased: BTreeSet<TopicPartition>,
    is_disk_filling: bool,
    /// Whether the log has reported failing downloads, and not yet their end.
    are_downloads_failing: bool,
}

impl BucketStatus {
    /// Returns whether the objects of a shard were checked in this term, and since the last doubt.
    pub(super) fn has_inspected(&self, shard: ShardId, term: u64) -> bool {
        self.inspected
            .get(&shard)
            .is_some_and(|(own, began)| *own == term && Some(*began) > self.doubted_at)
    }

    /// Returns why objects may be missing that this node has not looked for yet.
    pub(super) fn doubt(&self) -> Option<String> {
        let unchecked = "the bucket had an outdated or wrong ownership marker, so objects may be \
                         missing. The node is checking them";
        let cause = self.claim_failure.as_deref().or(self.inspection_failure.as_deref());
        self.doubted_at.map(|_| cause.unwrap_or(unchecked).to_owned())
    }

    pub(super) fn has_claim(&self) -> bool {
        self.claimed_until.is_some_and(|until| Instant::now() < until)
    }
}

impl Tiering {
    /// Returns the recent reports of the other nodes that have a bucket.
    fn bucket_reports(&self) -> BTreeMap<NodeId, BucketReport> {
        let reports = self.core.recent_reports().into_iter();
        reports.filter_map(|(node, report)| Some((node, report.bucket?))).collect()
    }

    /// Checks that this node and a majority of a shard's voters see the cluster's claim, so that
    /// any later leader can read what this one writes (S37).
    pub(crate) fn check_may_upload(&self, shard: &Shard) -> Result<(), String> {
        self.core.bucket().map_err(|error| error.to_string())?;
        {
            let status = self.status.lock();
            status.claim_failure.clone().map_or(Ok(()), Err)?;
            if !status.has_claim() {
                return Err(
                    "this node has not seen the cluster's ownership marker in the bucket yet"
                        .to_owned(),
                );
            }
        }
        let reports = self.bucket_reports();
        let sees_claim = |node: &NodeId| {
            *node == self.core.node || reports.get(node).is_some_and(|report| report.has_claim)
        };
        if majority::in_each(&shard.voters(), sees_claim) || mutants::planted!("folder-unshared") {
            return Ok(());
        }
        Err(format!(
            "too few nodes of shard {} can see the cluster's ownership marker: `waymark cluster \
             bucket` checks each node",
            shard.id()
        ))
    }

    /// Returns the nodes whose disks are filling up.
    pub(super) fn filling_disks(&self) -> Vec<NodeId> {
        let own = self.status.lock().is_disk_filling.then_some(self.core.node);
        let others = self.bucket_reports().into_iter().filter(|(_, report)| report.is_disk_filling);
        others.map(|(node, _)| node).chain(own).collect()
    }

    /// Names a partition for an operator.
    pub(super) fn partition_text(&self, at: TopicPartition) -> String {
        let topic = self.core.topic_name(at.topic).unwrap_or_else(|| at.topic.to_string());
        format!("partition {} of topic {topic}", at.partition)
    }

    /// Returns why reads wait for the bucket, and logs when that begins and ends.
    fn report_downloads(&self, store: &BundleStore) -> Option<String> {
        let failure = store.download_failure().map(|(at, why)| {
            format!("reads of {} are waiting for the bucket: {why}", self.partition_text(at))
        });
        let was_failing =
            std::mem::replace(&mut self.status.lock().are_downloads_failing, failure.is_some());
        match &failure {
            Some(error) if !was_failing => {
                tracing::warn!(error, "cannot download offloaded records, trying again");
            }
            None if was_failing => tracing::info!("no read is waiting for a failed download now"),
            _ => {}
        }
        failure
    }

    fn bucket_note(&self, message: String) -> Note {
        Note { subject: format!("bucket of node {}", self.core.node), message }
    }
}

/// Publishes this node's status. Never returns.
pub(super) async fn run(tiering: &Tiering, store: &BundleStore) {
    loop {
        publish(tiering, store);
        let is_filling = tiering.core.env.disk.space().await.is_ok_and(|space| {
            let used = u128::from(space.total.saturating_sub(space.free));
            used * 100 >= u128::from(space.total) * FILLING_PERCENT
        });
        tiering.status.lock().is_disk_filling = is_filling;
        sleep(REPORT_INTERVAL).await;
    }
}

pub(super) fn publish(tiering: &Tiering, store: &BundleStore) {
    let (mut report, failed_upload, [held_back, sweep_failure]) = {
        let status = tiering.status.lock();
        let report = BucketReport {
            url: store.settings().url.clone(),
            has_claim: status.has_claim(),
            is_disk_filling: status.is_disk_filling,
            error: status
                .doubt()
                .or(status.claim_failure.clone())
                .or(status.inspection_failure.clone()),
            damage: None,
            last_sweep_ms: status.last_sweep_ms,
            backlog_bytes: status.backlog_bytes,
        };
        let first = status.failed_uploads.first_key_value();
        let first = first.map(|(at, (why, _))| (*at, why.clone()));
        (report, first, [status.held_back.clone(), status.sweep_failure.clone()])
    };
    let failed_upload = failed_upload
        .map(|(at, why)| format!("the upload of {} has failed: {why}", tiering.partition_text(at)));
    let download = tiering.report_downloads(store);
    // An outage fails everything, and one cause is enough.
    report.error = report.error.or(failed_upload).or(download).or(held_back).or(sweep_failure);
    let with_backlog = |error: String| match report.backlog_bytes {
        0 => error,
        bytes => format!("{error}. {bytes} bytes are waiting to be uploaded, and remain on disk"),
    };
    let failure = report.error.clone().map(|error| tiering.bucket_note(with_backlog(error)));
    // In a wrong or unmounted folder every object is missing, and a repair is no cure.
    let damage = if report.has_claim { damage::problems(tiering, store) } else { Vec::new() };
    let others = match damage.len() {
        0 | 1 => "",
        _ => ". Other partitions are affected too, which `waymark cluster health` lists",
    };
    report.damage =
        damage.first().map(|first| format!("{}: {}{others}", first.subject, first.message));
    let problems = failure.into_iter().chain(damage).collect();
    tiering.core.consensus.set_bucket_report(Some(report), problems);
}

/// Reports that this node has no bucket, while a topic needs one. Never returns.
pub(super) async fn report_missing_bucket(tiering: &Tiering) {
    loop {
        sleep(MISSING_BUCKET_INTERVAL).await;
        let tiered = tiering.core.catalog(|catalog| {
            let mut topics = catalog.topics();
            topics.find(|topic| topic.config.tiering.is_enabled).map(|topic| topic.name.clone())
        });
        let problem = tiered.ok().flatten().map(|topic| {
            tiering.bucket_note(format!(
                "none is configured, so the node can neither offload nor read the old records of \
                 topic {topic}. Set bucket.url on that node, and restart it"
            ))
        });
        tiering.core.consensus.set_bucket_report(None, problem.into_iter().collect());
    }
}

impl Broker {
    /// Returns the bytes that are due to leave the disks, in the partitions that this node leads.
    #[must_use]
    pub fn upload_backlog_bytes(&self) -> u64 {
        self.tiering.status.lock().backlog_bytes
    }
}
