//! The calls about users: their SCRAM credentials and their quotas.

use serde_json::{Value, json};

use crate::cases::{Message, Situation, every_field, situation};
use crate::state::StatePart::{Credentials, Quotas};

/// A limit that no case reaches, for a default applies to all of them.
const AMPLE_RATE: i64 = 1 << 40;

pub(super) fn all() -> Vec<Situation> {
    credentials().into_iter().chain(quotas()).collect()
}

fn credential(mechanism: i8) -> Value {
    json!({
        "Name": "$user", "Mechanism": mechanism, "Iterations": 4096,
        "Salt": "salt", "SaltedPassword": "salted",
    })
}

fn credentials() -> [Situation; 5] {
    const ALTER: &str = "AlterUserScramCredentials";
    let user = || [Message::new(ALTER, 0, json!({ "Upsertions": [credential(1)] }))];
    let deletions = json!([{ "Name": "$user", "Mechanism": 1 }]);
    let named = json!({ "Users": [{ "Name": "$user" }] });
    [
        every_field("DescribeUserScramCredentials", "a user", named).given(user()),
        every_field(ALTER, "a new user", json!({ "Upsertions": [credential(1)] }))
            .changes(&[Credentials])
            .with("Mechanism", json!([2]))
            .with("Iterations", json!([4095, 16_384, 16_385])),
        every_field(ALTER, "a deletion", json!({ "Deletions": deletions }))
            .given(user())
            .changes(&[Credentials])
            .with("Mechanism", json!([2])),
        situation(ALTER, "two mechanisms", json!({ "Upsertions": [credential(1), credential(2)] }))
            .changes(&[Credentials])
            .with("Iterations", json!([1])),
        situation(
            ALTER,
            "a swap",
            json!({ "Deletions": deletions, "Upsertions": [credential(2)] }),
        )
        .given(user())
        .changes(&[Credentials])
        .with("Upsertions.Mechanism", json!([1])),
    ]
}

/// Returns an entry that limits the producers of `$user`, with these client ids.
fn quota(client_ids: &[Value]) -> Value {
    let part = |kind: &str, name: &Value| json!({ "EntityType": kind, "EntityName": name });
    let clients = client_ids.iter().map(|name| part("client-id", name));
    let entity: Value = [part("user", &json!("$user"))].into_iter().chain(clients).collect();
    json!({ "Entity": entity, "Ops": [{ "Key": "producer_byte_rate", "Value": AMPLE_RATE }] })
}

fn quotas() -> [Situation; 4] {
    const ALTER: &str = "AlterClientQuotas";
    let entries = json!([quota(&[]), quota(&[json!("$client")]), quota(&[Value::Null])]);
    let three = || [Message::new(ALTER, 1, json!({ "Entries": entries }))];
    let part = |kind: &str, how: i8, name: Value| json!({ "EntityType": kind, "MatchType": how, "Match": name });
    let user = part("user", 0, json!("$user"));
    let default = json!({ "Components": [part("client-id", 1, Value::Null), user] });
    [
        every_field("DescribeClientQuotas", "a user", json!({ "Components": [user] }))
            .given(three())
            .with("EntityType", json!(["client-id", "ip"]))
            .with("MatchType", json!([1, 2])),
        situation("DescribeClientQuotas", "a default", default)
            .given(three())
            .with("MatchType", json!([0, 2]))
            .with("Strict", json!([true])),
        every_field(ALTER, "a new quota", json!({ "Entries": [quota(&[])] }))
            .changes(&[Quotas])
            .with("EntityType", json!(["client-id", "ip"]))
            .with("Key", json!(["consumer_byte_rate", "request_percentage", "request_rate"]))
            .with("Key", json!(["controller_mutation_rate"]))
            .with("Value", json!([1.5])),
        situation(ALTER, "three quotas", json!({ "Entries": [quota(&[Value::Null])] }))
            .given(three())
            .changes(&[Quotas])
            .with("Value", json!([1]))
            .with("Remove", json!([true])),
    ]
}
