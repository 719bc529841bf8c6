//! Scenarios for one consumer group: members join, leave, crash, hang and are cut off, the
//! coordinator fails, and offsets are reset. Owns the order of events. Members run the product's
//! client, and the oracle checks the result.
//!
//! - `interfaces` defines the scenarios' view of the cluster under test.
//! - `members` tracks the members, `member_task` runs each one, and `terms` has their settings.
//! - `memory` is the scenario of a group without members, `upgrades` that of a rolling upgrade.
//! - `group_admin` queries the group as an operator; `reset_worker` resets offsets during faults.

use std::collections::BTreeMap;
use std::time::Duration;

use self::group_admin::{note_committed, note_expelled, note_ledger, wait_until_stable};
use self::members::Members;
pub(crate) use self::reset_worker::MOVES;
use self::reset_worker::{ResetOrder, ResetWorker};
pub(crate) use self::terms::DRAWN;
use self::terms::Differing;
use crate::checkers::final_read::note_log_starts;
use crate::group_history::GroupEvent;
use crate::history::Event;
use crate::scenarios::faults::Fault;
use crate::sim_hosts::Broken;
use crate::sim_run::SimRun;
use crate::workload::SETTLE;

mod group_admin;
pub mod interfaces;
mod member_task;
mod members;
pub(crate) mod memory;
mod reset_worker;
pub mod terms;
pub(crate) mod upgrades;

/// The group's number in histories.
pub const GROUP: u32 = 2;
/// The minimum session timeout. The group expels a member that is silent for this long.
pub const SESSION: Duration = Duration::from_secs(6);
/// Maximum time to process one poll's records before the member is expelled. Exceeds two client
/// operation timeouts, so that a commit and a call that both time out do not trigger it.
pub const LONGEST_WORK: Duration = Duration::from_secs(11);
/// Maximum time to drain a revoked partition before its next owner starts.
pub const LONGEST_DRAIN: Duration = Duration::from_secs(30);
/// Number of members at the start of a scenario.
const MEMBERS: usize = 3;
/// Most members at a time: one more than there are partitions.
const MOST: usize = 6;
/// Duration of deliberately slow processing.
const AT_WORK: Duration = Duration::from_secs(1);
/// Margin for a coordinator and a member that measure the same timeout in whole simulation steps.
const STEP: Duration = Duration::from_millis(2);
/// How often members that still make progress get the time to settle.
const SETTLE_ROUNDS: usize = 3;

/// A scenario for a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum GroupScenario {
    /// Members join and leave gracefully.
    Planned,
    /// The coordinator is cut off and reconnected.
    CoordinatorCut,
    /// The coordinator's node dies and comes back.
    CoordinatorCrash,
    /// Members are cut off, hang, and die.
    MembersLost,
    /// Offsets are moved while everyone reads.
    Reset,
    /// A random one of [`SURVIVED`].
    Survived,
    /// Random member and node faults.
    Chaos,
}

/// The scenarios in which no member may be expelled.
const SURVIVED: [GroupScenario; 4] = [
    GroupScenario::Planned,
    GroupScenario::Reset,
    GroupScenario::CoordinatorCut,
    GroupScenario::CoordinatorCrash,
];

/// The state of a group during a scenario.
#[derive(Default)]
pub(crate) struct GroupRun {
    members: Members,
    /// Started on the first reset.
    worker: Option<ResetWorker>,
    /// The host of the member that is cut off.
    cut: Option<usize>,
    /// The host of the member that hangs.
    stuck: Option<usize>,
}

/// How a member is lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum MemberLoss {
    CutOff,
    Hangs,
    Dies,
}

impl GroupRun {
    /// Starts the initial members and waits until the group is stable.
    pub(crate) fn begin(sim: &mut SimRun) -> Result<Self, Broken> {
        let mut group_run = Self::default();
        for _ in 0..MEMBERS {
            group_run.members.join(sim);
        }
        wait_until_stable(sim, MEMBERS)?;
        Ok(group_run)
    }

    pub(crate) fn run(&mut self, sim: &mut SimRun, scenario: GroupScenario) -> Result<(), Broken> {
        match scenario {
            GroupScenario::Survived => {
                let drawn = sim.hosts.pick(&SURVIVED);
                self.run(sim, drawn)
            }
            GroupScenario::Planned => self.planned(sim),
            GroupScenario::CoordinatorCut => {
                let cuts = [Fault::LeaderAlone, Fault::LeaderDeposed, Fault::LeaderMute];
                self.strike_coordinator(sim, &cuts)
            }
            GroupScenario::CoordinatorCrash => {
                self.strike_coordinator(sim, &[Fault::Crash, Fault::PowerLoss])
            }
            GroupScenario::MembersLost => self.members_lost(sim),
            GroupScenario::Reset => self.resets(sim),
            GroupScenario::Chaos => self.chaos(sim),
        }
    }

