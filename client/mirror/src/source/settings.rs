//! The settings and the sizes of a source's topics, and its ACLs.

use std::collections::BTreeMap;

use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::describe_configs_response::DescribeConfigsResult;
use kafka_protocol::messages::{
    DescribeAclsRequest, DescribeConfigsRequest, DescribeLogDirsRequest,
};
use kafka_protocol::protocol::StrBytes;

use super::pool::SourceCluster;
use crate::error::{MirrorError, Result};

/// Kafka's resource type of a topic's settings, and its source of a topic's own value.
const TOPIC: i8 = 2;
const OF_THE_TOPIC: i8 = 1;
/// The topics of one request.
const TOPICS_AT_ONCE: usize = 200;
/// What a filter of ACLs has in every field that matches anything.
const ANY: i8 = 1;

/// The effective value of a topic's setting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SourceSetting {
    pub(crate) value: String,
    /// Whether it is set for the topic, and is no default.
    pub(crate) is_own: bool,
}

type Settings = BTreeMap<String, SourceSetting>;

/// An ACL of the source, with Kafka's numbers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct SourceAcl {
    pub(crate) principal: String,
    pub(crate) host: String,
    pub(crate) permission: i8,
    pub(crate) operation: i8,
    pub(crate) resource_type: i8,
    pub(crate) pattern_type: i8,
    pub(crate) name: String,
}

impl SourceCluster {
    /// Returns the settings of each topic, or why the source does not show them.
    pub(crate) async fn settings(
        &self,
        topics: &[String],
    ) -> Result<BTreeMap<String, Result<Settings>>> {
        let resource = |name: &String| {
            DescribeConfigsResource::default()
                .with_resource_type(TOPIC)
                .with_resource_name(StrBytes::from_string(name.clone()))
                .with_configuration_keys(None)
        };
        let mut all = BTreeMap::new();
        for some in topics.chunks(TOPICS_AT_ONCE) {
            let resources = some.iter().map(resource).collect();
            let request = DescribeConfigsRequest::default().with_resources(resources);
            for result in self.call_any(&request, 1..=4).await?.results {
                all.insert(result.resource_name.to_string(), settings_of(&result));
            }
        }
        Ok(all)
    }

    /// Returns the bytes of each topic, counting the largest replica of each partition.
    pub(crate) async fn sizes(&self) -> Result<BTreeMap<String, u64>> {
        let brokers = self.brokers.lock().clone();
        let mut largest: BTreeMap<(String, i32), u64> = BTreeMap::new();
        for broker in &brokers {
            let request = DescribeLogDirsRequest::default().with_topics(None);
            let answer = self.call(broker, &request, 1..=4).await?;
            // Before version 3, an empty list is the only sign of a denial.
            let denied = ResponseError::ClusterAuthorizationFailed.code();
            let code = if answer.results.is_empty() { denied } else { answer.error_code };
            MirrorError::check(code, || "show the sizes of its logs".to_owned())?;
            for topic in answer.results.iter().flat_map(|folder| &folder.topics) {
                for replica in &topic.partitions {
                    let key = (topic.name.to_string(), replica.partition_index);
                    let bytes = largest.entry(key).or_default();
                    *bytes = u64::try_from(replica.partition_size).unwrap_or(0).max(*bytes);
                }
            }
        }
        let mut sizes: BTreeMap<String, u64> = BTreeMap::new();
        for ((topic, _), bytes) in largest {
            let sum = sizes.entry(topic).or_default();
            *sum = sum.saturating_add(bytes);
        }
        Ok(sizes)
    }

    /// Returns all ACLs, or `None` if the source enforces none.
    pub(crate) async fn acls(&self) -> Result<Option<Vec<SourceAcl>>> {
        let request = DescribeAclsRequest::default()
            .with_resource_type_filter(ANY)
            .with_resource_name_filter(None)
            .with_pattern_type_filter(ANY)
            .with_principal_filter(None)
            .with_host_filter(None)
            .with_operation(ANY)
            .with_permission_type(ANY);
        let answer = self.call_any(&request, 1..=3).await?;
        if answer.error_code == ResponseError::SecurityDisabled.code() {
            return Ok(None);
        }
        MirrorError::check(answer.error_code, || "list its ACLs".to_owned())?;
        let each = answer.resources.iter().flat_map(|resource| {
            resource.acls.iter().map(|acl| SourceAcl {
                principal: acl.principal.to_string(),
                host: acl.host.to_string(),
                permission: acl.permission_type,
                operation: acl.operation,
                resource_type: resource.resource_type,
                pattern_type: resource.pattern_type,
                name: resource.resource_name.to_string(),
            })
        });
        Ok(Some(each.collect()))
    }
}

fn settings_of(result: &DescribeConfigsResult) -> Result<Settings> {
    let what = || format!("show the settings of topic {}", result.resource_name.as_str());
    MirrorError::check(result.error_code, what)?;
    let each = result.configs.iter().filter_map(|config| {
        let value = config.value.as_ref()?.to_string();
        let is_own = config.config_source == OF_THE_TOPIC;
        Some((config.name.to_string(), SourceSetting { value, is_own }))
    });
    Ok(each.collect())
}
