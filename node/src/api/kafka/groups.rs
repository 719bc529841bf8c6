//! Kafka's classic group protocol. The cluster assigns partitions, so there is no group leader:
//! every member gets an immediate response as a follower, and can share a group with members of any
//! other protocol.
//!
//! A member has one generation for all of its partitions. While a revocation is pending, it is sent
//! only the partitions it keeps, under its old generation. Afterwards it gets its full assignment
//! under the group's generation. So a partition has one owner at any time, and after a reset every
//! member reads the committed offset again.

use std::collections::{BTreeMap, BTreeSet};

use kafka_protocol::messages::find_coordinator_response::Coordinator;
use kafka_protocol::messages::leave_group_request::MemberIdentity;
use kafka_protocol::messages::leave_group_response::MemberResponse;
use kafka_protocol::messages::{
    BrokerId, ConsumerProtocolSubscription, FindCoordinatorRequest, FindCoordinatorResponse,
    HeartbeatRequest, HeartbeatResponse, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest,
    LeaveGroupResponse, SyncGroupRequest, SyncGroupResponse,
};
use kafka_protocol::protocol::StrBytes;
use tokio::time::Instant;
use waymark_proto::failure::{Failure, FailureCode};
use waymark_proto::ids::{PartitionId, TopicPartition};

use super::consumer_protocol::{CONSUMER, assignment, subscription};
use super::error_codes::{
    COORDINATOR_NOT_AVAILABLE, Family, INCONSISTENT_GROUP_PROTOCOL, INVALID_REQUEST,
    INVALID_SESSION_TIMEOUT, MEMBER_ID_REQUIRED, NONE, REBALANCE_IN_PROGRESS, UNKNOWN_MEMBER_ID,
    code_of,
};
use super::members::{
    LONGEST_DRAIN_MS, LONGEST_WORK_MS, WITHIN, check_ids, kept, legal_names, since,
};
use super::metadata::broker;
use super::{Caller, KafkaService};
use crate::broker::groups::coordinator::{
    Actor, Assigned, Assignor, Limits, MemberAssignment, MemberUpdate, Subscription,
};
use crate::mutants;

/// From this version on, a member asks for its id before it joins.
const ID_FIRST: i16 = 4;
/// First version with several groups per request.
const SEVERAL: i16 = 4;
/// The key type of group coordinators, as opposed to transaction coordinators.
const OF_GROUPS: i8 = 0;
/// The allowed session timeouts, in ms.
const SESSIONS: std::ops::RangeInclusive<i32> = 6_000..=1_800_000;

/// Maps a client's assignor name to the cluster's assignor.
fn assignor(name: &str) -> Option<Assignor> {
    match name {
        "range" => Some(Assignor::Range),
        // KafkaJS and brod have names of their own.
        "roundrobin" | "RoundRobinAssigner" | "roundrobin_v2" => Some(Assignor::RoundRobin),
        "sticky" | "cooperative-sticky" => Some(Assignor::Sticky),
        _ => None,
    }
}

/// Logs why a member cannot join, because the response carries only an error code.
fn log_unsupported_protocol(asked: &JoinGroupRequest) {
    tracing::info!(
        group = asked.group_id.as_str(),
        protocol_type = asked.protocol_type.as_str(),
        assignor = asked.protocols.first().map(|offer| offer.name.as_str()),
        "a Kafka client cannot join: groups support only consumers with the assignors range, roundrobin, sticky and \
         cooperative-sticky, and not Connect, Schema Registry or Streams"
    );
}

/// Whether a member of this generation must rejoin, because it gains or loses partitions or their
/// offsets were reset.
fn must_join_again(reported: &MemberAssignment, generation: i32) -> bool {
    kept(reported, generation).count() < reported.assigned.len()
}

fn limits(asked: &JoinGroupRequest) -> Limits {
    let drain_ms = match asked.rebalance_timeout_ms {
        ..1 => asked.session_timeout_ms,
        given => given.min(LONGEST_DRAIN_MS),
    };
    Limits { session_ms: asked.session_timeout_ms, processing_ms: LONGEST_WORK_MS, drain_ms }
}

impl KafkaService {
    pub(super) async fn find_coordinator(
        &self,
        asked: FindCoordinatorRequest,
        version: i16,
    ) -> FindCoordinatorResponse {
        let answer = FindCoordinatorResponse::default();
        if version >= SEVERAL {
            let keys = asked.coordinator_keys.into_iter();
            let found = keys.map(|key| self.coordinator(key, asked.key_type));
            return answer.with_coordinators(futures::future::join_all(found).await);
        }
        let found = self.coordinator(asked.key, asked.key_type).await;
        answer
            .with_error_code(found.error_code)
            .with_error_message(found.error_message)
            .with_node_id(found.node_id)
            .with_host(found.host)
            .with_port(found.port)
    }

