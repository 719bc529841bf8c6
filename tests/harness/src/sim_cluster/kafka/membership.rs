//! Maintains group membership with either of Kafka's protocols. The classic one rejoins on every
//! rebalance; the newer one (KIP-848) reports owned partitions in heartbeats. Talks only to the
//! coordinator and makes no assignment decisions.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use kafka_protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use kafka_protocol::messages::consumer_protocol_subscription::TopicPartition;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::leave_group_request::MemberIdentity;
use kafka_protocol::messages::{
    ConsumerGroupHeartbeatRequest, ConsumerProtocolAssignment, ConsumerProtocolSubscription,
    GroupId, HeartbeatRequest, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest,
    LeaveGroupResponse, OffsetCommitRequest, SyncGroupRequest,
};
use kafka_protocol::protocol::{Decodable as _, Encodable as _, StrBytes};
use tokio::time::Instant;
use uuid::Uuid;
use waymark_client_core::Assignor;

use super::super::operator::GROUP;
use super::super::translation::{failed, number};
use super::coordinator::GroupCoordinator;
use super::nodes::topic;
use crate::group::SESSION;
use crate::group::terms::Terms;

const JOIN_GROUP: i16 = 7;
const SYNC_GROUP: i16 = 5;
const HEARTBEAT: i16 = 4;
const LEAVE_GROUP: i16 = 5;
const CONSUMER_HEARTBEAT: i16 = 1;
/// The subscription format version that includes the generation.
const SUBSCRIPTION: i16 = 2;
const ASSIGNMENT: i16 = 0;

const REBALANCE_IN_PROGRESS: i16 = 27;
const MEMBER_ID_REQUIRED: i16 = 79;
/// Error codes for a stale generation, member id, instance id and epoch.
const GONE: [i16; 4] = [22, 25, 82, 110];
/// The coordinator's session timeout for the newer protocol.
const SESSION_OF_NEWER: Duration = Duration::from_secs(45);
const LEAVES: i32 = -1;

/// Kafka's two group protocols.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum GroupProtocol {
    Classic,
    Newer,
}

/// The result of a heartbeat.
#[derive(Debug)]
pub(super) enum HeartbeatOutcome {
    /// The client is a member with this assignment; `None` means unchanged.
    Member(Option<BTreeSet<u32>>),
    /// The member was removed from the group.
    Gone,
}

/// One membership, from its first request on.
#[derive(Debug)]
pub(super) struct KafkaMembership {
    protocol: GroupProtocol,
    terms: Terms,
    pub(super) id: StrBytes,
    /// The generation, or the member epoch of the newer protocol; −1 if not a member.
    pub(super) generation: i32,
    /// When the last request was sent that kept the session alive.
    pub(super) heard: Instant,
    /// The next request of the classic protocol is a join.
    must_join: bool,
    /// The topic id reported by the coordinator.
    topic_id: Uuid,
    /// The owned partitions last reported to the coordinator. `None` forces a full heartbeat.
    said: Option<BTreeSet<u32>>,
}

impl KafkaMembership {
    pub(super) fn new(protocol: GroupProtocol, terms: Terms, name: String) -> Self {
        // In the classic protocol, the coordinator assigns the id.
        let id = if protocol == GroupProtocol::Newer { name } else { String::new() };
        let id = StrBytes::from_string(id);
        let (must_join, topic_id, said) = (true, Uuid::nil(), None);
        Self {
            protocol,
            terms,
            id,
            generation: -1,
            heard: Instant::now(),
            must_join,
            topic_id,
            said,
        }
    }

    pub(super) fn is_member(&self) -> bool {
        self.generation >= 0
    }

    pub(super) fn session(&self) -> Duration {
        match self.protocol {
            GroupProtocol::Classic => SESSION,
            GroupProtocol::Newer => SESSION_OF_NEWER,
        }
    }

    /// Returns whether the member must release all partitions to rejoin, as eager assignors
    /// require.
    pub(super) fn gives_up_all(&self) -> bool {
        self.protocol == GroupProtocol::Classic && self.must_join && self.is_eager()
    }

    fn is_eager(&self) -> bool {
        matches!(self.terms.assignor, Some(Assignor::Range | Assignor::RoundRobin))
    }

    /// Schedules a rejoin after the revoked partitions were released.
    pub(super) fn note_given_up(&mut self) {
        self.must_join = true;
    }

    /// Resets the state after an expulsion, so that the client joins as a new member.
    pub(super) fn forget(&mut self) {
        self.generation = -1;
        self.must_join = true;
        self.said = None;
        if self.protocol == GroupProtocol::Classic {
            self.id = StrBytes::default();
        }
    }

