//! The cases of `app-cases` in which a worker processes the jobs of a queue.

use tokio::time::{Instant, sleep};
use waymark_proto::v1;

use super::callers::{AppCaller, accepting, options};
use super::case_steps::{CaseResult, SILENCE, delivered, keyed, numbers, same, step};
use super::load::{administer, create_queue, create_topic, named};
use crate::sim_hosts::Broken;
use crate::sim_run::SimRun;

fn worker(topic: &str, window: i32) -> v1::WorkRequest {
    v1::WorkRequest {
        group: topic.to_owned(),
        topics: vec![topic.to_owned()],
        window,
        ..Default::default()
    }
}

/// The worker waits at all leaders, so several of them give it a job at once.
pub(super) async fn slow_worker(caller: &mut AppCaller) -> CaseResult {
    let mut stream = caller.work(&worker("app-jobs", 1)).await?;
    sleep(SILENCE).await;
    caller.publish("app-jobs", "", keyed(0..9)).await?;
    let mut jobs = delivered(&mut stream).await?;
    same(&jobs.len(), &1, "a worker gets more than its window")?;
    sleep(SILENCE * 2).await;
    let mut counts = Vec::new();
    while let Some(job) = jobs.pop() {
        counts.push(job.delivery_count);
        stream.send(v1::WorkRequest {
            outcomes: Some(accepting([job.ack_id])),
            ..Default::default()
        });
        // The results of earlier outcomes may come first.
        let patience = Instant::now() + SILENCE * 3;
        while jobs.is_empty() && Instant::now() < patience {
            jobs = stream.next(SILENCE).await?.records;
        }
    }
    same(&counts, &vec![1; 9], "a healthy worker sees a failed delivery")?;
    stream.close().await.map(drop)
}

pub(super) fn former_leader(sim: &mut SimRun) -> Result<(), Broken> {
    const TOPIC: &str = "app-moved";
    create_topic(sim, TOPIC, 1)?;
    create_queue(sim, TOPIC)?;
    let (mut stream, old) = step(sim, async |caller| {
        caller.publish(TOPIC, "", keyed(0..1)).await?;
        let mut stream = caller.work(&worker(TOPIC, 5)).await?;
        delivered(&mut stream).await.map(|jobs| (stream, jobs))
    })?;
    transfer_leader(sim, TOPIC)?;
    step(sim, async move |caller| {
        let new = delivered(&mut stream).await?;
        same(
            &(numbers(&old), new.is_empty()),
            &(vec![0], false),
            "a new leader does not deliver again",
        )?;
        let release = old.into_iter().map(|job| job.ack_id).collect();
        let settled = caller.settle(v1::Outcomes { release, ..Default::default() }).await?;
        same(&settled.confirmed.len(), &0, "a former leader's ack id settles")?;
        stream.close().await.map(drop)
    })
}

fn transfer_leader(sim: &mut SimRun, topic: &str) -> Result<(), Broken> {
    let next = sim.cluster.leader_of(topic, 0).unwrap_or(0) % 3 + 1;
    let to_node = i32::try_from(next).ok();
    let moves = vec![v1::LeaderMove { topic: named(topic), partition: Some(0), to_node }];
    administer(sim, v1::TransferLeadersRequest { moves, timeout_ms: 0 }).map(drop)
}

/// The worker's window is full, so only a recall can tell it that its jobs have lost their locks.
pub(super) fn lost_locks(sim: &mut SimRun) -> Result<(), Broken> {
    const TOPIC: &str = "app-lost";
    create_topic(sim, TOPIC, 1)?;
    create_queue(sim, TOPIC)?;
    let (mut stream, held) = step(sim, async |caller| {
        caller.publish(TOPIC, "", keyed(0..3)).await?;
        let first = v1::WorkRequest { options: Some(options(1)), ..worker(TOPIC, 3) };
        let mut stream = caller.work(&first).await?;
        delivered(&mut stream).await.map(|jobs| (stream, jobs))
    })?;
    transfer_leader(sim, TOPIC)?;
    step(sim, async move |_| {
        let recall = v1::Recall { topic: TOPIC.to_owned(), partition: 0 };
        let recalls = stream.next(SILENCE * 10).await?.recalls;
        same(&recalls, &vec![recall], "jobs that have lost their locks are not recalled")?;
        // Each renewal may have failed on its own.
        delivered(&mut stream).await?;
        let unstarted = held.into_iter().map(|job| job.ack_id).collect();
        stream.send(v1::WorkRequest { unstarted, ..Default::default() });
        same(&numbers(&delivered(&mut stream).await?), &vec![0, 1, 2], "a recalled job is lost")?;
        stream.close().await.map(drop)
    })
}
