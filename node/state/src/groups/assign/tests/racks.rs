//! The assignors with racks, on random small groups, against the best of all assignments.

use proptest::collection::{btree_set, vec};
use proptest::prelude::*;
use proptest::test_runner::TestCaseResult;

use super::super::{Locality, PartitionRacks, assign_by_rack};
use super::*;

#[derive(Debug, Clone)]
struct GroupInRacks {
    group: GroupUnderTest,
    member_racks: BTreeMap<MemberId, String>,
    racks: PartitionRacks,
}

impl GroupInRacks {
    /// Returns `None` if racks make no difference.
    fn by(&self, assignor: Assignor) -> Option<Assignment> {
        let GroupUnderTest { members, topics, owners } = &self.group;
        let member_racks = self.member_racks.iter().map(|(id, rack)| (id, rack.as_str()));
        let locality = Locality::of(member_racks, &self.racks)?;
        Some(assign_by_rack(assignor, &AssignmentInput { members, topics, owners }, &locality))
    }

    /// Counts the partitions whose owner is in no rack of theirs.
    fn distant(&self, assignment: &Assignment) -> usize {
        let is_near = |at: &TopicPartition, owner: &MemberId| {
            let rack = &self.member_racks[owner];
            self.racks.iter().any(|(set, partitions)| set.contains(rack) && partitions.contains(at))
        };
        assignment.iter().filter(|(at, owner)| !is_near(at, owner)).count()
    }

    fn all_assignments(&self) -> Vec<Assignment> {
        let mut all = vec![Assignment::new()];
        for at in self.group.wanted() {
            let subscribers = self.group.members.keys().filter(|id| self.group.subscribes(id, at));
            let with = |member: &MemberId| {
                let mut longer = all.clone();
                longer
                    .iter_mut()
                    .for_each(|assignment| drop(assignment.insert(at, member.clone())));
                longer
            };
            all = subscribers.flat_map(with).collect();
        }
        all
    }

    /// Returns whether each topic is shared evenly, and equal topics are aligned.
    fn keeps_promises_of_range(&self, assignment: &Assignment) -> bool {
        let mut aligned = BTreeMap::new();
        self.group.topics.iter().all(|(topic, facts)| {
            let members = self.group.members.iter();
            let subscribers: Vec<&MemberId> =
                members.filter(|(_, own)| own.topics.contains(topic)).map(|(id, _)| id).collect();
            let owners: Vec<&MemberId> =
                assignment.iter().filter(|(at, _)| at.topic == *topic).map(|(_, id)| id).collect();
            let loads = subscribers.iter().map(|id| owners.iter().filter(|own| *own == id).count());
            let is_even = loads.clone().max() <= loads.min().map(|least| least + 1);
            let first = aligned.entry((subscribers, facts.partitions)).or_insert(owners.clone());
            is_even && *first == owners
        })
    }
}

fn small_group() -> impl Strategy<Value = GroupInRacks> {
    let rack = || (0..3).prop_map(|number| format!("rack-{number}"));
    let members = vec((btree_set(0_usize..2, 1..3), prop_oneof![6 => rack(), 1 => ""]), 1..4);
    let partitions = vec((btree_set(rack(), 0..3), 0_usize..5), 6);
    (vec(1..4, 2), members, partitions).prop_map(|(sizes, members, partitions)| {
        let mut group = GroupUnderTest::of_topics(&sizes);
        let mut member_racks = BTreeMap::new();
        for (number, (topics, rack)) in members.into_iter().enumerate() {
            group = group.with(&member(number), topics);
            member_racks.insert(member(number).into(), rack);
        }
        let mut racks = PartitionRacks::new();
        for (at, (set, owner)) in group.wanted().into_iter().zip(partitions) {
            racks.entry(set).or_default().insert(at);
            group.owners.insert(at, member(owner).into());
        }
        GroupInRacks { group, member_racks, racks }
    })
}

fn sticky_is_best(scene: &GroupInRacks) -> TestCaseResult {
    let Some(assignment) = scene.by(Assignor::Sticky) else { return Ok(()) };
    let grade = |assignment: &Assignment| {
        let mut loads: Vec<usize> = scene.group.loads(assignment).into_values().collect();
        loads.sort_unstable_by(|a, b| b.cmp(a));
        (loads, scene.distant(assignment), assignment.len() - scene.group.kept(assignment))
    };
    prop_assert!(scene.group.is_legal(&assignment), "{:?}", assignment);
    prop_assert_eq!(Some(grade(&assignment)), scene.all_assignments().iter().map(grade).min());
    Ok(())
}

proptest! {
    #[test]
    fn sticky_puts_balance_before_racks_and_racks_before_movement(scene in small_group()) {
        sticky_is_best(&scene)?;
    }

    #[test]
    fn range_reads_as_much_in_the_rack_as_its_promises_allow(scene in small_group()) {
        let Some(assignment) = scene.by(Assignor::Range) else { return Ok(()) };
        prop_assert!(scene.group.is_legal(&assignment), "{:?}", assignment);
        prop_assert!(scene.keeps_promises_of_range(&assignment), "{:?}", assignment);
        let all = scene.all_assignments();
        let allowed = all.iter().filter(|other| scene.keeps_promises_of_range(other));
        let least = allowed.map(|other| scene.distant(other)).min();
        prop_assert_eq!(Some(scene.distant(&assignment)), least);
    }
}

/// Builds 300 members in three racks, and 30 topics of 300 partitions with these racks.
fn large_group(racks_of: impl Fn(usize) -> Vec<usize>) -> GroupInRacks {
    let rack = |number: usize| format!("rack-{}", number % 3);
    let group = GroupUnderTest::of_topics(&[300; 30]).with_all(300, 0..30).settled();
    let member_racks = group.members.keys().cloned().zip((0..).map(rack)).collect();
    let mut racks = PartitionRacks::new();
    for (number, at) in group.wanted().into_iter().enumerate() {
        racks.entry(racks_of(number).into_iter().map(rack).collect()).or_default().insert(at);
    }
    GroupInRacks { group, member_racks, racks }
}

#[test]
fn a_large_group_reads_every_partition_in_its_rack_and_then_rests() {
    let mut scene = large_group(|number| vec![number / 100]);
    for assignor in [Assignor::Range, Assignor::Sticky] {
        let assignment = scene.by(assignor).unwrap();
        assert_eq!(scene.distant(&assignment), 0);
        assert!(scene.group.loads(&assignment).values().all(|load| *load == 30));
        scene.group.owners = assignment;
        assert_eq!(scene.by(assignor).as_ref(), Some(&scene.group.owners));
    }
    assert_eq!(scene.by(Assignor::RoundRobin), Some(scene.group.by(Assignor::RoundRobin)));
}

#[test]
fn racks_make_no_difference_where_each_has_every_partition() {
    assert_eq!(large_group(|_| vec![0, 1, 2]).by(Assignor::Range), None);
}
