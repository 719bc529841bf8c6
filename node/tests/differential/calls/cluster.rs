//! The calls about the cluster as a whole: versions, nodes, leaders, disks and access control.

use serde_json::json;

use super::AMPLE;
use super::records::records;
use super::topics::topic;
use crate::cases::{Situation, every_field, situation};
use crate::state::StatePart::Topics;

pub(super) fn all() -> Vec<Situation> {
    let software = json!({ "ClientSoftwareName": "test", "ClientSoftwareVersion": "1.0" });
    let partition = json!([{ "Topic": "$topic", "Partitions": [0] }]);
    let reassigned = json!({ "Topics": [{ "Name": "$topic", "PartitionIndexes": [0] }] });
    let cancelled = json!([{ "PartitionIndex": 0, "Replicas": null }]);
    let cancelled = json!({ "Topics": [{ "Name": "$topic", "Partitions": cancelled }] });
    let replica = json!([{ "Name": "$topic", "Partitions": [0] }]);
    let elsewhere = json!({ "Dirs": [{ "Path": "/missing", "Topics": replica }] });
    let election = json!({ "TopicPartitions": partition, "TimeoutMs": AMPLE });
    let quorum = json!({ "TopicName": "__cluster_metadata", "Partitions": [{}] });
    let mut all = vec![
        every_field("DescribeQuorum", "voters", json!({ "Topics": [quorum] })),
        every_field("ApiVersions", "a client", software).with("ClientSoftwareName", json!(["a b"])),
        every_field("SaslHandshake", "no security", json!({ "Mechanism": "PLAIN" })),
        every_field("SaslAuthenticate", "no security", json!({ "AuthBytes": "token" })),
        every_field("DescribeCluster", "brokers", json!({})).with("EndpointType", json!([2])),
        every_field("DescribeLogDirs", "records", json!({ "Topics": partition })).given(records()),
        every_field("AlterReplicaLogDirs", "an unknown directory", elsewhere).given(topic(1)),
        every_field("ListPartitionReassignments", "a topic", reassigned).given(topic(1)),
        every_field("AlterPartitionReassignments", "no move", cancelled)
            .given(topic(1))
            .with("Replicas", json!([[50], [1, 1]])),
        every_field("ElectLeaders", "a topic", election)
            .given(topic(1))
            .with("ElectionType", json!([1])),
    ];
    all.extend(metadata());
    all.extend(access_control());
    all
}

fn metadata() -> [Situation; 5] {
    let named = |creates: bool| json!({ "Topics": [{ "Name": "$topic" }], "AllowAutoTopicCreation": creates });
    let by_id = json!({ "Topics": [{ "Name": null, "TopicId": "$topic_id" }] });
    let page = |partition: i32| {
        let cursor = json!({ "TopicName": "$topic", "PartitionIndex": partition });
        json!({ "Topics": [{ "Name": "$topic" }], "ResponsePartitionLimit": 2, "Cursor": cursor })
    };
    [
        every_field("Metadata", "a topic", named(false))
            .given(topic(2))
            .with("Name", json!([".", "__consumer_offsets"]))
            .with("TopicId", json!(["$topic_id"])),
        situation("Metadata", "first use", named(true))
            .changes(&[Topics])
            .with("Name", json!(["$illegal name"]))
            .with("AllowAutoTopicCreation", json!([false])),
        situation("Metadata", "by id", by_id)
            .given(topic(1))
            .since(10)
            .with("Name", json!(["", "$unknown"]))
            .with("TopicId", json!(["01234567-89ab-cdef-0123-456789abcdef"])),
        every_field(
            "DescribeTopicPartitions",
            "a topic",
            json!({ "Topics": [{ "Name": "$topic" }] }),
        )
        .given(topic(2))
        .with("ResponsePartitionLimit", json!([1, 2])),
        situation("DescribeTopicPartitions", "a page", page(1))
            .given(topic(4))
            .with("PartitionIndex", json!([-1, 0, 2, 4, 50]))
            .with("TopicName", json!(["", "$unknown"])),
    ]
}

fn access_control() -> [Situation; 3] {
    let filter = json!({
        "ResourceTypeFilter": 2, "ResourceNameFilter": "orders", "PrincipalFilter": "User:a",
        "HostFilter": "*", "Operation": 3, "PermissionType": 3,
    });
    let rule = json!({
        "ResourceType": 2, "ResourceName": "orders", "Principal": "User:a", "Host": "*",
        "Operation": 3, "PermissionType": 3,
    });
    [
        every_field("CreateAcls", "no security", json!({ "Creations": [rule] })),
        every_field("DeleteAcls", "no security", json!({ "Filters": [filter] })),
        every_field("DescribeAcls", "no security", filter),
    ]
}