    async fn coordinator(&self, key: StrBytes, kind: i8) -> Coordinator {
        let answer = Coordinator::default().with_node_id(BrokerId(-1)).with_port(-1);
        if kind != OF_GROUPS {
            let why = StrBytes::from_static_str("there are no transactions and no share groups");
            return answer
                .with_key(key)
                .with_error_code(INVALID_REQUEST)
                .with_error_message(Some(why));
        }
        let found = self.parts.admin.coordinator(&key).await.ok();
        let at = found.and_then(|view| Some((view.node, self.parts.addresses.get(&view.node)?)));
        let answer = answer.with_key(key);
        match at {
            Some((node, at)) => answer
                .with_node_id(broker(node))
                .with_host(StrBytes::from_string(at.host.clone()))
                .with_port(at.port),
            None => answer.with_error_code(COORDINATOR_NOT_AVAILABLE),
        }
    }

    pub(super) async fn join_group(
        &self,
        asked: JoinGroupRequest,
        version: i16,
        caller: Caller,
    ) -> JoinGroupResponse {
        let refused = |code| {
            let id = asked.member_id.clone();
            JoinGroupResponse::default()
                .with_error_code(code)
                .with_generation_id(-1)
                .with_member_id(id)
        };
        if !SESSIONS.contains(&asked.session_timeout_ms) {
            return refused(INVALID_SESSION_TIMEOUT);
        }
        let known = asked.protocols.iter().find_map(|offer| {
            Some((offer.name.clone(), assignor(&offer.name)?, subscription(&offer.metadata)?))
        });
        let Some((name, assignor, said)) = known.filter(|_| &*asked.protocol_type == CONSUMER)
        else {
            log_unsupported_protocol(&asked);
            return refused(INCONSISTENT_GROUP_PROTOCOL);
        };
        let instance = asked.group_instance_id.as_ref();
        if let Err(failure) = check_ids(&asked.group_id, &asked.member_id, instance) {
            return refused(code_of(&failure, Family::Groups));
        }
        let is_new = asked.member_id.is_empty();
        let member = match is_new {
            true => StrBytes::from_string(format!("{}-{}", caller.client_id, uuid::Uuid::new_v4())),
            false => asked.member_id.clone(),
        };
        if is_new && version >= ID_FIRST && asked.group_instance_id.is_none() {
            return refused(MEMBER_ID_REQUIRED).with_member_id(member);
        }
        let update = MemberUpdate {
            group: asked.group_id.to_string(),
            member: member.to_string(),
            instance: asked.group_instance_id.as_ref().map(ToString::to_string),
            // A restarted process does not know its previous member id.
            replaces: is_new,
            subscription: Some(Subscription {
                names: legal_names(said.topics.iter().map(|name| &**name)),
                pattern: String::new(),
            }),
            assignor: Some(assignor),
            assignor_only_if_first: true,
            limits: Some(limits(&asked)),
            actor: caller.actor(&member),
            ..MemberUpdate::default()
        };
        match self.joined(update, &said).await {
            Ok(generation) => JoinGroupResponse::default()
                .with_generation_id(generation)
                .with_protocol_type(Some(StrBytes::from_static_str(CONSUMER)))
                .with_protocol_name(Some(name))
                .with_member_id(member),
            Err(failure) => refused(code_of(&failure, Family::Groups)),
        }
    }

    /// Adds a member, or records the partitions it has released. Returns its new generation.
    async fn joined(
        &self,
        update: MemberUpdate,
        said: &ConsumerProtocolSubscription,
    ) -> Result<i32, Failure> {
        let (group, member) = (update.group.clone(), update.member.clone());
        let before = self.parts.groups.assignment(&group, &member).await.ok();
        let deadline = Instant::now() + WITHIN;
        let Some(before) = before else {
            return Ok(self.parts.groups.update(update, deadline).await?.generation);
        };
        let generation = self.generations.of(&group, &member).or(Some(said.generation_id));
        let generation = generation.filter(|known| *known >= 0).unwrap_or(before.generation);
        let still_read = self.named(said).await?;
        // An eager member releases everything on each join, but keeps all that was not revoked.
        let keeps = |held: &&Assigned| held.revoked.is_none() || still_read.contains(&held.at);
        let owned = before.assigned.iter().filter(keeps).map(|held| (held.at, held.fencing_epoch));
        let owned: BTreeMap<TopicPartition, i64> = owned.collect();
        let heard = MemberUpdate { member_epoch: Some(generation), owned: Some(owned), ..update };
        let after = self.parts.groups.update(heard, deadline).await?;
        let must_give_up = |held: &Assigned| {
            still_read.contains(&held.at) && (held.revoked.is_some() || since(held) > generation)
        };
        let is_done = !after.assigned.iter().any(must_give_up)
            || mutants::planted!("kafka-generation-too-early");
        let generation = if is_done { after.generation } else { generation };
        self.generations.record(&group, &member, generation);
        Ok(generation)
    }