    /// Lets the remaining members read to the end and leave, then records the group's final state.
    /// Returns whether they reached the end.
    pub(crate) fn end(mut self, sim: &mut SimRun) -> Result<bool, Broken> {
        if self.members.present().is_empty() {
            self.members.join(sim);
        }
        let ends: BTreeMap<u32, u64> = sim.history.snapshot().iter().filter_map(end).collect();
        let mut reached = false;
        // After a reset, one slow member may have the records of the whole run before it.
        for _ in 0..SETTLE_ROUNDS {
            let before = self.members.ends();
            reached = sim.hosts.run_until(SETTLE, || self.members.has_reached(&ends))?;
            if reached || self.members.ends() == before {
                break;
            }
        }
        note_log_starts(sim)?;
        self.members.leave_all(sim)?;
        note_ledger(sim)?;
        note_committed(sim)?;
        note_expelled(sim)?;
        Ok(reached)
    }

    fn planned(&mut self, sim: &mut SimRun) -> Result<(), Broken> {
        self.members.differ(Differing::InAssignor);
        for _ in 0..10 {
            sim.pause(0..1_200)?;
            self.join_or_leave(sim);
        }
        Ok(())
    }

    fn join_or_leave(&mut self, sim: &mut SimRun) {
        let present = self.members.present().len();
        if present <= 1 || (present < MOST && sim.hosts.draw(0, 2) == 0) {
            self.members.join(sim);
        } else if let Some(location) = self.members.any(sim) {
            self.members.leave(location);
        }
    }

    fn strike_coordinator(&mut self, sim: &mut SimRun, faults: &[Fault]) -> Result<(), Broken> {
        for strikes_again in [true, false] {
            sim.pause(0..1_000)?;
            let fault = sim.hosts.pick(faults);
            sim.hosts.run_until(SETTLE, || sim.cluster.coordinator().is_some())?;
            let node = sim.cluster.coordinator();
            let node = node.ok_or_else(|| Broken("nobody coordinates the group".to_owned()))?;
            fault.strike_node(sim, node)?;
            // The last wait is long enough for any expulsion that the faults cause.
            let watched =
                if strikes_again { SESSION / 4 } else { SESSION + Duration::from_secs(1) };
            sim.hosts.run_for(watched)?;
            wait_until_stable(sim, MEMBERS)?;
        }
        Ok(())
    }

    fn members_lost(&mut self, sim: &mut SimRun) -> Result<(), Broken> {
        for loss in [MemberLoss::CutOff, MemberLoss::Hangs, MemberLoss::Dies] {
            sim.pause(0..1_000)?;
            let Some(location) = self.members.any(sim) else { continue };
            match loss {
                MemberLoss::Dies => {
                    self.members.crash(sim, location);
                    wait_until_stable(sim, MEMBERS - 1)?;
                    self.members.join(sim);
                }
                MemberLoss::Hangs => {
                    self.members.hang(sim, location);
                    let hangs = || self.members.hangs(location);
                    sim.hosts.wait_until(SETTLE, "a member is given nothing to hang at", hangs)?;
                    wait_until_stable(sim, MEMBERS - 1)?;
                    sim.pause(0..2_000)?;
                    self.members.wake(sim, location);
                }
                MemberLoss::CutOff => {
                    self.members.cut_off(sim, location);
                    sim.hosts.run_for(SESSION + STEP)?;
                    self.members.note_overdue(sim, location);
                    wait_until_stable(sim, MEMBERS - 1)?;
                    sim.pause(0..2_000)?;
                    self.members.heal(sim, location);
                }
            }
            wait_until_stable(sim, MEMBERS)?;
        }
        Ok(())
    }

    fn resets(&mut self, sim: &mut SimRun) -> Result<(), Broken> {
        for turn in 0..5 {
            sim.pause(0..1_000)?;
            let at_work = match turn % 2 {
                0 => self.hand_over_slowly(sim)?,
                _ => {
                    self.join_or_leave(sim);
                    sim.pause(0..100)?;
                    Vec::new()
                }
            };
            self.reset(sim);
            if !at_work.is_empty() {
                sim.hosts.run_for(AT_WORK)?;
                at_work.into_iter().for_each(|location| self.members.wake(sim, location));
            }
            self.wait_until_moved(sim)?;
            sim.hosts.run_for(Duration::from_millis(150))?;
            note_ledger(sim)?;
            if sim.hosts.draw(0, 2) == 0 {
                self.order(sim, ResetOrder::Undo);
                self.wait_until_moved(sim)?;
                sim.hosts.run_for(Duration::from_millis(150))?;
                note_ledger(sim)?;
            }
        }
        Ok(())
    }

