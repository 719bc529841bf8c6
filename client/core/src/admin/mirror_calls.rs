//! The calls with which `waymark mirror` fills and changes mirror topics, in generated messages.

use std::sync::Arc;

use tonic::transport::Channel;
use waymark_macros::boxed_body;
use waymark_proto::v1 as wire;
use wire::mirror_service_client::MirrorServiceClient;

use super::Admin;
use super::access::call;
use crate::connections::NodeLink;
use crate::error::{Error, Result};
use crate::rpc::{self, topic_ref};
use crate::server_error::check;

/// The mirror service of a cluster. All calls but [`Self::import_batches`] are retried.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct MirrorCalls(Admin);

fn service(link: &NodeLink) -> MirrorServiceClient<Channel> {
    MirrorServiceClient::new(link.channel.clone())
        .max_decoding_message_size(waymark_proto::transport::MAX_MESSAGE)
}

impl Admin {
    /// Returns the calls of `waymark mirror`.
    #[doc(hidden)]
    #[must_use]
    pub fn mirror_calls(&self) -> MirrorCalls {
        MirrorCalls(self.clone())
    }
}

#[allow(clippy::missing_errors_doc, reason = "mirror.proto names the failures of each call")]
impl MirrorCalls {
    /// Describes these topics, or else all that are mirrors or were.
    #[boxed_body]
    pub async fn describe(&self, topics: &[String]) -> Result<Vec<wire::MirrorTopic>> {
        let topics = topics.iter().map(|name| topic_ref(name)).collect();
        let request = wire::DescribeMirrorsRequest { topics };
        Ok(call!(self.0, "describing mirrors", describe_mirrors, request).topics)
    }

    /// Creates, follows, promotes or adopts a topic.
    #[boxed_body]
    pub async fn change(&self, change: wire::change_mirror_request::Change) -> Result<()> {
        let request = wire::ChangeMirrorRequest { change: Some(change) };
        call!(self.0, "changing a mirror topic", change_mirror, request);
        Ok(())
    }

    /// Asks whether a topic could be created, and creates nothing.
    #[boxed_body]
    pub async fn validate(&self, topic: wire::NewTopic) -> Result<()> {
        use super::topics::service;
        let request =
            wire::CreateTopicsRequest { topics: vec![topic], validate_only: true, timeout_ms: 0 };
        let results = call!(self.0, "checking a new topic", create_topics, request).results;
        results.iter().try_for_each(|result| check(result.failure.as_ref()))
    }

    /// Makes one attempt at the partition's leader, and looks the leader up again if that fails.
    #[boxed_body]
    pub async fn import_batches(
        &self,
        topic: &Arc<str>,
        request: wire::ImportBatchesRequest,
    ) -> Result<()> {
        let client = &self.0.client;
        let timeout = client.config().request_timeout;
        let attempt = async {
            let known = client.topic(topic, timeout).await?;
            let index = request.partition.and_then(|number| usize::try_from(number).ok());
            let leader = index.and_then(|index| known.partitions.get(index)?.node);
            let link = leader.filter(|_| known.id[..] == request.topic_id);
            let link = link.and_then(|node| client.bulk_link(node));
            let link = link.ok_or_else(|| rpc::stale_metadata(topic))??;
            link.answer(service(&link).import_batches(link.call(request, timeout)).await)
        };
        let late = |_| {
            let what = "importing records";
            Err(Error::Timeout { what, after: timeout, last: None, ambiguous: true })
        };
        let outcome = tokio::time::timeout(timeout, Box::pin(attempt)).await.unwrap_or_else(late);
        if outcome.is_err() {
            let _or_at_the_next_failure = Box::pin(client.refresh()).await;
        }
        outcome.map(drop)
    }

    /// Records that a partition had the same keys as its source.
    #[boxed_body]
    pub async fn confirm_verified(&self, request: wire::ConfirmVerifiedRequest) -> Result<()> {
        call!(self.0, "confirming a verification", confirm_verified, request);
        Ok(())
    }

    /// Returns a group's committed offsets, with their origins.
    #[boxed_body]
    pub async fn offsets(&self, group: &str) -> Result<wire::DescribeMirroredOffsetsResponse> {
        let request = wire::DescribeMirroredOffsetsRequest { group_id: group.to_owned() };
        Ok(call!(self.0, "reading mirrored offsets", describe_mirrored_offsets, request))
    }

    /// Imports offsets, and returns for each whether it was taken.
    #[boxed_body]
    pub async fn import_offsets(&self, request: wire::ImportOffsetsRequest) -> Result<Vec<bool>> {
        Ok(call!(self.0, "importing offsets", import_offsets, request).imported)
    }
}
