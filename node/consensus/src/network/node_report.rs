//! Read-only RPCs: a node's status report, with the shards and partitions it leads, and the read
//! index.

use std::time::Duration;

use tokio::time::Instant;

use waymark_node_state::access::{SharedResource, Team};
use waymark_node_state::mirror::MirrorProgress;
use waymark_proto::ids::{NodeId, ReplicaKey, ShardId, TopicId};
use waymark_proto::peer;

use super::report_types::{
    CatchUpProgress, CompactionStatus, HealthIssue, LedShard, NodeReport, Note, PartitionStatus,
    ReplicaCondition, ReplicaUsage, StatusRequest, TierStatus,
};
use super::wire::{self, Malformed};
use super::{HeartbeatInfo, Network, PeerError, bucket, heartbeat_info, move_reports};
use crate::raft::proposal::ProposeError;
use crate::raft::types::{from_raft_log_id, to_raft_log_id};

impl Network {
    /// Requests a node's status report, and records the clock and disk space in the response.
    ///
    /// # Errors
    /// When it does not answer in time, or belongs to another cluster.
    pub async fn node_report(
        &self,
        node: NodeId,
        question: &StatusRequest,
        deadline: Instant,
    ) -> Result<NodeReport, PeerError> {
        let left = deadline.saturating_duration_since(Instant::now());
        let link = self.links.get(node)?;
        self.links.shared.calls.polls.one();
        let mut answer = link
            .call(left, request_to(question, left), |mut client, request| async move {
                client.survey(request).await
            })
            .await?;
        if let (Some(info), Some(host)) = (answer.vitals.take(), self.links.shared.host()) {
            host.update_peer(node, heartbeat_info::decode(info));
        }
        response_from(answer).map_err(PeerError::malformed(node))
    }

    /// Requests the read index from the node that is believed to lead the shard.
    ///
    /// # Errors
    /// When the node does not respond in time. The inner error means that it is not the leader, or
    /// has no quorum.
    pub async fn read_index(
        &self,
        node: NodeId,
        shard: ShardId,
        deadline: Instant,
    ) -> Result<Result<u64, ProposeError>, PeerError> {
        let left = deadline.saturating_duration_since(Instant::now());
        let link = self.links.get(node)?;
        let request = peer::ReadIndexRequest { shard: shard.0, timeout_ms: wire::millis(left) };
        let answer =
            link.call(left, request, |mut client, request| async move {
                client.read_index(request).await
            })
            .await?;
        let leader = answer.leader.map(NodeId);
        Ok(answer.index.ok_or(ProposeError::NotLeader { shard, leader }))
    }
}

fn request_to(question: &StatusRequest, left: Duration) -> peer::SurveyRequest {
    peer::SurveyRequest {
        topic_ids: question.topics.iter().map(|id| id.0.to_vec().into()).collect(),
        catalog_index: question.catalog,
        with_team_uses: question.with_team_uses,
        timeout_ms: wire::millis(left),
        replica: question
            .replica
            .map(|key| peer::ReplicaKey { shard: key.shard.0, incarnation: key.incarnation }),
    }
}

pub(super) fn request_from(request: &peer::SurveyRequest) -> Result<StatusRequest, Malformed> {
    let topic = |id: &bytes::Bytes| TopicId::from_slice(id).map_err(|_| Malformed("a topic id"));
    let topics = request.topic_ids.iter().map(topic).collect::<Result<_, _>>()?;
    let replica = request
        .replica
        .map(|key| ReplicaKey { shard: ShardId(key.shard), incarnation: key.incarnation });
    Ok(StatusRequest {
        topics,
        catalog: request.catalog_index,
        replica,
        with_team_uses: request.with_team_uses,
    })
}

