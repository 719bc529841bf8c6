//! Updates groups when topics or rights to them change, by resolving their members' subscriptions
//! again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tokio::time::Instant;
use waymark_node_consensus::Shard;
use waymark_node_state::ShardState;
use waymark_node_state::groups::{Group, GroupChange, Holding, Member, Subscription, TopicFacts};
use waymark_proto::ids::TopicId;

use super::{PROPOSAL_TIME, racks};
use crate::BrokerCore;

/// A subscription, and the principal whose rights limit it.
type Interest = (Subscription, String);
/// The topics of each distinct interest, resolved once per pass because most members share one.
type Meanings = BTreeMap<Subscription, BTreeMap<String, BTreeMap<TopicId, TopicFacts>>>;

/// The subscriptions in a shard, and each group's incarnation and generation when they were read.
struct Subscriptions {
    subscriptions: BTreeSet<Interest>,
    /// Topics that no member subscribes to any more, but that some member has not released yet.
    unwanted: BTreeSet<TopicId>,
    seen: BTreeMap<String, (i64, i32)>,
}

/// A topic update for a group. `loses` is set if a member would lose a topic that it is reading or
/// still draining.
struct TopicChange {
    group: String,
    change: GroupChange,
    loses: bool,
}

impl BrokerCore {
    pub(super) async fn update_topics(&self, shard: &Shard) -> bool {
        let mut changes = self.topics_now(shard);
        // The local catalog may be older than the one that a previous coordinator saw. Pass a read
        // barrier before taking a topic from any member.
        if changes.iter().any(|change| change.loses) {
            if self.catalog_barrier(Instant::now() + PROPOSAL_TIME).await.is_ok() {
                changes = self.topics_now(shard);
            } else {
                changes.retain(|change| !change.loses);
            }
        }
        for TopicChange { group, change, .. } in changes {
            if !self.change_group_now(shard, &group, change).await {
                return false;
            }
        }
        racks::update_all(self, shard).await;
        true
    }

    /// Returns updates for the groups whose recorded topics no longer match the catalog.
    fn topics_now(&self, shard: &Shard) -> Vec<TopicChange> {
        let wants = shard.read(wants);
        let mut meanings = Meanings::new();
        for (wanted, principal) in &wants.subscriptions {
            let Ok(topics) = self.topics_of(wanted, Some(principal)) else { continue };
            meanings.entry(wanted.clone()).or_default().insert(principal.clone(), topics);
        }
        let Ok(unwanted) = self.topics_still_there(&wants.unwanted) else { return Vec::new() };
        shard.read(|state| topic_changes(state, &wants, &meanings, &unwanted))
    }
}

/// Returns the groups with members for which the cluster assigns.
fn busy(state: &ShardState) -> impl Iterator<Item = (&str, &Group)> {
    state.groups().filter(|(_, group)| !group.members.is_empty() && group.client_assigned.is_none())
}

fn subscriptions(group: &Group) -> BTreeSet<(&Subscription, &str)> {
    group.members.values().map(|it| (&it.subscription, it.actor.principal())).collect()
}

/// Returns the topics with partitions that are being revoked without a next owner.
fn unwanted(group: &Group) -> BTreeSet<TopicId> {
    let for_nobody =
        |held: &Holding| held.revoke.as_ref().is_some_and(|revoke| revoke.to.is_none());
    group.holdings.iter().filter(|(_, held)| for_nobody(held)).map(|(at, _)| at.topic).collect()
}

fn wants(state: &ShardState) -> Subscriptions {
    let subscriptions: BTreeSet<_> =
        busy(state).flat_map(|(_, group)| subscriptions(group)).collect();
    let seen =
        busy(state).map(|(name, group)| (name.to_owned(), (group.incarnation, group.generation)));
    Subscriptions {
        subscriptions: subscriptions.into_iter().map(|(it, of)| (it.clone(), of.into())).collect(),
        unwanted: busy(state).flat_map(|(_, group)| unwanted(group)).collect(),
        seen: seen.collect(),
    }
}

/// Returns updates for the groups that are unchanged since before the catalog was read. A changed
/// group may know topics newer than that read, so it waits for the next pass.
fn topic_changes(
    state: &ShardState,
    wants: &Subscriptions,
    meanings: &Meanings,
    still_there: &BTreeMap<TopicId, TopicFacts>,
) -> Vec<TopicChange> {
    let is_same = |(name, group): &(&str, &Group)| {
        wants.seen.get(*name) == Some(&(group.incarnation, group.generation))
    };
    let same = busy(state).filter(is_same);
    same.filter_map(|(name, group)| change_of(name, group, meanings, still_there)).collect()
}

