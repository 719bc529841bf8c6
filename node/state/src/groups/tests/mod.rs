//! Checks random group histories against the guarantees: exactly one owner per partition, monotonic
//! fencing epochs, no unrequested offset changes, exact hand-offs, and a complete ledger.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use proptest::test_runner::{Config, TestCaseResult, TestRunner};
use waymark_node_base::mutants;
use waymark_proto::ids::{NodeId, PartitionId, ReplicaId, ShardId, TopicId, TopicPartition};

use super::*;
use crate::command::{Command, CommitOffsets, Committer, OffsetCommit};
use crate::reply::Reply;
use crate::shard::{EntryAt, ShardState};
use crate::tests::arbitrary::topic;

const GROUP: &str = "g";
const MEMBERS: [&str; 4] = ["a", "b", "c", "d"];

/// One action on the group. Numbers select among the options available at that point.
#[derive(Debug, Clone, Copy)]
enum GroupStep {
    Join {
        who: usize,
        both_topics: bool,
    },
    Leave {
        who: usize,
        to_return: bool,
        processed: i64,
    },
    Expel {
        who: usize,
    },
    /// A member receives its assignment.
    Heartbeat {
        who: usize,
    },
    /// A member processes some records, then releases its revoked partitions.
    Drain {
        who: usize,
        processed: i64,
    },
    Overdue,
    /// A member commits its partitions. With `late`, it uses its view before the last heartbeat.
    Commit {
        who: usize,
        processed: i64,
        late: bool,
    },
    /// An operator resets an offset. `in_place` selects the variant of a fully upgraded cluster.
    Reset {
        partition: i32,
        to: i64,
        in_place: bool,
    },
    Grow,
    Leader,
}

fn step() -> impl Strategy<Value = GroupStep> {
    let who = 0..MEMBERS.len();
    prop_oneof![
        4 => (who.clone(), any::<bool>()).prop_map(|(who, both_topics)| GroupStep::Join { who, both_topics }),
        1 => (who.clone(), any::<bool>(), 0_i64..9)
            .prop_map(|(who, to_return, processed)| GroupStep::Leave { who, to_return, processed }),
        1 => who.clone().prop_map(|who| GroupStep::Expel { who }),
        4 => who.clone().prop_map(|who| GroupStep::Heartbeat { who }),
        6 => (who.clone(), 0_i64..9).prop_map(|(who, processed)| GroupStep::Drain { who, processed }),
        1 => Just(GroupStep::Overdue),
        6 => (who, 0_i64..9, any::<bool>())
            .prop_map(|(who, processed, late)| GroupStep::Commit { who, processed, late }),
        2 => (0_i32..3, 0_i64..50, any::<bool>())
            .prop_map(|(partition, to, in_place)| GroupStep::Reset { partition, to, in_place }),
        1 => Just(GroupStep::Grow),
        1 => Just(GroupStep::Leader),
    ]
}

/// A member's last received assignment: the generation, and its partitions with fencing epochs.
#[derive(Debug, Clone, Default)]
struct Knows {
    epoch: i32,
    held: BTreeMap<TopicPartition, i64>,
}

struct GroupModel {
    state: ShardState,
    clock: i64,
    term: u64,
    partitions: i32,
    knows: BTreeMap<usize, Knows>,
    before: BTreeMap<usize, Knows>,
    fences: BTreeMap<TopicPartition, i64>,
    /// The committed offsets according to the model.
    model: BTreeMap<TopicPartition, i64>,
}

impl GroupModel {
    fn new() -> Self {
        Self {
            state: ShardState::new(ShardId(1)),
            clock: 0,
            term: 1,
            partitions: 3,
            knows: BTreeMap::new(),
            before: BTreeMap::new(),
            fences: BTreeMap::new(),
            model: BTreeMap::new(),
        }
    }

    /// Creates a group whose members each join and then receive their assignment.
    fn with_members(members: &[usize]) -> Self {
        let mut life = Self::new();
        for who in members {
            life.join(*who, false);
            life.heartbeat(*who);
        }
        life
    }

