//! The most recent events of a group, in order, with time and cause. `group explain` reads them.
//! They are replicated state, so they survive a coordinator change. Never interprets them.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use waymark_proto::ids::TopicPartition;

use super::group::Actor;

/// Maximum events kept per group; the oldest are evicted.
pub const MAX_EVENTS: usize = 256;
/// Maximum partitions listed in one event. If there are more, its detail gives the total.
pub const MAX_NAMED: usize = 64;

/// An event in a group's history.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Event {
    /// The leader's clock, Unix ms.
    pub time_ms: i64,
    /// The generation after it.
    pub generation: i32,
    /// The kind of event.
    pub kind: EventKind,
    /// The actor that caused the event.
    pub actor: Arc<Actor>,
    /// The affected member; empty if the event affects the whole group.
    pub member: String,
    /// That member's instance id, or empty.
    pub instance: String,
    /// The previous owner of the partitions.
    pub from: String,
    /// The affected partitions, at most [`MAX_NAMED`].
    pub partitions: Vec<TopicPartition>,
    /// How long it took, ms.
    pub took_ms: Option<i64>,
    /// Human-readable detail.
    pub detail: String,
}

/// The kinds of group events.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EventKind {
    /// The group was created.
    Created,
    /// A member joined.
    Joined,
    /// A member left permanently.
    Left,
    /// A static member left temporarily.
    Away,
    /// A new process took over a static member's instance id.
    Returned,
    /// A member was expelled.
    Expelled(ExpelCause),
    /// A member changed its subscription.
    Subscribed,
    /// Topics were added, extended or removed.
    Topics,
    /// The assignor changed.
    AssignorChanged,
    /// An owner was asked to release partitions.
    RevokeAsked,
    /// Partitions changed owner. An empty member means that they are now unassigned.
    Assigned,
    /// An owner did not give partitions up in time and was fenced.
    DrainOverdue,
    /// Offsets were reset.
    Reset,
    /// Offsets were restored by an undo.
    Undone,
    /// Offsets were deleted.
    Deleted,
    /// Offsets were scheduled to expire.
    ExpiryAnnounced,
    /// Offsets expired.
    Expired,
    /// Another node coordinates the group.
    CoordinatorChanged,
}

/// Why a member was expelled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ExpelCause {
    /// The member was connected but sent no heartbeat.
    Heartbeat,
    /// The member processed the same records for too long.
    Progress,
    /// The member lost its connection and did not reconnect.
    Crash,
    /// An operator expelled the member.
    Operator,
    /// The member left temporarily and did not return.
    DidNotReturn,
}

impl Event {
    /// An event of the whole group.
    #[must_use]
    pub fn new(kind: EventKind, time_ms: i64, actor: &Arc<Actor>) -> Self {
        Self {
            time_ms,
            generation: 0,
            kind,
            actor: Arc::clone(actor),
            member: String::new(),
            instance: String::new(),
            from: String::new(),
            partitions: Vec::new(),
            took_ms: None,
            detail: String::new(),
        }
    }

    /// Sets the affected member.
    #[must_use]
    pub fn of(mut self, member: &str, instance: Option<&str>) -> Self {
        member.clone_into(&mut self.member);
        instance.unwrap_or_default().clone_into(&mut self.instance);
        self
    }

    /// Sets the affected partitions.
    #[must_use]
    pub fn about(mut self, partitions: &[TopicPartition]) -> Self {
        self.partitions = partitions.iter().take(MAX_NAMED).copied().collect();
        if partitions.len() > MAX_NAMED {
            self.detail = format!("{} partitions in all", partitions.len());
        }
        self
    }
}

/// The newest events of a group.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Events {
    /// Oldest first; the last one has the number `next - 1`.
    kept: VecDeque<Event>,
    /// The number of the next event.
    next: u64,
    /// Rows to write or to remove.
    pub(crate) dirty: BTreeSet<u64>,
}

impl Events {
    pub(super) fn push(&mut self, event: Event) {
        self.dirty.insert(self.next);
        self.keep(event);
        self.next += 1;
        while self.kept.len() > MAX_EVENTS {
            self.dirty.insert(self.first());
            self.kept.pop_front();
        }
    }

    fn keep(&mut self, event: Event) {
        // Many groups never have more than their creation.
        if self.kept.is_empty() {
            self.kept.reserve_exact(1);
        }
        self.kept.push_back(event);
    }

    pub(crate) fn count(&self) -> usize {
        self.kept.len()
    }

    pub(crate) fn newest(&self) -> Option<&Event> {
        self.kept.back()
    }

    /// The number of the oldest event.
    pub(crate) fn first(&self) -> u64 {
        self.next - self.kept.len() as u64
    }

    /// Events with their numbers, oldest first.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (u64, &Event)> {
        (self.first()..).take(self.kept.len()).collect::<Vec<_>>().into_iter().zip(&self.kept)
    }

    /// The actors of the events, oldest first.
    pub fn actors(&self) -> impl Iterator<Item = &Actor> {
        self.kept.iter().map(|event| &*event.actor)
    }

    /// One event.
    #[must_use]
    pub fn get(&self, number: u64) -> Option<&Event> {
        let index = number.checked_sub(self.first())?;
        self.kept.get(usize::try_from(index).ok()?)
    }

    /// Restores an event from its row, in row order. Returns whether its number is consecutive.
    pub(crate) fn restore(&mut self, number: u64, event: Event) -> bool {
        let follows = self.kept.is_empty() || number == self.next;
        self.next = number + 1;
        self.keep(event);
        follows
    }

    /// The number that the next event gets.
    pub(super) fn next_number(&self) -> u64 {
        self.next
    }

    /// Sets the generation of all events numbered `from` or higher.
    pub(super) fn stamp(&mut self, from: u64, generation: i32) {
        let old = usize::try_from(from.saturating_sub(self.first())).unwrap_or(usize::MAX);
        self.kept.iter_mut().skip(old).for_each(|event| event.generation = generation);
    }

    /// Drops all events and marks their rows for removal, when the group is deleted.
    pub(super) fn forget(&mut self) {
        self.dirty.extend(self.first()..self.next);
        self.kept.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_events_are_kept_and_the_rows_of_others_go() {
        let mut events = Events::default();
        let actor = Arc::new(Actor::default());
        for time in 0..(MAX_EVENTS as i64 + 10) {
            events.push(Event::new(EventKind::Topics, time, &actor));
        }
        assert_eq!(events.iter().count(), MAX_EVENTS);
        assert_eq!(
            events.iter().next().map(|(number, event)| (number, event.time_ms)),
            Some((10, 10))
        );
        assert!(events.dirty.contains(&9) && events.get(9).is_none());
        assert_eq!(events.get(265).map(|event| event.time_ms), Some(265));
    }
}
