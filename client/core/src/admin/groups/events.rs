//! Reads a group's events: membership changes, partition moves, and their originators.

use std::time::Duration;

use waymark_macros::boxed_body;
use waymark_proto::v1 as wire;

use super::model::span;
use super::{PAGE, at_ref, service, some};
use crate::admin::Admin;
use crate::error::Result;
use crate::record::TopicPartition;

/// The originator of an action, as the node saw it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Actor {
    /// The member id; `None` for an operator or the cluster itself.
    pub member_id: Option<String>,
    /// The client id; `None` for the cluster itself.
    pub client_id: Option<String>,
    /// The caller's network address, after `PRINCIPAL@` if it has authenticated.
    pub address: Option<String>,
}

impl Actor {
    /// Returns the caller's principal, such as `User:billing`, if it has authenticated.
    #[must_use]
    pub fn principal(&self) -> Option<&str> {
        Some(self.address.as_ref()?.rsplit_once('@')?.0)
    }

    /// Returns the caller's network address alone.
    #[must_use]
    pub fn network_address(&self) -> Option<&str> {
        self.address.as_ref()?.rsplit('@').next()
    }
}

impl From<wire::Actor> for Actor {
    fn from(actor: wire::Actor) -> Self {
        let (member_id, client_id) = (some(actor.member_id), some(actor.client_id));
        Self { member_id, client_id, address: some(actor.address) }
    }
}

/// The kind of a group event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum GroupEventKind {
    /// The group was created.
    Created,
    /// A member joined.
    Joined,
    /// A member left permanently.
    Left,
    /// A member left temporarily.
    Away,
    /// A new process took over an instance that was away.
    Returned,
    /// A member was expelled.
    Expelled(ExpelCause),
    /// A member changed its subscription.
    SubscriptionChanged,
    /// Topics were created, deleted, or given more partitions.
    TopicsChanged,
    /// The group changed its assignor.
    AssignorChanged,
    /// An owner was asked to release a partition.
    RevokeAsked,
    /// A partition changed owner. If the event names no member, the partition is now unowned.
    Assigned,
    /// The owner did not release a partition in time and was fenced.
    DrainOverdue,
    /// An operator reset offsets.
    OffsetsReset,
    /// An operator restored earlier offsets.
    OffsetsUndone,
    /// An operator removed offsets.
    OffsetsDeleted,
    /// Offsets will be removed if the group stays empty.
    ExpiryAnnounced,
    /// Offsets were removed.
    OffsetsExpired,
    /// Another node coordinates the group.
    CoordinatorChanged,
    /// A kind that this client does not know.
    Unknown,
}

/// Why a member was expelled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum ExpelCause {
    /// The member was connected, but sent no heartbeat within the session timeout.
    Heartbeat,
    /// The member processed the same records for longer than the processing timeout.
    Progress,
    /// The member lost its connection and did not reconnect within the session timeout.
    Crash,
    /// An operator expelled the member.
    Operator,
    /// The member left temporarily and did not return.
    DidNotReturn,
    /// Another process took over its instance.
    Replaced,
    /// A cause that this client does not know.
    Unknown,
}

/// Something that happened to a group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupEvent {
    /// The position in the group's list of events.
    pub sequence: i64,
    /// The time of the event, Unix ms.
    pub time_ms: i64,
    /// The group's generation after the event.
    pub generation: i32,
    /// The kind of event.
    pub kind: GroupEventKind,
    /// The originator.
    pub actor: Actor,
    /// The affected member, if any.
    pub member_id: Option<String>,
    /// The instance of that member, if it has one.
    pub instance_id: Option<String>,
    /// The previous owner of the partitions, if any.
    pub from_member: Option<String>,
    /// The affected partitions.
    pub partitions: Vec<TopicPartition>,
    /// The duration of the hand-off, absence or silence, if the event has one.
    pub took: Option<Duration>,
    /// Details for people.
    pub detail: String,
}

