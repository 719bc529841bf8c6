//! Administration of offsets: partition offsets, and the committed offsets of groups.

use std::collections::BTreeMap;

use waymark_macros::{boxed, boxed_body};
use waymark_proto::v1 as wire;

use super::Admin;
use crate::consumer::{first_sequence, member_id};
use crate::error::Result;
use crate::record::{GroupOffset, ListedOffset, OffsetAndMetadata, OffsetSpec, TopicPartition};
use crate::rpc::{self, offset_service, partition_ref};
use crate::server_error::check;

impl Admin {
    /// Looks up an offset of each partition. A partition ends where its oldest open transaction
    /// begins.
    ///
    /// # Errors
    /// When a partition does not exist or no node answers in time.
    pub async fn list_offsets<P: Into<TopicPartition>>(
        &self,
        partitions: impl IntoIterator<Item = P>,
        spec: OffsetSpec,
    ) -> Result<Vec<ListedOffset>> {
        let partitions: Vec<TopicPartition> = partitions.into_iter().map(Into::into).collect();
        self.fetch_offsets(&partitions, spec).await
    }

    #[boxed]
    async fn fetch_offsets(
        &self,
        partitions: &[TopicPartition],
        spec: OffsetSpec,
    ) -> Result<Vec<ListedOffset>> {
        self.call("listing offsets", |link, timeout| async move {
            rpc::list_offsets(&link, partitions, spec, wire::Isolation::ReadCommitted, timeout)
                .await
        })
        .await
    }

    /// Returns a group's committed offsets for all partitions, without waiting for transactions.
    ///
    /// # Errors
    /// When no node answers in time.
    #[boxed_body]
    pub async fn list_group_offsets(&self, group: &str) -> Result<Vec<GroupOffset>> {
        self.call("reading committed offsets", |link, timeout| async move {
            rpc::committed(&link, group, &[], false, timeout).await
        })
        .await
    }

    /// Commits offsets atomically from outside the group; the last commit to arrive wins. Rejected
    /// while the group has members.
    ///
    /// # Errors
    /// When a partition does not exist, the group has members, or no node answers in time.
    pub async fn commit_group_offsets<P, O>(
        &self,
        group: &str,
        offsets: impl IntoIterator<Item = (P, O)>,
    ) -> Result<()>
    where
        P: Into<TopicPartition>,
        O: Into<OffsetAndMetadata>,
    {
        let offsets: BTreeMap<TopicPartition, OffsetAndMetadata> =
            offsets.into_iter().map(|(at, offset)| (at.into(), offset.into())).collect();
        self.send_commit(group, offsets).await
    }

    #[boxed]
    async fn send_commit(
        &self,
        group: &str,
        offsets: BTreeMap<TopicPartition, OffsetAndMetadata>,
    ) -> Result<()> {
        let member_id = member_id(self.client.config().random.next_id());
        let mut request = wire::CommitOffsetsRequest {
            group_id: group.to_owned(),
            member: Some(wire::MemberRef { member_id, ..Default::default() }),
            offsets: offsets.iter().map(|(at, offset)| rpc::offset_commit(at, offset)).collect(),
            all_or_nothing: Some(true),
            commit_seq: first_sequence(&self.client),
            commit_seq_in_line: true,
            cause: wire::CommitCause::Admin.into(),
            ..Default::default()
        };
        loop {
            let these = &request;
            let taken = self
                .call("committing offsets", |link, timeout| async move {
                    rpc::commit(&link, these.clone(), timeout).await
                })
                .await?;
            match taken.behind {
                Some(actual) => request.commit_seq = actual.saturating_add(1),
                None => return Ok(()),
            }
        }
    }

    /// Deletes a group's committed offsets for these partitions.
    ///
    /// # Errors
    /// When no node answers in time; each partition has its own outcome.
    pub async fn delete_group_offsets<P: Into<TopicPartition>>(
        &self,
        group: &str,
        partitions: impl IntoIterator<Item = P>,
    ) -> Result<Vec<Result<()>>> {
        let partitions: Vec<TopicPartition> = partitions.into_iter().map(Into::into).collect();
        self.send_offset_deletions(group, partitions).await
    }

    #[boxed]
    async fn send_offset_deletions(
        &self,
        group: &str,
        partitions: Vec<TopicPartition>,
    ) -> Result<Vec<Result<()>>> {
        self.each(
            "deleting committed offsets",
            partitions,
            |link, timeout, partitions| async move {
                let request = wire::DeleteOffsetsRequest {
                    group_id: group.to_owned(),
                    partitions: partitions.iter().map(partition_ref).collect(),
                    ..Default::default()
                };
                let call = link.call(request, timeout);
                let answer = link.answer(offset_service(&link).delete_offsets(call).await)?;
                Ok(answer.results.iter().map(|result| check(result.failure.as_ref())).collect())
            },
        )
        .await
    }
}
