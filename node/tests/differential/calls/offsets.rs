//! The calls that commit, read and delete a group's offsets.

use serde_json::{Value, json};

use super::groups::{classic_member, consumer_member, departed_member, static_member};
use super::topics::topic;
use crate::cases::{Message, Situation, every_field, situation};
use crate::state::StatePart::Offsets;

/// A commit from outside of the group, as tools and consumers with `assign` send it.
pub(super) fn commit(offset: i64) -> Value {
    let partition = json!({
        "PartitionIndex": 0, "CommittedOffset": offset, "CommittedLeaderEpoch": 7,
        "CommittedMetadata": "note",
    });
    json!({ "GroupId": "$group", "Topics": [{ "Name": "$topic", "Partitions": [partition] }] })
}

fn commit_of_member(instance: Option<&str>) -> Value {
    let mut commit = commit(5);
    commit["MemberId"] = json!("$member");
    commit["GenerationIdOrMemberEpoch"] = json!("$generation");
    commit["GroupInstanceId"] = json!(instance);
    commit
}

/// `$group` has no members, and offset 3 for the first of two partitions of `$topic`.
pub(super) fn committed() -> Vec<Message> {
    topic(2).into_iter().chain([Message::new("OffsetCommit", 8, commit(3))]).collect()
}

fn other_topic() -> Message {
    let other = json!({ "Name": "$other", "NumPartitions": 1, "ReplicationFactor": -1 });
    Message::new("CreateTopics", 7, json!({ "Topics": [other] }))
}

pub(super) fn all() -> Vec<Situation> {
    let changing = commits().into_iter().chain(deletions());
    changing.map(|situation| situation.changes(&[Offsets])).chain(reads()).collect()
}

fn commits() -> Vec<Situation> {
    let of_member = |name, instance| {
        situation("OffsetCommit", name, commit_of_member(instance))
            .with("GenerationIdOrMemberEpoch", json!([-1, 0, "$generation+1"]))
            .with("MemberId", json!(["", "$unknown"]))
            .with("GroupId", json!(["$unknown"]))
    };
    let twice = json!([{ "CommittedOffset": 9 }, { "CommittedOffset": 8 }]);
    let one_unknown = json!([{ "CommittedOffset": 9 }, { "PartitionIndex": 50 }]);
    vec![
        every_field("OffsetCommit", "no members", commit(5))
            .given(committed())
            .with("CommittedOffset", json!([-1001, i64::MAX]))
            .with("CommittedMetadata", json!(["a\u{fffd}", "x".repeat(4_096), "x".repeat(4_097)]))
            .with("Partitions", json!([twice, one_unknown])),
        of_member("a classic member", None).given(classic_member()),
        of_member("a departed member", None).given(departed_member()),
        of_member("a consumer", None).given(consumer_member(None)),
        of_member("a static member", Some("$instance"))
            .given(static_member())
            .since(7)
            .with("MemberId", json!(["$former_member"]))
            .with("GroupInstanceId", json!([null, "$unknown"])),
        situation("OffsetCommit", "beside a member", commit(5)).given(classic_member()),
        situation("OffsetCommit", "a topic that the member does not read", commit_of_member(None))
            .given([other_topic()])
            .given(classic_member())
            .with("Name", json!(["$other"])),
    ]
}

fn reads() -> [Situation; 3] {
    let topics = json!([{ "Name": "$topic", "PartitionIndexes": [0, 1] }]);
    let read = |member: Value, epoch: Value| {
        let group = json!({ "GroupId": "$group", "MemberId": member, "MemberEpoch": epoch, "Topics": topics });
        json!({ "GroupId": "$group", "Topics": topics, "Groups": [group] })
    };
    let negative = Message::new("OffsetCommit", 8, commit(-2));
    [
        every_field("OffsetFetch", "no members", read(json!(null), json!(-1))).given(committed()),
        situation("OffsetFetch", "a negative offset", read(json!(null), json!(-1)))
            .given(committed())
            .given([negative]),
        situation("OffsetFetch", "a consumer", read(json!("$member"), json!("$generation")))
            .given(consumer_member(None))
            .since(9)
            .with("MemberId", json!(["$unknown"]))
            .with("MemberEpoch", json!([-1, "$generation+1"])),
    ]
}

fn deletions() -> [Situation; 3] {
    let named = |topic| json!({ "Name": topic, "Partitions": [{ "PartitionIndex": 0 }] });
    let deletion = || json!({ "GroupId": "$group", "Topics": [named("$topic")] });
    let by_member = || Message::new("OffsetCommit", 9, commit_of_member(None));
    [
        every_field("OffsetDelete", "no members", deletion())
            .given(committed())
            .with("PartitionIndex", json!([1])),
        situation("OffsetDelete", "a classic member", deletion())
            .given([other_topic()])
            .given(classic_member())
            .given([by_member()])
            .with("Topics", json!([[named("$other")], [named("$topic"), named("$other")]])),
        situation("OffsetDelete", "a consumer", deletion())
            .given(consumer_member(None))
            .given([by_member()]),
    ]
}