pub(super) fn response_to(report: NodeReport, info: HeartbeatInfo) -> peer::SurveyResponse {
    let led = |led: LedShard| peer::LedShard {
        shard: led.shard.0,
        term: led.term,
        in_sync: led.in_sync.into_iter().map(|node| node.0).collect(),
        followed: led.followed,
        epoch_raises: led.epoch_raises,
    };
    let issue = |issue: HealthIssue| {
        let HealthIssue { shard, what, never_runs } = issue;
        peer::Trouble { shard: shard.0, what, never_runs }
    };
    let catching = |progress: CatchUpProgress| {
        let CatchUpProgress { shard, node, matched, last } = progress;
        peer::Catching { shard: shard.0, node: node.0, matched, last }
    };
    let convert = |condition: ReplicaCondition| {
        let ReplicaCondition { replaced, doubtful, last, lost_to } = condition;
        let last = last.map(|id| wire::log_id_to(to_raft_log_id(id)));
        peer::ReplicaFate { replaced, doubtful, last, lost_to }
    };
    let note = |Note { subject, message }| peer::Note { subject, message };
    let usage = |ReplicaUsage { shard, bytes, write_rate, lacking }| peer::ReplicaUsage {
        shard: shard.0,
        bytes,
        write_rate,
        lacking,
    };
    peer::SurveyResponse {
        version: report.version,
        led: report.led.into_iter().map(led).collect(),
        stands: report.statuses.into_iter().map(status_to).collect(),
        vitals: Some(heartbeat_info::encode(info)),
        troubles: report.issues.into_iter().map(issue).collect(),
        catching: report.catching.into_iter().map(catching).collect(),
        fate: report.condition.map(convert),
        features: report.features,
        needed_features: report.needed_features,
        notes: report.notes.into_iter().map(note).collect(),
        ready: Some(report.ready),
        lost_disk: report.lost_disk,
        kafka_listener: report.kafka_listener,
        auth_settings: report.auth_settings,
        leader_racks: report.leader_racks,
        catalog_applied: report.catalog_applied,
        usage: report.usage.into_iter().map(usage).collect(),
        problems: report.problems.into_iter().map(note).collect(),
        unreached: report.unreached.into_iter().map(|node| node.0).collect(),
        disk_hang_ms: report.disk_hang.map(wire::millis),
        unled_since_restore: report.unled_since_restore.into_iter().map(|shard| shard.0).collect(),
        bucket: report.bucket.map(bucket::report_to),
        team_uses: report.team_uses.iter().map(team_use_to).collect(),
        partition_moves: report.partition_moves.into_iter().map(move_reports::report_to).collect(),
    }
}

fn team_use_to((team, resource, used): &(Team, SharedResource, u64)) -> peer::TeamUse {
    peer::TeamUse {
        name: team.name().to_owned(),
        is_user: team.is_user(),
        resource: *resource as i32,
        used: *used,
    }
}

/// Leaves out the resources of a later release.
fn team_use_from(reported: peer::TeamUse) -> Option<(Team, SharedResource, u64)> {
    let resource = SharedResource::numbered(reported.resource)?;
    Some((Team::new(reported.name, reported.is_user), resource, reported.used))
}

fn status_to(status: PartitionStatus) -> peer::PartitionStand {
    let compaction = |CompactionStatus { clean_to, dirty_bytes, last_pass_ms }| {
        peer::CompactionStand { clean_to, dirty_bytes, last_pass_ms }
    };
    peer::PartitionStand {
        at: Some(wire::partition_to(status.at)),
        leader_epoch: status.leader_epoch,
        log_start: status.log_start,
        high_watermark: status.high_watermark,
        bytes: status.bytes,
        compaction: status.compaction.map(compaction),
        mirror: status.mirror.map(|progress| progress.encode()),
        tiers: status.tiers.map(|tiers| peer::TierStatus {
            local_start: tiers.local_start,
            local_bytes: tiers.local_bytes,
            offloaded_bytes: tiers.offloaded_bytes,
            due_at_ms: tiers.due_at_ms,
            due_after_bytes: tiers.due_after_bytes,
            is_damaged: tiers.is_damaged,
        }),
    }
}

fn mirror_progress(encoded: bytes::Bytes) -> Result<MirrorProgress, Malformed> {
    MirrorProgress::decode(encoded).map_err(|_| Malformed("the progress of a mirror"))
}

