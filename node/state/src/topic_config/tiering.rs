//! The keys of tiered storage, with Kafka's checks of their combinations.

use super::keys::TopicKey;
use super::values::{is_on, number};
use super::{TopicConfig, TopicConfigError};
use crate::tiering::{LocalRetention, TieringSettings};

/// The value of `local.retention.*` that sets nothing.
const UNSET: i64 = -2;

/// A topic's keys `remote.*` and `local.retention.*`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TieringConfig {
    /// `remote.storage.enable`.
    pub is_enabled: bool,
    local_retention_ms: i64,
    local_retention_bytes: i64,
    is_copy_disabled: bool,
    deletes_on_disable: bool,
}

impl Default for TieringConfig {
    fn default() -> Self {
        Self {
            is_enabled: false,
            local_retention_ms: UNSET,
            local_retention_bytes: UNSET,
            is_copy_disabled: false,
            deletes_on_disable: false,
        }
    }
}

impl TieringConfig {
    /// Returns whether this is one of its keys.
    pub(super) fn has_key(name: &str) -> bool {
        ["local.retention.", "remote.log.", "remote.storage."]
            .iter()
            .any(|own| name.starts_with(own))
    }

    pub(super) fn set(
        &mut self,
        key: &'static TopicKey,
        value: &str,
    ) -> Result<(), TopicConfigError> {
        let limit = || number(key, value, UNSET..=i64::MAX);
        match key.name {
            "local.retention.bytes" => self.local_retention_bytes = limit()?,
            "local.retention.ms" => self.local_retention_ms = limit()?,
            "remote.log.copy.disable" => self.is_copy_disabled = is_on(key, value)?,
            "remote.log.delete.on.disable" => self.deletes_on_disable = is_on(key, value)?,
            _ => self.is_enabled = is_on(key, value)?,
        }
        Ok(())
    }

    pub(super) fn settings(self) -> Option<TieringSettings> {
        let (ms, bytes) = (self.local_retention_ms, self.local_retention_bytes);
        let limit = |value: i64| (value >= 0).then_some(value);
        let own = LocalRetention { ms: limit(ms), bytes: limit(bytes) };
        self.is_enabled.then_some(TieringSettings {
            local_retention: ((ms, bytes) != (UNSET, UNSET)).then_some(own),
            is_copy_disabled: self.is_copy_disabled,
        })
    }
}

impl TopicConfig {
    /// Checks that a tiered topic keeps no more on the disks than in all.
    pub(super) fn check_local_retention(&self) -> Result<(), TopicConfigError> {
        let tiering = self.tiering;
        let limits = [
            ("local.retention.bytes", tiering.local_retention_bytes, self.retention_bytes),
            ("local.retention.ms", tiering.local_retention_ms, self.retention_ms),
        ];
        for (key, local, total) in limits {
            if let Some(total) = total.filter(|_| tiering.is_enabled && local != UNSET)
                && !(0..=total).contains(&local)
            {
                let legal =
                    format!("0 to {total}, the topic's {}", key.trim_start_matches("local."));
                return Err(TopicConfigError::BadValue { key, legal, value: local.to_string() });
            }
        }
        Ok(())
    }

    /// Checks that a topic may change to this configuration from `before`.
    ///
    /// # Errors
    /// If the change would delete offloaded records that nobody has given up.
    pub fn check_change_from(&self, before: &Self) -> Result<(), TopicConfigError> {
        let legal = match self.tiering {
            _ if !before.tiering.is_enabled || self.tiering.is_enabled => return Ok(()),
            _ if !self.compaction.deletes => {
                "true under cleanup.policy=compact, which deletes no offloaded records \
                 (remote.log.copy.disable=true keeps new records on the disks)"
            }
            TieringConfig { deletes_on_disable: true, .. } => return Ok(()),
            _ => {
                "true, unless remote.log.delete.on.disable=true deletes the offloaded records \
                 (remote.log.copy.disable=true keeps them, and new records stay on the disks)"
            }
        };
        let (key, value) = ("remote.storage.enable", "false".to_owned());
        Err(TopicConfigError::BadValue { key, legal: legal.to_owned(), value })
    }
}
