//! One test for each rule of client-assigned groups, and random histories.

use proptest::prelude::*;
use waymark_proto::ids::{NodeId, PartitionId, ReplicaId, ShardId};

use super::RebalancePhase::{Completing, InitialDelay, Preparing, Stable};
use super::*;
use crate::command::{Command, CommitOffsets, Committer, OffsetCommit};
use crate::groups::{
    Actor, ChangeKind, EventKind, ExpelCause, Group, GroupChange, GroupEntry, GroupReset, Join,
    Release, Subscription,
};
use crate::reply::{Refusal, Reply};
use crate::shard::{EntryAt, ShardState};
use crate::tests::arbitrary::{group_change, topic};

const GROUP: &str = "g";
const LIMITS: Limits = Limits { session_ms: 1, processing_ms: 2, drain_ms: 3 };

/// A shard with one group. Each entry is a millisecond later than the one before.
struct OneGroup {
    state: ShardState,
    index: u64,
}

fn at(partition: i32) -> TopicPartition {
    TopicPartition { topic: topic(1), partition: PartitionId(partition) }
}

fn join(member: &str, protocols: &[&str]) -> ClassicJoin {
    let protocol = |name: &&str| MemberProtocol { name: (*name).to_owned(), metadata: "m".into() };
    ClassicJoin {
        member: member.into(),
        is_new: true,
        instance: None,
        protocol_type: "consumer".to_owned(),
        protocols: protocols.iter().map(protocol).collect(),
        topics: BTreeSet::new(),
        limits: LIMITS,
    }
}

fn plain(member: &str) -> ClassicJoin {
    join(member, &["own"])
}

fn static_join(member: &str) -> ClassicJoin {
    ClassicJoin { instance: Some("instance".to_owned()), ..plain(member) }
}

impl OneGroup {
    fn new() -> Self {
        Self { state: ShardState::new(ShardId(1)), index: 0 }
    }

    /// The first member leads, and the nth member owns the nth partition.
    fn stable(joins: impl IntoIterator<Item = ClassicJoin>) -> Self {
        let (mut shard, mut members) = (Self::new(), Vec::new());
        for join in joins {
            members.push(join.member.to_string());
            shard.join(join).unwrap();
        }
        shard.time_out();
        let members: Vec<&str> = members.iter().map(String::as_str).collect();
        shard.assign(members[0], &members).unwrap();
        shard
    }

    fn apply(&mut self, command: Command) -> Reply {
        self.index += 1;
        let leader = ReplicaId { node: NodeId(1), incarnation: 1 };
        self.state.apply(EntryAt { index: self.index, term: 1, leader }, command).reply
    }

    fn change(&mut self, change: GroupChange) -> Result<(), Refusal> {
        let (group, time_ms) = (GROUP.to_owned(), self.index.cast_signed());
        let entry = GroupEntry { group, time_ms, actor: Actor::default(), change };
        match self.apply(Command::Group(entry)) {
            Reply::Refused(refusal) => Err(refusal),
            _ => Ok(()),
        }
    }

    fn group(&self) -> &Group {
        self.state.group(GROUP).unwrap()
    }

    fn rebalance(&self) -> &ClientAssigned {
        self.group().client_assigned.as_ref().unwrap()
    }

    fn join(&mut self, join: ClassicJoin) -> Result<RebalancePhase, Refusal> {
        self.change(GroupChange::Rebalance(RebalanceStep::Join(join)))?;
        Ok(self.rebalance().phase)
    }

    fn time_out(&mut self) -> RebalancePhase {
        let phase_since = self.rebalance().phase_since;
        self.change(GroupChange::Rebalance(RebalanceStep::TimeOut { phase_since })).unwrap();
        self.rebalance().phase
    }

    fn expel(&mut self, member: &str) -> RebalancePhase {
        let members = vec![(member.into(), ExpelCause::Operator, 0)];
        self.change(GroupChange::Expel { members, note: String::new() }).unwrap();
        self.rebalance().phase
    }

    fn assignment(&self, leader: &str, owners: &[&str]) -> LeaderAssignment {
        let share = |(partition, owner): (i32, &&str)| {
            let assignment = partition.to_string().into();
            ((*owner).into(), MemberShare { assignment, owned: vec![at(partition)] })
        };
        LeaderAssignment {
            leader: leader.into(),
            generation: self.rebalance().generation,
            assignments: (0..).zip(owners).map(share).collect(),
            topics: [(topic(1), TopicFacts { name: "t".to_owned(), partitions: 3 })].into(),
        }
    }