fn status_from(status: peer::PartitionStand) -> Result<PartitionStatus, Malformed> {
    Ok(PartitionStatus {
        at: wire::partition_from(status.at.as_ref())?,
        leader_epoch: status.leader_epoch,
        log_start: status.log_start,
        high_watermark: status.high_watermark,
        bytes: status.bytes,
        compaction: status.compaction.map(|it| {
            let peer::CompactionStand { clean_to, dirty_bytes, last_pass_ms } = it;
            CompactionStatus { clean_to, dirty_bytes, last_pass_ms }
        }),
        mirror: status.mirror.map(mirror_progress).transpose()?,
        tiers: status.tiers.map(|tiers| TierStatus {
            local_start: tiers.local_start,
            local_bytes: tiers.local_bytes,
            offloaded_bytes: tiers.offloaded_bytes,
            due_at_ms: tiers.due_at_ms,
            due_after_bytes: tiers.due_after_bytes,
            is_damaged: tiers.is_damaged,
        }),
    })
}

pub(super) fn response_from(answer: peer::SurveyResponse) -> Result<NodeReport, Malformed> {
    let led = |led: peer::LedShard| LedShard {
        shard: ShardId(led.shard),
        term: led.term,
        in_sync: led.in_sync.into_iter().map(NodeId).collect(),
        followed: led.followed,
        epoch_raises: led.epoch_raises,
    };
    let issue = |issue: peer::Trouble| {
        let peer::Trouble { shard, what, never_runs } = issue;
        HealthIssue { shard: ShardId(shard), what, never_runs }
    };
    let catching = |progress: peer::Catching| {
        let peer::Catching { shard, node, matched, last } = progress;
        CatchUpProgress { shard: ShardId(shard), node: NodeId(node), matched, last }
    };
    let convert = |condition: peer::ReplicaFate| {
        let peer::ReplicaFate { replaced, doubtful, last, lost_to } = condition;
        let last = last.map(wire::log_id_from).transpose()?.map(from_raft_log_id);
        Ok(ReplicaCondition { replaced, doubtful, last, lost_to })
    };
    let note = |peer::Note { subject, message }| Note { subject, message };
    let usage = |peer::ReplicaUsage { shard, bytes, write_rate, lacking }| ReplicaUsage {
        shard: ShardId(shard),
        bytes,
        write_rate,
        lacking,
    };
    Ok(NodeReport {
        version: answer.version,
        led: answer.led.into_iter().map(led).collect(),
        statuses: answer.stands.into_iter().map(status_from).collect::<Result<_, _>>()?,
        issues: answer.troubles.into_iter().map(issue).collect(),
        catching: answer.catching.into_iter().map(catching).collect(),
        condition: answer.fate.map(convert).transpose()?,
        features: answer.features,
        needed_features: answer.needed_features,
        notes: answer.notes.into_iter().map(note).collect(),
        ready: answer.ready.unwrap_or(true),
        lost_disk: answer.lost_disk,
        kafka_listener: answer.kafka_listener,
        auth_settings: answer.auth_settings,
        leader_racks: answer.leader_racks,
        catalog_applied: answer.catalog_applied,
        usage: answer.usage.into_iter().map(usage).collect(),
        problems: answer.problems.into_iter().map(note).collect(),
        unreached: answer.unreached.into_iter().map(NodeId).collect(),
        disk_hang: answer.disk_hang_ms.map(|millis| Duration::from_millis(millis.into())),
        unled_since_restore: answer.unled_since_restore.into_iter().map(ShardId).collect(),
        bucket: answer.bucket.map(bucket::report_from),
        team_uses: answer.team_uses.into_iter().filter_map(team_use_from).collect(),
        partition_moves: answer
            .partition_moves
            .into_iter()
            .map(move_reports::report_from)
            .collect(),
    })
}

#[cfg(test)]
mod tests {
    use waymark_node_storage::raft_record::LogId;
    use waymark_proto::ids::TopicPartition;
    use waymark_proto::ids::{PartitionId, ReplicaId};

    use super::*;

    const TOPIC: TopicId = TopicId([3; 16]);

