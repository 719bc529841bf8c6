//! Plays one case on one side: gives it names of its own, remembers the ids that the server
//! chooses, and finds the node that is in charge.
//!
//! In a request, `$topic` or any other word after `$` becomes a name that only this case uses.
//! These words stand for what the server has said instead: `$topic_id`, `$member`,
//! `$former_member`, `$generation`, `$producer`, `$producer_epoch`, `$session` and `$epoch`, the
//! leader's. `$time` is the timestamp of the first record. A number may be followed by a summand,
//! as in `$epoch+1`.

use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::cases::{Case, Message};
use crate::cluster::PATIENCE;
use crate::connection::NodeConnection;
use crate::normal::Normaliser;
use crate::schema::NO_ID;
use crate::state;

/// The codes on which a client tries another node: no leader, not the leader, and the three that
/// say so of a coordinator.
const ELSEWHERE: [i64; 5] = [5, 6, 14, 15, 16];
/// After this time such a code counts as the answer.
const REDIRECTED_FOR: Duration = Duration::from_secs(3);
/// The calls that are answered before every node knows of their change.
const SPREAD_LATER: [&str; 4] =
    ["IncrementalAlterConfigs", "AlterClientQuotas", "AlterUserScramCredentials", "CreateTopics"];
const MEMBER_ID_REQUIRED: i64 = 79;
const PAUSE: Duration = Duration::from_millis(10);

/// A time that both sides share: a day ago, so no clock shows it and retention leaves it alone.
pub(crate) fn base_time() -> i64 {
    #[allow(clippy::disallowed_methods, reason = "real servers judge timestamps by the real time")]
    static START: LazyLock<SystemTime> = LazyLock::new(SystemTime::now);
    i64::try_from(START.duration_since(UNIX_EPOCH).unwrap().as_millis()).unwrap() - 86_400_000
}

pub(crate) struct CaseSession {
    nodes: Vec<NodeConnection>,
    /// The node that answered last.
    current: usize,
    /// The number of the case, which no other case on this side has.
    number: usize,
    /// A topic that no other case uses at the same time, for [`Self::settle`].
    marker: String,
    settled: usize,
    learned: BTreeMap<&'static str, Value>,
}

impl CaseSession {
    pub(crate) fn new(addresses: &[String], worker: usize, number: usize) -> Self {
        Self {
            nodes: addresses.iter().map(|address| NodeConnection::to(address)).collect(),
            current: 0,
            number,
            marker: format!("marker-{worker}"),
            settled: 0,
            learned: BTreeMap::from([("$time", json!(base_time()))]),
        }
    }

    /// Returns the normalised answer to the case's request, and the state that it leaves.
    pub(crate) async fn play(mut self, case: &Case) -> Result<Value, String> {
        for step in &case.given {
            self.insist(step).await?;
            if SPREAD_LATER.contains(&step.call) {
                self.settle().await?;
            }
        }
        let mut outcome = json!({ "answer": self.ask(&case.request).await });
        for part in case.changes {
            outcome[part.name()] = state::observe(&mut self, *part).await?;
        }
        // Every change of a topic takes longer among thousands of others. The answer is not needed.
        if self.learned.contains_key("$topic_id") || case.request.call == "CreateTopics" {
            let deletion = json!({ "TopicNames": ["$topic"], "TimeoutMs": 30_000 });
            self.ask(&Message::new("DeleteTopics", 5, deletion)).await;
        }
        Ok(outcome)
    }

    /// Returns the normalised answer of the node that is in charge.
    async fn ask(&mut self, request: &Message) -> Value {
        let answer = self.repeat(request, REDIRECTED_FOR, is_in_charge).await;
        self.normalised(request, answer)
    }

    /// As [`Self::ask`], for a request that changes nothing and must be answered.
    pub(crate) async fn read(&mut self, request: &Message) -> Value {
        let answer = self.repeat(request, PATIENCE, |it| it.is_object() && is_in_charge(it)).await;
        self.normalised(request, answer)
    }

    fn normalised(
        &self,
        request: &Message,
        (Ok(answer) | Err(answer)): Result<Value, Value>,
    ) -> Value {
        let sent = self.filled(&request.body);
        Normaliser { prefix: &self.prefix(), learned: &self.learned, sent: &sent }.apply("", answer)
    }

    /// Repeats a request until it succeeds, and returns the answer as it is.
    pub(crate) async fn insist(&mut self, request: &Message) -> Result<Value, String> {
        let succeeds = |answer: &Value| {
            answer.is_object() && codes(answer).all(|code| code == 0 || code == MEMBER_ID_REQUIRED)
        };
        let answer = self.repeat(request, PATIENCE, succeeds).await;
        answer.map_err(|last| format!("{} does not succeed: {last}", request.call))
    }

