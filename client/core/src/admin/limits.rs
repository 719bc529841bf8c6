//! The limits of tenants: the partitions and the stored bytes under a prefix.

use tonic::transport::Channel;
use waymark_macros::boxed_body;
use waymark_proto::v1 as wire;
use wire::limit_service_client::LimitServiceClient;

use super::access::call;
use super::{AccessChanged, Admin};
use crate::connections::NodeLink;
use crate::error::Result;

/// The limits of all topics under a prefix, and what these use.
#[derive(Debug, Clone, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub struct TenantUsage {
    /// The start of the topics' names.
    pub prefix: String,
    /// Their partitions.
    pub partitions: i64,
    /// The limit of those.
    pub max_partitions: Option<i64>,
    /// Bytes of one replica and of the bucket, from reports up to 30 s old.
    pub stored_bytes: i64,
    /// The limit of those.
    pub max_stored_bytes: Option<i64>,
    /// The partitions without such a report, whose bytes are not counted.
    pub unmeasured_partitions: i64,
}

impl TenantUsage {
    /// Returns whether new partitions are refused.
    #[must_use]
    pub fn refuses_partitions(&self) -> bool {
        self.max_partitions.is_some_and(|most| self.partitions >= most)
    }

    /// Returns whether new records are refused.
    #[must_use]
    pub fn refuses_records(&self) -> bool {
        self.max_stored_bytes.is_some_and(|most| self.stored_bytes >= most)
    }
}

/// A change of the limits of a prefix. A limit that it does not name stays, and 0 removes one.
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use]
pub struct LimitChange {
    prefix: String,
    max_partitions: Option<i64>,
    max_stored_bytes: Option<i64>,
}

impl LimitChange {
    /// Begins a change for the topics whose names start with `prefix`.
    pub fn of_prefix(prefix: impl Into<String>) -> Self {
        Self { prefix: prefix.into(), max_partitions: None, max_stored_bytes: None }
    }

    /// Limits their partitions.
    pub fn partitions(self, most: impl Into<Option<i64>>) -> Self {
        Self { max_partitions: most.into(), ..self }
    }

    /// Limits the bytes that they have in one replica and in the bucket.
    pub fn stored_bytes(self, most: impl Into<Option<i64>>) -> Self {
        Self { max_stored_bytes: most.into(), ..self }
    }
}

pub(super) fn service(link: &NodeLink) -> LimitServiceClient<Channel> {
    LimitServiceClient::new(link.channel.clone())
        .max_decoding_message_size(waymark_proto::transport::MAX_MESSAGE)
}

impl Admin {
    /// Lists the limits of tenants with their use, by prefix. A caller that may not describe the
    /// cluster or its configs gets those of the prefixes whose topics it may describe.
    ///
    /// # Errors
    /// When the node is of a release without limits, or no node answers in time.
    #[boxed_body]
    pub async fn list_limits(&self) -> Result<Vec<TenantUsage>> {
        let listed = call!(self, "listing limits", list_limits, wire::ListLimitsRequest {});
        let usage = |tenant: wire::TenantUsage| TenantUsage {
            prefix: tenant.prefix,
            partitions: tenant.partitions,
            max_partitions: tenant.max_partitions,
            stored_bytes: tenant.stored_bytes,
            max_stored_bytes: tenant.max_stored_bytes,
            unmeasured_partitions: tenant.unmeasured_partitions,
        };
        Ok(listed.tenants.into_iter().map(usage).collect())
    }

    /// Changes the limits of a prefix. A limit below the present use removes nothing.
    ///
    /// # Errors
    /// Without the right to alter the cluster's configs, before the end of an upgrade, or when no
    /// node answers in time.
    #[boxed_body]
    pub async fn set_limit(&self, change: LimitChange) -> Result<AccessChanged> {
        let LimitChange { prefix, max_partitions, max_stored_bytes } = change;
        let request = wire::SetLimitRequest { prefix, max_partitions, max_stored_bytes };
        Ok(call!(self, "setting a limit", set_limit, request).into())
    }
}
