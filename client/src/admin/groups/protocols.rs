//! The protocols that the members of a group speak, and who assigns their partitions.

use std::collections::BTreeMap;

use waymark_proto::v1 as wire;
pub use waymark_proto::v1::ClientProtocol;

use super::{service, some};
use crate::admin::Admin;
use crate::error::Result;
use crate::server_error::check;

/// How a group and its members work.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct GroupProtocols {
    /// The kind of program: `consumer`, or another such as `connect`.
    pub protocol_type: String,
    /// Whether a member assigns the partitions, or else the cluster.
    pub is_client_assigned: bool,
    /// The id of that member, if there is one now.
    pub assigning_member: Option<String>,
    /// The protocol of each member by its id, as far as the coordinator has heard from it.
    pub members: BTreeMap<String, ClientProtocol>,
}

impl Admin {
    /// Returns the protocols of these groups.
    ///
    /// # Errors
    /// When no node answers in time; each group has its own outcome.
    pub async fn group_protocols(&self, groups: &[String]) -> Result<Vec<Result<GroupProtocols>>> {
        self.each("describing groups", groups.to_vec(), |link, timeout, group_ids| async move {
            let call = link.call(wire::DescribeGroupsRequest { group_ids }, timeout);
            let answer = link.answer(service(&link).describe_groups(call).await)?;
            Ok(answer.groups.into_iter().map(protocols).collect())
        })
        .await
    }
}

fn protocols(group: wire::GroupDescription) -> Result<GroupProtocols> {
    check(group.failure.as_ref())?;
    let members = group.members.iter().map(|it| (it.member_id.clone(), it.protocol()));
    Ok(GroupProtocols {
        is_client_assigned: group.kind() == wire::GroupKind::Classic,
        members: members.filter(|(_, it)| *it != ClientProtocol::Unspecified).collect(),
        protocol_type: some(group.protocol_type).unwrap_or_else(|| "consumer".to_owned()),
        assigning_member: some(group.assigning_member),
    })
}
