//! The calls of share groups, the settings of groups, and what each kind of group answers to the
//! calls of the other.

use serde_json::{Value, json};

use super::AMPLE;
use super::groups::{consumer_join, consumer_member, join};
use super::offsets::{commit, committed};
use super::records::records;
use super::topics::{setting, topic};
use crate::cases::{Message, Situation, every_field, situation};
use crate::state::StatePart::{Available, GroupSettings, ShareGroup};

/// Settings of groups, and values at the edges of their ranges.
const SETTINGS: [(&str, &[&str]); 15] = [
    ("consumer.heartbeat.interval.ms", &["15000", "0", "45000"]),
    ("consumer.session.timeout.ms", &["60000", "0"]),
    ("errors.deadletterqueue.copy.record.enable", &["TRUE", "1"]),
    ("errors.deadletterqueue.topic.name", &["", "$unknown", "__letters"]),
    ("share.assignment.interval.ms", &["0", "-1"]),
    ("share.auto.offset.reset", &["earliest", "none", "by_duration:P1DT2H", "by_duration:1h"]),
    ("share.delivery.count.limit", &["0", "1", "10"]),
    ("share.heartbeat.interval.ms", &["15000", "0", "45000"]),
    ("share.isolation.level", &["read_committed", "READ_COMMITTED"]),
    ("share.partition.max.record.locks", &["99", "100", "10001"]),
    ("share.record.lock.duration.ms", &["999", "1000", " 60000 ", "1e4"]),
    ("share.renew.acknowledge.enable", &["false"]),
    ("share.session.timeout.ms", &["60000", "0"]),
    ("share.unknown", &["1"]),
    ("streams.num.standby.replicas", &["1", "-1"]),
];

fn alteration(offset: i64) -> Value {
    let partition = json!({ "PartitionIndex": 0, "StartOffset": offset });
    json!({ "GroupId": "$group", "Topics": [{ "TopicName": "$topic", "Partitions": [partition] }] })
}

fn share_join() -> Value {
    json!({ "GroupId": "$group", "MemberId": "$member", "SubscribedTopicNames": ["$topic"] })
}

/// Opens a session.
pub(crate) fn first_fetch(member: &str, max_records: i32, wait_ms: i32) -> Value {
    json!({
        "GroupId": "$group", "MemberId": member, "MaxWaitMs": wait_ms, "MinBytes": 1,
        "MaxRecords": max_records, "BatchSize": 500,
        "Topics": [{ "TopicId": "$topic_id", "Partitions": [{ "PartitionIndex": 0 }] }],
    })
}

fn batch(first: i64, last: i64, kind: i8) -> Value {
    json!({ "FirstOffset": first, "LastOffset": last, "AcknowledgeTypes": [kind] })
}

/// Acknowledges the first three records, in a request that has these `other` fields too.
fn acknowledging(kind: i8, mut other: Value) -> Value {
    let partition = json!({ "PartitionIndex": 0, "AcknowledgementBatches": [batch(0, 2, kind)] });
    other["GroupId"] = json!("$group");
    other["MemberId"] = json!("$member");
    other["ShareSessionEpoch"] = json!(1);
    other["Topics"] = json!([{ "TopicId": "$topic_id", "Partitions": [partition] }]);
    other
}

fn configuring(name: &str, value: &str) -> Value {
    let configs = setting(name, value);
    json!({ "Resources": [{ "ResourceType": 32, "ResourceName": "$group", "Configs": configs }] })
}

fn configured(name: &str, value: &str) -> [Message; 1] {
    [Message::new("IncrementalAlterConfigs", 1, configuring(name, value))]
}

/// `$group` is a share group without members, at the first of six records in two batches.
pub(crate) fn empty_group() -> Vec<Message> {
    [records(), vec![Message::new("AlterShareGroupOffsets", 0, alteration(0))]].concat()
}

