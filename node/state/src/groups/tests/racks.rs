//! A group follows the racks of its partitions only once an entry has named them.

use super::*;
use crate::groups::assign::PartitionRacks;

fn at(number: u8, partition: i32) -> TopicPartition {
    TopicPartition { topic: topic(number), partition: PartitionId(partition) }
}

fn join_in(life: &mut GroupModel, member: &str, instance: &str, rack: &str) {
    life.change(GroupChange::Join(Join {
        member: member.into(),
        instance: Some(instance.to_owned()),
        takes_over: true,
        rack: rack.to_owned(),
        subscription: Subscription::default(),
        topics: life.topics(false),
        assignor: Some(Assignor::Range),
        limits: Limits { session_ms: 1, processing_ms: 1, drain_ms: 1 },
        protocol: None,
    }));
}

/// Builds a group with `a` in the east and `b` in the west, and two partitions.
fn east_and_west() -> GroupModel {
    let mut life = GroupModel { partitions: 2, ..GroupModel::new() };
    join_in(&mut life, "a", "first", "east");
    join_in(&mut life, "b", "second", "west");
    life
}

fn racks(of_partitions: [&str; 2]) -> PartitionRacks {
    let each = (0..).zip(of_partitions);
    each.map(|(partition, rack)| ([rack.to_owned()].into(), [at(1, partition)].into())).collect()
}

/// Returns the member that each partition is with, or on its way to.
fn targets(life: &GroupModel) -> Vec<&str> {
    let holdings = life.group().unwrap().holdings.values();
    holdings
        .map(|held| held.revoke.as_ref().map_or(&*held.owner, |revoke| revoke.to.as_ref().unwrap()))
        .collect()
}

#[test]
fn partitions_follow_their_racks_by_a_hand_off() {
    let mut life = east_and_west();
    assert_eq!(targets(&life), ["a", "b"]);
    life.change(GroupChange::Racks(racks(["west", "east"])));
    assert_eq!(targets(&life), ["b", "a"]);
    assert_eq!(&*life.group().unwrap().holdings.get(&at(1, 0)).unwrap().owner, "a");
}

#[test]
fn racks_that_move_nothing_are_stored_without_a_generation_or_an_event() {
    let mut life = east_and_west();
    let before = life.group().unwrap().clone();
    life.change(GroupChange::Racks(racks(["east", "west"])));
    let after = life.group().unwrap();
    assert_eq!((after.generation, &after.events), (before.generation, &before.events));
    assert_eq!(after.racks, racks(["east", "west"]));
}

#[test]
fn a_static_member_that_returns_in_another_rack_gets_that_racks_partitions() {
    let mut life = east_and_west();
    life.change(GroupChange::Racks(racks(["north", "east"])));
    assert_eq!(targets(&life), ["b", "a"]);
    join_in(&mut life, "c", "first", "north");
    assert_eq!(targets(&life), ["c", "b"]);
}

#[test]
fn a_group_keeps_only_the_racks_of_its_topics_and_none_without_members() {
    let mut life = east_and_west();
    let mut with_other_topic = racks(["east", "west"]);
    with_other_topic.insert(["north".to_owned()].into(), [at(2, 0)].into());
    life.change(GroupChange::Racks(with_other_topic.clone()));
    assert_eq!(life.group().unwrap().racks, racks(["east", "west"]));
    let members = ["a", "b"].map(|id| (id.into(), ExpelCause::Operator, 0)).to_vec();
    life.change(GroupChange::Expel { members, note: String::new() });
    assert!(life.group().unwrap().racks.is_empty());
    life.change(GroupChange::Racks(with_other_topic));
    assert!(life.group().unwrap().racks.is_empty());
}
