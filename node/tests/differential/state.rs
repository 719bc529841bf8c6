//! Reads the state that a request has left behind, through Kafka's protocol on both sides.

use serde_json::{Value, json};

use crate::calls::records::{fetch, list_offsets};
use crate::calls::shares::first_fetch;
use crate::cases::Message;
use crate::session::CaseSession;

/// The sources of a setting that was made for the topic itself, or for the group.
const OWN_SOURCES: [i64; 2] = [1, 8];

/// A part of the state that a call may change.
#[derive(Debug, Clone, Copy)]
pub(crate) enum StatePart {
    /// Whether `$topic` and `$unknown` exist, their partitions and their own settings.
    Topics,
    /// The first partition of `$topic`: its start, its end, its newest timestamp and its batches.
    Log,
    /// What `$group` and `$unknown` have committed.
    Offsets,
    /// Whether `$group` and `$unknown` exist, and their members.
    Groups,
    /// The members of the share group `$group`, and its start offset.
    ShareGroup,
    /// The records that another member of that group gets.
    Available,
    /// The own settings of `$group`.
    GroupSettings,
    /// The SCRAM credentials of all users of the case.
    Credentials,
    /// The quotas of all users and client ids of the case.
    Quotas,
}

impl StatePart {
    pub(crate) fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }
}

pub(crate) async fn observe(session: &mut CaseSession, part: StatePart) -> Result<Value, String> {
    Ok(match part {
        StatePart::Topics => {
            session.settle().await?;
            json!([topic(session, "$topic").await, topic(session, "$unknown").await])
        }
        StatePart::Log => log(session).await,
        StatePart::Offsets => {
            json!([offsets(session, "$group").await, offsets(session, "$unknown").await])
        }
        StatePart::Groups => {
            json!([group(session, "$group").await, group(session, "$unknown").await])
        }
        StatePart::ShareGroup => share_group(session).await,
        StatePart::Available => {
            let request = Message::new("ShareFetch", 2, first_fetch("$other", 10, 2_000));
            session.read(&request).await["Responses"][0]["Partitions"][0]["AcquiredRecords"].clone()
        }
        StatePart::GroupSettings => {
            session.settle().await?;
            own_settings(session, 32, "$group").await
        }
        StatePart::Credentials => everything(session, "DescribeUserScramCredentials").await?,
        StatePart::Quotas => everything(session, "DescribeClientQuotas").await?,
    })
}

/// Sends a request without a filter.
async fn everything(session: &mut CaseSession, call: &'static str) -> Result<Value, String> {
    session.settle().await?;
    Ok(session.read(&Message::new(call, 0, json!({}))).await)
}

async fn topic(session: &mut CaseSession, name: &str) -> Value {
    let request = json!({ "Topics": [{ "Name": name }], "AllowAutoTopicCreation": false });
    let found = session.read(&Message::new("Metadata", 12, request)).await["Topics"][0].clone();
    if found["ErrorCode"] != "NoError" {
        return json!({ "Name": name, "ErrorCode": found["ErrorCode"] });
    }
    json!({
        "Name": name,
        "ErrorCode": found["ErrorCode"],
        "Partitions": elements(&found["Partitions"]).count(),
        "Configs": own_settings(session, 2, name).await,
    })
}

async fn own_settings(session: &mut CaseSession, kind: i8, name: &str) -> Value {
    let resource = json!({ "ResourceType": kind, "ResourceName": name, "ConfigurationKeys": null });
    let request = Message::new("DescribeConfigs", 4, json!({ "Resources": [resource] }));
    let described = session.read(&request).await;
    let own = elements(&described["Results"][0]["Configs"])
        .filter(|config| OWN_SOURCES.iter().any(|source| config["ConfigSource"] == *source))
        .map(|config| (config["Name"].as_str().unwrap(), config["Value"].clone()));
    own.collect()
}

async fn share_group(session: &mut CaseSession) -> Value {
    let request = Message::new("ShareGroupDescribe", 1, json!({ "GroupIds": ["$group"] }));
    let mut found = session.read(&request).await["Groups"][0].clone();
    let request = json!({ "Groups": [{ "GroupId": "$group", "Topics": null }] });
    let offsets = session.read(&Message::new("DescribeShareGroupOffsets", 0, request)).await;
    found["Start"] = offsets["Groups"][0]["Topics"][0]["Partitions"][0]["StartOffset"].clone();
    found
}

async fn log(session: &mut CaseSession) -> Value {
    let mut find = async |timestamp: i64| {
        let request = Message::new("ListOffsets", 8, list_offsets(&json!(timestamp)));
        session.read(&request).await["Topics"][0]["Partitions"][0].clone()
    };
    let (start, end, newest) = (find(-2).await, find(-1).await, find(-3).await);
    let mut request = fetch(&start["Offset"]);
    request["MaxWaitMs"] = json!(0);
    let fetched = session.read(&Message::new("Fetch", 12, request)).await;
    json!({
        "Start": start["Offset"],
        "End": end["Offset"],
        "Newest": [newest["Offset"], newest["Timestamp"]],
        "Batches": fetched["Responses"][0]["Partitions"][0]["Records"],
    })
}

async fn offsets(session: &mut CaseSession, group: &str) -> Value {
    let request = json!({ "Groups": [{ "GroupId": group, "Topics": null }] });
    session.read(&Message::new("OffsetFetch", 8, request)).await["Groups"][0].clone()
}

/// Reads only what both group protocols have in common.
async fn group(session: &mut CaseSession, group: &str) -> Value {
    let request = Message::new("ConsumerGroupDescribe", 0, json!({ "GroupIds": [group] }));
    let mut found = session.read(&request).await["Groups"][0].clone();
    if found["ErrorCode"] != "NoError" {
        let request = Message::new("DescribeGroups", 6, json!({ "Groups": [group] }));
        found = session.read(&request).await["Groups"][0].clone();
    }
    let members = elements(&found["Members"]).map(|member| {
        let instance = member.get("InstanceId").unwrap_or(&member["GroupInstanceId"]);
        json!({ "MemberId": member["MemberId"], "InstanceId": instance })
    });
    json!({ "GroupId": group, "ErrorCode": found["ErrorCode"], "Members": members.collect::<Value>() })
}

fn elements(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}