    fn instance(&self) -> Option<StrBytes> {
        self.terms.instance_id.clone().map(StrBytes::from_string)
    }

    fn drain_ms(&self) -> i32 {
        i32::try_from(self.terms.longest_drain.as_millis()).unwrap_or(i32::MAX)
    }

    /// Sends a heartbeat, or joins the group if necessary.
    pub(super) async fn heartbeat(
        &mut self,
        coordinator: &mut GroupCoordinator,
        owned: &BTreeSet<u32>,
    ) -> io::Result<HeartbeatOutcome> {
        match self.protocol {
            GroupProtocol::Newer => self.newer_heartbeat(coordinator, owned).await,
            GroupProtocol::Classic if self.must_join => self.join(coordinator, owned).await,
            GroupProtocol::Classic => {
                let request = HeartbeatRequest::default()
                    .with_group_id(group())
                    .with_generation_id(self.generation)
                    .with_member_id(self.id.clone())
                    .with_group_instance_id(self.instance());
                let sent = Instant::now();
                let answer = coordinator.send(&request, HEARTBEAT, |it| it.error_code).await?;
                match answer.error_code {
                    0 => {}
                    REBALANCE_IN_PROGRESS => self.must_join = true,
                    code => return refused(code),
                }
                self.heard = sent;
                Ok(HeartbeatOutcome::Member(None))
            }
        }
    }

    async fn join(
        &mut self,
        coordinator: &mut GroupCoordinator,
        owned: &BTreeSet<u32>,
    ) -> io::Result<HeartbeatOutcome> {
        let (assignor, metadata) = (self.assignor(), self.subscription(owned)?);
        // The coordinator holds an eager member's request until the others have released.
        let held = if self.is_eager() { self.terms.longest_drain } else { Duration::ZERO };
        let patience = held + coordinator.attempt;
        let mut joined = None;
        while joined.is_none() {
            let offered = JoinGroupRequestProtocol::default()
                .with_name(StrBytes::from_static_str(assignor))
                .with_metadata(metadata.clone());
            let request = JoinGroupRequest::default()
                .with_group_id(group())
                .with_session_timeout_ms(i32::try_from(SESSION.as_millis()).map_err(failed)?)
                .with_rebalance_timeout_ms(self.drain_ms())
                .with_member_id(self.id.clone())
                .with_group_instance_id(self.instance())
                .with_protocol_type(StrBytes::from_static_str("consumer"))
                .with_protocols(vec![offered]);
            let answer =
                coordinator.send_within(patience, &request, JOIN_GROUP, |it| it.error_code).await?;
            match answer.error_code {
                0 => joined = Some(answer),
                MEMBER_ID_REQUIRED if self.id.is_empty() => self.id = answer.member_id,
                code => return refused(code),
            }
        }
        let joined = joined.ok_or_else(|| failed("the group takes nobody in"))?;
        self.sync(coordinator, joined).await
    }

    async fn sync(
        &mut self,
        coordinator: &mut GroupCoordinator,
        joined: JoinGroupResponse,
    ) -> io::Result<HeartbeatOutcome> {
        let request = SyncGroupRequest::default()
            .with_group_id(group())
            .with_generation_id(joined.generation_id)
            .with_member_id(joined.member_id.clone())
            .with_group_instance_id(self.instance())
            .with_protocol_type(joined.protocol_type)
            .with_protocol_name(joined.protocol_name);
        let sent = Instant::now();
        let answer = coordinator.send(&request, SYNC_GROUP, |it| it.error_code).await?;
        if answer.error_code != 0 {
            return refused(answer.error_code);
        }
        (self.id, self.generation) = (joined.member_id, joined.generation_id);
        (self.must_join, self.heard) = (false, sent);
        let mut bytes = answer.assignment;
        bytes.advance(size_of::<i16>());
        let given = ConsumerProtocolAssignment::decode(&mut bytes, ASSIGNMENT).map_err(failed)?;
        let given = given.assigned_partitions.iter().flat_map(|topic| &topic.partitions);
        Ok(HeartbeatOutcome::Member(Some(
            given.filter_map(|index| u32::try_from(*index).ok()).collect(),
        )))
    }