/// Returns the update for one group, or `None` if none is needed or a subscription is unresolved.
fn change_of(
    name: &str,
    group: &Group,
    meanings: &Meanings,
    still_there: &BTreeMap<TopicId, TopicFacts>,
) -> Option<TopicChange> {
    let mut topics: BTreeMap<TopicId, TopicFacts> = BTreeMap::new();
    for (subscription, principal) in subscriptions(group) {
        let own = meanings.get(subscription)?.get(principal)?;
        topics.extend(own.iter().map(|(id, facts)| (*id, facts.clone())));
    }
    let unwanted = unwanted(group);
    for id in &unwanted {
        if let Some(facts) = still_there.get(id) {
            topics.entry(*id).or_insert_with(|| facts.clone());
        }
    }
    for (id, facts) in &mut topics {
        // The local catalog may be older than the one that a previous coordinator saw, so never
        // lower a partition count.
        let known = group.topics.get(id).map_or(0, |topic| topic.partitions);
        facts.partitions = facts.partitions.max(known);
    }
    let of = |member: &Member| meanings.get(&member.subscription)?.get(member.actor.principal());
    let is_same = |member: &Member| of(member).is_some_and(|own| own.keys().eq(&member.topics));
    if topics == group.topics && group.members.values().all(is_same) {
        return None;
    }
    let mut loses = unwanted.iter().any(|id| !topics.contains_key(id));
    let mut members = Vec::with_capacity(group.members.len());
    for (id, member) in &group.members {
        let own: BTreeSet<TopicId> = of(member)?.keys().copied().collect();
        loses |= !member.topics.is_subset(&own);
        members.push((Arc::clone(id), own));
    }
    let change = GroupChange::Topics { seen: group.generation, topics, members };
    Some(TopicChange { group: name.to_owned(), change, loses })
}

#[cfg(test)]
mod tests {
    use waymark_node_state::groups::{Actor, GroupEntry, Join, Limits};
    use waymark_node_state::{Command, EntryAt};
    use waymark_proto::ids::{NodeId, ReplicaId, ShardId};

    use super::*;

    fn meanings(topics: &[u8]) -> Meanings {
        [(pattern(), [(crate::access::ANONYMOUS.to_owned(), meaning(topics))].into())].into()
    }

    fn meaning(topics: &[u8]) -> BTreeMap<TopicId, TopicFacts> {
        let facts = |id: &u8| TopicFacts { name: format!("t{id}"), partitions: 1 };
        topics.iter().map(|id| (TopicId([*id; 16]), facts(id))).collect()
    }

    fn pattern() -> Subscription {
        Subscription { names: BTreeSet::new(), pattern: "t.*".to_owned() }
    }

    fn join(state: &mut ShardState, index: u64, member: &str, topics: &[u8]) {
        let join = Join {
            protocol: None,
            member: member.into(),
            instance: None,
            takes_over: false,
            rack: String::new(),
            subscription: pattern(),
            topics: meaning(topics),
            assignor: None,
            limits: Limits { session_ms: 1, processing_ms: 1, drain_ms: 1 },
        };
        let (group, actor) = ("g".to_owned(), Actor::default());
        let entry = GroupEntry { group, time_ms: 0, actor, change: GroupChange::Join(join) };
        let leader = ReplicaId { node: NodeId(1), incarnation: 1 };
        state.apply(EntryAt { index, term: 1, leader }, Command::Group(entry));
    }

    #[test]
    fn topics_that_come_and_go_change_the_groups_that_read_them() {
        let mut state = ShardState::new(ShardId(1));
        join(&mut state, 1, "a", &[1]);
        let look = |topics: &[u8]| {
            let meanings = meanings(topics);
            topic_changes(&state, &wants(&state), &meanings, &BTreeMap::new())
        };
        assert!(look(&[1]).is_empty());
        let more = look(&[1, 2]);
        assert!(matches!(&*more, [TopicChange { loses: false, .. }]));
        let GroupChange::Topics { topics, members, .. } = &more[0].change else { panic!("topics") };
        assert_eq!((topics, members.len()), (&meaning(&[1, 2]), 1));
        assert!(matches!(&*look(&[2]), [TopicChange { loses: true, .. }]));
        // An unresolved pattern removes no topic.
        assert!(
            topic_changes(&state, &wants(&state), &Meanings::new(), &BTreeMap::new()).is_empty()
        );
    }

    #[test]
    fn a_member_that_came_while_the_catalog_was_looked_at_loses_no_newer_topic() {
        let mut state = ShardState::new(ShardId(1));
        join(&mut state, 1, "a", &[1]);
        let wants = wants(&state);
        let meanings = meanings(&[1]);
        join(&mut state, 2, "b", &[1, 2]);
        assert!(topic_changes(&state, &wants, &meanings, &BTreeMap::new()).is_empty());
    }
}
