//! Stores the leader's assignment, and decides which commits of members count.

use std::collections::BTreeMap;
use std::sync::Arc;

use waymark_node_base::mutants;
use waymark_proto::ids::TopicPartition;

use super::{ClientAssigned, LeaderAssignment, MAX_GROUP_BYTES, RebalancePhase};
use crate::groups::assign::MemberId;
use crate::groups::events::{Event, EventKind};
use crate::groups::group::{Group, Holding, Member};
use crate::groups::handoff::{ChangeContext, Moves};
use crate::reply::Refusal;

impl ClientAssigned {
    /// Checks that a member speaks of the last generation.
    ///
    /// # Errors
    /// [`Refusal::IllegalGeneration`] for any other.
    pub fn check_generation(&self, generation: i32) -> Result<(), Refusal> {
        match generation == self.generation {
            true => Ok(()),
            false => Err(Refusal::IllegalGeneration { actual: self.generation }),
        }
    }

    /// Checks that members of this generation may commit. They may while the next one is prepared,
    /// for that is when they commit their final offsets.
    pub(in crate::groups) fn check_commit(&self, generation: i32) -> Result<(), Refusal> {
        if mutants::planted!("commit-of-an-old-rebalance") {
            return Ok(());
        }
        self.check_generation(generation)?;
        if self.phase == RebalancePhase::Completing { Err(Refusal::Rebalancing) } else { Ok(()) }
    }
}

impl Group {
    /// Stores the assignment if the generation has none yet. Returns whether it did.
    pub(in crate::groups) fn assign(
        &mut self,
        mut assigned: LeaderAssignment,
        change: &ChangeContext,
    ) -> Result<bool, Refusal> {
        self.check_member(&assigned.leader, None)?;
        let Some(state) = &self.client_assigned else { return Err(Refusal::UnknownMember) };
        state.check_generation(assigned.generation)?;
        if state.phase.is_joining() {
            return Err(Refusal::Rebalancing);
        }
        let is_due = state.phase == RebalancePhase::Completing;
        if !is_due || !self.is_led_by(&assigned.leader) {
            return Ok(false);
        }
        let bytes = assigned.assignments.values().map(|share| share.assignment.len());
        if bytes.sum::<usize>() > MAX_GROUP_BYTES {
            return Err(Refusal::GroupTooLarge { limit: MAX_GROUP_BYTES });
        }
        let end = self.end_of_rebalance(state.began_ms, &assigned.leader, change);
        let mut owners = BTreeMap::new();
        for (id, member) in &mut self.members {
            let share = assigned.assignments.remove(id).unwrap_or_default();
            member.classic.assignment = share.assignment;
            let owned =
                share.owned.into_iter().filter(|at| assigned.topics.contains_key(&at.topic));
            owners.extend(owned.map(|at| (at, Arc::clone(id))));
        }
        self.topics = assigned.topics;
        self.set_owners(owners, change);
        self.events.push(end);
        self.enter(RebalancePhase::Stable);
        Ok(true)
    }

    fn set_owners(&mut self, owners: BTreeMap<TopicPartition, MemberId>, change: &ChangeContext) {
        let mut moves = Moves::new();
        self.holdings.retain(|at, held| {
            let stays = owners.contains_key(at);
            if !stays {
                moves.entry((held.owner.to_string(), None)).or_default().0.push(*at);
            }
            stays
        });
        for (at, owner) in owners {
            let before = self.holdings.get(&at).map(|held| &held.owner);
            if before != Some(&owner) {
                let from = before.map(ToString::to_string).unwrap_or_default();
                moves.entry((from, Some(Arc::clone(&owner)))).or_default().0.push(at);
                self.holdings.insert(at, Holding { owner, since: self.generation, revoke: None });
            }
        }
        self.note_assigned(moves, change);
    }

    /// Returns the event that ends a rebalance. It names no partition, but the leader, the protocol
    /// and the member that took longest to join again.
    fn end_of_rebalance(&self, began_ms: i64, leader: &str, change: &ChangeContext) -> Event {
        let waited_for = |member: &Member| {
            let rejoined_ms = member.classic.rejoined_ms.filter(|_| member.joined_ms < began_ms)?;
            Some(rejoined_ms.saturating_sub(began_ms).max(0))
        };
        let all = self.members.iter().filter_map(|(id, member)| Some((waited_for(member)?, id)));
        let (took_ms, from) = all.max().map(|(took_ms, id)| (took_ms, id.to_string())).unzip();
        let (from, detail) = (from.unwrap_or_default(), self.chosen_protocol().to_owned());
        Event { from, took_ms, detail, ..self.member_event(EventKind::Assigned, leader, change) }
    }

    /// Returns whether a member may commit for a partition. One without an owner is open to all: a
    /// cooperative member commits a revoked partition under the new generation.
    pub(in crate::groups) fn is_open_to(&self, at: TopicPartition, member: &str) -> bool {
        self.holdings.get(&at).is_none_or(|held| *held.owner == *member)
    }
}