    fn apply(&mut self, command: Command) -> Reply {
        self.clock += 1_000;
        let leader = ReplicaId { node: NodeId(1), incarnation: 1 };
        let at = EntryAt { index: u64::try_from(self.clock).unwrap(), term: self.term, leader };
        self.state.apply(at, command).reply
    }

    fn change(&mut self, change: GroupChange) -> Reply {
        let member = match &change {
            GroupChange::Join(join) => join.member.to_string(),
            _ => String::new(),
        };
        let actor = Actor { member, ..Actor::default() };
        let entry = GroupEntry { group: GROUP.to_owned(), time_ms: self.clock, actor, change };
        self.apply(Command::Group(entry))
    }

    fn group(&self) -> Option<&Group> {
        self.state.group(GROUP)
    }

    fn topics(&self, both: bool) -> BTreeMap<TopicId, TopicFacts> {
        let facts = |number: u8| {
            let name = format!("t{number}");
            (topic(number), TopicFacts { name, partitions: self.partitions })
        };
        (1..=if both { 2 } else { 1 }).map(facts).collect()
    }

    fn heartbeat(&mut self, who: usize) {
        let Some(group) = self.state.group(GROUP) else { return };
        if !group.members.contains_key(MEMBERS[who]) {
            self.knows.remove(&who);
            return;
        }
        let held = group.held_by(MEMBERS[who]);
        let held = held.map(|(at, held)| (at, group.fencing_epoch(held))).collect();
        let now = Knows { epoch: group.generation, held };
        if let Some(old) = self.knows.insert(who, now) {
            self.before.insert(who, old);
        }
    }

    /// Returns a member's position after it has processed more records.
    fn stopped(&self, at: TopicPartition, processed: i64) -> OffsetCommit {
        OffsetCommit {
            at,
            offset: self.model.get(&at).copied().unwrap_or(0) + processed,
            ..OffsetCommit::default()
        }
    }

    /// Returns the release, with final offsets, that an up-to-date member would send now.
    fn release(&self, who: usize, all: bool, processed: i64) -> Option<Release> {
        let knows = self.knows.get(&who)?;
        let group = self.group()?;
        let asked = |at: &TopicPartition| {
            let holding = group.holdings.get(at);
            holding.is_some_and(|held| &*held.owner == MEMBERS[who] && held.revoke.is_some())
        };
        let partitions: Vec<(TopicPartition, i64)> = knows
            .held
            .iter()
            .filter(|(at, _)| all || asked(at))
            .map(|(at, fence)| (*at, *fence))
            .collect();
        Some(Release {
            member: MEMBERS[who].into(),
            member_epoch: knows.epoch,
            offsets: partitions.iter().map(|(at, _)| self.stopped(*at, processed)).collect(),
            partitions,
            commit_seq: 0,
        })
    }

    /// Returns whether the member's commit for this partition and epoch must be accepted.
    fn is_owner(&self, who: usize, at: TopicPartition, epoch: i32) -> bool {
        let holding = self.group().and_then(|group| group.holdings.get(&at));
        holding.is_some_and(|held| &*held.owner == MEMBERS[who] && held.since <= epoch)
    }

    /// Returns each partition's owner and the generation in which that ownership began.
    fn ownerships(&self) -> BTreeMap<TopicPartition, (MemberId, i32)> {
        let holdings = self.group().into_iter().flat_map(|group| &group.holdings);
        holdings.map(|(at, held)| (*at, (held.owner.clone(), held.since))).collect()
    }

    /// Checks that a join or subscription change only requests releases and takes nothing away.
    fn still_has(&self, before: &BTreeMap<TopicPartition, (MemberId, i32)>) -> TestCaseResult {
        let now = self.ownerships();
        for (at, owner) in before {
            prop_assert_eq!(now.get(at), Some(owner), "{:?} was taken from its owner", at);
        }
        Ok(())
    }

