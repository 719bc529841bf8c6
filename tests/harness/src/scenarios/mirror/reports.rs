//! Checks that status, `verify` and `acls` report what an operator must know before a move.

use waymark_client_core::MirrorState;

use crate::mirrored::source_broker::{COMPACTED, DELETE_RETENTION_MS, GROUP};
use crate::mirrored::{
    KEPT, MirroredTopics, connected, copy, eventually, kill_processes, restart_processes,
};
use crate::sim_hosts::Broken;
use crate::sim_run::SimRun;

/// Longer than a process may be silent.
const SILENCE_MS: i64 = 60_000;

/// A consumer commits the offset after its last record, which may be that of a marker.
pub(super) fn marker_is_no_lag(sim: &mut SimRun, topics: &MirroredTopics) -> Result<(), Broken> {
    topics.source.0.lock().logs.entry(KEPT).or_default().transact(2, true);
    let marker = topics.contents(KEPT).end - 1;
    topics.source.0.lock().committed = Some((KEPT, marker));
    topics.assert_copied(sim)?;
    eventually(sim, async |client| {
        match client.admin().group_lag([GROUP]).await?.remove(0)?.records {
            0 => Ok(()),
            lag => Err(format!("a group that has read every record lags by {lag}").into()),
        }
    })
}

/// A gap after a long lag may have held a tombstone. That is a problem until `verify` passes.
pub(super) fn missed_tombstone(
    sim: &mut SimRun,
    topics: &mut MirroredTopics,
) -> Result<(), Broken> {
    verify_clears_the_problem(sim, topics)?;
    kill_processes(sim);
    topics.source.0.lock().logs.entry(COMPACTED).or_default().end += 3;
    topics.grow(1);
    sim.pause(DELETE_RETENTION_MS + 500..DELETE_RETENTION_MS + 600)?;
    restart_processes(sim);
    eventually(sim, async |client| {
        let warnings = copy::status(client, COMPACTED).await?.warnings;
        let is_reported = warnings.iter().any(|warning| warning.contains("mirror verify"));
        if is_reported { Ok(()) } else { Err("no warning names a missed tombstone".into()) }
    })?;
    verify_clears_the_problem(sim, topics)?;
    topics.assert_copied(sim)
}

fn verify_clears_the_problem(sim: &mut SimRun, topics: &MirroredTopics) -> Result<(), Broken> {
    let source = topics.source.clone();
    eventually(sim, async move |client| {
        let verified = connected(client, &source).await.verify(&[COMPACTED.to_owned()]).await?;
        match copy::status(client, COMPACTED).await?.state {
            MirrorState::CaughtUp if verified[0].differences.is_empty() => Ok(()),
            state => Err(format!("a topic is {state:?} after {verified:?}").into()),
        }
    })
}

/// The source allows a user everything, except from one host.
pub(super) fn denial_for_a_host(sim: &mut SimRun, topics: &MirroredTopics) -> Result<(), Broken> {
    let source = topics.source.clone();
    let plan = eventually(sim, async move |client| {
        Ok(connected(client, &source).await.plan_acls(&[]).await?)
    })?;
    match Vec::from_iter(plan.missing.iter().map(|acl| acl.denies))[..] {
        [true, false] => Ok(()),
        _ => Err(Broken(format!("mirror: a user gains a right by {:?}", plan.missing))),
    }
}

/// The processes must be dead. The source may have grown since their last import.
pub(super) fn dead_process(sim: &mut SimRun) -> Result<(), Broken> {
    sim.pause(500..600)?;
    sim.hosts.nodes().for_each(|node| sim.cluster.leap(node, SILENCE_MS));
    eventually(sim, async |client| match copy::status(client, KEPT).await?.lag_ms {
        Some(lag_ms) if lag_ms > 0 => Ok(()),
        _ => Err("a dead process shows no lag".into()),
    })
}
