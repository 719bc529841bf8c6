//! Group membership: joins, leaves, expulsions and subscriptions. `handoff` moves the affected
//! partitions. Never reads a clock: timeout decisions arrive as data (S18).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use waymark_proto::ids::TopicId;

use super::assign::{Assignor, MemberId, TopicFacts};
use super::client_assigned::ClassicMember;
use super::command::Join;
use super::events::{Event, EventKind, ExpelCause};
use super::group::{Actor, Group, GroupProtocol, Member, Reason};
use super::handoff::ChangeContext;
use crate::reply::Refusal;

/// Maximum members per group.
pub const MAX_MEMBERS: usize = 10_000;

impl Group {
    /// Adds or updates a member. Returns whether anything changed.
    pub(super) fn join(&mut self, join: Join, change: &ChangeContext) -> Result<bool, Refusal> {
        let replaced = match self.instance_holder(&join)? {
            InstanceHolder::Free => None,
            InstanceHolder::Own => return Ok(self.subscribe(join, change)),
            InstanceHolder::Taken(old) => Some(old),
        };
        if replaced.is_none() && self.members.len() >= MAX_MEMBERS {
            return Err(Refusal::GroupFull { limit: MAX_MEMBERS });
        }
        self.set_protocol(join.protocol);
        self.client_assigned = None;
        let instance = join.instance.as_deref();
        let mut event = change.event(EventKind::Joined).of(&join.member, instance);
        let mut is_as_before = false;
        if let Some(old) = &replaced
            && let Some(before) = self.members.remove(old)
        {
            // The new process inherits the partitions under new fencing epochs, which fences the
            // old process.
            self.holdings.pass_on(old, &join.member, self.generation);
            let same_rack = self.racks.is_empty() || before.rack == join.rack;
            is_as_before = before.subscription == join.subscription && same_rack;
            let took_ms = before.away_since_ms.map(|since| change.time_ms.saturating_sub(since));
            event = Event { kind: EventKind::Returned, from: old.to_string(), took_ms, ..event };
        }
        self.learn_topics(&join.topics);
        let member = Member {
            instance: join.instance,
            actor: Arc::clone(&change.actor),
            rack: join.rack,
            topics: join.topics.into_keys().collect(),
            subscription: join.subscription,
            limits: join.limits,
            joined_ms: change.time_ms,
            away_since_ms: None,
            classic: ClassicMember::default(),
        };
        self.members.insert(join.member, member);
        self.empty_since_ms = None;
        self.expires_ms = None;
        self.events.push(event);
        let new_assignor = self.set_assignor(join.assignor, change);
        // A static member that returns with the same subscription and rack causes no rebalance.
        if !is_as_before || new_assignor {
            self.rebalance(Reason::Joined, change);
        }
        self.reason = Reason::Joined;
        Ok(true)
    }

    /// Notes the protocol of a joining member. The first member sets it, and as in Kafka a member
    /// of KIP-848 converts a classic group.
    fn set_protocol(&mut self, joined: Option<GroupProtocol>) {
        let converts = |known: &GroupProtocol| {
            known.is_classic && joined.as_ref().is_some_and(|joined| !joined.is_classic)
        };
        if self.members.is_empty() || self.protocol.as_ref().is_none_or(converts) {
            self.protocol = joined;
        }
    }

    fn instance_holder(&self, join: &Join) -> Result<InstanceHolder, Refusal> {
        if self.members.contains_key(&join.member) {
            return Ok(InstanceHolder::Own);
        }
        let Some(instance) = &join.instance else { return Ok(InstanceHolder::Free) };
        match self.static_member(instance) {
            None => Ok(InstanceHolder::Free),
            Some(old) if join.takes_over => Ok(InstanceHolder::Taken(Arc::clone(old))),
            Some(old) if self.members[old].away_since_ms.is_some() => {
                Ok(InstanceHolder::Taken(Arc::clone(old)))
            }
            Some(_) => Err(Refusal::InstanceInUse(instance.clone())),
        }
    }

    /// Adopts the assignor that a member requests. Returns whether the assignor changed.
    fn set_assignor(&mut self, asked: Option<Assignor>, change: &ChangeContext) -> bool {
        let Some(assignor) = asked.filter(|asked| *asked != self.assignor) else { return false };
        self.assignor = assignor;
        let event = change.event(EventKind::AssignorChanged);
        self.events.push(Event { detail: assignor.name().to_owned(), ..event });
        true
    }

    /// Updates the timeouts and subscription of an existing member. Returns whether any changed.
    fn subscribe(&mut self, join: Join, change: &ChangeContext) -> bool {
        let Some(member) = self.members.get_mut(&join.member) else { return false };
        let same_assignor = join.assignor.is_none_or(|asked| asked == self.assignor);
        let topics: BTreeSet<TopicId> = join.topics.keys().copied().collect();
        let same_topics = member.subscription == join.subscription && member.topics == topics;
        let same_limits = member.limits == join.limits && member.away_since_ms.is_none();
        if same_topics && same_limits && same_assignor {
            return false;
        }
        member.limits = join.limits;
        member.away_since_ms = None;
        let subscribed = member.subscription != join.subscription;
        member.subscription = join.subscription;
        member.topics = topics;
        self.learn_topics(&join.topics);
        if subscribed {
            self.events.push(self.member_event(EventKind::Subscribed, &join.member, change));
        }
        let new_assignor = self.set_assignor(join.assignor, change);
        let reason = if new_assignor { Reason::Assignor } else { Reason::Subscription };
        self.rebalance(reason, change);
        true
    }