fn share_member() -> Vec<Message> {
    [empty_group(), vec![Message::new("ShareGroupHeartbeat", 1, share_join())]].concat()
}

/// `$member` has a session, and the locks of the first batch.
fn locks() -> Vec<Message> {
    [share_member(), vec![Message::new("ShareFetch", 2, first_fetch("$member", 3, AMPLE))]].concat()
}

pub(super) fn all() -> Vec<Situation> {
    let all = [fetches, acknowledgements, administration, other_kind, settings];
    all.into_iter().flat_map(|situations| situations()).collect()
}

fn fetches() -> Vec<Situation> {
    let call = "ShareFetch";
    let next = acknowledging(1, first_fetch("$member", 10, 500));
    let renewal = acknowledging(4, json!({ "IsRenewAck": true, "MaxBytes": 0 }));
    vec![
        every_field(call, "locks", next)
            .given(locks())
            .with("ForgottenTopicsData", json!([[{ "TopicId": "$topic_id", "Partitions": [0] }]])),
        situation(call, "no session", first_fetch("$member", 4, 2_000))
            .given(share_member())
            .with("ShareAcquireMode", json!([1]))
            .with("BatchSize", json!([1, 3, 4]))
            .with("MaxBytes", json!([1]))
            .with("GroupId", json!(["$unknown"]))
            .with("ShareSessionEpoch", json!([-1, 1])),
        situation(call, "a second session", first_fetch("$member", 10, 2_000)).given(locks()),
        situation(call, "a renewal", renewal).given(locks()).since(2).changes(&[Available]),
    ]
}

fn acknowledgements() -> Vec<Situation> {
    let call = "ShareAcknowledge";
    let accept = acknowledging(1, json!({}));
    let renewal = acknowledging(4, json!({ "IsRenewAck": true }));
    let mut last = accept.clone();
    last["ShareSessionEpoch"] = json!(-1);
    let mut again = accept.clone();
    again["ShareSessionEpoch"] = json!(2);
    let pairs = json!([[batch(0, 0, 2), batch(2, 2, 3)], [batch(2, 2, 2), batch(0, 0, 2)]]);
    vec![
        every_field(call, "locks", accept.clone()).given(locks()),
        situation(call, "a release", acknowledging(2, json!({})))
            .given(locks())
            .since(2)
            .changes(&[Available])
            .with("AcknowledgeTypes", json!([[0], [1], [3], [4], [1, 2, 3]]))
            .with("AcknowledgementBatches", pairs)
            .with("LastOffset", json!([1, 3])),
        situation(call, "the end of a session", last).given(locks()).changes(&[Available]),
        situation(call, "accepted records", again)
            .given(locks())
            .given([Message::new(call, 2, accept)]),
        situation(call, "a renewal", renewal.clone()).given(locks()).since(2),
        situation(call, "a forbidden renewal", renewal)
            .given(configured("share.renew.acknowledge.enable", "false"))
            .given(locks())
            .since(2),
    ]
}

fn start_offsets() -> Value {
    let topic = json!({ "TopicName": "$topic", "Partitions": [0] });
    json!({ "Groups": [{ "GroupId": "$group", "Topics": [topic] }] })
}

fn deletion() -> Value {
    json!({ "GroupId": "$group", "Topics": [{ "TopicName": "$topic" }] })
}

