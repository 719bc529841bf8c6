//! Decides which topics a mirror copies, creates them, and gives them the partitions and the
//! settings of their source. Never touches a topic that is not this mirror's.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt as _, stream};
use waymark_client_core::{ConfigChange, ErrorCode};
use waymark_proto::ids::TopicId;
use waymark_proto::mirror::{READ_ONLY_KEY, copy_id, deletion_advice};
use waymark_proto::suggested_command::SuggestedCommand;
use waymark_proto::v1 as wire;
use wire::change_mirror_request::Change;

use crate::context::{Mirror, id_of, name_of, patiently, source_id_of};
use crate::error::{MirrorError, Result};
use crate::findings::{self, Finder, FindingKind};
use crate::source::SourceTopic;
use crate::topic_settings;

/// The topics that are created or changed at a time.
const TOPICS_AT_ONCE: usize = 8;
const UNPAIRED: &str = "the source is Waymark, and a mirror copies none of its schemas, users or \
                        permissions. The two registries may assign the same id to different \
                        schemas, even after an import. For a standby, use `waymark standby pair`";

/// What a mirror does with one of the source's topics.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "kebab-case", tag = "action", content = "reason")]
#[non_exhaustive]
pub enum PlannedAction {
    /// It creates the topic, and copies it.
    Create,
    /// It goes on copying.
    Continue,
    /// It leaves the topic alone, which was promoted.
    Promoted,
    /// It cannot copy the topic. The text names the cure.
    Blocked(String),
}

/// A selected topic of the source.
#[derive(Debug, Clone, serde::Serialize)]
#[non_exhaustive]
pub struct PlannedTopic {
    /// Its name.
    pub name: String,
    /// The number of its partitions.
    pub partitions: i32,
    /// What the mirror does with it.
    #[serde(flatten)]
    pub action: PlannedAction,
    /// The settings that it takes from the source.
    pub settings: BTreeMap<String, String>,
    /// Its own settings at the source that are not copied, as `key=value`.
    pub omitted_settings: Vec<String>,
    /// Its bytes at the source, if a dry run has learnt them.
    pub bytes: Option<u64>,
    /// The settings of its tiering, which only a standby takes.
    #[serde(skip)]
    tiering: BTreeMap<String, String>,
    #[serde(skip)]
    source_id: Option<TopicId>,
    /// The id of the topic from which the source's was copied, if it was.
    #[serde(skip)]
    original_id: Option<TopicId>,
    #[serde(skip)]
    present: Option<wire::MirrorTopic>,
    /// Whether only the mirror knows why it is blocked, and that lasts.
    #[serde(skip)]
    is_for_report: bool,
    /// Whether the source is Waymark.
    #[serde(skip)]
    is_of_waymark: bool,
}

/// Returns the settings of `wanted` that a topic does not have yet.
pub(crate) fn differing(
    present: &wire::MirrorTopic,
    wanted: &BTreeMap<String, String>,
) -> Vec<wire::ConfigValue> {
    let mut configs = as_configs(wanted);
    configs.retain(|config| !present.configs.contains(config));
    configs
}

pub(crate) fn as_configs(settings: &BTreeMap<String, String>) -> Vec<wire::ConfigValue> {
    let config = |(key, value): (&String, &String)| wire::ConfigValue {
        key: key.clone(),
        value: Some(value.clone()),
    };
    settings.iter().map(config).collect()
}

impl Mirror {
    /// Compares the selected topics of the source with the destination's. Changes nothing.
    pub(crate) async fn plan_topics(&self) -> Result<Vec<PlannedTopic>> {
        let mut selected = self.source.metadata(None).await?.topics;
        selected.retain(|name, _| self.options.selects_topic(name));
        let mut settings = self.source.settings(&Vec::from_iter(selected.keys().cloned())).await?;
        // First the list: a topic that another process creates in between is no local one.
        let listed = self.admin.list_topics().await?;
        let local: BTreeSet<String> = listed.into_iter().map(|topic| topic.name).collect();
        let mirrors = self.calls.describe(&[]).await?.into_iter();
        let mut mirrors: BTreeMap<String, wire::MirrorTopic> =
            mirrors.map(|topic| (name_of(&topic).to_owned(), topic)).collect();
        let plan = |(name, topic): (String, SourceTopic)| {
            let present = mirrors.remove(&name);
            let unshown = || Err(MirrorError::NotYet("the source omits its settings".to_owned()));
            let settings =
                topic.check().and_then(|()| settings.remove(&name).unwrap_or_else(unshown));
            let action =
                match (self.action(&topic, present.as_ref(), local.contains(&name)), &settings) {
                    (PlannedAction::Create | PlannedAction::Continue, Err(error)) => {
                        PlannedAction::Blocked(error.to_string())
                    }
                    (action, _) => action,
                };
            let is_recreated = topic.is_other_than(present.as_ref().and_then(source_id_of))
                && present.as_ref().is_some_and(|own| self.is_source_of(own));
            let is_for_report =
                !is_recreated && !settings.as_ref().is_err_and(MirrorError::may_pass);
            let settings = settings.unwrap_or_default();
            PlannedTopic {
                is_for_report,
                is_of_waymark: settings.contains_key(READ_ONLY_KEY),
                partitions: topic.partitions(),
                action,
                settings: topic_settings::copied(&settings),
                omitted_settings: topic_settings::omitted(&settings),
                bytes: None,
                tiering: topic_settings::of_tiering(&settings),
                source_id: topic.id,
                original_id: topic_settings::original_id(&settings),
                present,
                name,
            }
        };
        Ok(selected.into_iter().map(plan).collect())
    }