    async fn repeat(
        &mut self,
        request: &Message,
        patience: Duration,
        is_final: impl Fn(&Value) -> bool,
    ) -> Result<Value, Value> {
        let request = Message { body: self.filled(&request.body), ..*request };
        let (deadline, mut tries) = (Instant::now() + patience, 0);
        loop {
            let answer = self.nodes[self.current].exchange(&request).await;
            if is_final(&answer) {
                self.learn(&request, &answer);
                return Ok(answer);
            }
            tries += 1;
            self.current = (self.current + 1) % self.nodes.len();
            if tries % self.nodes.len() == 0 {
                if Instant::now() > deadline {
                    return Err(answer);
                }
                sleep(PAUSE * u32::try_from(tries).unwrap().min(20)).await;
            }
        }
    }

    /// Creates the topic that [`Self::settle`] needs.
    pub(crate) async fn create_marker(&mut self) -> Result<Value, String> {
        let topic = json!({ "Name": self.marker, "NumPartitions": 1, "ReplicationFactor": -1 });
        self.insist(&Message::new("CreateTopics", 7, json!({ "Topics": [topic] }))).await
    }

    /// Waits until every node knows of all earlier changes of topics and users. Both sides apply
    /// them in order, but answer before all nodes have, so this makes one more and waits for that.
    pub(crate) async fn settle(&mut self) -> Result<(), String> {
        self.settled += 1;
        let mark = format!("1{:06}{:03}", self.number, self.settled);
        let change = json!({ "Resources": [{
            "ResourceType": 2, "ResourceName": self.marker,
            "Configs": [{ "Name": "retention.ms", "Value": mark }],
        }] });
        self.insist(&Message::new("IncrementalAlterConfigs", 1, change)).await?;
        let read = json!({ "Resources": [{
            "ResourceType": 2, "ResourceName": self.marker, "ConfigurationKeys": ["retention.ms"],
        }] });
        let (read, deadline) =
            (Message::new("DescribeConfigs", 4, read), Instant::now() + PATIENCE);
        for node in &mut self.nodes {
            while node.exchange(&read).await["Results"][0]["Configs"][0]["Value"] != mark {
                if Instant::now() > deadline {
                    return Err("a node never learns of a changed setting".to_owned());
                }
                sleep(PAUSE).await;
            }
        }
        Ok(())
    }

    fn prefix(&self) -> String {
        format!("case{:05}-", self.number)
    }

    /// Replaces the words that begin with `$`.
    fn filled(&self, value: &Value) -> Value {
        match value {
            Value::Array(all) => all.iter().map(|it| self.filled(it)).collect(),
            Value::Object(all) => all.iter().map(|(key, it)| (key, self.filled(it))).collect(),
            Value::String(text) => {
                let (word, summand) = text.split_at(text.find(['+', '-']).unwrap_or(text.len()));
                match (self.learned.get(word), summand.parse::<i64>()) {
                    (Some(number), Ok(summand)) => json!(number.as_i64().unwrap() + summand),
                    (Some(value), Err(_)) => value.clone(),
                    (None, _) => json!(text.replace('$', &self.prefix())),
                }
            }
            other => other.clone(),
        }
    }

    fn learn(&mut self, request: &Message, answer: &Value) {
        let first_topic = &answer["Topics"][0];
        let is_new_member = request.body["MemberId"] == "";
        if is_new_member && let Some(former) = self.learned.get("$member") {
            self.learned.insert("$former_member", former.clone());
        }
        let epoch = || fields(answer, "LeaderEpoch").next().unwrap_or(&Value::Null);
        let said = match request.call {
            "CreateTopics" if first_topic["Name"] == self.prefix() + "topic" => {
                vec![("$topic_id", &first_topic["TopicId"])]
            }
            "ListOffsets" => vec![("$epoch", epoch())],
            "InitProducerId" => vec![
                ("$producer", &answer["ProducerId"]),
                ("$producer_epoch", &answer["ProducerEpoch"]),
            ],
            "Fetch" => vec![("$session", &answer["SessionId"])],
            "JoinGroup" | "ConsumerGroupHeartbeat" | "ShareGroupHeartbeat" => vec![
                ("$member", if is_new_member { &answer["MemberId"] } else { &Value::Null }),
                ("$generation", answer.get("GenerationId").unwrap_or(&answer["MemberEpoch"])),
            ],
            _ => Vec::new(),
        };
        let is_set = |value: &Value| !value.is_null() && value != "" && value != NO_ID;
        let said = said.into_iter().filter(|(_, value)| is_set(value));
        self.learned.extend(said.map(|(word, value)| (word, value.clone())));
    }
}

/// Returns the values of all fields of this name, at any depth.
fn fields<'a>(value: &'a Value, name: &'a str) -> Box<dyn Iterator<Item = &'a Value> + 'a> {
    let within = move |inner| fields(inner, name);
    match value {
        Value::Array(all) => Box::new(all.iter().flat_map(within)),
        Value::Object(all) => {
            Box::new(all.get(name).into_iter().chain(all.values().flat_map(within)))
        }
        _ => Box::new(std::iter::empty()),
    }
}

fn codes(answer: &Value) -> impl Iterator<Item = i64> {
    let all = fields(answer, "ErrorCode").chain(fields(answer, "PartitionErrorCode"));
    all.filter_map(Value::as_i64)
}

fn is_in_charge(answer: &Value) -> bool {
    !codes(answer).any(|code| ELSEWHERE.contains(&code))
}