    fn assign(&mut self, leader: &str, owners: &[&str]) -> Result<(), Refusal> {
        self.change(GroupChange::Rebalance(RebalanceStep::Assign(self.assignment(leader, owners))))
    }

    fn bytes_of(&self, member: &str) -> &[u8] {
        &self.group().members[member].classic.assignment
    }

    fn commit(&mut self, member: &str, epoch: i32, partition: i32) -> Result<(), Refusal> {
        let commit = CommitOffsets {
            group: GROUP.to_owned(),
            committer: Committer::Member { id: member.to_owned(), epoch, instance: None },
            items: vec![OffsetCommit { at: at(partition), ..OffsetCommit::default() }],
            ..CommitOffsets::default()
        };
        match self.apply(Command::CommitOffsets(commit)) {
            Reply::Committed(mut verdicts) => verdicts.remove(0),
            Reply::Refused(refusal) => Err(refusal),
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn a_generation_begins_once_every_member_has_joined_again() {
    let mut shard = OneGroup::new();
    assert_eq!(
        [shard.join(plain("b")), shard.join(plain("a"))],
        [Ok(InitialDelay), Ok(InitialDelay)]
    );
    assert_eq!(shard.time_out(), Completing);
    assert!(shard.group().is_led_by("b"), "the first member leads");
    shard.assign("b", &["a", "b"]).unwrap();
    let first = shard.rebalance().generation;
    let phases = ["c", "a", "b"].map(|member| shard.join(plain(member)).unwrap());
    assert_eq!(phases, [Preparing, Preparing, Completing]);
    assert!(shard.rebalance().generation > first && shard.group().is_led_by("b"));
    shard.assign("b", &["c", "b"]).unwrap();
    assert_eq!(["a", "b", "c"].map(|member| shard.bytes_of(member)), [&b""[..], b"1", b"0"]);
    let mut events = shard.group().events.iter().rev().map(|(_, event)| event);
    let (end, moved) = (events.next().unwrap(), events.next().unwrap());
    assert_eq!((end.kind, &*end.from, end.took_ms), (EventKind::Assigned, "b", Some(2)));
    assert_eq!((&*moved.from, &*moved.member, &*moved.partitions), ("a", "c", &[at(0)][..]));
}

#[test]
fn only_new_metadata_or_the_leader_of_a_stable_group_begins_a_rebalance() {
    let stable = || OneGroup::stable([plain("leader"), plain("follower")]);
    assert_eq!(stable().join(plain("follower")), Ok(Stable));
    assert_eq!(stable().join(join("follower", &["own", "other"])), Ok(Preparing));
    let mut shard = stable();
    assert_eq!(shard.join(plain("leader")), Ok(Preparing));
    assert_eq!(shard.join(plain("follower")), Ok(Completing));
    assert_eq!(shard.join(plain("leader")), Ok(Completing), "its response was lost");
}

#[test]
fn a_member_leaves_in_any_phase() {
    let mut shard = OneGroup::stable(["a", "b", "c", "d"].map(plain));
    let leave = |shard: &mut OneGroup, member: &str| {
        let (member, partitions, offsets) = (member.into(), Vec::new(), Vec::new());
        let release = Release { member, member_epoch: 0, partitions, offsets, commit_seq: 0 };
        shard.change(GroupChange::Leave { release, to_return: false }).unwrap();
        shard.rebalance().phase
    };
    assert_eq!(leave(&mut shard, "a"), Preparing);
    assert_eq!([shard.join(plain("b")), shard.join(plain("c"))], [Ok(Preparing), Ok(Preparing)]);
    assert_eq!(["d", "c", "b"].map(|it| leave(&mut shard, it)), [Completing, Preparing, Stable]);
}

#[test]
fn the_members_vote_among_the_protocols_that_all_offer() {
    let joins = [join("a", &["x", "y", "z"]), join("b", &["z", "y"]), join("c", &["x", "z", "y"])];
    let mut shard = OneGroup::stable(joins);
    assert_eq!(shard.group().chosen_protocol(), "z");
    let connect = ClassicJoin { protocol_type: "connect".to_owned(), ..join("d", &["z"]) };
    for stranger in [join("d", &["x"]), join("d", &[]), connect] {
        assert!(matches!(shard.join(stranger), Err(Refusal::InconsistentProtocol(_))));
    }
    assert_eq!((shard.rebalance().phase, shard.group().members.len()), (Stable, 3));
}

#[test]
fn a_timeout_expels_who_does_not_join_again_and_a_leader_that_does_not_assign() {
    let mut shard = OneGroup::stable([plain("a"), static_join("static"), plain("late")]);
    let outdated = RebalanceStep::TimeOut { phase_since: shard.rebalance().phase_since };
    shard.join(plain("a")).unwrap();
    shard.change(GroupChange::Rebalance(outdated)).unwrap();
    assert_eq!(shard.rebalance().phase, Preparing);
    let members = |shard: &OneGroup| shard.group().members.keys().cloned().collect::<Vec<_>>();
    assert_eq!(
        (shard.time_out(), members(&shard)),
        (Completing, vec!["a".into(), "static".into()])
    );
    assert_eq!((shard.time_out(), members(&shard)), (Preparing, vec!["static".into()]));
    assert_eq!(shard.time_out(), Preparing, "nobody is there to lead");
    let again = ClassicJoin { is_new: false, ..plain("late") };
    assert_eq!(shard.join(again), Err(Refusal::UnknownMember));
}

#[test]
fn a_static_member_returns_to_its_assignment_and_its_old_id_is_fenced() {
    let mut shard = OneGroup::stable([static_join("old"), plain("b")]);
    let generation = shard.rebalance().generation;
    assert_eq!(shard.join(static_join("new")), Ok(Stable));
    assert_eq!((shard.commit("new", generation, 0), shard.bytes_of("new")), (Ok(()), &b"0"[..]));
    let old = ClassicJoin { is_new: false, ..static_join("old") };
    assert_eq!(shard.join(old), Err(Refusal::InstanceFenced));
    let other_topics = ClassicJoin { topics: ["u".to_owned()].into(), ..static_join("newer") };
    assert_eq!(shard.join(other_topics), Ok(Preparing));
}

#[test]
fn a_generation_keeps_the_first_assignment_of_its_leader() {
    let mut shard = OneGroup::stable([plain("a"), plain("b")]);
    let late = shard.assignment("a", &["b", "a"]);
    shard.assign("a", &["b", "a"]).unwrap();
    assert_eq!(shard.bytes_of("a"), b"0");
    shard.join(plain("a")).unwrap();
    assert_eq!(shard.assign("a", &["b", "a"]), Err(Refusal::Rebalancing));
    shard.join(plain("b")).unwrap();
    let refused = shard.change(GroupChange::Rebalance(RebalanceStep::Assign(late)));
    assert!(matches!(refused, Err(Refusal::IllegalGeneration { .. })));
    shard.assign("b", &["b", "a"]).unwrap();
    assert_eq!(shard.rebalance().phase, Completing, "b does not lead");
    shard.assign("a", &["a", "b"]).unwrap();
}

#[test]
fn a_commit_needs_the_last_generation_and_a_partition_that_no_other_member_owns() {
    let mut shard = OneGroup::stable([plain("a"), plain("b")]);
    let first = shard.rebalance().generation;
    let verdicts = [0, 1, 2].map(|partition| shard.commit("a", first, partition));
    assert_eq!(verdicts, [Ok(()), Err(Refusal::NotOwner(at(1))), Ok(())]);
    shard.join(plain("a")).unwrap();
    assert_eq!(shard.commit("b", first, 1), Ok(()), "these are its final offsets");
    shard.join(plain("b")).unwrap();
    let actual = shard.rebalance().generation;
    assert_eq!(shard.commit("b", first, 1), Err(Refusal::IllegalGeneration { actual }));
    assert_eq!(shard.commit("b", actual, 1), Err(Refusal::Rebalancing));
}

#[test]
fn a_group_changes_its_kind_and_is_reset_only_while_it_is_empty() {
    let of_the_cluster = GroupChange::Join(Join {
        member: "other".into(),
        instance: None,
        takes_over: false,
        rack: String::new(),
        subscription: Subscription::default(),
        topics: BTreeMap::new(),
        assignor: None,
        limits: LIMITS,
        protocol: None,
    });
    let (items, kind) = (vec![(at(0), Some(7))], ChangeKind::Reset);
    let reset =
        GroupChange::ResetInPlace(GroupReset { items, kind, note: String::new(), seen: None });
    let mut shard = OneGroup::stable([plain("a")]);
    assert_eq!(shard.change(reset.clone()), Err(Refusal::MembersAssign));
    assert!(matches!(shard.change(of_the_cluster.clone()), Err(Refusal::InconsistentProtocol(_))));
    assert_eq!(shard.expel("a"), Stable);
    assert_eq!((shard.change(reset), shard.change(of_the_cluster)), (Ok(()), Ok(())));
    assert_eq!(shard.group().client_assigned, None);
    assert_eq!(shard.state.committed(GROUP, at(0)).map(|commit| commit.offset), Some(7));
    assert!(matches!(shard.join(plain("a")), Err(Refusal::InconsistentProtocol(_))));
}

#[test]
fn metadata_and_assignments_are_bounded_for_the_whole_group() {
    let half = Bytes::from(vec![0; MAX_GROUP_BYTES / 2 + 1]);
    let large = |member| {
        let protocols = vec![MemberProtocol { name: "own".to_owned(), metadata: half.clone() }];
        ClassicJoin { protocols, ..plain(member) }
    };
    let too_large = Refusal::GroupTooLarge { limit: MAX_GROUP_BYTES };
    let mut shard = OneGroup::stable([large("a"), plain("b")]);
    assert_eq!(shard.join(large("b")), Err(too_large.clone()));
    assert_eq!([shard.join(large("a")), shard.join(plain("b"))], [Ok(Preparing), Ok(Completing)]);
    let mut assigned = shard.assignment("a", &["a", "b"]);
    assigned.assignments.values_mut().for_each(|share| share.assignment = half.clone());
    assert_eq!(
        shard.change(GroupChange::Rebalance(RebalanceStep::Assign(assigned))),
        Err(too_large)
    );
}

#[test]
fn the_partitions_of_a_deleted_topic_lose_their_owners() {
    let mut shard = OneGroup::stable([plain("a")]);
    shard.apply(Command::ForgetTopic { topic: topic(1) });
    assert_eq!(shard.group().holdings.keys().count(), 0);
    shard.join(plain("a")).unwrap();
    shard.assign("a", &["a"]).unwrap();
    assert_eq!((shard.rebalance().phase, shard.group().holdings.keys().count()), (Stable, 0));
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    /// No history leaves a group that waits for something that cannot come, or that its rows lose.
    #[test]
    fn every_history_leaves_a_group_that_can_become_stable(
        changes in prop::collection::vec(group_change(), 0..40),
    ) {
        let mut shard = OneGroup::stable([join("m", &["m", "n"]), join("n", &["n", "m"])]);
        changes.into_iter().for_each(|change| drop(shard.change(change)));
        if !shard.state.group(GROUP).is_some_and(Group::has_assigning_members) {
            return Ok(());
        }
        let rows = shard.state.drain_rows().into_iter().filter_map(|it| Some((it.key, it.value?)));
        let loaded = ShardState::from_rows(ShardId(1), &rows.collect::<Vec<_>>()).unwrap();
        prop_assert_eq!(loaded.group(GROUP), Some(shard.group()));
        for (id, member) in shard.group().members.clone() {
            let (protocols, topics) = (member.classic.protocols, member.subscription.names);
            let protocol_type = shard.rebalance().protocol_type.clone();
            let again = ClassicJoin { protocol_type, protocols, topics, ..plain(&id) };
            if shard.rebalance().phase.is_joining() {
                shard.join(again).unwrap();
            }
        }
        if shard.rebalance().phase == InitialDelay {
            shard.time_out();
        }
        let leader = shard.rebalance().leader.clone().unwrap();
        prop_assert_eq!(shard.assign(&leader, &[]), Ok(()));
        prop_assert_eq!(shard.rebalance().phase, Stable);
        let protocol = shard.group().chosen_protocol();
        let mut members = shard.group().members.values();
        prop_assert!(members.all(|member| member.classic.metadata(protocol).is_some()));
    }
}
