//! The steps of a round that use its two groups: one named after the topic, which has offsets and
//! no members, and one with a member.

use tokio::time::sleep;
use waymark_proto::v1::FailureCode::{ConditionFailed, GroupNotEmpty, NotOwner, Superseded};
use waymark_proto::v1::{self, ResetTo, TopicRef};

use super::caller::{Checked, FieldCaller, PAUSE, RoundEnd, TRIES, same};
use super::records::now_ms;
use super::topics::PARTITIONS;

const MEMBER: &str = "member";
const INSTANCE: &str = "instance";
/// More than any clock skew, so that an undo goes back to before the first commit.
const HOUR_MS: i64 = 3_600_000;

fn partition(topic: &TopicRef, number: i32) -> v1::PartitionRef {
    v1!(PartitionRef { topic: topic.clone(), partition: number })
}

fn item(topic: &TopicRef, number: i32, offset: i64) -> v1::OffsetCommit {
    v1! { OffsetCommit {
        topic: topic.clone(), partition: number, offset: offset, leader_epoch: 0,
        metadata: offset.to_string(),
    } }
}

/// Checks the committed offsets of both partitions.
async fn has(
    caller: &mut FieldCaller,
    topic: &TopicRef,
    due: [i64; 2],
    otherwise: &str,
) -> Checked {
    let both = [0, 1].map(|number| partition(topic, number));
    let fetch =
        v1!(FetchOffsetsRequest { group_id: &topic.name, partitions: both, require_stable: true });
    let stored = caller.ask::<v1::FetchOffsetsResponse>(&fetch).await?.offsets;
    same(&stored.iter().filter_map(|one| one.offset).collect(), &due.to_vec(), otherwise)
}

pub(super) async fn commit(caller: &mut FieldCaller, topic: &TopicRef) -> Checked {
    let (old, new) = (i64::from(caller.draw(2..99)), i64::from(caller.draw(100..999)));
    let mut commit = v1! { CommitOffsetsRequest {
        group_id: &topic.name, member: v1!(MemberRef { member_id: MEMBER }), note: "drawn",
        offsets: [item(topic, 0, old), item(topic, 1, old)], cause: caller.draw(1..6),
        commit_seq: 2, commit_seq_in_line: true,
    } };
    caller.send(&commit).await?;
    (commit.offsets, commit.commit_seq) = (vec![item(topic, 0, new), item(topic, 1, new)], 1);
    caller.refused(&commit, Superseded).await?;
    commit.offsets[1].expected_offset = Some(new);
    (commit.all_or_nothing, commit.commit_seq) = (Some(true), 3);
    caller.refused(&commit, ConditionFailed).await?;
    has(caller, topic, [old, old], "a part of a refused commit is stored").await?;
    (commit.all_or_nothing, commit.commit_seq) = (Some(false), 4);
    caller.refused(&commit, ConditionFailed).await?;
    has(caller, topic, [new, old], "the good part of a commit is not stored").await
}

/// Checks that neither a dry run nor a caller that missed a reset moves an offset.
pub(super) async fn reset(caller: &mut FieldCaller, topic: &TopicRef) -> Checked {
    let all = v1!(ResetTarget { topic: topic.clone(), to: ResetTo::Time, time_ms: 0 });
    let one = v1!(ResetTarget { partition: partition(topic, 0), to: ResetTo::Offset, offset: 1 });
    let mut reset =
        v1!(ResetOffsetsRequest { group_id: &topic.name, targets: [all, one], note: "drawn" });
    let moved: v1::ResetOffsetsResponse = caller.ask(&reset).await?;
    has(caller, topic, [1, 0], "a reset missed its targets").await?;
    reset.targets =
        vec![v1!(ResetTarget { to: ResetTo::Shift, shift: i64::from(caller.draw(1..9)) })];
    reset.seen_generation = Some(moved.generation() - 1);
    let undo = v1! { UndoOffsetsRequest {
        group_id: &topic.name, to_time_ms: now_ms() - HOUR_MS, partitions: [partition(topic, 1)],
        note: "drawn", seen_generation: reset.seen_generation,
    } };
    caller.refused(&reset, ConditionFailed).await?;
    caller.refused(&undo, ConditionFailed).await?;
    caller.send(&v1::ResetOffsetsRequest { dry_run: true, ..reset }).await?;
    caller.send(&v1::UndoOffsetsRequest { dry_run: true, ..undo }).await?;
    let group_ids = vec![topic.name.clone()];
    let delete = v1::DeleteGroupsRequest { group_ids, validate_only: true, min_idle_ms: None };
    caller.send(&delete).await?;
    let min_idle_ms = Some(i64::MAX);
    let if_abandoned = v1::DeleteGroupsRequest { validate_only: false, min_idle_ms, ..delete };
    caller.refused(&if_abandoned, GroupNotEmpty).await?;
    has(caller, topic, [1, 0], "offsets moved unasked").await
}