    fn step(&mut self, step: GroupStep) -> TestCaseResult {
        match step {
            GroupStep::Join { who, both_topics } => {
                let before = self.ownerships();
                self.join(who, both_topics);
                self.still_has(&before)?;
            }
            GroupStep::Heartbeat { who } => self.heartbeat(who),
            GroupStep::Leave { who, to_return, processed } => {
                let Some(release) = self.release(who, true, processed) else { return Ok(()) };
                self.expect_offsets(who, &release);
                self.change(GroupChange::Leave { release, to_return });
            }
            GroupStep::Expel { who } => {
                let members = vec![(MEMBERS[who].into(), ExpelCause::Heartbeat, 9)];
                self.change(GroupChange::Expel { members, note: String::new() });
                let still =
                    self.group().is_some_and(|group| group.members.contains_key(MEMBERS[who]));
                prop_assert!(!still, "who was expelled is no member");
            }
            GroupStep::Drain { who, processed } => return self.drain(who, processed),
            GroupStep::Overdue => {
                let Some(group) = self.group() else { return Ok(()) };
                let late = group.holdings.iter().filter(|(_, held)| held.revoke.is_some());
                let partitions = late.map(|(at, held)| (*at, group.fencing_epoch(held))).collect();
                self.change(GroupChange::Overdue { partitions });
            }
            GroupStep::Commit { who, processed, late } => return self.commit(who, processed, late),
            GroupStep::Reset { partition, to, in_place } => {
                let at = TopicPartition { topic: topic(1), partition: PartitionId(partition) };
                let owners =
                    |life: &Self| life.ownerships().into_values().map(|held| held.0).collect();
                let before: Vec<MemberId> = owners(self);
                self.change(reset_of(at, to, in_place));
                self.model.insert(at, to);
                let now: Vec<MemberId> = owners(self);
                prop_assert!(!in_place || now == before, "who gives it up has not done so yet");
            }
            GroupStep::Grow => {
                self.partitions = (self.partitions + 1).min(5);
                let Some(group) = self.group() else { return Ok(()) };
                let generation = group.generation;
                let members: Vec<(MemberId, BTreeSet<TopicId>)> = group
                    .members
                    .iter()
                    .map(|(id, member)| (id.clone(), member.topics.clone()))
                    .collect();
                let mut read: BTreeSet<TopicId> =
                    members.iter().flat_map(|(_, topics)| topics).copied().collect();
                // Include topics whose partitions have not been released yet.
                read.extend(group.holdings.keys().map(|at| at.topic));
                let topics =
                    self.topics(true).into_iter().filter(|(id, _)| read.contains(id)).collect();
                let seen = generation;
                let before = self.ownerships();
                self.change(GroupChange::Topics { seen, topics, members });
                self.still_has(&before)?;
            }
            GroupStep::Leader => self.term += 1,
        }
        Ok(())
    }

    fn join_of(&self, member: &str, both_topics: bool) -> Join {
        Join {
            protocol: None,
            member: member.into(),
            instance: None,
            takes_over: false,
            rack: String::new(),
            subscription: Subscription {
                names: self.topics(both_topics).into_values().map(|topic| topic.name).collect(),
                pattern: String::new(),
            },
            topics: self.topics(both_topics),
            assignor: None,
            limits: Limits { session_ms: 1, processing_ms: 1, drain_ms: 1 },
        }
    }

    fn join(&mut self, who: usize, both_topics: bool) {
        let instance = (who == 0).then(|| "seat".to_owned());
        let join = Join { instance, ..self.join_of(MEMBERS[who], both_topics) };
        let again = self.group().is_some_and(|group| group.members.contains_key(MEMBERS[who]));
        self.change(GroupChange::Join(join.clone()));
        if !again {
            self.knows.insert(who, Knows::default());
            self.before.remove(&who);
        }
        let generation = self.group().map(|group| group.generation);
        self.change(GroupChange::Join(join));
        assert_eq!(
            self.group().map(|group| group.generation),
            generation,
            "a repeat changes nothing"
        );
    }

    fn expect_offsets(&mut self, who: usize, release: &Release) {
        for item in &release.offsets {
            if self.is_owner(who, item.at, release.member_epoch) {
                self.model.insert(item.at, item.offset);
            }
        }
    }

