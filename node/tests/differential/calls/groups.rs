//! The calls of group members, in both protocols, and those that list, describe and delete groups.

use serde_json::{Value, json};

use super::AMPLE;
use super::offsets::committed;
use super::topics::topic;
use crate::cases::{Message, Situation, every_field, situation};
use crate::state::StatePart::{Groups, Offsets};

/// Kafka creates its topic for offsets when it is first asked for a coordinator.
pub(crate) fn coordinator_is_ready() -> [Message; 2] {
    [
        Message::new("FindCoordinator", 3, json!({ "Key": "$group" })),
        Message::new("DescribeGroups", 5, json!({ "Groups": ["$group"] })),
    ]
}

pub(super) fn join(member: &str, instance: Option<&str>) -> Value {
    json!({
        "GroupId": "$group", "MemberId": member, "GroupInstanceId": instance,
        "SessionTimeoutMs": 300_000, "RebalanceTimeoutMs": AMPLE, "ProtocolType": "consumer",
        "Protocols": [{ "Name": "range", "Metadata": { "Topics": ["$topic"] } }],
    })
}

/// On Kafka the only member leads, so it assigns both partitions to itself.
fn sync(instance: Option<&str>) -> Value {
    let all = json!({ "AssignedPartitions": [{ "Topic": "$topic", "Partitions": [0, 1] }] });
    json!({
        "GroupId": "$group", "GenerationId": "$generation", "MemberId": "$member",
        "GroupInstanceId": instance, "ProtocolType": "consumer", "ProtocolName": "range",
        "Assignments": [{ "MemberId": "$member", "Assignment": all }],
    })
}

/// A classic member joins. Only a static one gets its id at once in the newer versions.
fn joins(instance: Option<&str>) -> [Message; 2] {
    let version = if instance.is_some() { 9 } else { 3 };
    [
        Message::new("JoinGroup", version, join("", instance)),
        Message::new("SyncGroup", 5, sync(instance)),
    ]
}

/// `$member` is the only member of `$group`, and owns both partitions of `$topic`.
pub(super) fn classic_member() -> Vec<Message> {
    [topic(2), joins(None)].concat()
}

/// As [`classic_member`], for a static member that has replaced `$former_member`.
pub(super) fn static_member() -> Vec<Message> {
    [topic(2), joins(Some("$instance")), joins(Some("$instance"))].concat()
}

pub(super) fn consumer_join(instance: Option<&str>) -> Value {
    json!({
        "GroupId": "$group", "MemberId": "$member", "MemberEpoch": 0, "InstanceId": instance,
        "RebalanceTimeoutMs": AMPLE, "SubscribedTopicNames": ["$topic"], "TopicPartitions": [],
    })
}

fn consumer_heartbeat() -> Value {
    json!({
        "GroupId": "$group", "MemberId": "$member", "MemberEpoch": "$generation",
        "TopicPartitions": [{ "TopicId": "$topic_id", "Partitions": [0, 1] }],
    })
}

/// As [`classic_member`], in the newer protocol.
pub(super) fn consumer_member(instance: Option<&str>) -> Vec<Message> {
    let steps = [consumer_join(instance), consumer_heartbeat()];
    [topic(2), steps.map(|body| Message::new("ConsumerGroupHeartbeat", 1, body))].concat()
}

/// `$member` has left `$group`.
pub(super) fn departed_member() -> Vec<Message> {
    let leave = json!({ "GroupId": "$group", "MemberId": "$member" });
    [classic_member(), vec![Message::new("LeaveGroup", 0, leave)]].concat()
}

pub(super) fn all() -> Vec<Situation> {
    let key = json!({ "Key": "$group", "CoordinatorKeys": ["$group"] });
    let changing = [joining(), membership(), client_assigned(), consumers()].into_iter().flatten();
    let mut all: Vec<_> = changing.map(|situation| situation.changes(&[Groups])).collect();
    all.push(every_field("FindCoordinator", "a group", key).with("KeyType", json!([1, 2])));
    all.extend(administration());
    all
}

