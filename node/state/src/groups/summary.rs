//! What lists, expiry and resource quotas need to know about a group. An evicted group keeps only
//! this in memory, so none of them has to load it.

use std::sync::Arc;

use waymark_proto::ids::TopicId;

use super::assign::Assignor;
use super::cache::GroupView;
use super::client_assigned::ClientAssigned;
use super::group::{Actor, Group, GroupProtocol};
use crate::access::ANONYMOUS;
use crate::rows::RowChecksum;

/// So much metadata of an offset is not counted in [`GroupSummary::excess_metadata_bytes`].
pub const FREE_METADATA_BYTES: usize = 128;

/// The summary of one group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupSummary {
    /// See [`Group::generation`].
    pub generation: i32,
    /// The number of committed offsets, including the negative ones of Kafka's clients.
    pub commits: u32,
    /// The number of committed offsets that are positions in a log.
    pub positions: u32,
    /// The bytes by which the metadata of the offsets exceeds [`FREE_METADATA_BYTES`] each.
    pub excess_metadata_bytes: u64,
    /// The time of the newest commit, Unix ms; 0 if the group has no committed offset.
    pub last_commit_ms: i64,
    /// The time of the newest event, Unix ms.
    pub last_event_ms: i64,
    /// See [`Group::empty_since_ms`].
    pub empty_since_ms: Option<i64>,
    /// See [`Group::expires_ms`].
    pub expires_ms: Option<i64>,
    /// What it has in common with many other groups.
    pub traits: Arc<GroupTraits>,
    /// Whether the group must stay loaded.
    pub is_pinned: bool,
    /// The checksum of the group's other rows, as of the last drain.
    pub checksum: RowChecksum,
    pub(crate) next_fact: u64,
}

/// The part of a summary that groups of one application share.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupTraits {
    /// See [`Group::creator`].
    pub creator: String,
    /// See [`Group::assignor`].
    pub assignor: Assignor,
    /// See [`Group::protocol`].
    pub protocol: Option<GroupProtocol>,
    /// See [`Group::client_assigned`].
    pub client_assigned: Option<ClientAssigned>,
    /// The topics in which the group has an offset or a history, in the order of their ids.
    pub topics: Vec<TopicId>,
}

impl GroupSummary {
    pub(super) fn of(view: GroupView<'_>, is_pinned: bool, checksum: RowChecksum) -> Self {
        let GroupView { group, offsets } = view;
        let (mut commits, mut positions, mut excess_bytes, mut last_commit_ms) = (0, 0, 0, None);
        let mut topics: Vec<TopicId> = Vec::new();
        let mut add_topic =
            |topic| topics.extend(Some(topic).filter(|it| topics.last() != Some(it)));
        for (at, commit) in offsets.commits() {
            let metadata_bytes = commit.metadata.as_ref().map_or(0, String::len);
            commits += 1;
            positions += u32::from(commit.is_position());
            excess_bytes += metadata_bytes.saturating_sub(FREE_METADATA_BYTES);
            last_commit_ms = last_commit_ms.max(Some(commit.commit_time_ms));
            add_topic(at.topic);
        }
        group.ledger.partitions().for_each(|at| add_topic(at.topic));
        topics.sort_unstable();
        topics.dedup();
        Self {
            generation: group.generation,
            commits,
            positions,
            excess_metadata_bytes: excess_bytes as u64,
            last_commit_ms: last_commit_ms.unwrap_or(0),
            last_event_ms: group.events.newest().map_or(0, |event| event.time_ms),
            empty_since_ms: group.empty_since_ms,
            expires_ms: group.expires_ms,
            traits: Arc::new(GroupTraits {
                creator: group.creator().to_owned(),
                assignor: group.assignor,
                protocol: group.protocol.clone(),
                client_assigned: group.client_assigned.clone(),
                topics,
            }),
            is_pinned,
            checksum,
            next_fact: group.ledger.next(),
        }
    }

    /// Returns since when the group has had neither a member nor a commit, Unix ms. Returns `None`
    /// while it has members.
    #[must_use]
    pub fn idle_since_ms(&self) -> Option<i64> {
        let empty_since_ms = self.empty_since_ms?;
        Some(if self.commits > 0 {
            empty_since_ms.max(self.last_commit_ms)
        } else {
            empty_since_ms
        })
    }
}

impl Group {
    /// Returns whether the group has members or is a share group. Such a group is never evicted.
    #[must_use]
    pub fn is_active(&self) -> bool {
        !self.members.is_empty() || self.is_share()
    }

    /// Returns the first authenticated principal in the group's history, which has usually created
    /// the group.
    #[must_use]
    pub fn creator(&self) -> &str {
        let first_history = self.ledger.partitions.values().next();
        let committer = first_history.and_then(|history| history.authors().first());
        let actors = self.events.actors().chain(committer.map(|author| &*author.actor));
        actors.map(Actor::principal).find(|principal| *principal != ANONYMOUS).unwrap_or(ANONYMOUS)
    }
}