    fn learn_topics(&mut self, topics: &BTreeMap<TopicId, TopicFacts>) {
        for (id, facts) in topics {
            let known = self.topics.entry(*id).or_insert_with(|| facts.clone());
            // Partition counts only grow, and the lookup behind this entry may be stale.
            known.partitions = known.partitions.max(facts.partitions);
        }
    }

    /// Removes a member, or marks a static member as away if `to_return` is set.
    pub(super) fn leave(
        &mut self,
        id: &MemberId,
        to_return: bool,
        change: &ChangeContext,
    ) -> Result<bool, Refusal> {
        let Some(member) = self.members.get_mut(id) else {
            return Err(Refusal::UnknownMember);
        };
        if to_return && member.instance.is_some() {
            if member.away_since_ms.is_some() {
                return Ok(false);
            }
            member.away_since_ms = Some(change.time_ms);
            self.events.push(self.member_event(EventKind::Away, id, change));
            self.reason = Reason::Left;
            return Ok(true);
        }
        self.events.push(self.member_event(EventKind::Left, id, change));
        self.remove(&[Arc::clone(id)], Reason::Left, change);
        Ok(true)
    }

    /// Expels members, skipping those that have already left.
    pub(super) fn expel(
        &mut self,
        members: &[(MemberId, ExpelCause, i64)],
        note: &str,
        change: &ChangeContext,
    ) -> bool {
        let mut gone = Vec::new();
        for (id, cause, took_ms) in members {
            let timed = *cause != ExpelCause::Operator;
            if !self.members.contains_key(id)
                || waymark_node_base::mutants::planted!("expired-member-stays") && timed
            {
                continue;
            }
            let event = self.member_event(EventKind::Expelled(*cause), id, change);
            let took_ms = timed.then_some(*took_ms);
            self.events.push(Event { took_ms, detail: note.to_owned(), ..event });
            gone.push(Arc::clone(id));
        }
        if gone.is_empty() {
            return false;
        }
        self.remove(&gone, Reason::Expelled, change);
        true
    }

    fn remove(&mut self, ids: &[MemberId], reason: Reason, change: &ChangeContext) {
        for id in ids {
            self.members.remove(id);
        }
        let gone: BTreeSet<&MemberId> = ids.iter().collect();
        self.holdings.retain(|_, holding| !gone.contains(&holding.owner));
        if self.members.is_empty() {
            self.empty_since_ms = Some(change.time_ms);
            self.topics.clear();
            self.racks.clear();
        }
        match self.client_assigned {
            Some(_) => self.rebalance_the_rest(reason, change),
            None => self.rebalance(reason, change),
        }
    }

    /// Updates the resolved topics, unless the group has changed since generation `seen`. Returns
    /// whether anything changed.
    pub(super) fn set_topics(
        &mut self,
        seen: i32,
        topics: BTreeMap<TopicId, TopicFacts>,
        members: Vec<(MemberId, BTreeSet<TopicId>)>,
        change: &ChangeContext,
    ) -> bool {
        // The generation was raised for this change.
        if self.generation - 1 != seen {
            return false;
        }
        let before: BTreeSet<&str> =
            self.topics.values().map(|topic| topic.name.as_str()).collect();
        let now: BTreeSet<&str> = topics.values().map(|topic| topic.name.as_str()).collect();
        let mut words: Vec<String> =
            now.difference(&before).map(|name| format!("+{name}")).collect();
        words.extend(before.difference(&now).map(|name| format!("-{name}")));
        for (id, facts) in &topics {
            let grew = |old: &&TopicFacts| old.partitions != facts.partitions;
            if let Some(old) = self.topics.get(id).filter(grew) {
                words.push(format!("{} {}→{}", facts.name, old.partitions, facts.partitions));
            }
        }
        let mut changed = self.topics != topics;
        self.topics = topics;
        for (id, topics) in members {
            if let Some(member) = self.members.get_mut(&id)
                && member.topics != topics
            {
                member.topics = topics;
                changed = true;
            }
        }
        if changed {
            let event = change.event(EventKind::Topics);
            self.events.push(Event { detail: in_short(&words), ..event });
            self.rebalance(Reason::Topics, change);
        }
        changed
    }

    /// Returns the actor to record in the ledger for a member's commit.
    pub(super) fn actor_of(&self, member: &str, fallback: &Arc<Actor>) -> Arc<Actor> {
        self.members
            .get(member)
            .map_or_else(|| Arc::clone(fallback), |member| Arc::clone(&member.actor))
    }
}

/// Maximum topics listed in one event.
const MAX_WORDS: usize = 20;

fn in_short(words: &[String]) -> String {
    let named = words.iter().take(MAX_WORDS).cloned().collect::<Vec<String>>().join(", ");
    match words.len().checked_sub(MAX_WORDS) {
        Some(more) if more > 0 => format!("{named} and {more} more"),
        _ => named,
    }
}

enum InstanceHolder {
    Free,
    Own,
    Taken(MemberId),
}