    fn assignor(&self) -> &'static str {
        match self.terms.assignor {
            Some(Assignor::Range) => "range",
            Some(Assignor::RoundRobin) => "roundrobin",
            _ => "cooperative-sticky",
        }
    }

    fn subscription(&self, owned: &BTreeSet<u32>) -> io::Result<Bytes> {
        let owned = TopicPartition::default()
            .with_topic(topic())
            .with_partitions(owned.iter().copied().map(number).collect());
        let said = ConsumerProtocolSubscription::default()
            .with_topics(vec![topic().0])
            .with_owned_partitions(vec![owned])
            .with_generation_id(self.generation);
        let mut bytes = BytesMut::new();
        bytes.put_i16(SUBSCRIPTION);
        said.encode(&mut bytes, SUBSCRIPTION).map_err(failed)?;
        Ok(bytes.freeze())
    }

    /// Sends the fields that changed since the last response, or all fields after an error.
    async fn newer_heartbeat(
        &mut self,
        coordinator: &mut GroupCoordinator,
        owned: &BTreeSet<u32>,
    ) -> io::Result<HeartbeatOutcome> {
        let said = self.said.take();
        let says_all = said.is_none();
        let named = TopicPartitions::default()
            .with_topic_id(self.topic_id)
            .with_partitions(owned.iter().copied().map(number).collect());
        let named = if owned.is_empty() { Vec::new() } else { vec![named] };
        let assignor = match self.terms.assignor {
            Some(Assignor::Range) => "range",
            _ => "uniform",
        };
        let request = ConsumerGroupHeartbeatRequest::default()
            .with_group_id(group())
            .with_member_id(self.id.clone())
            .with_member_epoch(self.generation.max(0))
            .with_instance_id(self.instance())
            .with_rebalance_timeout_ms(if says_all { self.drain_ms() } else { -1 })
            .with_subscribed_topic_names(says_all.then(|| vec![topic()]))
            .with_server_assignor(says_all.then(|| StrBytes::from_static_str(assignor)))
            .with_topic_partitions((said.as_ref() != Some(owned)).then_some(named));
        let sent = Instant::now();
        let answer = coordinator.send(&request, CONSUMER_HEARTBEAT, |it| it.error_code).await?;
        if answer.error_code != 0 {
            return refused(answer.error_code);
        }
        (self.generation, self.heard) = (answer.member_epoch, sent);
        self.said = Some(owned.clone());
        let Some(assignment) = answer.assignment else { return Ok(HeartbeatOutcome::Member(None)) };
        let mut given = BTreeSet::new();
        for topic in assignment.topic_partitions {
            self.topic_id = topic.topic_id;
            given.extend(topic.partitions.iter().filter_map(|index| u32::try_from(*index).ok()));
        }
        Ok(HeartbeatOutcome::Member(Some(given)))
    }

    pub(super) async fn leave(&self, coordinator: &mut GroupCoordinator) -> io::Result<()> {
        let code = match self.protocol {
            GroupProtocol::Classic => {
                let member = MemberIdentity::default()
                    .with_member_id(self.id.clone())
                    .with_group_instance_id(self.instance());
                let request =
                    LeaveGroupRequest::default().with_group_id(group()).with_members(vec![member]);
                let code = |answer: &LeaveGroupResponse| {
                    answer.members.first().map_or(answer.error_code, |member| member.error_code)
                };
                code(&coordinator.send(&request, LEAVE_GROUP, code).await?)
            }
            GroupProtocol::Newer => {
                let request = ConsumerGroupHeartbeatRequest::default()
                    .with_group_id(group())
                    .with_member_id(self.id.clone())
                    .with_instance_id(self.instance())
                    .with_member_epoch(LEAVES);
                coordinator.send(&request, CONSUMER_HEARTBEAT, |it| it.error_code).await?.error_code
            }
        };
        if code == 0 { Ok(()) } else { Err(failed(format!("it cannot leave: error {code}"))) }
    }

    /// Returns the error codes of a commit after which Java and librdkafka take all partitions of
    /// that generation for lost. In the newer protocol only a heartbeat tells them so.
    pub(super) fn fatal_to_commits(&self) -> &'static [i16] {
        if self.protocol == GroupProtocol::Classic { &GONE } else { &[] }
    }

    /// Returns a commit request that names the member and its generation, and no offsets yet.
    pub(super) fn committer(&self) -> OffsetCommitRequest {
        OffsetCommitRequest::default()
            .with_generation_id_or_member_epoch(self.generation)
            .with_member_id(self.id.clone())
            .with_group_instance_id(self.instance())
    }
}

fn group() -> GroupId {
    GroupId(StrBytes::from_static_str(GROUP))
}

fn refused(code: i16) -> io::Result<HeartbeatOutcome> {
    match GONE.contains(&code) {
        true => Ok(HeartbeatOutcome::Gone),
        false => Err(failed(format!("the group does not hear the member: error {code}"))),
    }
}
