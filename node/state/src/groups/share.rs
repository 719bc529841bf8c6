//! Share groups: groups without holdings, whose committed offsets are the start offsets of their
//! share partitions. The fencing epoch of such an offset is the share partition's epoch (S35).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use waymark_node_base::mutants;
use waymark_proto::ids::{PartitionId, TopicId, TopicPartition};

use super::Groups;
use super::command::GroupChange;
use super::group::Group;
use super::handoff::ChangeContext;
use crate::command::{CommitOffsets, OffsetCommit};
use crate::offsets::{CommittedOffset, Offsets};
use crate::reply::Refusal;
use crate::share::{ShareReport, ShareStart};

/// The most members of a share group. Each heartbeat counts them to compute an assignment.
const MAX_SHARE_MEMBERS: usize = 1_000;
/// The wire value of the commit cause for a periodic commit.
const CAUSE_AUTO: i32 = 3;

impl CommittedOffset {
    /// Returns the start of a share partition, if this is an offset of a share group.
    #[must_use]
    pub fn share_start(&self) -> Option<ShareStart> {
        Some(ShareStart { epoch: self.fencing_epoch?, offset: self.offset })
    }
}

impl Groups {
    /// Stores a first or a moved start offset, and returns the start that holds.
    pub(crate) fn report_share(
        &mut self,
        report: &ShareReport,
        time_ms: i64,
    ) -> Option<ShareStart> {
        let name = &*report.key.group;
        let at = report.key.at;
        let group = self.by_name.get_mut(name).filter(|group| group.is_share())?;
        let stored = |offsets: &Offsets| offsets.groups.get(name)?.get(&at)?.share_start();
        let new = match stored(&self.offsets) {
            Some(old) => moved_start(old, report),
            None => group.first_start(report),
        };
        if let Some(ShareStart { epoch, offset }) = new {
            let item =
                OffsetCommit { at, offset, fencing_epoch: Some(epoch), ..OffsetCommit::default() };
            let commit = CommitOffsets {
                group: name.to_owned(),
                items: vec![item],
                commit_time_ms: time_ms,
                cause: CAUSE_AUTO,
                ..CommitOffsets::default()
            };
            let change = ChangeContext { time_ms, actor: Arc::default() };
            group.record_commit(commit, &BTreeMap::new(), &change, &mut self.offsets);
            self.dirty.history_of(name, group, self.is_packed);
        }
        stored(&self.offsets)
    }

    /// Notes the sizes of topics in which a share group has offsets. The first note holds.
    pub(crate) fn note_topic_sizes(&mut self, name: &str, sizes: &BTreeMap<TopicId, i32>) {
        let share = self.by_name.get_mut(name).and_then(|group| group.share.as_mut());
        let Some(share) = share else { return };
        for at in self.offsets.partitions_of(name) {
            if let Some(size) = sizes.get(&at.topic) {
                share.first_partitions.entry(at.topic).or_insert(*size);
            }
        }
        self.dirty.groups.insert(name.to_owned());
    }
}

fn moved_start(old: ShareStart, report: &ShareReport) -> Option<ShareStart> {
    let new = report.start.filter(|new| new.offset != old.offset)?;
    let is_current = new.epoch == old.epoch && report.committed == Some(old.offset);
    let moves = is_current || mutants::planted!("old-report-undoes-reset");
    moves.then_some(ShareStart { offset: new.offset, ..old })
}

impl Group {
    /// Returns whether this is a share group, or else a consumer group.
    #[must_use]
    pub fn is_share(&self) -> bool {
        self.share.is_some()
    }

    /// Checks that the group is of the kind that a caller takes it for.
    ///
    /// # Errors
    /// [`Refusal::InconsistentProtocol`], if it is of the other.
    pub fn check_share(&self, expects_share: bool) -> Result<(), Refusal> {
        let kinds = match (self.is_share(), expects_share) {
            (true, false) => "a share group, not a consumer group",
            (false, true) => "a consumer group, not a share group",
            _ => return Ok(()),
        };
        let why = format!("the group is {kinds}: use another group id, or delete the group");
        Err(Refusal::InconsistentProtocol(why))
    }

