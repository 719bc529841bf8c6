//! A share fetch passes over partitions whose records are in the bucket, and waits for them beside
//! the others.

use std::sync::Arc;

use tokio::time::sleep;
use waymark_node_config::BucketSection;
use waymark_sim_disk::{BucketCondition, MemoryBucket};

use super::*;
use crate::tests::fixture::{batch, limits};

/// Partitions 0 to 2 each have two records in a bucket that hangs. Partition 3 is empty.
async fn with_hanging_bucket(settings: &[&str]) -> (QueueNode, Arc<MemoryBucket>) {
    let mut limits = limits();
    limits.settings.retention_interval = SECOND;
    let configs =
        [("remote.storage.enable", "true"), ("local.retention.ms", "1000"), ("segment.ms", "1")];
    let bucket = Arc::<MemoryBucket>::default();
    let section = BucketSection {
        claim_interval: SECOND,
        request_timeout: 5 * SECOND,
        ..BucketSection::default()
    };
    let own = Some((Arc::clone(&bucket), section));
    let fixture = Box::pin(BrokerFixture::with_bucket(limits, &configs, own)).await;
    for partition in 0..3 {
        fixture.append(to(partition, batch(2, None))).await.unwrap();
    }
    fixture.clock.set(NOON + 3_600_000);
    sleep(40 * SECOND).await;
    bucket.set_condition(BucketCondition::Hanging);
    (QueueNode::on(fixture, settings).await, bucket)
}

fn long_poll() -> ShareFetch {
    ShareFetch {
        partitions: (0..4).map(at).collect(),
        wait_until: deadline(),
        ..fetch_of("a", 100)
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow; tests/cluster.sh runs it"]
async fn local_jobs_come_while_the_bucket_is_away_and_the_others_once_it_is_back() {
    for order in ["share.order=none", "share.order=key"] {
        let (node, bucket) = with_hanging_bucket(&[order]).await;
        let local_job = async {
            sleep(SECOND).await;
            node.0.append(to(3, batch(1, None))).await.unwrap();
            Instant::now()
        };
        let (delivered, written) = tokio::join!(node.fetch_with(long_poll(), 1 << 20), local_job);
        assert_eq!(delivered, [(0..1, 1)]);
        assert!(written.elapsed() < MOMENT);

        bucket.set_condition(BucketCondition::default());
        assert_eq!(node.fetch_with(long_poll(), 1 << 20).await[0], (0..2, 1));
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow; tests/cluster.sh runs it"]
async fn a_search_for_the_first_offset_in_the_bucket_keeps_no_local_job_back() {
    let (node, _bucket) = with_hanging_bucket(&["share.auto.offset.reset=by_duration:PT2H"]).await;
    node.0.append(to(3, batch(1, None))).await.unwrap();
    let began = Instant::now();
    let fetched = node.shares().fetch(long_poll(), &mut || 1 << 20).await.unwrap();
    assert_eq!(Vec::from_iter(fetched.values().map(Result::is_ok)), [false, false, false, true]);
    assert!(began.elapsed() < 2 * SECOND);
}

#[tokio::test(start_paused = true)]
async fn many_fetches_leave_one_search_waiting_for_the_bucket() {
    let (node, _bucket) = with_hanging_bucket(&["share.auto.offset.reset=by_duration:PT2H"]).await;
    let tasks = || tokio::runtime::Handle::current().metrics().num_alive_tasks();
    let before = tasks();
    let fetch = async |_| node.shares().fetch(fetch_of("a", 1), &mut || 1 << 20).await;
    futures::future::join_all((0..50).map(fetch)).await;
    assert!(tasks() < before + 10, "{before} tasks have become {}", tasks());
}