    /// A hand-off is exact: the new owner begins where the old one stopped, with no entry between.
    fn drain(&mut self, who: usize, processed: i64) -> TestCaseResult {
        self.heartbeat(who);
        let Some(release) = self.release(who, false, processed) else { return Ok(()) };
        if release.partitions.is_empty() {
            return Ok(());
        }
        let stopped = release.offsets.clone();
        self.expect_offsets(who, &release);
        self.change(GroupChange::Release(release));
        for item in stopped {
            let committed = self.state.committed(GROUP, item.at).map(|stored| stored.offset);
            prop_assert_eq!(committed, Some(item.offset), "the new owner starts where it stopped");
            prop_assert!(
                !self.is_owner(who, item.at, i32::MAX),
                "and the old one holds it no more"
            );
        }
        Ok(())
    }

    fn commit(&mut self, who: usize, processed: i64, late: bool) -> TestCaseResult {
        let knows = if late { self.before.get(&who) } else { self.knows.get(&who) };
        let Some(mut knows) = knows.cloned() else { return Ok(()) };
        // Half of the late commits combine stale records with the member's newest epoch.
        if late && processed % 2 == 0 {
            knows.epoch = self.knows.get(&who).map_or(knows.epoch, |newest| newest.epoch);
        }
        let read = |(at, fence): (&TopicPartition, &i64)| OffsetCommit {
            fencing_epoch: Some(*fence),
            ..self.stopped(*at, processed)
        };
        let items: Vec<OffsetCommit> = knows.held.iter().map(read).collect();
        let may: Vec<bool> = items
            .iter()
            .map(|item| {
                let group = self.group();
                let fence = group
                    .and_then(|group| Some(group.fencing_epoch(group.holdings.get(&item.at)?)));
                self.is_owner(who, item.at, knows.epoch) && fence == item.fencing_epoch
            })
            .collect();
        let commit = CommitOffsets {
            group: GROUP.to_owned(),
            committer: Committer::Member {
                id: MEMBERS[who].to_owned(),
                epoch: knows.epoch,
                instance: None,
            },
            items: items.clone(),
            commit_time_ms: self.clock,
            ..CommitOffsets::default()
        };
        let verdicts = match self.apply(Command::CommitOffsets(commit)) {
            Reply::Committed(verdicts) => verdicts,
            Reply::Refused(refusal) => {
                prop_assert_eq!(refusal, Refusal::UnknownMember);
                return Ok(());
            }
            other => panic!("{other:?}"),
        };
        for ((item, verdict), may) in items.into_iter().zip(verdicts).zip(may) {
            prop_assert_eq!(verdict.is_ok(), may, "only an owner commits, and an owner always may");
            if may {
                self.model.insert(item.at, item.offset);
            }
        }
        Ok(())
    }

    fn check(&mut self) -> TestCaseResult {
        let Some(group) = self.state.group(GROUP) else { return Ok(()) };
        let wanted: BTreeSet<TopicPartition> = group.subscribed_partitions().collect();
        let for_nobody =
            |held: &Holding| held.revoke.as_ref().is_some_and(|revoke| revoke.to.is_none());
        let stays = group.holdings.iter().filter(|(_, held)| !for_nobody(held));
        let stays: BTreeSet<TopicPartition> = stays.map(|(at, _)| *at).collect();
        prop_assert_eq!(wanted, stays, "every partition that somebody reads has an owner");
        for (at, holding) in &group.holdings {
            let owner = group.members.get(&holding.owner);
            // A member that unsubscribed holds its partitions until it releases them.
            let leaves = holding.revoke.is_some();
            prop_assert!(owner.is_some_and(|owner| leaves || owner.topics.contains(&at.topic)));
            let fence = group.fencing_epoch(holding);
            let before = self.fences.insert(*at, fence).unwrap_or(0);
            prop_assert!(fence >= before, "a fencing epoch never falls");
        }
        for who in MEMBERS {
            let all = group.holdings.iter().filter(|(_, held)| &*held.owner == who);
            let all: Vec<TopicPartition> = all.map(|(at, _)| *at).collect();
            let held: Vec<TopicPartition> = group.held_by(who).map(|(at, _)| at).collect();
            prop_assert_eq!(held, all, "what a member holds is found by its name");
        }
        let committed: BTreeMap<TopicPartition, i64> =
            self.state.group_offsets(GROUP).map(|(at, stored)| (at, stored.offset)).collect();
        prop_assert_eq!(&committed, &self.model, "no offset moves unasked");
        let mut last: BTreeMap<TopicPartition, Option<i64>> = BTreeMap::new();
        for (at, fact) in group.ledger.iter() {
            if let Some(before) = last.insert(at, fact.after) {
                prop_assert_eq!(fact.before, before, "each fact begins where the last one ended");
            }
        }
        for (at, after) in last {
            prop_assert_eq!(after, committed.get(&at).copied(), "the ledger tells all of it");
        }
        Ok(())
    }
}

