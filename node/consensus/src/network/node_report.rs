//! Read-only RPCs: a node's status report, with the shards and partitions it leads, and the read
//! index.

use std::time::Duration;

use tokio::time::Instant;
use waymark_node_storage::raft_record::LogId;
use waymark_proto::ids::{NodeId, ReplicaKey, ShardId, TopicId, TopicPartition};
use waymark_proto::peer;

use super::wire::{self, Malformed};
use super::{HeartbeatInfo, Network, PeerError};
use crate::raft::proposal::ProposeError;
use crate::raft::types::{from_raft_log_id, to_raft_log_id};

/// A request for a node's status report.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StatusRequest {
    /// Topics whose partitions to report.
    pub topics: Vec<TopicId>,
    /// Delays the response until the node has applied this index of the catalog.
    pub catalog: Option<u64>,
    /// A replica on that node whose condition to report.
    pub replica: Option<ReplicaKey>,
}

/// A node's status report.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NodeReport {
    /// The version of its software.
    pub version: String,
    /// The shards that it leads and serves.
    pub led: Vec<LedShard>,
    /// The requested partitions that it leads.
    pub statuses: Vec<PartitionStatus>,
    /// Problems with its replicas.
    pub issues: Vec<HealthIssue>,
    /// Progress of replacement replicas in the shards that it leads.
    pub catching: Vec<CatchUpProgress>,
    /// Condition of the requested replica, once the node has determined it.
    pub condition: Option<ReplicaCondition>,
    /// Features that it supports. Sent as names, because it may run a newer version.
    pub features: Vec<String>,
    /// Names of the features that its disk requires.
    pub needed_features: Vec<String>,
    /// Informational notes for operators.
    pub notes: Vec<Note>,
    /// Whether all of its replicas are running and know their leader.
    pub ready: bool,
    /// Whether it has lost its disk, and waits for the catalog to admit the new one.
    pub lost_disk: bool,
    /// Whether it listens for Kafka's clients; `None` if its program does not say.
    pub kafka_listener: Option<bool>,
    /// Its settings of `[auth]` that all nodes should share; empty if its program does not say.
    pub auth_settings: String,
    /// The index up to which it has applied the catalog's log.
    pub catalog_applied: Option<u64>,
}

/// Information for operators that does not indicate a problem.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Note {
    /// The subject of the note.
    pub subject: String,
    /// Human-readable text.
    pub message: String,
}

/// A problem with a replica.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HealthIssue {
    /// The replica's shard.
    pub shard: ShardId,
    /// Human-readable description.
    pub what: String,
    /// Whether the replica can never run again and must be replaced.
    pub never_runs: bool,
}

/// Whether a replica may run on its node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ReplicaCondition {
    /// The replica was replaced, or lived on an earlier disk.
    pub replaced: bool,
    /// Its last vote or the end of its log is in doubt.
    pub doubtful: bool,
    /// The last entry in its log.
    pub last: Option<LogId>,
    /// The highest index lost to damage at the end of its log, if known.
    pub lost_to: Option<u64>,
}

/// Catch-up progress of a replacement replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CatchUpProgress {
    /// The replica's shard.
    pub shard: ShardId,
    /// The replica's node.
    pub node: NodeId,
    /// The replica's matched index.
    pub matched: u64,
    /// The leader's last log index.
    pub last: u64,
}

/// A shard, as reported by its leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LedShard {
    /// The shard.
    pub shard: ShardId,
    /// The leader's term.
    pub term: u64,
    /// Nodes whose replicas are at or near the leader's applied index, the leader included. Sorted.
    pub in_sync: Vec<NodeId>,
    /// Whether a quorum is known to have answered the leader lately.
    pub followed: bool,
}

/// A partition's status on its leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PartitionStatus {
    /// The partition.
    pub at: TopicPartition,
    /// Its leader epoch.
    pub leader_epoch: i32,
    /// Its first offset.
    pub log_start: i64,
    /// Its first offset that is not committed.
    pub high_watermark: i64,
    /// Bytes of its segments.
    pub bytes: u64,
    /// `None` if the topic is not compacted.
    pub compaction: Option<CompactionStatus>,
}