    /// Refuses a change that is meant for the other kind of group, or exceeds a share group.
    pub(super) fn check_share_change(&self, change: &GroupChange) -> Result<(), Refusal> {
        match change {
            GroupChange::JoinShare(join) => {
                self.check_share(true)?;
                let has_room = self.members.len() < MAX_SHARE_MEMBERS
                    || self.members.contains_key(&join.member);
                has_room.then_some(()).ok_or(Refusal::GroupFull { limit: MAX_SHARE_MEMBERS })
            }
            GroupChange::ResetShare(_) => {
                self.check_share(true)?;
                self.members.is_empty().then_some(()).ok_or(Refusal::GroupNotEmpty)
            }
            GroupChange::Join(_) | GroupChange::Release(_) | GroupChange::Rebalance(_) => {
                self.check_share(false)
            }
            _ => Ok(()),
        }
    }

    /// Returns the epoch of a start offset that is set now. An offset is deleted only by a reset or
    /// without subscribers, so a new generation always begins before the next one is set.
    pub(super) fn share_epoch(&self) -> i64 {
        (self.incarnation << 32) + i64::from(self.generation)
    }

    pub(super) fn has_subscriber(&self, topic: TopicId) -> bool {
        self.members.values().any(|member| member.topics.contains(&topic))
    }

    fn first_start(&self, report: &ShareReport) -> Option<ShareStart> {
        let at = report.key.at;
        let proposed = report.first_offset.filter(|_| self.has_subscriber(at.topic))?;
        if report.start.is_some() && mutants::planted!("new-group-inherits-row") {
            return report.start;
        }
        // Producers may reach an added partition before any member does.
        let is_added = at.partition.0 >= *self.share.as_ref()?.first_partitions.get(&at.topic)?
            && !mutants::planted!("added-partition-at-end");
        Some(ShareStart { epoch: self.share_epoch(), offset: if is_added { 0 } else { proposed } })
    }

    /// Notes the size of newly subscribed topics, and forgets those that a share group has left.
    pub(super) fn update_share_topics(&mut self, name: &str, offsets: &Offsets) {
        let Some(share) = &mut self.share else { return };
        let mut kept: BTreeSet<TopicId> =
            self.members.values().flat_map(|member| member.topics.iter().copied()).collect();
        self.topics.retain(|topic, _| kept.contains(topic));
        kept.extend(offsets.partitions_of(name).into_iter().map(|at| at.topic));
        share.first_partitions.retain(|topic, _| kept.contains(topic));
        for (topic, facts) in &self.topics {
            share.first_partitions.entry(*topic).or_insert(facts.partitions);
        }
    }

    /// Returns the partitions of a share group's member. From two subscribers on, each partition
    /// has at least two, so that a dead member strands no record.
    #[must_use]
    pub fn share_assignment(&self, member: &str) -> BTreeSet<TopicPartition> {
        let mut assigned = BTreeSet::new();
        for topic in self.members.get(member).into_iter().flat_map(|member| &member.topics) {
            let subscribers = self.members.iter().filter(|(_, other)| other.topics.contains(topic));
            let rank = subscribers.clone().take_while(|(id, _)| ***id != *member).count();
            let members = subscribers.count();
            let partitions = self.topics.get(topic).map_or(0, |facts| facts.partitions);
            let partitions = usize::try_from(partitions).unwrap_or(0);
            let slots = members.max(2 * partitions);
            let own = (rank..slots).step_by(members).map(|slot| slot * partitions / slots);
            let own = own.filter_map(|partition| i32::try_from(partition).ok()).map(PartitionId);
            assigned.extend(own.map(|partition| TopicPartition { topic: *topic, partition }));
        }
        assigned
    }
}
