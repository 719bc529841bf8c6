//! Moves a client-assigned group through the phases of a rebalance, and chooses the leader and the
//! protocol of each generation.

use std::cmp::Reverse;
use std::sync::Arc;

use super::{MemberProtocol, RebalancePhase};
use crate::groups::assign::MemberId;
use crate::groups::events::ExpelCause;
use crate::groups::group::{Group, GroupProtocol, Member, Reason};
use crate::groups::handoff::ChangeContext;

impl Group {
    /// Returns the phase of a client-assigned group.
    #[must_use]
    pub fn phase(&self) -> Option<RebalancePhase> {
        self.client_assigned.as_ref().map(|state| state.phase)
    }

    /// Returns whether the group has members, and one of them assigns.
    #[must_use]
    pub fn has_assigning_members(&self) -> bool {
        self.client_assigned.is_some() && !self.members.is_empty()
    }

    /// Returns the protocol of the last generation; empty before the first one.
    #[must_use]
    pub fn chosen_protocol(&self) -> &str {
        self.protocol.as_ref().map_or("", |protocol| &protocol.assignor)
    }

    /// Returns whether this member leads the last generation.
    #[must_use]
    pub fn is_led_by(&self, member: &str) -> bool {
        self.client_assigned.as_ref().is_some_and(|state| state.leader.as_deref() == Some(member))
    }

    pub(super) fn enter(&mut self, phase: RebalancePhase) {
        if let Some(state) = &mut self.client_assigned {
            (state.phase, state.phase_since) = (phase, self.generation);
        }
    }

    /// Makes all members join again, unless they are at it already.
    pub(super) fn prepare_rebalance(&mut self, reason: Reason, change: &ChangeContext) {
        self.reason = reason;
        let Some(state) = self.client_assigned.as_mut().filter(|it| !it.phase.is_joining()) else {
            return;
        };
        state.began_ms = change.time_ms;
        self.members.values_mut().for_each(|member| member.classic.rejoined_ms = None);
        self.enter(RebalancePhase::Preparing);
    }

    /// Goes on without members that have left or were expelled.
    pub(in crate::groups) fn rebalance_the_rest(&mut self, reason: Reason, change: &ChangeContext) {
        self.prepare_rebalance(reason, change);
        if self.members.is_empty() {
            self.enter(RebalancePhase::Stable);
        }
        self.end_joining_if_all_joined();
    }

    /// Returns whether a generation began.
    pub(super) fn end_joining_if_all_joined(&mut self) -> bool {
        let all_joined = self.members.values().all(has_joined);
        self.phase() == Some(RebalancePhase::Preparing) && all_joined && self.begin_generation()
    }

    /// Begins a generation, unless no member has joined that could lead it.
    fn begin_generation(&mut self) -> bool {
        let joined = self.members.iter().filter(|(_, member)| has_joined(member));
        let first = joined.min_by_key(|(id, it)| (!self.is_led_by(id), it.classic.rejoined_ms));
        let leader = first.map(|(id, _)| Arc::clone(id));
        let (Some(leader), Some(state)) = (leader, &mut self.client_assigned) else { return false };
        (state.leader, state.generation) = (Some(leader), self.generation);
        self.protocol = Some(GroupProtocol { is_classic: true, assignor: self.vote().to_owned() });
        self.enter(RebalancePhase::Completing);
        true
    }

    /// Returns the protocol that most members prefer among those that all offer. The leader's order
    /// decides a tie.
    pub(super) fn vote(&self) -> &str {
        let leader = self.members.iter().find(|(id, _)| self.is_led_by(id));
        let Some((_, leader)) = leader else { return "" };
        let is_shared =
            |name: &&str| self.members.values().all(|it| it.classic.metadata(name).is_some());
        let shared: Vec<&str> = names(&leader.classic.protocols).filter(is_shared).collect();
        let choice = |member: &Member| {
            names(&member.classic.protocols).find_map(|own| shared.iter().position(|it| *it == own))
        };
        let mut votes = vec![0_usize; shared.len()];
        self.members.values().filter_map(choice).for_each(|chosen| votes[chosen] += 1);
        let winner = shared.into_iter().zip(votes).min_by_key(|(_, votes)| Reverse(*votes));
        winner.map_or("", |(name, _)| name)
    }

    /// Ends a phase that has lasted too long. Returns whether that phase was still going on.
    pub(in crate::groups) fn time_out(&mut self, since: i32, change: &ChangeContext) -> bool {
        let Some(state) = self.client_assigned.as_ref().filter(|it| it.phase_since == since) else {
            return false;
        };
        let took_ms = change.time_ms.saturating_sub(state.began_ms);
        let late = |id: &MemberId| (Arc::clone(id), ExpelCause::Progress, took_ms);
        match state.phase {
            RebalancePhase::InitialDelay | RebalancePhase::Preparing => {
                // As in Kafka, a static member stays until its session ends.
                let absent = self.members.iter().filter(|(_, member)| !has_joined(member));
                let absent = absent.filter(|(_, member)| member.instance.is_none());
                let absent: Vec<_> = absent.map(|(id, _)| late(id)).collect();
                self.expel(&absent, "it did not join again within the rebalance timeout", change);
                if self.phase().is_some_and(RebalancePhase::is_joining) && !self.begin_generation()
                {
                    self.enter(RebalancePhase::Preparing);
                }
                true
            }
            RebalancePhase::Completing => {
                let leader: Vec<_> = state.leader.iter().map(late).collect();
                let why = "it led, and sent no assignment within the rebalance timeout";
                self.expel(&leader, why, change)
            }
            RebalancePhase::Stable => false,
        }
    }
}

fn has_joined(member: &Member) -> bool {
    member.classic.rejoined_ms.is_some()
}

fn names(protocols: &[MemberProtocol]) -> impl Iterator<Item = &str> {
    protocols.iter().map(|protocol| protocol.name.as_str())
}
