//! Remembers who created a topic or the settings of a group, so that they count for that user.

use super::Catalog;
use crate::command::CatalogCommand;
use crate::mirror::MirrorChange;
use crate::reply::{Refusal, Reply};

impl Catalog {
    /// Returns the principal that first gave a group settings. Empty if unknown.
    #[must_use]
    pub fn settings_creator(&self, group: &str) -> &str {
        self.settings_creators.get(group).map_or("", String::as_str)
    }

    /// Applies a command of a principal, which is empty if unknown. The creator is stored in the
    /// row of what it creates, which the command has marked as changed.
    pub(crate) fn apply_as(
        &mut self,
        command: CatalogCommand,
        principal: &str,
    ) -> Result<Reply, Refusal> {
        let (new_topic, new_group) = match &command {
            CatalogCommand::CreateTopic { topic, .. }
            | CatalogCommand::Mirror { topic, change: MirrorChange::Create { .. } }
                if !self.topics.contains_key(topic) =>
            {
                (Some(*topic), None)
            }
            CatalogCommand::AlterGroup { group, .. }
                if !principal.is_empty() && !self.group_configs.contains_key(group) =>
            {
                (None, Some(group.clone()))
            }
            _ => (None, None),
        };
        let reply = self.apply(command)?;
        if let Some(topic) = new_topic.and_then(|id| self.topics.get_mut(&id)) {
            principal.clone_into(&mut topic.creator);
        }
        if let Some(group) = new_group.filter(|group| self.group_configs.contains_key(group)) {
            self.settings_creators.insert(group, principal.to_owned());
        }
        Ok(reply)
    }
}
