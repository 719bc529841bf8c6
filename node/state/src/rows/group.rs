//! Group rows. Tag 9 is the group counter. Tag 10, keyed by group, holds members and holdings in
//! one row, because they change together and rarely. Ordinary commits do not rewrite it.

use std::sync::Arc;

use waymark_proto::stored::{self, GroupRow, GroupsRow};

use super::key::{GROUP, GROUPS, KeyReader, KeyWriter, read_key};
use super::{RowError, read, row};
use crate::codec::DecodeError;
use crate::codec::client_assigned::{protocols, stored_protocols};
use crate::codec::group_commands::{
    assignor, named_in, number_in, protocol, stored_protocol, stored_subscription, subscription,
    topic_set,
};
use crate::codec::group_values::{
    limits, racks, stored_limits, stored_racks, stored_topics, topics,
};
use crate::codec::values::{
    actor, replica, stored_actor, stored_replica, topic, topic_bytes, topic_partition,
};
use crate::groups::{
    ClassicMember, ClientAssigned, Group, Groups, Holding, Member, MemberId, Reason,
    RebalancePhase, Revoke, ShareTopics,
};
use crate::leader::LeaderId;
use crate::reply::Row;

const FAMILY: &str = "group";

/// Ordered by the numbering of `waymark.v1.Reason`, except for the first entry.
const REASONS: [Reason; 9] = [
    Reason::Created,
    Reason::Joined,
    Reason::Left,
    Reason::Expelled,
    Reason::Topics,
    Reason::Subscription,
    Reason::HandedOver,
    Reason::Reset,
    Reason::Assignor,
];

/// Ordered by their stored numbers.
const PHASES: [RebalancePhase; 4] = [
    RebalancePhase::InitialDelay,
    RebalancePhase::Preparing,
    RebalancePhase::Completing,
    RebalancePhase::Stable,
];

pub(super) fn drain_counter(groups: &mut Groups, rows: &mut Vec<Row>) {
    if std::mem::take(&mut groups.dirty.made) {
        let key = KeyWriter::new(GROUPS).finish();
        rows.push(row(key, Some(GroupsRow { made: groups.made })));
    }
}

pub(super) fn drain(groups: &mut Groups, rows: &mut Vec<Row>) {
    let first = rows.len();
    for name in std::mem::take(&mut groups.dirty.groups) {
        let key = KeyWriter::new(GROUP).text(&name).finish();
        rows.push(row(key, groups.by_name.get(&name).map(to_stored)));
    }
    rows[first..].sort_by(|a, b| a.key.cmp(&b.key));
}

pub(super) fn to_stored(group: &Group) -> GroupRow {
    GroupRow {
        incarnation: group.incarnation,
        generation: group.generation,
        reason: number_in(&REASONS, group.reason),
        moved: group.moved,
        protocol: group.protocol.as_ref().map(stored_protocol),
        assignor: group.assignor.name().to_owned(),
        members: group.members.iter().map(|(id, member)| stored_member(id, member)).collect(),
        topics: stored_topics(&group.topics),
        racks: stored_racks(&group.racks),
        holdings: group.holdings.iter().map(|(at, held)| stored_holding(*at, held)).collect(),
        created_ms: group.created_ms,
        empty_since_ms: group.empty_since_ms,
        expires_ms: group.expires_ms,
        leader_term: group.last_leader.map_or(0, |leader| leader.term),
        leader: group.last_leader.map(|leader| stored_replica(leader.replica)),
        next_fact: group.ledger.next(),
        client_assigned: group.client_assigned.as_ref().map(stored_client_assigned),
        share: group.share.as_ref().map(stored_share),
    }
}

fn stored_share(share: &ShareTopics) -> stored::StoredShareGroup {
    let topics = share.first_partitions.iter().map(|(id, partitions)| {
        stored::stored_share_group::Topic { topic_id: topic_bytes(*id), partitions: *partitions }
    });
    stored::StoredShareGroup { topics: topics.collect() }
}

fn share(stored: &stored::StoredShareGroup) -> Result<ShareTopics, DecodeError> {
    let topics = stored.topics.iter().map(|first| Ok((topic(&first.topic_id)?, first.partitions)));
    Ok(ShareTopics { first_partitions: topics.collect::<Result<_, DecodeError>>()? })
}

pub(super) fn stored_client_assigned(state: &ClientAssigned) -> stored::group_row::ClientAssigned {
    stored::group_row::ClientAssigned {
        protocol_type: state.protocol_type.clone(),
        phase: number_in(&PHASES, state.phase),
        phase_since: state.phase_since,
        began_ms: state.began_ms,
        generation: state.generation,
        leader_id: state.leader.as_ref().map(ToString::to_string),
    }
}

