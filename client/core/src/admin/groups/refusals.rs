//! What the coordinator refuses the clients of a group.

use waymark_macros::boxed_body;
use waymark_proto::v1 as wire;

use super::{service, some};
use crate::admin::{Admin, only};
use crate::error::Result;
use crate::server_error::check;

/// Why a client of a group is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum GroupRefusalKind {
    /// A member commits for partitions that are not its own.
    NotOwner,
    /// A client that has not joined commits while the group has members.
    NotMember,
    /// A member subscribes to a topic that it may not read.
    Unreadable,
    /// A reason that this client does not know.
    Unknown,
}

/// The refusals of one kind, client and topic.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct GroupRefusal {
    /// The reason.
    pub kind: GroupRefusalKind,
    /// The member id; `None` if the client has not joined.
    pub member_id: Option<String>,
    /// The client id.
    pub client_id: String,
    /// The network address, after `PRINCIPAL@` if the client has authenticated.
    pub address: String,
    /// The topic.
    pub topic: String,
    /// The first partitions of the last refused commit.
    pub partitions: Vec<i32>,
    /// The number of refused commits.
    pub count: i64,
    /// The time of the last refused commit, Unix ms.
    pub last_time_ms: Option<i64>,
}

impl Admin {
    /// Returns the commits that a group's coordinator has refused in the last five minutes, and the
    /// topics that members subscribe to but may not read.
    ///
    /// # Errors
    /// When the group does not exist or no node answers in time.
    #[boxed_body]
    pub async fn group_refusals(&self, group: &str) -> Result<Vec<GroupRefusal>> {
        let groups = vec![group.to_owned()];
        let each = self.each("describing groups", groups, |link, timeout, group_ids| async move {
            let call = link.call(wire::DescribeGroupsRequest { group_ids }, timeout);
            let answer = link.answer(service(&link).describe_groups(call).await)?;
            Ok(answer.groups.into_iter().map(refusals).collect())
        });
        only(each.await?)
    }
}

fn refusals(group: wire::GroupDescription) -> Result<Vec<GroupRefusal>> {
    check(group.failure.as_ref())?;
    let read = |refusal: wire::GroupRefusal| {
        let kind = match refusal.kind() {
            wire::GroupRefusalKind::NotOwner => GroupRefusalKind::NotOwner,
            wire::GroupRefusalKind::NotMember => GroupRefusalKind::NotMember,
            wire::GroupRefusalKind::Unreadable => GroupRefusalKind::Unreadable,
            wire::GroupRefusalKind::Unspecified => GroupRefusalKind::Unknown,
        };
        let actor = refusal.actor.unwrap_or_default();
        GroupRefusal {
            kind,
            member_id: some(actor.member_id),
            client_id: actor.client_id,
            address: actor.address,
            topic: refusal.topic,
            partitions: refusal.partitions,
            count: refusal.count,
            last_time_ms: refusal.last_time_ms,
        }
    };
    Ok(group.refusals.into_iter().map(read).collect())
}