/// The backlog and the last pass of a compacted partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CompactionStatus {
    /// The furthest end of a pass.
    pub clean_to: i64,
    /// Bytes of the segments above it, the active one included.
    pub dirty_bytes: u64,
    /// The time at which the last pass ended, Unix ms.
    pub last_pass_ms: Option<i64>,
}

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
        let mut answer = link
            .call(left, request_to(question, left), |mut client, request| async move {
                client.survey(request).await
            })
            .await?;
        if let (Some(info), Some(host)) = (answer.vitals.take(), self.links.shared.host()) {
            host.update_peer(node, wire::heartbeat_info_from(info));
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
    Ok(StatusRequest { topics, catalog: request.catalog_index, replica })
}

pub(super) fn response_to(report: NodeReport, info: HeartbeatInfo) -> peer::SurveyResponse {
    let led = |led: LedShard| peer::LedShard {
        shard: led.shard.0,
        term: led.term,
        in_sync: led.in_sync.into_iter().map(|node| node.0).collect(),
        followed: led.followed,
    };
    let status = |status: PartitionStatus| peer::PartitionStand {
        at: Some(wire::partition_to(status.at)),
        leader_epoch: status.leader_epoch,
        log_start: status.log_start,
        high_watermark: status.high_watermark,
        bytes: status.bytes,
        compaction: status.compaction.map(|it| {
            let CompactionStatus { clean_to, dirty_bytes, last_pass_ms } = it;
            peer::CompactionStand { clean_to, dirty_bytes, last_pass_ms }
        }),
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
    peer::SurveyResponse {
        version: report.version,
        led: report.led.into_iter().map(led).collect(),
        stands: report.statuses.into_iter().map(status).collect(),
        vitals: Some(wire::heartbeat_info_to(info)),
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
        catalog_applied: report.catalog_applied,
    }
}

pub(super) fn response_from(answer: peer::SurveyResponse) -> Result<NodeReport, Malformed> {
    let led = |led: peer::LedShard| LedShard {
        shard: ShardId(led.shard),
        term: led.term,
        in_sync: led.in_sync.into_iter().map(NodeId).collect(),
        followed: led.followed,
    };
    let status = |status: peer::PartitionStand| {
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
        })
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
    Ok(NodeReport {
        version: answer.version,
        led: answer.led.into_iter().map(led).collect(),
        statuses: answer.stands.into_iter().map(status).collect::<Result<_, _>>()?,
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
        catalog_applied: answer.catalog_applied,
    })
}

#[cfg(test)]
mod tests {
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

    #[test]
    fn a_survey_reads_back_as_it_was_told() {
        let at = TopicPartition { topic: TOPIC, partition: PartitionId(7) };
        let status = PartitionStatus {
            at,
            leader_epoch: 2,
            log_start: 5,
            high_watermark: 9,
            bytes: 100,
            compaction: Some(CompactionStatus {
                clean_to: 7,
                dirty_bytes: 40,
                last_pass_ms: Some(3),
            }),
        };
        let in_sync = vec![NodeId(1), NodeId(3)];
        let led = LedShard { shard: ShardId(4), term: 6, in_sync, followed: true };
        let catching = CatchUpProgress { shard: ShardId(4), node: NodeId(2), matched: 5, last: 8 };
        let what = "it does not run".to_owned();
        let issues = vec![HealthIssue { shard: ShardId(9), what, never_runs: true }];
        let leader = ReplicaId { node: NodeId(3), incarnation: 1 };
        let last = Some(LogId { term: 5, leader, index: 8 });
        let reported = NodeReport {
            version: "1.2.3".to_owned(),
            led: vec![led],
            statuses: vec![status],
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
            catalog_applied: Some(7),
        };
        let info = HeartbeatInfo { clock_ms: 1, disk: None };
        assert_eq!(response_from(response_to(reported.clone(), info)), Ok(reported));
    }

    #[test]
    fn a_topic_id_of_another_length_is_none() {
        let mut asked = request_to(&StatusRequest::default(), Duration::ZERO);
        asked.topic_ids.push(bytes::Bytes::from_static(b"short"));
        assert!(request_from(&asked).is_err());
    }
}