pub(super) fn client_assigned(
    it: stored::group_row::ClientAssigned,
) -> Result<ClientAssigned, DecodeError> {
    Ok(ClientAssigned {
        protocol_type: it.protocol_type,
        phase: named_in(&PHASES, it.phase).ok_or(DecodeError::OutOfRange("phase"))?,
        phase_since: it.phase_since,
        began_ms: it.began_ms,
        generation: it.generation,
        leader: it.leader_id.map(Into::into),
    })
}

fn stored_member(id: &MemberId, member: &Member) -> stored::group_row::Member {
    stored::group_row::Member {
        member_id: id.to_string(),
        instance_id: member.instance.clone(),
        actor: Some(stored_actor(&member.actor)),
        rack: member.rack.clone(),
        subscription: Some(stored_subscription(&member.subscription)),
        topic_ids: member.topics.iter().copied().map(topic_bytes).collect(),
        limits: Some(stored_limits(member.limits)),
        joined_ms: member.joined_ms,
        away_since_ms: member.away_since_ms,
        protocols: stored_protocols(&member.classic.protocols),
        rejoined_ms: member.classic.rejoined_ms,
        assignment: member.classic.assignment.clone(),
    }
}

fn stored_holding(
    at: waymark_proto::ids::TopicPartition,
    holding: &Holding,
) -> stored::group_row::Holding {
    let revoke = holding.revoke.as_ref();
    stored::group_row::Holding {
        topic_id: topic_bytes(at.topic),
        partition: at.partition.0,
        owner: holding.owner.to_string(),
        since: holding.since,
        revoked_for: revoke.and_then(|revoke| revoke.to.as_ref()).map(ToString::to_string),
        revoked_for_nobody: revoke.is_some_and(|revoke| revoke.to.is_none()),
        asked_ms: revoke.map_or(0, |revoke| revoke.asked_ms),
        reason: revoke.map_or(0, |revoke| number_in(&REASONS, revoke.reason)),
    }
}

pub(super) fn load_counter(groups: &mut Groups, key: &[u8], value: &[u8]) -> Result<(), RowError> {
    read_key("groups", key, |_| Ok(()))?;
    let stored: GroupsRow = read("groups", value)?;
    groups.made = stored.made;
    Ok(())
}

pub(super) fn load(groups: &mut Groups, key: &[u8], value: &[u8]) -> Result<(), RowError> {
    let name = read_key(FAMILY, key, KeyReader::text)?;
    let stored: GroupRow = read(FAMILY, value)?;
    let group = from_stored(stored).map_err(|source| RowError::Value { family: FAMILY, source })?;
    groups.by_name.insert(name.to_owned(), group);
    Ok(())
}

pub(super) fn from_stored(stored: GroupRow) -> Result<Group, DecodeError> {
    let reason = |number| named_in(&REASONS, number).ok_or(DecodeError::OutOfRange("reason"));
    // Fencing epochs are made of both.
    if !(0..1 << 31).contains(&stored.incarnation) || stored.generation < 0 {
        return Err(DecodeError::OutOfRange("incarnation or generation"));
    }
    let mut group = Group::new(stored.incarnation, stored.created_ms);
    group.generation = stored.generation;
    group.reason = reason(stored.reason)?;
    group.moved = stored.moved;
    group.protocol = stored.protocol.map(protocol);
    group.client_assigned = stored.client_assigned.map(client_assigned).transpose()?;
    group.share = stored.share.as_ref().map(share).transpose()?;
    group.assignor = assignor(&stored.assignor)?;
    group.topics = topics(stored.topics)?;
    group.racks = racks(stored.racks)?;
    group.empty_since_ms = stored.empty_since_ms;
    group.expires_ms = stored.expires_ms;
    let term = stored.leader_term;
    group.last_leader = stored.leader.map(|id| LeaderId { term, replica: replica(id) });
    group.ledger.go_on_from(stored.next_fact);
    for it in stored.members {
        let member = Member {
            instance: it.instance_id,
            actor: Arc::new(actor(it.actor)),
            rack: it.rack,
            subscription: subscription(it.subscription),
            topics: topic_set(&it.topic_ids)?,
            limits: limits(it.limits)?,
            joined_ms: it.joined_ms,
            away_since_ms: it.away_since_ms,
            classic: ClassicMember {
                protocols: protocols(it.protocols),
                rejoined_ms: it.rejoined_ms,
                assignment: it.assignment,
            },
        };
        group.members.insert(it.member_id.into(), member);
    }
    for it in stored.holdings {
        let at = topic_partition(&it.topic_id, it.partition)?;
        let to: Option<MemberId> = it.revoked_for.map(Into::into);
        let revoke = if to.is_some() || it.revoked_for_nobody {
            Some(Revoke { to, asked_ms: it.asked_ms, reason: reason(it.reason)? })
        } else {
            None
        };
        let holding = Holding { owner: it.owner.into(), since: it.since, revoke };
        group.holdings.insert(at, holding);
    }
    Ok(group)
}
