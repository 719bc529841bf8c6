//! A held checkpoint has all acknowledged records, and keeps its files for just as long.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use waymark_node_config::BrokerSection;
use waymark_proto::failure::FailureCode;
use waymark_proto::ids::ReplicaKey;

use super::fixture::{BrokerFixture, MOMENT, NOON, PATIENCE, at, batch, limits_with, settings, to};
use crate::admin::{BackupAdmin as _, CheckpointRange, SegmentKey};
use crate::logs::RecordLogs as _;

/// Longer than the intervals of retention and of checkpoints together.
const PAST_A_REMOVAL: Duration = Duration::from_secs(35);

/// Returns whether a backup can read the last record before it, after retention has removed that.
async fn reads_an_expired_record() -> bool {
    let settings = BrokerSection { retention_interval: Duration::from_secs(1), ..settings() };
    let fixture = BrokerFixture::with(limits_with(settings), &[("retention.ms", "1000")]).await;
    let (broker, shard) = (&fixture.broker, fixture.shard());
    let hold = || broker.hold_checkpoint(shard.id(), Instant::now() + PATIENCE);
    drop(hold().await.expect("an earlier checkpoint"));
    fixture.append(to(0, batch(1, None))).await.expect("appended");
    let held = hold().await.expect("a checkpoint");
    fixture.clock.set(2 * NOON);
    sleep(PAST_A_REMOVAL).await;
    assert_eq!(broker.marks(at(0)).expect("led here").log_start, 1);
    let key = SegmentKey::appended(at(0), 0);
    let range = CheckpointRange { segment: Some(key), from: 0, most: 1_000 };
    let read = broker.read_checkpoint(&held, range).await;
    drop(held);
    sleep(MOMENT).await;
    assert!(shard.store().read_segment(key, 0, 1).await.is_err(), "the file outlives the backup");
    read.is_ok_and(|bytes| !bytes.is_empty())
}

#[tokio::test(start_paused = true)]
async fn a_backup_reads_the_newest_record_although_retention_removes_it() {
    assert!(reads_an_expired_record().await);
}

#[tokio::test(start_paused = true)]
async fn a_replica_that_is_deleted_under_a_backup_reports_no_damage() {
    let fixture = BrokerFixture::start().await;
    let shard = fixture.shard().id();
    fixture.append(to(0, batch(1, None))).await.expect("appended");
    let held = fixture.broker.hold_checkpoint(shard, Instant::now() + PATIENCE).await;
    let held = held.expect("a checkpoint");
    fixture.consensus.shutdown().await;
    fixture.store.remove_shard(ReplicaKey { shard, incarnation: 0 }).await.expect("removed");
    let segment = Some(SegmentKey::appended(at(0), 0));
    let range = CheckpointRange { segment, from: 0, most: 1_000 };
    let failure = fixture.broker.read_checkpoint(&held, range).await.expect_err("no file");
    assert_eq!(failure.code, FailureCode::NoLeader, "{failure}");
}
