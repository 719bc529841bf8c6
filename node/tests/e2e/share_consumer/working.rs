//! Workers that acknowledge, stall, close, and lose their leader.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use tokio::time::sleep;
use waymark_client::{
    ConsumerConfig, Error, ErrorCode, GroupFilter, GroupType, MembersToRemove, OffsetReset,
    ShareRecord,
};

use super::{GROUP, join, next, queue, set, submit, take, until_all_are_finished, worker};
use crate::cluster::{PATIENCE, TOPIC, described, eventually};

fn deliveries(jobs: &[ShareRecord]) -> BTreeSet<(i64, u16)> {
    jobs.iter().map(|job| (job.offset, job.delivery_count)).collect()
}

#[tokio::test]
async fn a_commit_names_what_is_unconfirmed_and_closing_releases_what_is_open() {
    let (_cluster, client) = queue(1, 1).await;
    submit(&client, 1, 5).await;
    let first = worker(&client).await;
    let jobs = take(&first, 5).await;
    first.accept(&jobs[0]);
    first.reject(&jobs[1]);
    first.release(&jobs[2]);
    first.unlock(&jobs[3]);
    first.release(&jobs[0]);
    let commit = first.commit().await;
    assert_eq!((commit.confirmed, commit.unconfirmed.len()), (4, 1));
    assert_eq!(commit.unconfirmed[0].offset, 0);
    assert!(commit.into_result().unwrap_err().is(ErrorCode::NotOwner));
    eventually("one job is locked", async || {
        let counts = client.admin().share_group_lag(GROUP).await.unwrap().total();
        if counts.locked == 1 { Ok(()) } else { Err(counts) }
    })
    .await;

    first.close(PATIENCE).await.unwrap();
    assert!(matches!(first.recv().await, Err(Error::Closed(_))));
    assert_eq!(client.admin().describe_group(GROUP).await.unwrap().members, []);
    let again = take(&worker(&client).await, 3).await;
    assert_eq!(deliveries(&again), [(2, 2), (3, 1), (4, 2)].into());
}

#[tokio::test]
async fn jobs_that_a_cancelled_poll_has_fetched_go_to_others_without_a_failed_delivery() {
    let (_cluster, client) = queue(1, 1).await;
    let busy = worker(&client).await;
    let idle = worker(&client).await;
    for closes in [false, true] {
        assert!(busy.poll(Duration::from_millis(50)).await.unwrap().is_empty());
        submit(&client, 1, 10).await;
        if closes {
            busy.close(PATIENCE).await.unwrap();
        }
        assert!(take(&idle, 10).await.iter().all(|job| job.delivery_count == 1));
    }
}

#[tokio::test]
async fn a_slow_worker_keeps_its_job_until_its_poll_interval_ends() {
    let (_cluster, client) = queue(1, 1).await;
    set(&client, "share.record.lock.duration.ms", "4000").await;
    submit(&client, 1, 2).await;
    let slow = worker(&client).await;
    let kept = next(&slow).await;
    let config = ConsumerConfig::default().max_poll_interval(Duration::from_millis(100));
    let stuck = join(&client, config).await;
    let lost = next(&stuck).await;
    // The later lock has expired, so the earlier one lasts only by its renewals.
    assert_eq!(deliveries(&take(&slow, 1).await), [(1, 2)].into());
    slow.accept(&kept).await.unwrap();
    assert!(stuck.accept(&lost).await.unwrap_err().is(ErrorCode::NotOwner));
}

#[tokio::test]
async fn a_name_has_one_type_of_group_and_an_expelled_worker_joins_again() {
    let (_cluster, client) = queue(1, 1).await;
    let admin = client.admin();
    admin.commit_group_offsets("readers", [((TOPIC, 0), 0)]).await.unwrap();
    let config = ConsumerConfig::default().group_id("readers");
    let stranger = client.share_consumer(config.clone()).unwrap();
    assert!(stranger.subscribe([TOPIC]).await.unwrap_err().is(ErrorCode::GroupKindMismatch));
    assert!(admin.share_group_lag("readers").await.unwrap_err().is(ErrorCode::GroupKindMismatch));
    let refusal = client.share_consumer(config.auto_offset_reset(OffsetReset::Earliest));
    assert!(refusal.unwrap_err().to_string().contains("share.auto.offset.reset"));

    set(&client, "share.heartbeat.interval.ms", "500").await;
    let _worker = worker(&client).await;
    let (_, types) = admin.list_groups_with_types(&GroupFilter::default()).await.unwrap();
    assert_eq!([types["readers"], types[GROUP]], [GroupType::Consumer, GroupType::Share]);
    let all = MembersToRemove { all: true, ..MembersToRemove::default() };
    assert_eq!(admin.remove_group_members(GROUP, all).await.unwrap().len(), 1);
    eventually("the worker is back", async || {
        admin.describe_group(GROUP).await.unwrap().members.pop().ok_or("no member")
    })
    .await;
}

#[tokio::test]
async fn every_job_is_done_and_no_confirmed_one_returns_although_a_leader_is_killed() {
    let (mut cluster, client) = queue(3, 3).await;
    // A response that is lost with a forwarding node leaves locks behind.
    set(&client, "share.record.lock.duration.ms", "5000").await;
    submit(&client, 3, 200).await;
    let holder = worker(&client).await;
    let held = next(&holder).await;
    let seen = Mutex::new(BTreeSet::new());
    let confirmed = Mutex::new(BTreeSet::new());
    let stop = Cell::new(false);
    let work = async |_| {
        let worker = join(&client, ConsumerConfig::default().max_poll_records(5)).await;
        while !stop.get() {
            // A former leader's delivery may overlap with its successor's.
            let earlier = confirmed.lock().clone();
            for job in worker.poll(Duration::from_millis(20)).await.unwrap() {
                let id = (job.partition, job.offset);
                assert!(!earlier.contains(&id), "{id:?} has returned");
                seen.lock().insert(id);
                sleep(Duration::from_millis(5)).await;
                if worker.accept(&job).await.is_ok() {
                    assert!(confirmed.lock().insert(id), "{id:?} is confirmed twice");
                }
            }
        }
    };
    let strike = async {
        eventually("work has begun", async || confirmed.lock().first().copied().ok_or(())).await;
        let partitions = described(&client, |partition| partition.leader.is_some()).await;
        let source = partitions.iter().find(|known| known.partition == held.partition).unwrap();
        cluster.kill(source.leader.unwrap().unsigned_abs());
        assert!(holder.accept(&held).await.is_err(), "its lock has ended with the leader");
        until_all_are_finished(&client).await;
        stop.set(true);
    };
    tokio::join!(join_all((0..4).map(work)), strike);
    assert_eq!(seen.lock().len(), 600);
}
