//! One test for each rule of groups.

use super::*;

/// Builds a group in which `b` has unsubscribed from the second topic and still holds it.
fn unsubscribed() -> GroupModel {
    let mut life = GroupModel::new();
    life.join(1, true);
    life.heartbeat(1);
    life.join(1, false);
    life
}

fn at(partition: i32) -> TopicPartition {
    TopicPartition { topic: topic(1), partition: PartitionId(partition) }
}

fn commit_by(committer: Committer, items: Vec<OffsetCommit>) -> Command {
    Command::CommitOffsets(CommitOffsets {
        group: GROUP.to_owned(),
        committer,
        items,
        all_or_nothing: true,
        ..CommitOffsets::default()
    })
}

fn kinds(life: &GroupModel) -> Vec<EventKind> {
    life.group().unwrap().events.iter().map(|(_, event)| event.kind).collect()
}

#[test]
fn a_member_that_keeps_its_partitions_commits_on_while_others_join() {
    let mut life = GroupModel::with_members(&[1]);
    life.join(2, false);
    life.join(3, false);
    // The member has not seen the new generations yet, and commits its partitions.
    life.commit(1, 5, false).unwrap();
    assert_eq!(life.model.len(), 3);
}

#[test]
fn what_nobody_reads_any_more_is_its_owners_until_that_has_given_it_up() {
    let mut life = unsubscribed();
    let unread = |life: &GroupModel| -> Vec<TopicPartition> {
        let holdings = life.group().unwrap().holdings.keys();
        holdings.filter(|at| at.topic == topic(2)).copied().collect()
    };
    assert_eq!(unread(&life).len(), 3);
    assert!(life.group().unwrap().is_moving());
    let rows = life.state.drain_rows().into_iter().filter_map(|row| Some((row.key, row.value?)));
    let rows: Vec<(Vec<u8>, Vec<u8>)> = rows.collect();
    let read = ShardState::from_rows(ShardId(1), &rows).unwrap();
    assert_eq!(read.group(GROUP).unwrap().holdings, life.group().unwrap().holdings);
    life.commit(1, 5, false).unwrap();
    assert_eq!(life.model.len(), 6, "it commits what it has in hand");
    life.drain(1, 2).unwrap();
    assert!(unread(&life).is_empty() && !life.group().unwrap().is_moving());
    assert!(
        life.model.iter().all(|(at, offset)| *offset == if at.topic == topic(2) { 7 } else { 5 })
    );
    let events = &life.group().unwrap().events;
    let last = events.iter().next_back().unwrap().1;
    assert_eq!((last.kind, &*last.from, &*last.member), (EventKind::Assigned, "b", ""));
    assert_eq!((last.partitions.len(), last.took_ms.is_some()), (3, true));
}

#[test]
fn who_reads_an_unread_topic_next_starts_where_its_last_owner_stops() {
    let mut life = unsubscribed();
    life.join(2, true);
    let unread = TopicPartition { topic: topic(2), partition: PartitionId(0) };
    let owner =
        |life: &GroupModel| life.group().unwrap().holdings.get(&unread).unwrap().owner.to_string();
    assert_eq!(owner(&life), "b");
    life.drain(1, 4).unwrap();
    assert_eq!((owner(&life), life.model[&unread]), ("c".to_owned(), 4));
    // The topic's last subscriber may also subscribe again.
    life.heartbeat(2);
    life.join(2, false);
    life.join(2, true);
    assert_eq!((owner(&life), life.group().unwrap().is_moving()), ("c".to_owned(), false));
}

#[test]
fn of_a_topic_that_is_gone_or_moved_back_nothing_is_left_to_finish() {
    let mut life = GroupModel::new();
    life.join(1, true);
    life.join(1, false);
    let held = |life: &GroupModel| life.group().unwrap().held_by("b").count();
    assert_eq!(held(&life), 6);
    let at = TopicPartition { topic: topic(2), partition: PartitionId(0) };
    life.change(reset_of(at, 0, false));
    assert_eq!(held(&life), 5, "what its owner has in hand counts no more");
    let group = life.group().unwrap();
    let members =
        group.members.iter().map(|(id, member)| (id.clone(), member.topics.clone())).collect();
    let (seen, topics) = (group.generation, life.topics(false));
    life.change(GroupChange::Topics { seen, topics, members });
    assert_eq!(held(&life), 3, "the other topic was deleted");
}