pub(super) async fn join_and_leave(caller: &mut FieldCaller, topic: &TopicRef) -> Checked {
    let group = format!("{}-live", topic.name);
    let pattern = topic.name.replace("rare", "r.+");
    let subscription = v1!(Subscription { topics: ["absent".to_owned()], pattern: pattern });
    let mut update = v1! { MemberUpdate {
        group_id: &group, member_id: MEMBER, instance_id: INSTANCE.to_owned(), rack: "a".to_owned(),
        subscription: subscription, session_timeout_ms: caller.draw(60_000..99_000),
        processing_timeout_ms: caller.draw(60_000..99_000), drain_timeout_ms: caller.timeout_ms(),
        assignor: ["range", "roundrobin", "sticky"][caller.draw(0..3).unsigned_abs() as usize],
    } };
    let (epoch, held) = join(caller, &update).await?;
    let fenced =
        v1::OffsetCommit { fencing_epoch: Some(held[0].fencing_epoch - 1), ..item(topic, 0, 1) };
    let member =
        v1!(MemberRef { member_id: MEMBER, member_epoch: epoch, instance_id: INSTANCE.to_owned() });
    let commit = v1!(CommitOffsetsRequest { group_id: &group, member: member, offsets: [fenced] });
    caller.refused(&commit, NotOwner).await?;
    let delete = v1!(DeleteGroupsRequest { group_ids: [group.clone()], validate_only: true });
    caller.refused(&delete, GroupNotEmpty).await?;

    (update.member_epoch, update.message_number) = (Some(epoch), 1);
    (update.owned, update.working_on) = (Some(v1!(Owned { partitions: held })), Some(1));
    caller.send(&update).await?;
    (update.owned, update.message_number, update.commit_seq) = (Some(v1::Owned::default()), 2, 1);
    (update.final_offsets, update.leave) = (vec![item(topic, 0, 1)], v1::Leave::WillReturn.into());
    caller.send(&update).await?;
    remove_member(caller, group).await
}

/// Repeats a join until the coordinator has matched the pattern. Returns the member's epoch and
/// partitions.
async fn join(
    caller: &mut FieldCaller,
    join: &v1::MemberUpdate,
) -> Checked<(i32, Vec<v1::OwnedPartition>)> {
    for _ in 0..TRIES {
        let answer: v1::CoordinatorUpdate = caller.ask(join).await?;
        let given = answer.assignment.unwrap_or_default().partitions;
        if given.len() == PARTITIONS as usize {
            let owned = given.into_iter().map(|one| {
                let v1::AssignedPartition { topic_id, partition, fencing_epoch, .. } = one;
                v1::OwnedPartition { topic_id, partition, fencing_epoch }
            });
            return Ok((answer.member_epoch, owned.collect()));
        }
        sleep(PAUSE).await;
    }
    Err(RoundEnd::Wrong("a member never gets exactly the partitions of its pattern".to_owned()))
}

async fn remove_member(caller: &mut FieldCaller, group: String) -> Checked {
    let remove = v1! { RemoveMembersRequest {
        group_id: &group, member_ids: [MEMBER.to_owned()], instance_ids: [INSTANCE.to_owned()],
        note: "drawn",
    } };
    caller.send(&remove).await?;
    let describe = v1!(DescribeGroupsRequest { group_ids: [group.clone()] });
    let described = caller.ask::<v1::DescribeGroupsResponse>(&describe).await?.groups;
    same(&described[0].members, &Vec::new(), "a removed member stays")?;
    caller.send(&v1!(RemoveMembersRequest { group_id: &group, all: true })).await?;
    let events = v1!(ListGroupEventsRequest { group_id: group, since_ms: 1 });
    pages_add_up!(caller, events.clone(), ListGroupEventsResponse.events.sequence)
}

pub(super) async fn list_and_delete(caller: &mut FieldCaller, topic: &TopicRef) -> Checked {
    let (name, first) = (&topic.name, [partition(topic, 0)]);
    let history =
        v1!(ListOffsetHistoryRequest { group_id: name, partitions: first.clone(), since_ms: 1 });
    pages_add_up!(caller, history.clone(), ListOffsetHistoryResponse.changes.sequence)?;
    let list = v1!(ListGroupsRequest { states: [v1::GroupState::Empty.into()], pattern: name });
    pages_add_up!(caller, list.clone(), ListGroupsResponse.groups.group_id)?;
    pages_add_up!(caller, v1::GetLagRequest::default(), GetLagResponse.groups.group_id)?;
    let both = [name.clone(), format!("{name}-live")];
    caller.send(&v1!(GetLagRequest { group_ids: both.clone() })).await?;
    let kind = v1::CoordinatorKind::Group;
    caller.send(&v1!(FindCoordinatorsRequest { kind: kind, keys: both.clone() })).await?;
    caller.send(&v1!(DeleteOffsetsRequest { group_id: name, partitions: first })).await?;
    caller.send(&v1!(DeleteOffsetsRequest { group_id: name, all: true })).await?;
    for group in both {
        caller.send(&v1!(DeleteGroupsRequest { group_ids: [group] })).await?;
    }
    Ok(())
}
