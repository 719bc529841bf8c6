//! What only share groups have: counts of unfinished records, and settings.

use std::collections::BTreeMap;

use waymark_proto::v1 as wire;

use super::lag::{self, GroupLag};
use super::{at, some};
use crate::admin::model::ConfigChange;
use crate::admin::topic_status::{TopicSetting, setting};
use crate::admin::{Admin, configs};
use crate::error::Result;
use crate::record::TopicPartition;
use crate::rpc::share_service;

/// The key that names a group's topic for dead letters.
pub(super) const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";

/// The unfinished records of a share group. `locked` and `waiting` are up to a second old.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[cfg_attr(feature = "cli", derive(serde::Serialize))]
#[non_exhaustive]
pub struct ShareCounts {
    /// Records that a member holds.
    pub locked: i64,
    /// Records that wait for their back-off, for an earlier record of their key, or for a member.
    pub waiting: i64,
    /// Records that were given up, and wait for their dead letter.
    pub dead: i64,
}

/// The lag of a share group.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct ShareGroupLag {
    /// A partition's committed offset is its start offset: all records below are finished.
    pub lag: GroupLag,
    /// For the partitions whose leader has answered.
    pub counts: BTreeMap<TopicPartition, ShareCounts>,
}

impl ShareGroupLag {
    /// Adds up the counts of all partitions.
    #[must_use]
    pub fn total(&self) -> ShareCounts {
        self.counts.values().fold(ShareCounts::default(), |sum, counts| ShareCounts {
            locked: sum.locked + counts.locked,
            waiting: sum.waiting + counts.waiting,
            dead: sum.dead + counts.dead,
        })
    }
}

/// The settings of a share group.
#[derive(Debug, Clone, PartialEq, Eq)]
#[cfg_attr(feature = "cli", derive(serde::Serialize))]
#[non_exhaustive]
pub struct GroupSettings {
    /// By key.
    pub settings: Vec<TopicSetting>,
    /// Why the group's topic takes no dead letters now, with the remedy.
    pub dead_letter_problem: Option<String>,
}

impl GroupSettings {
    /// Returns the value of a key.
    #[must_use]
    pub fn value(&self, key: &str) -> Option<&str> {
        self.settings.iter().find(|setting| setting.key == key)?.value.as_deref()
    }

    /// Returns the topic for dead letters, if the group has one.
    #[must_use]
    pub fn dead_letter_topic(&self) -> Option<&str> {
        self.value(DEAD_LETTER_TOPIC).map(str::trim).filter(|topic| !topic.is_empty())
    }

    fn read(answer: wire::GroupConfigsResponse) -> Self {
        Self {
            settings: answer.entries.into_iter().map(setting).collect(),
            dead_letter_problem: some(answer.dead_letter_problem),
        }
    }
}

impl Admin {
    /// Returns the lag of a share group, with the counts of its unfinished records.
    ///
    /// # Errors
    /// When the group does not exist or is a consumer group, or no node answers in time.
    pub async fn share_group_lag(&self, group: &str) -> Result<ShareGroupLag> {
        let answer = self
            .call("reading the lag of a share group", |link, timeout| async move {
                let request = wire::DescribeSharePartitionsRequest { group_id: group.to_owned() };
                let call = link.call(request, timeout);
                link.answer(share_service(&link).describe_share_partitions(call).await)
            })
            .await?;
        let mut counts = BTreeMap::new();
        for wire::ShareCounts { topic, partition, locked, waiting, dead, .. } in answer.counts {
            counts.insert(at(topic.as_ref(), partition)?, ShareCounts { locked, waiting, dead });
        }
        Ok(ShareGroupLag { lag: lag::read(answer.lag.unwrap_or_default())?, counts })
    }

    /// Returns the settings of a share group, which need not exist.
    ///
    /// # Errors
    /// When the right is missing or no node answers in time.
    pub async fn group_settings(&self, group: &str) -> Result<GroupSettings> {
        let answer = self.call("describing a group's settings", |link, timeout| async move {
            let request = wire::DescribeGroupConfigsRequest { group_id: group.to_owned() };
            let call = link.call(request, timeout);
            link.answer(share_service(&link).describe_group_configs(call).await)
        });
        answer.await.map(GroupSettings::read)
    }

    /// Changes settings of a share group atomically, and returns them. The group need not exist.
    ///
    /// # Errors
    /// When a key or value is invalid, the topic for dead letters does not exist, a right is
    /// missing, or no node answers in time.
    pub async fn alter_group_settings(
        &self,
        group: &str,
        changes: impl IntoIterator<Item = ConfigChange>,
        dry_run: bool,
    ) -> Result<GroupSettings> {
        let request = &wire::AlterGroupConfigsRequest {
            group_id: group.to_owned(),
            changes: changes.into_iter().map(configs::to_wire).collect(),
            validate_only: dry_run,
        };
        let answer = self.call("changing a group's settings", |link, timeout| async move {
            let call = link.call(request.clone(), timeout);
            link.answer(share_service(&link).alter_group_configs(call).await)
        });
        answer.await.map(GroupSettings::read)
    }
}
