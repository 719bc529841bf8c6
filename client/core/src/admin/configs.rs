//! Topic settings, under Kafka's key names. The cluster validates keys and values.

use waymark_macros::{boxed, boxed_body};
use waymark_proto::v1 as wire;

use super::model::{ConfigChange, ConfigEntry, TopicConfig};
use super::topics::service;
use super::{Admin, only};
use crate::error::Result;
use crate::rpc::topic_ref;
use crate::server_error::check;

impl Admin {
    /// Returns all settings of a topic, with their legal values.
    ///
    /// # Errors
    /// When the topic does not exist or no node answers in time.
    #[boxed_body]
    pub async fn describe_configs(&self, topic: &str) -> Result<TopicConfig> {
        let outcome = self
            .each("describing settings", vec![topic], |link, timeout, topics| async move {
                let request = wire::DescribeConfigsRequest {
                    topics: topics.into_iter().map(topic_ref).collect(),
                    ..Default::default()
                };
                let call = link.call(request, timeout);
                let answer = link.answer(service(&link).describe_configs(call).await)?;
                Ok(answer.topics.into_iter().map(configs).collect())
            })
            .await?;
        only(outcome)
    }

    /// Changes settings of a topic atomically. With `expected_version`, the change applies only if
    /// the settings are still at that version.
    ///
    /// # Errors
    /// When a key or value is invalid, the version differs, the topic does not exist, or no node
    /// answers in time.
    pub async fn alter_configs(
        &self,
        topic: &str,
        changes: impl IntoIterator<Item = ConfigChange>,
        expected_version: Option<i64>,
    ) -> Result<()> {
        self.send_configs(topic, changes.into_iter().collect(), expected_version, false).await
    }

    #[boxed]
    pub(super) async fn send_configs(
        &self,
        topic: &str,
        changes: Vec<ConfigChange>,
        expected_version: Option<i64>,
        validate_only: bool,
    ) -> Result<()> {
        let changes: Vec<_> = changes.into_iter().map(to_wire).collect();
        let altered =
            wire::AlterTopicConfigs { topic: Some(topic_ref(topic)), changes, expected_version };
        let outcome = self
            .each("changing settings", vec![altered], |link, timeout, topics| async move {
                let request =
                    wire::AlterConfigsRequest { topics, validate_only, ..Default::default() };
                let call = link.call(request, timeout);
                let answer = link.answer(service(&link).alter_configs(call).await)?;
                Ok(answer.results.iter().map(|result| check(result.failure.as_ref())).collect())
            })
            .await?;
        only(outcome)
    }
}

pub(super) fn to_wire(change: ConfigChange) -> wire::ConfigChange {
    let (op, key, value) = match change {
        ConfigChange::Set(key, value) => (wire::ConfigOp::Set, key, value),
        ConfigChange::Delete(key) => (wire::ConfigOp::Delete, key, String::new()),
        ConfigChange::Append(key, value) => (wire::ConfigOp::Append, key, value),
        ConfigChange::Subtract(key, value) => (wire::ConfigOp::Subtract, key, value),
    };
    wire::ConfigChange { key, op: op.into(), value }
}

fn configs(reported: wire::TopicConfigs) -> Result<TopicConfig> {
    check(reported.failure.as_ref())?;
    let entry = |entry: wire::ConfigEntry| ConfigEntry {
        source: source_name(entry.source()),
        key: entry.key,
        value: entry.value,
        read_only: entry.read_only,
        legal: match entry.range.ends_with(&entry.unit) {
            true => entry.range.clone(),
            false => format!("{} {}", entry.range, entry.unit).trim().to_owned(),
        },
    };
    Ok(TopicConfig {
        topic: reported.topic.unwrap_or_default().name,
        version: reported.version,
        entries: reported.entries.into_iter().map(entry).collect(),
    })
}

fn source_name(source: wire::ConfigSource) -> String {
    let name = source.as_str_name();
    name.strip_prefix("CONFIG_SOURCE_").unwrap_or(name).to_owned()
}
