//! The settings of groups, which need not exist. The proposer checks keys and values, so a later
//! release can add a key without a new kind of entry.

use std::collections::BTreeMap;

use super::Catalog;
use crate::reply::{Refusal, Reply};

/// The most groups with settings.
const MAX_CONFIGURED_GROUPS: usize = 10_000;

impl Catalog {
    /// Returns the keys that are set, by group.
    #[must_use]
    pub fn group_configs(&self) -> &BTreeMap<String, BTreeMap<String, String>> {
        &self.group_configs
    }

    pub(super) fn alter_group(
        &mut self,
        group: String,
        ops: Vec<(String, Option<String>)>,
    ) -> Result<Reply, Refusal> {
        let before = self.group_configs.get(&group).cloned().unwrap_or_default();
        let mut configs = before.clone();
        for (key, value) in ops {
            match value {
                Some(value) => configs.insert(key, value),
                None => configs.remove(&key),
            };
        }
        if configs == before {
            return Ok(Reply::Done);
        }
        if before.is_empty() && self.group_configs.len() >= MAX_CONFIGURED_GROUPS {
            return Err(Refusal::Invalid(format!(
                "at most {MAX_CONFIGURED_GROUPS} groups can have settings: unset those of unused groups"
            )));
        }
        if configs.is_empty() {
            self.group_configs.remove(&group);
            self.settings_creators.remove(&group);
        } else {
            self.group_configs.insert(group.clone(), configs);
        }
        self.dirty.group_configs.insert(group);
        self.note_change();
        Ok(Reply::Done)
    }
}