    /// Adds a member while all others hang, so that partitions are revoked during processing.
    /// Returns the hanging members.
    fn hand_over_slowly(&mut self, sim: &mut SimRun) -> Result<Vec<usize>, Broken> {
        let mut present = self.members.present();
        while present.len() > MEMBERS {
            present.pop().into_iter().for_each(|location| self.members.leave(location));
        }
        wait_until_stable(sim, present.len())?;
        present.iter().for_each(|location| self.members.hang(sim, *location));
        sim.hosts
            .run_until(AT_WORK, || present.iter().all(|location| self.members.hangs(*location)))?;
        self.members.join(sim);
        sim.hosts.run_for(AT_WORK)?;
        Ok(present)
    }

    /// Resets random partitions to offsets that were already read.
    fn reset(&mut self, sim: &mut SimRun) {
        let mut targets = Vec::new();
        for (partition, end) in self.members.ends() {
            if sim.hosts.draw(0, 3) > 0 {
                targets.push((partition, sim.hosts.draw(0, end)));
            }
        }
        if !targets.is_empty() {
            self.order(sim, ResetOrder::Reset(targets));
        }
    }

    fn order(&mut self, sim: &mut SimRun, order: ResetOrder) {
        self.worker.get_or_insert_with(|| ResetWorker::start(sim)).push(order);
    }

    /// Waits for all pending resets. Call this while producers still run, so that there are records
    /// to read from any new offset.
    pub(crate) fn wait_until_moved(&self, sim: &mut SimRun) -> Result<(), Broken> {
        let is_idle = || self.worker.as_ref().is_none_or(ResetWorker::is_idle);
        sim.hosts.wait_until(SETTLE, "the group's offsets cannot be moved", is_idle)
    }

    fn chaos(&mut self, sim: &mut SimRun) -> Result<(), Broken> {
        self.expect_outages(sim);
        for _ in 0..10 {
            sim.pause(0..1_500)?;
            if sim.hosts.draw(0, 3) > 0 {
                self.stir(sim);
            } else {
                sim.hosts.pick(&Fault::ALL).strike(sim)?;
            }
        }
        self.heal(sim);
        self.wait_until_moved(sim)
    }

    /// Records that members may from now on be disconnected for longer than a session.
    pub(crate) fn expect_outages(&mut self, sim: &SimRun) {
        sim.history.record(GroupEvent::Outages);
        // New members may be expelled for many reasons anyway, so randomize all their settings.
        self.members.differ(Differing::InAll);
    }

    /// Performs one random action: a member joins, leaves, crashes, hangs, resumes, is cut off or
    /// is reconnected, or offsets are reset.
    pub(crate) fn stir(&mut self, sim: &mut SimRun) {
        match sim.hosts.draw(0, 6) {
            0 | 1 => self.join_or_leave(sim),
            2 => {
                if let Some(location) = self.members.any(sim) {
                    self.members.crash(sim, location);
                }
            }
            3 => match self.stuck.take() {
                Some(location) => self.members.wake(sim, location),
                None => {
                    self.stuck = self.members.any(sim);
                    self.stuck.iter().for_each(|location| self.members.hang(sim, *location));
                }
            },
            4 if sim.hosts.draw(0, 3) == 0 => self.order(sim, ResetOrder::Undo),
            4 => self.reset(sim),
            _ if self.cut.is_some() => self.join_again(sim),
            _ => {
                self.cut = self.members.any(sim);
                self.cut.iter().for_each(|location| self.members.cut_off(sim, *location));
            }
        }
    }

    /// Reconnects the cut-off member, resumes the hanging one, and drops queued resets.
    pub(crate) fn heal(&mut self, sim: &mut SimRun) {
        self.join_again(sim);
        if let Some(location) = self.stuck.take() {
            self.members.wake(sim, location);
        }
        self.worker.iter().for_each(ResetWorker::clear);
    }

    fn join_again(&mut self, sim: &mut SimRun) {
        if let Some(location) = self.cut.take() {
            self.members.heal(sim, location);
        }
    }
}

fn end(event: &Event) -> Option<(u32, u64)> {
    let Event::Settled { partition, records } = event else { return None };
    Some((*partition, records.last().map_or(0, |(offset, _)| offset + 1)))
}