impl Admin {
    /// Returns a group's events, oldest first, starting at `since_ms` if given.
    ///
    /// # Errors
    /// When the group does not exist or no node answers in time.
    #[boxed_body]
    pub async fn group_events(
        &self,
        group: &str,
        since_ms: Option<i64>,
    ) -> Result<Vec<GroupEvent>> {
        let mut events = Vec::new();
        let mut page_token = String::new();
        loop {
            let request = &wire::ListGroupEventsRequest {
                group_id: group.to_owned(),
                since_ms,
                page_size: PAGE,
                page_token,
            };
            let page = self
                .call("reading a group's events", |link, timeout| async move {
                    let call = link.call(request.clone(), timeout);
                    link.answer(service(&link).list_group_events(call).await)
                })
                .await?;
            for event in page.events {
                events.push(read(event)?);
            }
            page_token = page.next_page_token;
            if page_token.is_empty() {
                return Ok(events);
            }
        }
    }
}

fn read(event: wire::GroupEvent) -> Result<GroupEvent> {
    Ok(GroupEvent {
        kind: kind(&event),
        partitions: event.partitions.iter().map(at_ref).collect::<Result<_>>()?,
        sequence: event.sequence,
        time_ms: event.time_ms,
        generation: event.generation,
        actor: event.actor.map(Actor::from).unwrap_or_default(),
        member_id: some(event.member_id),
        instance_id: some(event.instance_id),
        from_member: some(event.from_member),
        took: event.took_ms.map(span),
        detail: event.detail,
    })
}

fn kind(event: &wire::GroupEvent) -> GroupEventKind {
    match event.kind() {
        wire::GroupEventKind::Unspecified => GroupEventKind::Unknown,
        wire::GroupEventKind::Created => GroupEventKind::Created,
        wire::GroupEventKind::Joined => GroupEventKind::Joined,
        wire::GroupEventKind::Left => GroupEventKind::Left,
        wire::GroupEventKind::Away => GroupEventKind::Away,
        wire::GroupEventKind::Returned => GroupEventKind::Returned,
        wire::GroupEventKind::Expelled => GroupEventKind::Expelled(cause(event.expel_cause())),
        wire::GroupEventKind::SubscriptionChanged => GroupEventKind::SubscriptionChanged,
        wire::GroupEventKind::TopicsChanged => GroupEventKind::TopicsChanged,
        wire::GroupEventKind::AssignorChanged => GroupEventKind::AssignorChanged,
        wire::GroupEventKind::RevokeAsked => GroupEventKind::RevokeAsked,
        wire::GroupEventKind::Assigned => GroupEventKind::Assigned,
        wire::GroupEventKind::DrainOverdue => GroupEventKind::DrainOverdue,
        wire::GroupEventKind::OffsetsReset => GroupEventKind::OffsetsReset,
        wire::GroupEventKind::OffsetsUndone => GroupEventKind::OffsetsUndone,
        wire::GroupEventKind::OffsetsDeleted => GroupEventKind::OffsetsDeleted,
        wire::GroupEventKind::ExpiryAnnounced => GroupEventKind::ExpiryAnnounced,
        wire::GroupEventKind::OffsetsExpired => GroupEventKind::OffsetsExpired,
        wire::GroupEventKind::CoordinatorChanged => GroupEventKind::CoordinatorChanged,
    }
}

fn cause(cause: wire::ExpelCause) -> ExpelCause {
    match cause {
        wire::ExpelCause::Unspecified => ExpelCause::Unknown,
        wire::ExpelCause::Heartbeat => ExpelCause::Heartbeat,
        wire::ExpelCause::Progress => ExpelCause::Progress,
        wire::ExpelCause::Crash => ExpelCause::Crash,
        wire::ExpelCause::Operator => ExpelCause::Operator,
        wire::ExpelCause::DidNotReturn => ExpelCause::DidNotReturn,
        wire::ExpelCause::Replaced => ExpelCause::Replaced,
    }
}