#[test]
fn a_reset_of_an_old_log_hands_over_at_once_and_one_in_place_leaves_an_owner_its_time() {
    for (in_place, owner) in [(false, "c"), (true, "b")] {
        let mut life = GroupModel::with_members(&[1]);
        life.join(2, false);
        let holdings = &life.group().unwrap().holdings;
        let moves = holdings.iter().find(|(_, held)| held.revoke.is_some()).map(|(at, _)| *at);
        let at = moves.expect("one is asked back");
        life.change(reset_of(at, 0, in_place));
        let group = life.group().unwrap();
        let holding = group.holdings.get(&at).unwrap();
        assert_eq!((&*holding.owner, holding.revoke.is_some()), (owner, in_place));
        assert_eq!(holding.since, group.generation, "commits of before are refused");
        if in_place {
            life.model.insert(at, 0);
            life.drain(1, 0).unwrap();
            let owner = life.group().unwrap().holdings.get(&at).map(|held| held.owner.to_string());
            assert_eq!(owner.as_deref(), Some("c"), "then it goes where it was to go");
        }
    }
}

#[test]
fn who_is_late_with_what_nobody_reads_loses_it() {
    let mut life = unsubscribed();
    life.step(GroupStep::Overdue).unwrap();
    assert_eq!(life.group().unwrap().held_by("b").count(), 3);
    life.commit(1, 5, false).unwrap();
    assert_eq!(life.model.len(), 3);
}

#[test]
fn an_instance_id_outlives_its_process_and_moves_nobody_else() {
    let mut life = GroupModel::with_members(&[0, 1]);
    settle(&mut life).unwrap();
    let held = |life: &GroupModel, who: &str| -> Vec<TopicPartition> {
        life.group().unwrap().held_by(who).map(|(at, _)| at).collect()
    };
    let (reserved, other) = (held(&life, "a"), held(&life, "b"));
    life.step(GroupStep::Leave { who: 0, to_return: true, processed: 1 }).unwrap();
    assert_eq!(held(&life, "a"), reserved, "its partitions wait");
    let mut again = life.join_of("a2", false);
    again.instance = Some("seat".to_owned());
    life.change(GroupChange::Join(again));
    assert_eq!((held(&life, "a2"), held(&life, "b")), (reserved, other));
    assert!(kinds(&life).contains(&EventKind::Returned));
    assert!(!life.group().unwrap().is_moving());
    let stranger = life.group().unwrap().check_member("a", Some("seat"));
    assert_eq!(stranger, Err(Refusal::InstanceFenced));
}

#[test]
fn an_instance_id_in_use_is_refused_unless_it_may_be_taken_over() {
    let mut life = GroupModel::with_members(&[0]);
    let mut second = life.join_of("a2", false);
    second.instance = Some("seat".to_owned());
    let refused = life.change(GroupChange::Join(second.clone()));
    assert_eq!(refused, Reply::Refused(Refusal::InstanceInUse("seat".to_owned())));
    second.takes_over = true;
    assert!(matches!(life.change(GroupChange::Join(second)), Reply::Group(_)));
    life.commit(0, 1, false).unwrap();
    assert!(life.model.is_empty(), "the process that lost its seat commits nothing");
}

#[test]
fn a_group_that_is_made_again_goes_on_above_its_old_fencing_epochs() {
    let mut life = GroupModel::with_members(&[1, 2]);
    let fence = |life: &GroupModel| {
        let group = life.group().unwrap();
        group.holdings.values().map(|held| group.fencing_epoch(held)).max().unwrap()
    };
    let old = fence(&life);
    for who in [1, 2] {
        life.step(GroupStep::Expel { who }).unwrap();
    }
    assert!(matches!(life.change(GroupChange::Delete), Reply::Group(_)));
    assert!(life.group().is_none());
    life.join(3, false);
    assert!(fence(&life) > old);
}

#[test]
fn an_offset_expires_only_when_announced_and_due_and_nobody_came() {
    let mut life = GroupModel::new();
    life.step(GroupStep::Reset { partition: 0, to: 5, in_place: true }).unwrap();
    life.change(GroupChange::Expire);
    assert!(life.state.committed(GROUP, at(0)).is_some(), "it was not announced");
    let at_ms = Some(life.clock + 5_000);
    life.change(GroupChange::AnnounceExpiry { at_ms });
    life.change(GroupChange::Expire);
    assert!(life.state.committed(GROUP, at(0)).is_some(), "it is not due");
    life.clock += 10_000;
    life.change(GroupChange::Expire);
    assert!(life.state.committed(GROUP, at(0)).is_none());
    let last = life.group().unwrap().ledger.iter().last().map(|(_, fact)| fact.kind);
    assert_eq!(last, Some(ChangeKind::Expiry));
    life.change(GroupChange::AnnounceExpiry { at_ms });
    life.join(1, false);
    assert_eq!(life.group().unwrap().expires_ms, None, "who comes back cancels it");
}

#[test]
fn a_reset_fences_what_was_in_hand_and_an_undo_puts_it_back() {
    let mut life = GroupModel::with_members(&[1]);
    life.commit(1, 7, false).unwrap();
    let stood = life.model.clone();
    let then = life.clock - 1;
    life.step(GroupStep::Reset { partition: 0, to: 0, in_place: true }).unwrap();
    life.commit(1, 9, false).unwrap();
    assert_eq!(life.model.get(&at(0)), Some(&0), "commits of before the reset are fenced");
    let plan = life.group().unwrap().undo_plan(then);
    for (at, past) in plan {
        assert_eq!(past, PastOffset::Exact(stood.get(&at).copied()));
    }
    assert!(kinds(&life).contains(&EventKind::Reset));
}

