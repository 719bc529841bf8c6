//! Creates, promotes and adopts mirror topics, and lets only their source change them. A change
//! reaches the partitions by the topic's step, as their role.

use waymark_proto::ids::TopicId;
use waymark_proto::mirror::{COPIED_KEYS, READ_ONLY_KEY};

use super::topics::{TopicSpec, check_partitions, reply};
use super::{Catalog, TopicEntry};
use crate::feature::Feature;
use crate::mirror::{MirrorChange, MirrorRefusal, MirrorSource, TopicMirror};
use crate::reply::{Refusal, Reply};
use crate::topic_config::KeySet;

const KEYS: KeySet = KeySet::ReadOnly;
/// The keys that a topic may have from other entries, and keeps when its mirror changes it.
const KEPT_KEYS: KeySet = KeySet::Tiering;
/// The version of a new topic.
const FIRST_LINK: u64 = 1;

impl Catalog {
    pub(super) fn change_mirror(
        &mut self,
        id: TopicId,
        change: MirrorChange,
    ) -> Result<Reply, Refusal> {
        match change {
            MirrorChange::Create { name, partitions, replication, configs, time_ms, source } => {
                // Older programs refuse later keys in this entry, and none runs with this feature.
                let may_tier = self.features.contains(Feature::TieredStorage);
                let keys = if may_tier { KeySet::Tiering } else { KEYS };
                let spec = TopicSpec { name, partitions, replication, configs, keys, time_ms };
                let mirror = TopicMirror { source, link: FIRST_LINK, is_promoted: false };
                self.create_topic(id, spec, Some(mirror))
            }
            MirrorChange::Follow { link, partitions, configs } => {
                self.follow_source(id, link, partitions, configs)
            }
            MirrorChange::Promote { link } => self.promote(id, link),
            MirrorChange::Adopt { expected_version, source } => {
                self.adopt(id, expected_version, source)
            }
        }
    }

    /// Refuses to add partitions to a mirror topic.
    ///
    /// # Errors
    /// If the topic is a mirror.
    pub fn check_own_partitions(&self, id: TopicId) -> Result<(), MirrorRefusal> {
        let link = self.topic(id).and_then(TopicEntry::mirror_link);
        link.map_or(Ok(()), |_| Err(MirrorRefusal::MirrorTopic))
    }

    /// Refuses to change a setting that a mirror topic takes from its source.
    ///
    /// # Errors
    /// If the topic is a mirror, and such a setting would change.
    pub fn check_own_settings(
        &self,
        id: TopicId,
        ops: &[(String, Option<String>)],
    ) -> Result<(), MirrorRefusal> {
        let topic = self.topic(id).filter(|topic| topic.mirror_link().is_some());
        let Some(topic) = topic else { return Ok(()) };
        let changes_copy = |(key, value): &(String, Option<String>)| {
            COPIED_KEYS.contains(&key.as_str()) && topic.configs.get(key) != value.as_ref()
        };
        if ops.iter().any(changes_copy) { Err(MirrorRefusal::MirrorTopic) } else { Ok(()) }
    }

    fn follow_source(
        &mut self,
        id: TopicId,
        link: u64,
        partitions: i32,
        configs: Vec<(String, String)>,
    ) -> Result<Reply, Refusal> {
        let topic = self.live_topic(id)?;
        if topic.mirror_link() != Some(link) {
            return Err(MirrorRefusal::NotMirrored.into());
        }
        let total = check_partitions(partitions)?;
        let grows = total > topic.partition_shards.len();
        self.check_growth(id, total)?;
        let ops = configs.into_iter().map(|(key, value)| (key, Some(value))).collect();
        let altered = self.alter_topic(id, ops, KEPT_KEYS, None)?;
        if grows { self.add_partitions(id, partitions) } else { Ok(altered) }
    }

    pub(super) fn promote(&mut self, id: TopicId, link: u64) -> Result<Reply, Refusal> {
        let topic = self.live_topic(id)?;
        let mirror = topic.mirror.as_mut().filter(|mirror| mirror.link == link);
        let mirror = mirror.ok_or(MirrorRefusal::NotMirrored)?;
        if std::mem::replace(&mut mirror.is_promoted, true) {
            return Ok(reply(topic));
        }
        Ok(self.changed(id))
    }

    fn adopt(&mut self, id: TopicId, seen: u64, source: MirrorSource) -> Result<Reply, Refusal> {
        let topic = self.live_topic(id)?;
        let adopted = TopicMirror { source, link: seen.saturating_add(1), is_promoted: false };
        if topic.mirror.as_ref() == Some(&adopted) {
            return Ok(reply(topic));
        }
        if topic.version != seen {
            return Err(Refusal::VersionMismatch { actual: topic.version });
        }
        if !topic.config.is_read_only || topic.mirror_link().is_some() {
            return Err(MirrorRefusal::NotFenced.into());
        }
        // The next promotion must make the topic writable.
        topic.configs.remove(READ_ONLY_KEY);
        topic.config.is_read_only = false;
        topic.mirror = Some(adopted);
        Ok(self.changed(id))
    }

    /// Turns a topic of a fenced cluster into a mirror of its peer's.
    pub(super) fn adopt_fenced(&mut self, id: TopicId, source: MirrorSource) {
        let Ok(topic) = self.live_topic(id) else { return };
        let link = topic.version.saturating_add(1);
        topic.mirror = Some(TopicMirror { source, link, is_promoted: false });
        topic.is_fenced = false;
        self.changed(id);
    }
}