    /// Like [`Self::plan_topics`], and asks the destination whether it would take each new topic.
    pub(crate) async fn checked_plan(&self) -> Result<Vec<PlannedTopic>> {
        let plan = patiently(self.options.patience, || self.plan_topics()).await?;
        let each = stream::iter(plan).map(|mut topic| async move {
            if topic.action == PlannedAction::Create
                && let Err(error) = self.calls.validate(self.new_topic(&topic)).await
            {
                topic.action =
                    PlannedAction::Blocked(format!("it cannot be created here: {error}"));
            }
            topic
        });
        Ok(each.buffered(TOPICS_AT_ONCE).collect().await)
    }

    /// Returns the selected topics of the source that are not being copied, each with the reason.
    pub(crate) async fn uncopied_topics(&self) -> Result<Vec<(String, String)>> {
        let new = "it is not copied yet. `waymark mirror run` finds a new topic within 30 s";
        let uncopied = |topic: PlannedTopic| match topic.action {
            PlannedAction::Create => Some((topic.name, new.to_owned())),
            PlannedAction::Blocked(why) => Some((topic.name, why)),
            PlannedAction::Continue | PlannedAction::Promoted => None,
        };
        Ok(self.checked_plan().await?.into_iter().filter_map(uncopied).collect())
    }

    /// Words the settings that a standby's topics lack.
    pub(crate) async fn lacking_settings(&self) -> Result<Vec<String>> {
        let sentence = |topic: &PlannedTopic| {
            let lacking = topic_settings::lacking(topic.present.as_ref()?, &topic.omitted_settings);
            let (name, listed) = (&topic.name, lacking.join(", "));
            let bucket = if listed.contains("remote.") { "; tiering needs a bucket" } else { "" };
            let advice = format!("set that there with `waymark topic alter`{bucket}");
            (!lacking.is_empty())
                .then(|| format!("topic {name}: the standby lacks {listed}: {advice}"))
        };
        Ok(self.plan_topics().await?.iter().filter_map(sentence).collect())
    }

    fn action(
        &self,
        topic: &SourceTopic,
        present: Option<&wire::MirrorTopic>,
        is_listed: bool,
    ) -> PlannedAction {
        let side = if self.catalog.is_some() { "connect to the standby, " } else { "" };
        let delete = format!("{side}{}", deletion_advice(&topic.name));
        let is_mirroring =
            |own: &wire::MirrorTopic| own.state() == wire::MirrorTopicState::Mirroring;
        PlannedAction::Blocked(match present {
            None if !is_listed => return PlannedAction::Create,
            Some(own) if self.is_source_of(own) && !is_mirroring(own) && self.catalog.is_none() => {
                return PlannedAction::Promoted;
            }
            Some(own) if self.fills(own) && !topic.is_other_than(source_id_of(own)) => {
                return PlannedAction::Continue;
            }
            Some(own) if self.fills(own) => {
                let follow = self.advice_to_follow_deletions();
                format!(
                    "the source's topic was recreated, so none of its records is copied. To copy \
                     it from scratch, {delete}{follow}"
                )
            }
            Some(own) if is_mirroring(own) => format!(
                "the topic here mirrors cluster {:?}, but the source is {:?}. Correct the \
                 source's address, or exclude the topic",
                own.source.as_ref().map_or("", |source| &source.cluster_id),
                self.source_cluster
            ),
            _ if self.catalog.is_some() => format!(
                "the standby has a different topic with this name. Exclude it. Or, to replace it \
                 with a copy, {delete}"
            ),
            _ => format!(
                "a topic with this name already exists here, and is left unchanged. Exclude it, \
                 or for a failback run `{}`. To replace it with a copy, {delete}",
                SuggestedCommand::new("mirror adopt").operand(&topic.name)
            ),
        })
    }