fn administration() -> Vec<Situation> {
    let beat = json!({ "GroupId": "$group", "MemberId": "$member", "MemberEpoch": "$generation" });
    let describe = json!({ "GroupIds": ["$group"] });
    let delete = json!({ "GroupsNames": ["$group"] });
    let of_empty = |situation: Situation| situation.given(empty_group()).changes(&[ShareGroup]);
    let of_member = |call, body| situation(call, "a share member", body).given(share_member());
    vec![
        of_empty(every_field("ShareGroupHeartbeat", "an empty share group", share_join())),
        every_field("ShareGroupHeartbeat", "a share member", beat).given(share_member()),
        every_field("ShareGroupDescribe", "a share member", describe).given(share_member()),
        every_field("DescribeShareGroupOffsets", "locks", start_offsets()).given(locks()),
        of_empty(every_field("AlterShareGroupOffsets", "an empty share group", alteration(4))),
        of_empty(every_field("DeleteShareGroupOffsets", "an empty share group", deletion())),
        of_empty(situation("DeleteGroups", "an empty share group", delete.clone())),
        of_empty(situation("ListGroups", "an empty share group", json!({}))),
        of_member("AlterShareGroupOffsets", alteration(4)),
        of_member("DeleteShareGroupOffsets", deletion()),
        of_member("DeleteGroups", delete),
        of_member("ListGroups", json!({})).with("TypesFilter", json!([["Share"], ["consumer"]])),
    ]
}

fn other_kind() -> Vec<Situation> {
    let partition = json!([{ "Name": "$topic", "Partitions": [{ "PartitionIndex": 0 }] }]);
    let wanted = json!([{ "Name": "$topic", "PartitionIndexes": [0] }]);
    let mut offsets = json!({ "GroupId": "$group", "Topics": wanted });
    offsets["Groups"] = json!([offsets]);
    let member = json!({ "GroupId": "$group", "MemberId": "$member" });
    let mut leave = member.clone();
    leave["Members"] = json!([{ "MemberId": "$member" }]);
    let of_consumers = [
        ("JoinGroup", join("", None)),
        ("SyncGroup", member.clone()),
        ("Heartbeat", member),
        ("LeaveGroup", leave),
        ("ConsumerGroupHeartbeat", consumer_join(None)),
        ("ConsumerGroupDescribe", json!({ "GroupIds": ["$group"] })),
        ("DescribeGroups", json!({ "Groups": ["$group"] })),
        ("OffsetCommit", commit(3)),
        ("OffsetFetch", offsets),
        ("OffsetDelete", json!({ "GroupId": "$group", "Topics": partition })),
    ];
    let mut all = Vec::from(of_consumers.map(|(call, body)| {
        situation(call, "a share member", body).given(share_member()).changes(&[ShareGroup])
    }));
    for (name, given) in [("only offsets", committed()), ("a consumer", consumer_member(None))] {
        let of_shares = [
            ("ShareGroupHeartbeat", share_join()),
            ("ShareGroupDescribe", json!({ "GroupIds": ["$group"] })),
            ("DescribeShareGroupOffsets", start_offsets()),
            ("AlterShareGroupOffsets", alteration(0)),
            ("DeleteShareGroupOffsets", deletion()),
        ];
        all.extend(of_shares.map(|(call, body)| situation(call, name, body).given(given.clone())));
    }
    all
}

fn settings() -> Vec<Situation> {
    let given = || configured("share.delivery.count.limit", "3");
    let change = configuring("share.record.lock.duration.ms", "20000");
    let group = json!({ "ResourceType": 32, "ResourceName": "$group", "ConfigurationKeys": null });
    let values =
        SETTINGS.iter().flat_map(|(name, values)| values.iter().map(|value| setting(name, value)));
    vec![
        situation("DescribeConfigs", "a group", json!({ "Resources": [group] }))
            .given(given())
            .with("ResourceName", json!(["", "$unknown"])),
        situation("IncrementalAlterConfigs", "a group", change.clone())
            .given(given())
            .since(1)
            .changes(&[GroupSettings])
            .with("Configs", values.collect())
            .with("ConfigOperation", json!([1, 2]))
            .with("ResourceName", json!([""]))
            .with("ValidateOnly", json!([true])),
        situation("AlterConfigs", "a group", change).given(given()).changes(&[GroupSettings]),
        every_field("ListConfigResources", "a group", json!({ "ResourceTypes": [32] }))
            .given(given())
            .given(topic(1))
            .with("ResourceTypes", json!([[2], [4, 16]])),
    ]
}
