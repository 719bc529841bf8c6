//! Pending topic steps: the commands that shards must still apply for a topic to match the catalog
//! (S16). Each command is idempotent. Never sends them: shard 0's leader does, and then proposes
//! the step's completion.

use waymark_proto::ids::{ShardId, TopicId};

use super::{Catalog, TopicEntry, TopicPhase};
use crate::command::{CatalogCommand, Command, Inheritance};
use crate::feature::Feature;

/// A topic's step: once every command is committed in its shard, `done` is proposed to shard 0.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PendingStep {
    /// The topic.
    pub topic: TopicId,
    /// The topic's version. Completing a step of an older version changes nothing.
    pub version: u64,
    /// The phase that this step completes.
    pub phase: TopicPhase,
    /// One or more commands for each shard concerned.
    pub commands: Vec<(ShardId, Command)>,
}

impl PendingStep {
    /// Returns the command to propose to shard 0 once all `commands` are committed.
    #[must_use]
    pub fn done(&self) -> Command {
        let (topic, version) = (self.topic, self.version);
        Command::Catalog(CatalogCommand::TopicStep { topic, version })
    }
}

impl Catalog {
    /// All unfinished steps, in the order of topic ids.
    pub fn unfinished_steps(&self) -> impl Iterator<Item = PendingStep> {
        self.topics.values().filter_map(|topic| self.pending_step(topic))
    }

    /// The unfinished step of one topic.
    #[must_use]
    pub fn pending_step(&self, topic: &TopicEntry) -> Option<PendingStep> {
        let commands = match topic.phase {
            TopicPhase::Ready => return None,
            TopicPhase::Creating | TopicPhase::Altering => self.open_all(topic),
            TopicPhase::Deleting => self.close_all(topic),
        };
        let (version, phase) = (topic.version, topic.phase);
        Some(PendingStep { topic: topic.id, version, phase, commands })
    }

    fn close_all(&self, topic: &TopicEntry) -> Vec<(ShardId, Command)> {
        let close = |shard| (shard, Command::ClosePartitions { topic: topic.id });
        let forget = |shard: &ShardId| (*shard, Command::ForgetTopic { topic: topic.id });
        let touched = topic.by_present_or_past_shard().into_keys();
        let left = touched.filter(|shard| self.shards.contains_key(shard));
        left.map(close).chain(self.slot_shards.iter().map(forget)).collect()
    }

    /// Returns an open command for each shard. Partitions that are already open adopt its settings
    /// if newer, so it also covers a topic altered during creation or extended during an
    /// alteration.
    fn open_all(&self, topic: &TopicEntry) -> Vec<(ShardId, Command)> {
        let settings = topic.settings();
        let inheritance =
            self.features.contains(Feature::KafkaCompatibility).then(|| Inheritance {
                first_epoch: self.first_epoch(&topic.name),
                first_new_producer: self.next_producer_id(),
            });
        let open = |(shard, partitions)| {
            let settings = settings.clone();
            (shard, Command::OpenPartitions { topic: topic.id, settings, partitions, inheritance })
        };
        topic.by_shard().into_iter().map(open).collect()
    }
}
