//! Enables, disables and describes the audit topic.

use tonic::transport::Channel;
use waymark_macros::boxed_body;
use waymark_proto::v1 as wire;
use wire::audit_service_client::AuditServiceClient;

use super::access::call;
use super::{AccessChanged, Admin};
use crate::connections::NodeLink;
use crate::error::Result;

/// The name of the audit topic. A consumer must name it: no pattern matches it.
pub const AUDIT_TOPIC: &str = "__audit";

/// The state of the audit topic.
#[derive(Debug, Clone, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub struct AuditStatus {
    /// Whether the nodes record.
    pub enabled: bool,
    /// Whether the cluster has its own topic [`AUDIT_TOPIC`], also a disabled one.
    pub has_topic: bool,
    /// The changes in the history that the topic is yet to get.
    pub uncopied_changes: i64,
}

fn service(link: &NodeLink) -> AuditServiceClient<Channel> {
    AuditServiceClient::new(link.channel.clone())
        .max_decoding_message_size(waymark_proto::transport::MAX_MESSAGE)
}

impl Admin {
    /// Describes the audit topic.
    ///
    /// # Errors
    /// Without the right to describe the cluster, or when no node answers in time.
    #[boxed_body]
    pub async fn audit_status(&self) -> Result<AuditStatus> {
        let wire::DescribeAuditResponse { enabled, has_topic, uncopied_changes, .. } = call!(
            self,
            "describing the audit topic",
            describe_audit,
            wire::DescribeAuditRequest {}
        );
        Ok(AuditStatus { enabled, has_topic, uncopied_changes })
    }

    /// Begins or resumes the recording, and creates the audit topic if needed.
    ///
    /// # Errors
    /// Without the right to alter the cluster, before the end of an upgrade, if an ordinary topic
    /// has the name, or when no node answers in time.
    #[boxed_body]
    pub async fn enable_audit(&self) -> Result<AccessChanged> {
        Ok(call!(self, "enabling the audit topic", enable_audit, wire::EnableAuditRequest {})
            .into())
    }

    /// Ends the recording. The topic and its records stay.
    ///
    /// # Errors
    /// Without the right to alter the cluster, or when no node answers in time.
    #[boxed_body]
    pub async fn disable_audit(&self) -> Result<AccessChanged> {
        Ok(call!(self, "disabling the audit topic", disable_audit, wire::DisableAuditRequest {})
            .into())
    }
}
