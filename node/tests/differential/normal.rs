//! Takes out of an answer what two correct servers need not agree on: ids, addresses, clocks, the
//! wording of messages, and the topics, groups and users of other cases.

use std::collections::BTreeMap;

use kafka_protocol::ResponseError;
use serde_json::{Value, json};

use crate::schema::{NO_ID, call_of};
use crate::session::base_time;

/// Numbers of which only the sign counts. Kafka has one node here, and Waymark three.
const ANY_POSITIVE: [&str; 19] = [
    "AssignmentEpoch",
    "BrokerId",
    "ControllerId",
    "GenerationId",
    "GroupEpoch",
    "HeartbeatIntervalMs",
    "IsrNodes",
    "LeaderId",
    "LogEndOffset",
    "MemberEpoch",
    "NodeId",
    "PartitionSize",
    "Port",
    "ReplicaId",
    "ReplicaNodes",
    "ReplicationFactor",
    "SessionId",
    "TotalBytes",
    "UsableBytes",
];
/// Numbers that each server counts from 0 in its own way.
const ANY_FROM_ZERO: [&str; 3] = ["Epoch", "LeaderEpoch", "ProducerId"];
/// Strings of which only the presence counts.
const ANY_TEXT: [&str; 4] = ["ClusterId", "Documentation", "LogDir", "TopicId"];
/// Lists with an element for each node.
const OF_NODES: [&str; 6] =
    ["Brokers", "CurrentVoters", "IsrNodes", "NodeEndpoints", "Nodes", "ReplicaNodes"];
/// Lists that may name every topic or group of the cluster.
const OF_ALL_CASES: [&str; 4] = ["ConfigResources", "Groups", "ReplicaElectionResults", "Topics"];
/// Lists in no order whose elements have no field that identifies them.
const UNORDERED: [&str; 3] = ["CredentialInfos", "Entity", "Entries"];
const HOUR: i64 = 3_600_000;

pub(crate) struct Normaliser<'a> {
    /// The beginning of the names of this case.
    pub(crate) prefix: &'a str,
    /// What the server has chosen, by the word that stands for it.
    pub(crate) learned: &'a BTreeMap<&'static str, Value>,
    /// The request.
    pub(crate) sent: &'a Value,
}

impl Normaliser<'_> {
    /// Normalises the value of a field.
    pub(crate) fn apply(&self, field: &str, value: Value) -> Value {
        match value {
            Value::Object(all) => {
                // Some clients take any message for an error, so that of a success is compared.
                let succeeds = all.get("ErrorCode").is_some_and(|code| code == 0)
                    && all.get("AcknowledgeErrorCode").is_none_or(|code| code == 0);
                let compared =
                    all.into_iter().filter(|(name, _)| succeeds || !name.ends_with("ErrorMessage"));
                compared.map(|(name, value)| (name.clone(), self.apply(&name, value))).collect()
            }
            Value::Array(mut all) => {
                all.retain(|element| !self.is_foreign(field, element));
                let mut all: Vec<Value> = all.into_iter().map(|it| self.apply(field, it)).collect();
                if OF_NODES.contains(&field) {
                    all.dedup();
                }
                if UNORDERED.contains(&field) {
                    all.sort_by_key(Value::to_string);
                }
                all.into()
            }
            Value::String(text) => json!(self.text(field, &text)),
            Value::Number(number) if number.is_i64() => {
                normal_number(field, number.as_i64().unwrap())
            }
            other => other,
        }
    }

    fn is_foreign(&self, list: &str, element: &Value) -> bool {
        if element["CredentialInfos"][0].is_object() || element["Values"].is_array() {
            return !element.to_string().contains(self.prefix);
        }
        let name = ["Name", "Topic", "GroupId", "ResourceName"]
            .iter()
            .find_map(|key| element[key].as_str());
        OF_ALL_CASES.contains(&list)
            && name.is_some_and(|name| !name.contains(self.prefix) && !mentions(self.sent, name))
    }

    fn text(&self, field: &str, text: &str) -> String {
        match self.learned.iter().find(|(_, value)| *value == text) {
            Some((word, _)) => (*word).to_owned(),
            None if ANY_TEXT.contains(&field) && !text.is_empty() && text != NO_ID => "set".into(),
            None => text.replace(self.prefix, "$"),
        }
    }
}

fn mentions(value: &Value, name: &str) -> bool {
    match value {
        Value::Array(all) => all.iter().any(|it| mentions(it, name)),
        Value::Object(all) => all.values().any(|it| mentions(it, name)),
        other => other == name,
    }
}

fn normal_number(field: &str, number: i64) -> Value {
    let since_base = number.saturating_sub(base_time());
    match field {
        "ErrorCode" | "AcknowledgeErrorCode" => {
            match ResponseError::try_from_code(number.try_into().unwrap()) {
                Some(error) => json!(format!("{error:?}")),
                None => json!("NoError"),
            }
        }
        "ApiKey" => json!(call_of(number)),
        _ if number > 0 && ANY_POSITIVE.contains(&field) => json!("positive"),
        _ if number >= 0 && ANY_FROM_ZERO.contains(&field) => json!("set"),
        _ if !field.contains("Time") || number < base_time() - HOUR => json!(number),
        _ if (24 * HOUR..25 * HOUR).contains(&since_base) => json!("now"),
        _ => json!(format!("$time{since_base:+}")),
    }
}
