//! The calls of transactional producers, in and out of their order, and what readers get of them.

use serde_json::{Value, json};

use super::produce::produce;
use super::records::{fetch, list_offsets};
use super::topics::topic;
use crate::cases::{Message, Situation, every_field, situation};
use crate::state::StatePart::Offsets;

/// The attribute of a batch that belongs to a transaction.
const TRANSACTIONAL: i32 = 16;

pub(super) fn all() -> Vec<Situation> {
    [ordinary(), out_of_order(), readers()].into_iter().flatten().collect()
}

fn init() -> Value {
    json!({ "TransactionalId": "$id", "TransactionTimeoutMs": 600_000 })
}

/// Adds the producer to the fields of a request.
fn own(mut fields: Value, prefix: &str) -> Value {
    for (name, value) in [
        ("TransactionalId", "$id"),
        ("ProducerId", "$producer"),
        ("ProducerEpoch", "$producer_epoch"),
    ] {
        fields[format!("{prefix}{name}")] = json!(value);
    }
    fields
}

fn add_partition() -> Value {
    own(json!({ "V3AndBelowTopics": [{ "Name": "$topic", "Partitions": [0] }] }), "V3AndBelow")
}

fn add_group() -> Value {
    own(json!({ "GroupId": "$group" }), "")
}

fn offset() -> Value {
    let topic = json!({ "Name": "$topic", "Partitions": [{ "CommittedOffset": 2 }] });
    own(json!({ "GroupId": "$group", "Topics": [topic] }), "")
}

fn end(commits: bool) -> Value {
    own(json!({ "Committed": commits }), "")
}

fn write() -> Value {
    let batch = json!({ "Attributes": TRANSACTIONAL, "ProducerId": "$producer", "ProducerEpoch": "$producer_epoch", "BaseSequence": 0 });
    let mut request = produce(&batch);
    request["TransactionalId"] = json!("$id");
    request
}

/// The first steps of a transaction: a topic, the id, a partition, a batch, a group, an offset.
fn steps(count: usize) -> impl Iterator<Item = Message> {
    let own = [
        ("InitProducerId", 4, init()),
        ("AddPartitionsToTxn", 3, add_partition()),
        ("Produce", 9, write()),
        ("AddOffsetsToTxn", 3, add_group()),
        ("TxnOffsetCommit", 3, offset()),
    ];
    // Kafka creates the topic of its coordinators at the first lookup.
    let lookup = Message::new("FindCoordinator", 3, json!({ "Key": "$id", "KeyType": 1 }));
    let own =
        own.into_iter().take(count).map(|(call, version, body)| Message::new(call, version, body));
    topic(1).into_iter().chain([lookup]).chain(own)
}

/// A whole transaction. Kafka writes its markers after the answer, and a new producer waits for
/// them.
fn ended(commits: bool) -> impl Iterator<Item = Message> {
    steps(5)
        .chain([Message::new("EndTxn", 3, end(commits)), Message::new("InitProducerId", 4, init())])
}

fn ordinary() -> Vec<Situation> {
    let listed = json!({ "ProducerIdFilters": ["$producer"] });
    vec![
        every_field("InitProducerId", "a transactional id", init()).given(steps(0)),
        every_field("AddPartitionsToTxn", "a transactional id", add_partition()).given(steps(1)),
        every_field("AddOffsetsToTxn", "a transactional id", add_group()).given(steps(1)),
        every_field("TxnOffsetCommit", "an open transaction", offset())
            .given(steps(4))
            .changes(&[Offsets]),
        every_field("EndTxn", "an open transaction", end(true)).given(steps(5)),
        every_field(
            "DescribeTransactions",
            "an open transaction",
            json!({ "TransactionalIds": ["$id"] }),
        )
        .given(steps(3)),
        // A node lists its own ids, and this request goes where the last step went.
        situation("ListTransactions", "an open transaction", listed.clone())
            .given(steps(2))
            .with("StateFilters", json!([["Ongoing"], ["Empty"], ["unheard of"]]))
            .with("TransactionalIdPattern", json!([".*id", "id", "("])),
        situation("ListTransactions", "a new id", listed).given(steps(1)).since(1),
    ]
}

fn out_of_order() -> Vec<Situation> {
    let fenced = || steps(1).chain([Message::new("InitProducerId", 4, init())]);
    let former = |mut request: Value, field: &str| {
        request[field] = json!("$producer_epoch-1");
        request
    };
    vec![
        situation("Produce", "a partition that was not added", write()).given(steps(1)),
        situation("TxnOffsetCommit", "a group that was not added", offset()).given(steps(1)),
        situation("EndTxn", "no transaction", end(true))
            .given(steps(1))
            .with("Committed", json!([false])),
        situation("AddOffsetsToTxn", "a fenced producer", former(add_group(), "ProducerEpoch"))
            .given(fenced()),
        situation("EndTxn", "a fenced producer", former(end(true), "ProducerEpoch"))
            .given(fenced()),
    ]
}

fn readers() -> Vec<Situation> {
    let committed = |mut request: Value| {
        request["IsolationLevel"] = json!(1);
        request
    };
    let (from_start, latest) =
        (|| committed(fetch(&json!(0))), || committed(list_offsets(&json!(-1))));
    let stable = json!({ "Groups": [{ "GroupId": "$group", "Topics": [{ "Name": "$topic", "PartitionIndexes": [0] }] }], "RequireStable": true });
    let both_levels = || json!([0]);
    vec![
        situation("Fetch", "an open transaction", from_start())
            .given(steps(3))
            .with("IsolationLevel", both_levels()),
        situation("Fetch", "an aborted transaction", from_start())
            .given(ended(false))
            .with("IsolationLevel", both_levels()),
        situation("Fetch", "a committed transaction", from_start()).given(ended(true)),
        situation("ListOffsets", "an open transaction", latest())
            .given(steps(3))
            .since(2)
            .with("IsolationLevel", both_levels()),
        situation("OffsetFetch", "a pending offset", stable.clone())
            .given(steps(5))
            .since(8)
            .with("RequireStable", json!([false])),
        situation("OffsetFetch", "a committed transaction", stable).given(ended(true)).since(8),
    ]
}