    #[test]
    fn a_question_reads_back_as_it_was_asked() {
        for asked in [
            StatusRequest::default(),
            StatusRequest { topics: vec![TOPIC], ..StatusRequest::default() },
            StatusRequest { catalog: Some(0), ..StatusRequest::default() },
            StatusRequest {
                replica: Some(ReplicaKey { shard: ShardId(0), incarnation: 2 }),
                ..StatusRequest::default()
            },
        ] {
            assert_eq!(request_from(&request_to(&asked, Duration::from_secs(1))), Ok(asked));
        }
    }

    fn status() -> PartitionStatus {
        PartitionStatus {
            at: TopicPartition { topic: TOPIC, partition: PartitionId(7) },
            leader_epoch: 2,
            log_start: 5,
            high_watermark: 9,
            bytes: 100,
            compaction: Some(CompactionStatus {
                clean_to: 7,
                dirty_bytes: 40,
                last_pass_ms: Some(3),
            }),
            mirror: Some(MirrorProgress { source_end: 12, ..MirrorProgress::default() }),
            tiers: Some(TierStatus {
                local_start: 6,
                local_bytes: 70,
                offloaded_bytes: 800,
                due_at_ms: Some(11),
                due_after_bytes: Some(12),
                is_damaged: true,
            }),
        }
    }

    #[test]
    fn a_survey_reads_back_as_it_was_told() {
        let in_sync = vec![NodeId(1), NodeId(3)];
        let led = LedShard { shard: ShardId(4), term: 6, in_sync, followed: true, epoch_raises: 2 };
        let catching = CatchUpProgress { shard: ShardId(4), node: NodeId(2), matched: 5, last: 8 };
        let what = "it does not run".to_owned();
        let issues = vec![HealthIssue { shard: ShardId(9), what, never_runs: true }];
        let leader = ReplicaId { node: NodeId(3), incarnation: 1 };
        let last = Some(LogId { term: 5, leader, index: 8 });
        let reported = NodeReport {
            partition_moves: vec![crate::network::PartitionMoveReport {
                id: 9,
                bytes: 8,
                copied_bytes: 7,
                is_frozen: true,
                waits_for: Some("a backup".to_owned()),
                waited: Duration::from_millis(6),
            }],
            usage: vec![ReplicaUsage {
                shard: ShardId(2),
                bytes: 9,
                write_rate: 3,
                lacking: Some(4),
            }],
            version: "1.2.3".to_owned(),
            led: vec![led],
            statuses: vec![status()],
            catching: vec![catching],
            issues,
            condition: Some(ReplicaCondition {
                replaced: false,
                doubtful: true,
                last,
                lost_to: Some(9),
            }),
            features: vec!["a".to_owned(), "b".to_owned()],
            needed_features: vec!["b".to_owned()],
            notes: vec![Note { subject: "topic t".to_owned(), message: "it is old".to_owned() }],
            ready: true,
            lost_disk: true,
            kafka_listener: Some(false),
            auth_settings: "mode open".to_owned(),
            leader_racks: vec!["east".to_owned()],
            catalog_applied: Some(7),
            problems: vec![Note { subject: "node 1".to_owned(), message: "it errs".to_owned() }],
            unreached: vec![NodeId(3)],
            disk_hang: Some(Duration::from_secs(3)),
            unled_since_restore: vec![ShardId(2)],
            team_uses: vec![(Team::User("ann".to_owned()), SharedResource::Groups, 3)],
            bucket: Some(bucket::BucketReport {
                url: "s3://a".to_owned(),
                has_claim: true,
                damage: Some("offset 7 is gone".to_owned()),
                is_disk_filling: false,
                error: Some("it hangs".to_owned()),
                last_sweep_ms: Some(4),
                backlog_bytes: 5,
            }),
        };
        let info = HeartbeatInfo::default();
        assert_eq!(response_from(response_to(reported.clone(), info)), Ok(reported));
    }

    #[test]
    fn a_topic_id_of_another_length_is_none() {
        let mut asked = request_to(&StatusRequest::default(), Duration::ZERO);
        asked.topic_ids.push(bytes::Bytes::from_static(b"short"));
        assert!(request_from(&asked).is_err());
    }
}