/// Returns the committed offset after a delayed duplicate of a reset arrives, when the member has
/// already made further progress.
fn after_a_late_reset() -> Option<i64> {
    let mut life = GroupModel::with_members(&[1]);
    life.commit(1, 9, false).unwrap();
    let reset = GroupChange::ResetInPlace(GroupReset {
        items: vec![(at(0), Some(3))],
        kind: ChangeKind::Reset,
        note: String::new(),
        seen: life.group().map(|group| group.generation),
    });
    life.change(reset.clone());
    life.model.insert(at(0), 3);
    life.heartbeat(1);
    life.commit(1, 5, false).unwrap();
    life.change(reset);
    life.state.committed(GROUP, at(0)).map(|stored| stored.offset)
}

#[test]
fn a_late_repeat_of_a_reset_moves_nothing() {
    assert_eq!(after_a_late_reset(), Some(8));
}

#[test]
fn many_commits_are_folded_and_an_undo_into_a_fold_replays_rather_than_skips() {
    let mut life = GroupModel::with_members(&[1]);
    let mut stood = Vec::new();
    for _ in 0..200 {
        life.commit(1, 1, false).unwrap();
        stood.push((life.clock, life.model[&at(0)]));
    }
    life.check().unwrap();
    let ledger = &life.group().unwrap().ledger;
    assert!(ledger.iter().filter(|(key, _)| *key == at(0)).count() <= ledger::MOST);
    for (time, offset) in stood {
        match ledger.at_time(at(0), time - 1_000) {
            PastOffset::Exact(past) => assert_eq!(past, Some(offset)),
            PastOffset::NotAfter(past) => assert!(past <= Some(offset)),
            PastOffset::Unknown => {}
        }
    }
}

#[test]
fn a_deleted_topic_comes_back_neither_with_a_late_join_nor_with_a_late_commit() {
    let mut life = GroupModel::new();
    life.step(GroupStep::Reset { partition: 0, to: 5, in_place: true }).unwrap();
    life.apply(Command::ForgetTopic { topic: topic(1) });
    assert!(life.state.committed(GROUP, at(0)).is_none());
    let outside = Committer::Outside { name: String::new(), in_line: false };
    let late = commit_by(outside, vec![life.stopped(at(0), 9)]);
    assert_eq!(life.apply(late), Reply::Committed(vec![Err(Refusal::NoTopic(topic(1)))]));
    life.change(GroupChange::Join(life.join_of("b", false)));
    assert!(
        life.group().unwrap().holdings.keys().next().is_none(),
        "nobody would ever take it away again"
    );
    assert!(life.group().unwrap().topics.is_empty());
}

#[test]
fn a_fact_tells_the_generation_that_the_group_had_after_it() {
    let mut life = GroupModel::with_members(&[1]);
    let generation = life.group().unwrap().generation;
    let mut release = life.release(1, true, 5).unwrap();
    release.partitions.clear();
    life.change(GroupChange::Release(release));
    let group = life.group().unwrap();
    assert_eq!(group.generation, generation, "nothing changed hands");
    let reported: BTreeSet<i32> = group.ledger.iter().map(|(_, fact)| fact.generation).collect();
    assert_eq!(reported, [generation].into());
}

#[test]
fn a_partition_that_a_commit_names_twice_has_moved_once() {
    let mut life = GroupModel::with_members(&[1]);
    let mut release = life.release(1, true, 5).unwrap();
    release.partitions.clear();
    release.offsets = vec![life.stopped(at(0), 3), life.stopped(at(0), 7)];
    life.change(GroupChange::Release(release));
    assert_eq!(life.state.committed(GROUP, at(0)).map(|stored| stored.offset), Some(7));
    let facts = life.group().unwrap().ledger.iter();
    let reported: Vec<_> = facts.map(|(_, fact)| (fact.before, fact.after)).collect();
    assert_eq!(reported, [(None, Some(7))]);
}

#[test]
fn a_replaced_static_member_is_fenced_when_it_commits() {
    let mut life = GroupModel::with_members(&[0]);
    let mut second = life.join_of("a2", false);
    (second.instance, second.takes_over) = (Some("seat".to_owned()), true);
    life.change(GroupChange::Join(second));
    let mut commit = |instance: Option<&str>| {
        let (id, instance) = (MEMBERS[0].to_owned(), instance.map(str::to_owned));
        life.apply(commit_by(Committer::Member { id, epoch: 1, instance }, Vec::new()))
    };
    assert_eq!(commit(Some("seat")), Reply::Refused(Refusal::InstanceFenced));
    assert_eq!(commit(None), Reply::Refused(Refusal::UnknownMember));
}