fn joining() -> Vec<Situation> {
    let subscription = |version: i32, written_as: i32| json!({ "Topics": ["$topic"], "Version": version, "WrittenAs": written_as });
    let subscriptions = [(1, 1), (3, 3), (1, 0), (3, 1), (0, 3), (9, 3)];
    let asks_for_id = Message::new("JoinGroup", 9, join("", None));
    vec![
        every_field("JoinGroup", "a new group", join("", None))
            .given(topic(2))
            .with("SessionTimeoutMs", json!([5_999, 1_800_000, 1_800_001]))
            .unanswered("Protocols=duplicate"),
        situation("JoinGroup", "with its new id", join("$member", None))
            .given(topic(2))
            .given([asks_for_id])
            .since(9)
            .with("Metadata", subscriptions.map(|it| subscription(it.0, it.1)).into())
            .with(
                "Metadata",
                json!([{ "Topics": [] }, { "Topics": ["$unknown", "$illegal name"] }]),
            )
            .with("Name", json!(["roundrobin", "sticky", "cooperative-sticky"]))
            .with("ProtocolType", json!(["connect"]))
            .with("MemberId", json!(["$unknown"])),
        situation("JoinGroup", "a member", join("$member", None))
            .given(classic_member())
            .with("MemberId", json!(["$unknown"]))
            .with("GroupInstanceId", json!(["$unknown"]))
            .with("ProtocolType", json!(["connect"])),
        situation("JoinGroup", "a static member", join("$member", Some("$instance")))
            .given(static_member())
            .since(5)
            .with("MemberId", json!(["", "$former_member", "$unknown"])),
    ]
}

fn membership() -> Vec<Situation> {
    let heartbeat = |instance: Option<&str>| {
        json!({
            "GroupId": "$group", "GenerationId": "$generation", "MemberId": "$member",
            "GroupInstanceId": instance,
        })
    };
    let leave = |instance: Option<&str>| {
        let member = json!({ "MemberId": "$member", "GroupInstanceId": instance });
        json!({ "GroupId": "$group", "MemberId": "$member", "Members": [member] })
    };
    let instance = Some("$instance");
    let of_static = |call, body| {
        situation(call, "a static member", body)
            .given(static_member())
            .since(3)
            .with("MemberId", json!(["", "$former_member", "$unknown"]))
            .with("GroupInstanceId", json!([null, "$unknown"]))
    };
    let [joined, _] = joins(None);
    vec![
        every_field("SyncGroup", "a member", sync(None))
            .given(classic_member())
            .with("GenerationId", json!([0])),
        situation("SyncGroup", "after the join", sync(None)).given(topic(2)).given([joined]),
        every_field("Heartbeat", "a member", heartbeat(None))
            .given(classic_member())
            .with("GenerationId", json!([0])),
        every_field("LeaveGroup", "a member", leave(None)).given(classic_member()),
        of_static("SyncGroup", sync(instance)),
        of_static("Heartbeat", heartbeat(instance)),
        of_static("LeaveGroup", leave(instance)),
        situation("SyncGroup", "a departed member", sync(None)).given(departed_member()),
        situation("Heartbeat", "a departed member", heartbeat(None)).given(departed_member()),
        situation("LeaveGroup", "a departed member", leave(None)).given(departed_member()),
    ]
}

/// A short rebalance timeout shortens Waymark's wait for more members of a new group.
fn own_join(member: &str, instance: Option<&str>) -> Value {
    let mut join = join(member, instance);
    (join["Protocols"][0]["Name"], join["RebalanceTimeoutMs"]) = (json!("own"), json!(1_500));
    join
}

fn own_sync(instance: Option<&str>) -> Value {
    let mut sync = sync(instance);
    sync["ProtocolName"] = json!("own");
    sync
}

/// As [`joins`], with an assignor that the cluster does not have.
fn joins_with_own(instance: Option<&str>) -> Vec<Message> {
    let [join, sync] = joins(instance);
    vec![
        Message { body: own_join("", instance), ..join },
        Message { body: own_sync(instance), ..sync },
    ]
}

/// As [`classic_member`], in a group in which the member assigns.
fn assigning_member() -> Vec<Message> {
    [topic(2).to_vec(), joins_with_own(None)].concat()
}

