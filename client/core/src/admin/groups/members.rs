//! Lists, describes and deletes groups, and expels members. The coordinator decides membership.

use std::collections::BTreeMap;

use waymark_macros::{boxed, boxed_body};
use waymark_proto::v1 as wire;

use super::model::description;
use super::{GroupDescription, GroupFilter, GroupListing, GroupListings, GroupType, service, some};
use crate::admin::{Admin, only};
use crate::error::Result;
use crate::server_error::check;

/// The largest page. Every node goes through all its groups for each page.
const LISTED_GROUPS: i32 = 10_000;

/// The members to expel.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MembersToRemove {
    /// Members selected by member id.
    pub member_ids: Vec<String>,
    /// Members selected by instance id.
    pub instance_ids: Vec<String>,
    /// Whether to expel all members.
    pub all: bool,
    /// The reason, recorded in the group's events.
    pub note: String,
}

/// The result of expelling one member.
#[derive(Debug, Clone)]
pub struct MemberRemoval {
    /// The member id; `None` if the requested instance id was not found.
    pub member_id: Option<String>,
    /// Its instance id, if it has one.
    pub instance_id: Option<String>,
    /// Whether it was expelled.
    pub outcome: Result<()>,
}

impl Admin {
    /// Lists the groups that match the filter, sorted by name.
    ///
    /// # Errors
    /// When the pattern is invalid or no node answers in time. Individual unresponsive nodes are
    /// not an error: the result lists them.
    #[boxed_body]
    pub async fn list_groups(&self, filter: &GroupFilter) -> Result<GroupListings> {
        Ok(self.list_groups_with_types(filter).await?.0)
    }

    /// As [`Self::list_groups`], with the type of each group by its name.
    ///
    /// # Errors
    /// As [`Self::list_groups`].
    #[boxed_body]
    pub async fn list_groups_with_types(
        &self,
        filter: &GroupFilter,
    ) -> Result<(GroupListings, BTreeMap<String, GroupType>)> {
        let mut all = GroupListings::default();
        let mut types = BTreeMap::new();
        let mut token = String::new();
        loop {
            let request = &filter.page(LISTED_GROUPS, token);
            let page = self
                .call("listing groups", |link, timeout| async move {
                    let call = link.call(request.clone(), timeout);
                    link.answer(service(&link).list_groups(call).await)
                })
                .await?;
            for group in page.groups {
                types.insert(group.group_id.clone(), GroupType::read(group.kind()));
                all.groups.push(GroupListing::from(group));
            }
            all.silent_nodes.extend(page.silent_nodes);
            token = page.next_page_token;
            if token.is_empty() {
                all.silent_nodes.sort_unstable();
                all.silent_nodes.dedup();
                return Ok((all, types));
            }
        }
    }

    /// Describes one group.
    ///
    /// # Errors
    /// When it does not exist or no node answers in time.
    pub async fn describe_group(&self, group: impl Into<String>) -> Result<GroupDescription> {
        only(self.describe_groups([group]).await?)
    }

    /// Describes groups.
    ///
    /// # Errors
    /// When no node answers in time; each group has its own outcome.
    pub async fn describe_groups<S: Into<String>>(
        &self,
        groups: impl IntoIterator<Item = S>,
    ) -> Result<Vec<Result<GroupDescription>>> {
        let groups: Vec<String> = groups.into_iter().map(Into::into).collect();
        self.fetch_groups(groups).await
    }

    #[boxed]
    async fn fetch_groups(&self, groups: Vec<String>) -> Result<Vec<Result<GroupDescription>>> {
        self.each("describing groups", groups, |link, timeout, group_ids| async move {
            let call = link.call(wire::DescribeGroupsRequest { group_ids }, timeout);
            let answer = link.answer(service(&link).describe_groups(call).await)?;
            Ok(answer.groups.into_iter().map(description).collect())
        })
        .await
    }

    /// Deletes groups, with their offsets and their history. Only groups without members can be
    /// deleted.
    ///
    /// # Errors
    /// When no node answers in time; each group has its own outcome.
    pub async fn delete_groups<S: Into<String>>(
        &self,
        groups: impl IntoIterator<Item = S>,
        dry_run: bool,
    ) -> Result<Vec<Result<()>>> {
        let groups: Vec<String> = groups.into_iter().map(Into::into).collect();
        self.send_group_deletions(groups, dry_run).await
    }

    #[boxed]
    async fn send_group_deletions(
        &self,
        groups: Vec<String>,
        dry_run: bool,
    ) -> Result<Vec<Result<()>>> {
        self.each("deleting groups", groups, |link, timeout, group_ids| async move {
            let request = wire::DeleteGroupsRequest { group_ids, validate_only: dry_run };
            let call = link.call(request, timeout);
            let answer = link.answer(service(&link).delete_groups(call).await)?;
            Ok(answer.results.iter().map(|result| check(result.failure.as_ref())).collect())
        })
        .await
    }

    /// Expels members from a group and reassigns their partitions. A running process rejoins, so
    /// stop it first.
    ///
    /// # Errors
    /// When the group does not exist or no node answers in time; each member has its own outcome.
    #[boxed_body]
    pub async fn remove_group_members(
        &self,
        group: &str,
        members: MembersToRemove,
    ) -> Result<Vec<MemberRemoval>> {
        let request = &wire::RemoveMembersRequest {
            group_id: group.to_owned(),
            member_ids: members.member_ids,
            instance_ids: members.instance_ids,
            all: members.all,
            note: members.note,
        };
        // A retry after a lost response expels no member twice: a member that is already gone is
        // reported as not a member.
        let answer = self
            .call("expelling members", |link, timeout| async move {
                let call = link.call(request.clone(), timeout);
                link.answer(service(&link).remove_members(call).await)
            })
            .await?;
        let removal = |result: wire::MemberResult| MemberRemoval {
            outcome: check(result.failure.as_ref()),
            member_id: some(result.member_id),
            instance_id: some(result.instance_id),
        };
        Ok(answer.results.into_iter().map(removal).collect())
    }
}
