//! Makes the calls of a process that has been overtaken, or that has a bug. Each must be refused.

use bytes::Bytes;
use waymark_client_core::ErrorCode;
use waymark_proto::batch::filler;
use waymark_proto::v1 as wire;

use crate::mirrored::source_broker::GROUP;
use crate::mirrored::source_log::SourceLog;
use crate::mirrored::{KEPT, MirroredTopics, eventually};
use crate::sim_hosts::Broken;
use crate::sim_run::SimRun;

/// Returns what a process knows of the group's topic.
pub(super) fn described(sim: &mut SimRun) -> Result<wire::MirrorTopic, Broken> {
    eventually(sim, async |client| {
        Ok(client.admin().mirror_calls().describe(&[KEPT.to_owned()]).await?.remove(0))
    })
}

fn id_of(topic: &wire::MirrorTopic) -> Bytes {
    topic.topic.clone().unwrap_or_default().topic_id
}

fn ensure_refused(is_taken: bool, what: &str) -> Result<(), Broken> {
    if is_taken { Err(Broken(format!("mirror: an import {what}"))) } else { Ok(()) }
}

/// Imports an old offset over the one that the process has read. `replaced` names the stored one.
pub(super) fn offset(sim: &mut SimRun, read: i64, replaced: &str) -> Result<(), Broken> {
    let offset = wire::OffsetImport {
        topic_id: id_of(&described(sim)?),
        partition: Some(0),
        offset: Some(read - 20),
        expected_offset: Some(read),
        ..Default::default()
    };
    let request = wire::ImportOffsetsRequest {
        group_id: GROUP.to_owned(),
        offsets: vec![offset],
        ..Default::default()
    };
    let imported = eventually(sim, async move |client| {
        Ok(client.admin().mirror_calls().import_offsets(request.clone()).await?)
    })?;
    ensure_refused(imported.contains(&true), &format!("has overwritten {replaced}"))
}

/// Returns whether a batch at the partition's end is taken, or was by an earlier attempt.
fn is_imported(
    sim: &mut SimRun,
    topic: &wire::MirrorTopic,
    end: i64,
    batch: Bytes,
) -> Result<bool, Broken> {
    let request = wire::ImportBatchesRequest {
        topic_id: id_of(topic),
        partition: Some(0),
        link: topic.link,
        expected_end: end,
        batches: vec![batch],
        ..Default::default()
    };
    eventually(sim, async move |client| {
        match client.admin().mirror_calls().import_batches(&KEPT.into(), request.clone()).await {
            Err(error) if error.is(ErrorCode::InvalidArgument) => Ok(false),
            Err(error) if error.is(ErrorCode::PolicyViolation) => Ok(false),
            Err(error) if !error.is(ErrorCode::ConditionFailed) => Err(error.into()),
            _ => Ok(true),
        }
    })
}

/// No reader of Kafka's protocol would reach the end behind a filler.
pub(super) fn filler_at_the_end(sim: &mut SimRun, topics: &MirroredTopics) -> Result<(), Broken> {
    let (topic, end) = (described(sim)?, topics.contents(KEPT).end);
    ensure_refused(is_imported(sim, &topic, end, filler(end, 3))?, "has ended with a filler")
}

/// Imports a record into a topic that has been promoted since the process described it.
pub(super) fn records(sim: &mut SimRun, topic: &wire::MirrorTopic, end: i64) -> Result<(), Broken> {
    let mut log = SourceLog { end, ..SourceLog::default() };
    log.append(1, None, true);
    let is_taken = is_imported(sim, topic, end, log.batches[&end].bytes.clone())?;
    ensure_refused(is_taken, "has followed the promotion")
}