fn client_assigned() -> Vec<Situation> {
    let instance = Some("$instance");
    let joined = [topic(2).to_vec(), joins_with_own(None)[..1].to_vec()].concat();
    let replaced = [topic(2).to_vec(), joins_with_own(instance), joins_with_own(instance)].concat();
    let of_member = |call, name, body, given: &Vec<Message>| {
        situation(call, name, body).given(given.clone()).with("MemberId", json!(["$unknown"]))
    };
    let of_static = |call, body| {
        of_member(call, "a static leader", body, &replaced)
            .since(5)
            .with("MemberId", json!(["$former_member"]))
    };
    let leave = json!({ "GroupId": "$group", "MemberId": "$member", "Members": [{ "MemberId": "$member" }] });
    let (member, later) = (assigning_member(), json!(["$generation+1"]));
    let heartbeat =
        json!({ "GroupId": "$group", "GenerationId": "$generation", "MemberId": "$member" });
    vec![
        of_member("JoinGroup", "a leader", own_join("$member", None), &member)
            .with("ProtocolType", json!(["connect"])),
        of_member("JoinGroup", "a leader that must assign", own_join("$member", None), &joined),
        of_static("JoinGroup", own_join("$member", instance)).with("MemberId", json!([""])),
        of_member("SyncGroup", "a leader", own_sync(None), &member)
            .with("GenerationId", later.clone())
            .with("ProtocolName", json!(["range", null])),
        of_member("SyncGroup", "a leader that must assign", own_sync(None), &joined)
            .with("Assignments", json!([[]]))
            .with("Assignment", json!(["$unknown"])),
        of_static("SyncGroup", own_sync(instance)),
        of_member("Heartbeat", "a leader", heartbeat.clone(), &member).with("GenerationId", later),
        of_member("Heartbeat", "a leader that must assign", heartbeat, &joined),
        of_member("LeaveGroup", "a leader", leave.clone(), &member),
        of_member("LeaveGroup", "a leader that must assign", leave, &joined),
        situation("ConsumerGroupHeartbeat", "a leader", consumer_join(None)).given(joined.clone()),
        situation("DescribeGroups", "a leader that must assign", json!({ "Groups": ["$group"] }))
            .given(joined),
    ]
}

fn consumers() -> Vec<Situation> {
    let (call, instance) = ("ConsumerGroupHeartbeat", Some("$instance"));
    let mut leave = consumer_heartbeat();
    (leave["MemberEpoch"], leave["InstanceId"]) = (json!(-2), json!(instance));
    vec![
        every_field(call, "a new group", consumer_join(None))
            .given(topic(2))
            .with("ServerAssignor", json!(["range", "uniform"]))
            .with("SubscribedTopicRegex", json!(["("]))
            .with("TopicPartitions", json!([[{ "TopicId": "$topic_id", "Partitions": [0] }]])),
        every_field(call, "a member", consumer_heartbeat())
            .given(consumer_member(None))
            .with("MemberEpoch", json!([0, -3])),
        situation(call, "the same member", consumer_join(None)).given(consumer_member(None)),
        situation(call, "a static member joins", consumer_join(instance))
            .given(consumer_member(instance))
            .with("MemberId", json!(["$unknown"])),
        situation(call, "a static member leaves", leave)
            .given(consumer_member(instance))
            .with("MemberEpoch", json!([-1]))
            .with("MemberId", json!(["$unknown"]))
            .with("InstanceId", json!(["$unknown"])),
    ]
}

fn administration() -> Vec<Situation> {
    let group = json!(["$group"]);
    let (list, describe) = (json!({}), json!({ "Groups": group }));
    let (consumers, delete) = (json!({ "GroupIds": group }), json!({ "GroupsNames": group }));
    let mut all = vec![
        every_field("ListGroups", "a classic member", list.clone())
            .given(classic_member())
            .with("StatesFilter", json!([["Stable"], ["stable"], ["Empty"], [""], ["$unknown"]]))
            .with("TypesFilter", json!([["classic"], ["Consumer"], ["share"], ["$unknown"]])),
        every_field("DescribeGroups", "a classic member", describe.clone()).given(classic_member()),
        every_field("ConsumerGroupDescribe", "a consumer", consumers.clone())
            .given(consumer_member(None)),
        every_field("DeleteGroups", "only offsets", delete.clone())
            .given(committed())
            .changes(&[Groups, Offsets]),
    ];
    let states = [
        ("only offsets", committed()),
        ("a static member", static_member()),
        ("a leader", assigning_member()),
        ("a departed member", departed_member()),
        ("a static consumer", consumer_member(Some("$instance"))),
    ];
    for (name, given) in states {
        let situations = [
            situation("ListGroups", name, list.clone()),
            situation("DescribeGroups", name, describe.clone()),
            situation("ConsumerGroupDescribe", name, consumers.clone()),
            situation("DeleteGroups", name, delete.clone()).changes(&[Groups, Offsets]),
        ];
        all.extend(situations.map(|situation| situation.given(given.clone())));
    }
    all
}
