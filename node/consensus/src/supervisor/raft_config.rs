//! openraft's settings for a shard, with the reason for each. Defaults are only kept deliberately.

use std::sync::Arc;
use std::time::Duration;

use openraft::{Config, SnapshotPolicy};

use crate::node::options::ConsensusOptions;
use crate::node::start_error::StartError;

/// Maximum proposals queued for a replica. Admission by bytes happens earlier.
const PROPOSALS_WAITING: u64 = 4096;
/// Maximum entries per append request. Log reads cap its bytes.
const ENTRIES_PER_APPEND: u64 = 64;

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// Builds the configuration shared by all shards.
pub(crate) fn raft_config(options: &ConsensusOptions) -> Result<Arc<Config>, StartError> {
    let election_max = millis(options.settings.election_max);
    let config = Config {
        cluster_name: "waymark".to_owned(),
        // `heartbeat_timer` triggers the heartbeats. `heartbeat_interval` is the timeout for their
        // responses, for connecting an append stream, and for a removed leader's successor.
        enable_heartbeat: false,
        heartbeat_interval: millis(options.settings.election_min).saturating_sub(1).max(1),
        election_timeout_min: millis(options.settings.election_min),
        election_timeout_max: election_max,
        // A node that was cut off must not come back with a higher term and depose a healthy
        // leader.
        enable_pre_vote: Some(true),
        // A restarted leader has lost its applied state, so it must be re-elected (S5).
        enable_leader_restore: Some(false),
        // We schedule checkpoints (S6) and purges ourselves: a snapshot alone purges nothing.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX,
        max_payload_entries: ENTRIES_PER_APPEND,
        api_channel_size: Some(PROPOSALS_WAITING),
        // The network aborts a stalled pull (S9), so this timeout must never fire.
        install_snapshot_timeout: u64::from(u32::MAX),
        quorum_loss_probe_interval: Some(election_max.saturating_mul(2)),
        backoff: Some("20ms 40ms 80ms ...200ms".to_owned()),
        // The backstop of S10: without it a follower that lost entries stops the healthy leader.
        allow_log_reversion: Some(true),
        ..Config::default()
    };
    Ok(Arc::new(config.validate()?))
}