    /// Returns the partitions that a member reports as owned. Fails if a topic lookup fails,
    /// because an omitted partition would be assigned to another member.
    async fn named(
        &self,
        said: &ConsumerProtocolSubscription,
    ) -> Result<BTreeSet<TopicPartition>, Failure> {
        let mut all = BTreeSet::new();
        for topic in &said.owned_partitions {
            let id = match self.names.id(&self.parts, &topic.topic).await {
                Ok(id) => id,
                // A deleted topic has no partitions left to release.
                Err(failure) if failure.code == FailureCode::TopicNotFound => continue,
                Err(failure) => return Err(failure),
            };
            let partitions = topic.partitions.iter().map(|number| PartitionId(*number));
            all.extend(partitions.map(|partition| TopicPartition { topic: id, partition }));
        }
        Ok(all)
    }

    pub(super) async fn sync_group(&self, asked: SyncGroupRequest, _: i16) -> SyncGroupResponse {
        let answer = SyncGroupResponse::default()
            .with_protocol_type(asked.protocol_type)
            .with_protocol_name(asked.protocol_name);
        match self.parts.groups.assignment(&asked.group_id, &asked.member_id).await {
            Ok(reported) => {
                self.generations.record(&asked.group_id, &asked.member_id, asked.generation_id);
                answer.with_assignment(assignment(kept(&reported, asked.generation_id)))
            }
            Err(failure) => answer.with_error_code(code_of(&failure, Family::Groups)),
        }
    }

    pub(super) async fn heartbeat(
        &self,
        asked: HeartbeatRequest,
        _: i16,
        caller: Caller,
    ) -> HeartbeatResponse {
        let update = MemberUpdate {
            group: asked.group_id.to_string(),
            member: asked.member_id.to_string(),
            member_epoch: Some(asked.generation_id),
            instance: asked.group_instance_id.as_ref().map(ToString::to_string),
            actor: caller.actor(&asked.member_id),
            ..MemberUpdate::default()
        };
        let code = match self.parts.groups.update(update, Instant::now() + WITHIN).await {
            Ok(reported) => {
                self.generations.record(&asked.group_id, &asked.member_id, asked.generation_id);
                let again = must_join_again(&reported, asked.generation_id);
                if again { REBALANCE_IN_PROGRESS } else { NONE }
            }
            Err(failure) => code_of(&failure, Family::Groups),
        };
        HeartbeatResponse::default().with_error_code(code)
    }

    pub(super) async fn leave_group(
        &self,
        asked: LeaveGroupRequest,
        version: i16,
        caller: Caller,
    ) -> LeaveGroupResponse {
        let one = MemberIdentity::default().with_member_id(asked.member_id);
        let all = if version < 3 { vec![one] } else { asked.members };
        let mut members = Vec::with_capacity(all.len());
        for member in all {
            let code = self.leaves(&asked.group_id, &member, &caller).await;
            members.push(
                MemberResponse::default()
                    .with_member_id(member.member_id)
                    .with_group_instance_id(member.group_instance_id)
                    .with_error_code(code),
            );
        }
        let answer = LeaveGroupResponse::default();
        if version < 3 {
            answer.with_error_code(members[0].error_code)
        } else {
            answer.with_members(members)
        }
    }

    async fn leaves(&self, group: &str, member: &MemberIdentity, caller: &Caller) -> i16 {
        let deadline = Instant::now() + WITHIN;
        let mut id = member.member_id.to_string();
        if id.is_empty() {
            // An operator gives the instance id instead of the member id.
            let members = match self.parts.groups.describe(group, deadline).await {
                Ok(described) => described.members,
                Err(failure) if failure.code == FailureCode::GroupNotFound => Vec::new(),
                Err(failure) => return code_of(&failure, Family::Groups),
            };
            let instance_id = member.group_instance_id.as_deref();
            match members.into_iter().find(|state| Some(state.instance.as_str()) == instance_id) {
                Some(found) => id = found.member,
                None => return UNKNOWN_MEMBER_ID,
            }
        }
        self.generations.forget(group, &id);
        let update = MemberUpdate {
            group: group.to_owned(),
            member: id,
            member_epoch: Some(0),
            leave: Some(false),
            actor: caller.actor(&member.member_id),
            ..MemberUpdate::default()
        };
        match self.parts.groups.update(update, deadline).await {
            Ok(_) => NONE,
            Err(failure) if failure.code == FailureCode::MemberFenced => UNKNOWN_MEMBER_ID,
            Err(failure) => code_of(&failure, Family::Groups),
        }
    }
}

impl Caller {
    /// Returns the actor to record in the group's history.
    pub(super) fn actor(&self, member: &str) -> Actor {
        Actor {
            member: member.to_owned(),
            client_id: self.client_id.clone(),
            address: self.address.clone(),
        }
    }
}