fn a_life_keeps_every_promise(steps: Vec<GroupStep>) -> TestCaseResult {
    let mut life = GroupModel::new();
    for step in steps {
        life.step(step)?;
        life.check()?;
    }
    settle(&mut life)
}

/// Checks that once all members have sent heartbeats and drained, no partition is moving and
/// members with equal subscriptions hold equal shares.
fn settle(life: &mut GroupModel) -> TestCaseResult {
    for _ in 0..2 {
        (0..MEMBERS.len()).for_each(|who| life.heartbeat(who));
        for who in 0..MEMBERS.len() {
            life.drain(who, 1)?;
        }
    }
    life.check()?;
    let Some(group) = life.group() else { return Ok(()) };
    prop_assert!(!group.is_moving());
    let shares: BTreeMap<&BTreeSet<TopicId>, Vec<usize>> =
        group.members.iter().fold(BTreeMap::new(), |mut shares, (id, member)| {
            shares.entry(&member.topics).or_default().push(group.held_by(id).count());
            shares
        });
    for counts in shares.values() {
        let spread = counts.iter().max().unwrap() - counts.iter().min().unwrap();
        prop_assert!(spread <= 1, "equal members hold equal shares: {counts:?}");
    }
    Ok(())
}

fn reset_of(at: TopicPartition, offset: i64, in_place: bool) -> GroupChange {
    let (kind, note) = (ChangeKind::Reset, String::new());
    let reset = GroupReset { items: vec![(at, Some(offset))], kind, note, seen: None };
    if in_place { GroupChange::ResetInPlace(reset) } else { GroupChange::Reset(reset) }
}

fn lives() -> impl Strategy<Value = Vec<GroupStep>> {
    prop::collection::vec(step(), 0..60)
}

fn runner() -> TestRunner {
    let cases = crate::tests::scaled_cases(400);
    TestRunner::new(Config { failure_persistence: None, cases, ..Config::default() })
}

#[test]
fn commits_that_are_folded_before_a_drain_cost_no_row() {
    let (mut life, mut table) = (GroupModel::with_members(&[0]), BTreeMap::new());
    for _ in 0..3 {
        (0..1_000).for_each(|_| life.commit(0, 1, false).unwrap());
        let rows = life.state.drain_rows();
        assert!(rows.len() < 500, "{} rows for 3,000 offsets", rows.len());
        table.extend(rows.into_iter().map(|row| (row.key, row.value)));
        let kept = table.iter().filter_map(|(key, value)| Some((key.clone(), value.clone()?)));
        let restored = ShardState::from_rows(ShardId(1), &kept.collect::<Vec<_>>()).unwrap();
        assert_eq!(restored.groups, life.state.groups);
    }
}

#[test]
fn random_lives_of_a_group_keep_every_promise() {
    runner().run(&lives(), a_life_keeps_every_promise).unwrap();
}

mod pending;
mod racks;
mod rules;
mod settled;

mod planted_bugs {
    use super::*;

    fn is_caught(bug: &'static str) {
        let _bug = mutants::plant(bug);
        assert!(crate::tests::some_case_fails(&lives(), a_life_keeps_every_promise), "{bug}");
    }

    #[test]
    fn taking_a_commit_of_an_old_generation_is_caught() {
        is_caught("commit-of-an-old-generation");
    }

    #[test]
    fn a_handoff_in_two_entries_is_caught() {
        is_caught("handoff-in-two-entries");
    }

    #[test]
    fn keeping_an_expired_member_is_caught() {
        is_caught("expired-member-stays");
    }

    #[test]
    fn giving_a_partition_away_at_which_its_owner_is_at_work_is_caught() {
        is_caught("reset-cuts-handoffs");
    }

    #[test]
    fn losing_a_fact_of_the_ledger_is_caught() {
        is_caught("ledger-loses-a-fact");
    }
}