    /// Creates and changes topics as the source demands. A topic that fails gets a warning.
    pub(crate) async fn follow_topics(&self) -> Result<()> {
        let plan = self.plan_topics().await?;
        if plan.is_empty() {
            let why = "no topic matches. Check the patterns, and the mirror's read permission at \
                       the source";
            self.warn("topics", why);
        }
        let is_unpaired = self.catalog.is_none() && plan.iter().any(|topic| topic.is_of_waymark);
        let each = stream::iter(plan).map(|topic| async move {
            let error = self.follow_topic(&topic).await.err()?;
            self.warn(&format!("topic {}", topic.name), &error);
            // Another process may have created it.
            let is_taken = matches!(&error, MirrorError::Destination(error) if error.is(ErrorCode::TopicExists));
            let lasts = topic.is_for_report && !error.may_pass() && !is_taken;
            lasts.then(|| findings::of_topic(FindingKind::Problem, &topic.name, error))
        });
        let found: Vec<_> = each.buffered(TOPICS_AT_ONCE).collect().await;
        let unpaired = is_unpaired.then(|| findings::of_mirror(FindingKind::Note, UNPAIRED));
        self.findings
            .replace(Finder::Topics, found.into_iter().flatten().chain(unpaired).collect());
        Ok(())
    }

    async fn follow_topic(&self, topic: &PlannedTopic) -> Result<()> {
        match (&topic.action, &topic.present) {
            (PlannedAction::Blocked(why), _) => Err(MirrorError::Refused(why.clone())),
            (PlannedAction::Create, _) => {
                self.create_topic(topic, self.new_topic(topic)).await?;
                self.follow_tiering(topic, &wire::MirrorTopic::default()).await;
                Ok(())
            }
            (PlannedAction::Continue, Some(present)) => {
                // First, since a retention cannot fall below the local one. If that one cannot
                // rise yet, it does in the next round.
                self.follow_tiering(topic, present).await;
                let configs = differing(present, &topic.settings);
                if configs.is_empty() && topic.partitions <= present.partition_count {
                    return Ok(());
                }
                let (link, partitions) = (present.link, topic.partitions);
                let follow =
                    wire::FollowSource { topic_id: id_of(present), link, partitions, configs };
                self.calls.change(Change::Follow(follow)).await?;
                tracing::info!(
                    topic = topic.name,
                    partitions,
                    "the topic was updated to match its source"
                );
                Ok(())
            }
            (PlannedAction::Continue | PlannedAction::Promoted, _) => Ok(()),
        }
    }

    /// Tiers a standby's topic as the main cluster does. Without a bucket, the copy goes on.
    async fn follow_tiering(&self, topic: &PlannedTopic, present: &wire::MirrorTopic) {
        let differs = |(key, value): &(&String, &String)| {
            !self.options.local_settings.contains_key(*key)
                && !topic_settings::has(present, key, value)
        };
        let changes = topic.tiering.iter().filter(differs);
        let changes = changes.map(|(key, value)| ConfigChange::Set(key.clone(), value.clone()));
        let changes = Vec::from_iter(changes.filter(|_| self.catalog.is_some()));
        if !changes.is_empty()
            && let Err(error) = self.admin.alter_configs(&topic.name, changes, None).await
        {
            self.warn(&format!("the tiering of topic {}", topic.name), error);
        }
    }

    pub(crate) fn new_topic(&self, topic: &PlannedTopic) -> wire::NewTopic {
        // The source's own id is stored with the copy, so the one before it is worth more.
        let original = topic.original_id.or(topic.source_id);
        let mut configs = as_configs(&topic.settings);
        configs.extend(as_configs(&self.options.local_settings));
        wire::NewTopic {
            name: topic.name.clone(),
            // With an id, a retry finds the topic of its first attempt.
            topic_id: copy_id(self.client.config().random.next_id(), original).0.to_vec().into(),
            partitions: Some(topic.partitions),
            replication_factor: self.options.replication_factor,
            configs,
        }
    }

    pub(crate) async fn create_topic(
        &self,
        topic: &PlannedTopic,
        new: wire::NewTopic,
    ) -> Result<()> {
        let source = Some(self.identity(topic.source_id));
        self.calls.change(Change::Create(wire::CreateMirror { topic: Some(new), source })).await?;
        let omitted_settings = topic.omitted_settings.join(", ");
        let (topic, partitions) = (&topic.name, topic.partitions);
        tracing::info!(topic, partitions, omitted_settings, "the mirror has created a topic");
        Ok(())
    }
}
