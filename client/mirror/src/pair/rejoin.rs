//! Makes the former main cluster the standby after a failover. Never truncates, and never replays:
//! it saves what only that cluster has, and then deletes the topics that have diverged.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use serde_json::json;
use tokio::time::Instant;
use waymark_client_core::{AUDIT_TOPIC, SchemaKey};
use waymark_macros::boxed;
use waymark_proto::v1 as wire;
use wire::change_pair_request::Change;
use wire::{CatalogRowKind as Kind, PairRole, PairStep};

use super::members::{SeenCluster, roles_text, until};
use super::replacement::{LocalSettings, Replacements};
use super::saving::{SaveFolder, SavedFile};
use super::stranded::{SavedTopic, restore_schemas, save_topic};
use super::{ClusterPair, refused};
use crate::catalog_snapshot::{CatalogSnapshot, RowStep};
use crate::context::{Mirror, id_of, name_of};
use crate::error::Result;
use crate::topic_settings;

/// The topics that one call describes.
const DESCRIBED_AT_ONCE: usize = 500;

/// The outcome of a rejoin.
#[derive(Debug, Clone, Default, serde::Serialize)]
#[non_exhaustive]
pub struct Rejoined {
    /// Whether the former main cluster is the standby now. If not, topics have diverged.
    pub is_standby: bool,
    /// The role and the term of each cluster, for people.
    pub roles: Vec<String>,
    /// The topics that the main cluster continues.
    pub adopted: Vec<String>,
    /// The topics that are copied anew.
    pub diverged: Vec<SavedTopic>,
    /// The topics that the mirror does not select. They stay, and take no records.
    pub left: Vec<String>,
    /// The ids of the schemas that the main cluster has got.
    pub restored_schemas: Vec<i32>,
    /// A sentence for each right, setting, erasure or schema that the main cluster may have lost.
    pub lost_changes: Vec<String>,
    /// The file that has those sentences, and the schemas that were not restored.
    pub changes_file: Option<String>,
    /// A sentence for each setting of a diverged topic that its new copy has not taken.
    pub unkept_settings: Vec<String>,
}

/// A topic of the former main cluster, and the one that was promoted from it.
#[derive(Debug, Clone)]
pub(super) struct SharedTopic {
    old_id: Bytes,
    new_id: Bytes,
}

/// What becomes of the topics of the former main cluster.
#[derive(Default)]
struct TopicFates {
    adopted: Vec<SharedTopic>,
    deleted: Vec<Bytes>,
    /// Those of the deleted topics, by name.
    local_settings: BTreeMap<String, LocalSettings>,
}

/// Returns, by name, the topics of `old` that `new` has copied and promoted.
pub(super) async fn shared_topics(
    new: &SeenCluster<'_>,
    old: &SeenCluster<'_>,
) -> Result<BTreeMap<String, SharedTopic>> {
    let listed = old.admin().list_topics().await.map_err(|error| old.failed(error))?;
    let ids = BTreeMap::from_iter(listed.into_iter().map(|topic| (topic.name, topic.id)));
    let promoted =
        new.admin().mirror_calls().describe(&[]).await.map_err(|error| new.failed(error))?;
    let shared = |topic: &wire::MirrorTopic| {
        let source =
            topic.source.as_ref().filter(|source| source.cluster_id == old.state.cluster_id)?;
        let old_id = Some(source.topic_id.clone())
            .filter(|id| ids.get(name_of(topic)).is_some_and(|own| own.0 == id[..]))?;
        Some((name_of(topic).to_owned(), SharedTopic { old_id, new_id: id_of(topic) }))
    };
    Ok(promoted.iter().filter_map(shared).collect())
}

async fn active_features(cluster: &SeenCluster<'_>) -> Result<Vec<String>> {
    let upgrade =
        cluster.admin().describe_upgrade().await.map_err(|error| cluster.failed(error))?;
    let active = upgrade.features.into_iter().filter(|feature| feature.active);
    Ok(active.map(|feature| feature.name).collect())
}

/// Refuses a change of roles after which nothing could be copied, because `old` lacks a feature of
/// `new`.
pub(super) async fn check_can_follow(old: &SeenCluster<'_>, new: &SeenCluster<'_>) -> Result<()> {
    let (of_old, of_new) = (active_features(old).await?, active_features(new).await?);
    of_new.iter().find(|feature| !of_old.contains(feature)).map_or(Ok(()), |feature| {
        let (old, new) = (old.name(), new.name());
        Err(refused(format_args!(
            "{new} has the feature {feature}, and {old} lacks it, so {old} could not become the \
             standby: upgrade {old}, and run `waymark cluster upgrade --finish` there"
        )))
    })
}

/// Makes the fenced cluster the standby of `new`, in one entry.
pub(super) async fn become_standby(
    old: &mut SeenCluster<'_>,
    new: &SeenCluster<'_>,
    mirror_name: &str,
    adopted: Vec<SharedTopic>,
    deleted_topic_ids: Vec<Bytes>,
) -> Result<()> {
    let adopt = |SharedTopic { old_id, new_id }| {
        let (mirror_name, cluster_id) = (mirror_name.to_owned(), new.state.cluster_id.clone());
        let source = wire::MirrorSource { mirror_name, cluster_id, topic_id: new_id };
        wire::AdoptTopic { topic_id: old_id, expected_version: 0, source: Some(source) }
    };
    let (term, adopted) = (new.state.term, adopted.into_iter().map(adopt).collect());
    let change = wire::BecomeStandby {
        peer: Some(new.as_peer(term, new.id_ceiling())),
        adopted,
        deleted_topic_ids,
    };
    old.take_role(Change::BecomeStandby(change), PairRole::Standby, term).await
}

/// Words how the catalogs differ. Nothing shows on which side of the failover a row has changed.
/// `followed` has the topics in which the new main cluster had followed the old one's last erasure.
fn lost_changes(
    old: (&str, &CatalogSnapshot),
    new: (&str, &CatalogSnapshot),
    followed: &BTreeSet<String>,
) -> Vec<String> {
    let ((old, of_old), (new, of_new)) = (old, new);
    let words =
        of_new.steps_to(of_old).into_iter().filter_map(|(step, row)| match (step, row.kind()) {
            // The counters of the registry, whose key is one byte, always differ.
            (_, Kind::Registry) if row.key.len() == 1 => None,
            (_, Kind::Schema) => None,
            (_, Kind::Erasure) if followed.contains(&row.name) => None,
            (RowStep::Add | RowStep::Change, Kind::Erasure) => {
                Some(format!("{new} may lack {}: erase the key there again", row.text))
            }
            (RowStep::Add, _) => Some(format!("only {old} has {}", row.text)),
            (RowStep::Change, _) => Some(format!("{old} and {new} differ in {}", row.text)),
            (RowStep::Remove, Kind::Right | Kind::Password) => {
                Some(format!("only {new} has {}, which {old} may have removed", row.text))
            }
            (RowStep::Remove, _) => None,
        });
    words.collect()
}

impl ClusterPair {
    /// Saves what only the former main cluster has, and makes it the standby. If topics have
    /// diverged, it does so only with `replaces`. `waiting` hears what it waits for.
    ///
    /// # Errors
    /// If there was no failover, a transaction stays open for `within`, or a file is not saved.
    #[boxed(?Send)]
    pub async fn rejoin(
        &self,
        folder: &mut dyn SaveFolder,
        replaces: bool,
        within: Duration,
        waiting: &mut dyn FnMut(&str),
    ) -> Result<Rejoined> {
        let mut both = self.see_both(None).await?;
        both.sort_by_key(|cluster| (cluster.state.term, cluster.role() == PairRole::Main));
        let [mut old, new] = both;
        let mut outcome = Rejoined {
            is_standby: new.has_failed_over() && new.feeds(&old),
            ..Rejoined::default()
        };
        if !outcome.is_standby {
            if !(new.has_failed_over() && new.supersedes(&old) && old.role() != PairRole::Standby) {
                let roles = roles_text(&[Ok(new), Ok(old)]);
                return Err(refused(format_args!(
                    "only the former primary can rejoin after a failover, but {roles}"
                )));
            }
            old.step(PairStep::Fence, PairRole::Fenced).await?;
            old.await_partitions(within).await?;
            until(Instant::now() + within, waiting, async || old.check_no_transaction().await)
                .await?;
            Box::pin(save_catalog(&old, &new, folder, &mut outcome)).await?;
            let mirror = self.mirror(&new, &old).await?;
            let TopicFates { adopted, deleted, local_settings } =
                Box::pin(self.save_topics(&mirror, &old, &new, folder, &mut outcome)).await?;
            outcome.is_standby = replaces || deleted.is_empty();
            if outcome.is_standby {
                Box::pin(check_can_follow(&old, &new)).await?;
                let copies =
                    Box::pin(Replacements::prepare(&mirror, local_settings, folder)).await?;
                become_standby(&mut old, &new, &self.options.name, adopted, deleted).await?;
                outcome.unkept_settings = Box::pin(copies.create()).await;
            }
        }
        outcome.roles = vec![new.role_text(), old.role_text()];
        Ok(outcome)
    }

    /// Saves the records of the topics that have diverged.
    async fn save_topics(
        &self,
        mirror: &Mirror,
        old: &SeenCluster<'_>,
        new: &SeenCluster<'_>,
        folder: &mut dyn SaveFolder,
        outcome: &mut Rejoined,
    ) -> Result<TopicFates> {
        let mut shared = shared_topics(new, old).await?;
        let copied =
            new.admin().standby_calls().copied_ends().await.map_err(|error| new.failed(error))?;
        let copied = BTreeMap::from_iter(copied.into_iter().map(|one| (one.topic, one.ends)));
        let listed = old.admin().list_topics().await.map_err(|error| old.failed(error))?;
        let factors = BTreeMap::from_iter(listed.iter().map(|one| (&*one.name, one.replication)));
        let all = listed.iter().map(|topic| topic.name.clone()).filter(|name| name != AUDIT_TOPIC);
        let names;
        (names, outcome.left) = all.partition::<Vec<_>, _>(|name| self.options.selects_topic(name));
        let mut fates = TopicFates::default();
        for some in names.chunks(DESCRIBED_AT_ONCE) {
            for topic in mirror.calls.describe(some).await.map_err(|error| old.failed(error))? {
                let (name, continued) = (name_of(&topic), shared.remove(name_of(&topic)));
                let ends = copied.get(name).filter(|_| continued.is_some()).map(Vec::as_slice);
                match save_topic(mirror, &topic, ends, folder).await? {
                    Some(saved) => {
                        outcome.diverged.push(saved);
                        fates.deleted.push(id_of(&topic));
                        fates.local_settings.extend(factors.get(name).map(|&replication| {
                            let configs = topic_settings::local(&topic);
                            (name.to_owned(), LocalSettings { replication, configs })
                        }));
                    }
                    None => {
                        outcome.adopted.push(name.to_owned());
                        fates.adopted.extend(continued);
                    }
                }
            }
        }
        Ok(fates)
    }
}

/// Returns the topics whose last erasure at `old` had reached the files of `new` at the failover.
async fn followed_erasures(
    old: &SeenCluster<'_>,
    new: &SeenCluster<'_>,
) -> Result<BTreeSet<String>> {
    let at_old = old.admin().standby_calls().describe_for_rejoin().await;
    let last = at_old.map_err(|error| old.failed(error))?.last_erasures;
    let last = BTreeMap::from_iter(last.into_iter().map(|one| (one.topic, one.mark)));
    let at_new = new.admin().standby_calls().describe_for_rejoin().await;
    let followed = at_new.map_err(|error| new.failed(error))?.erasures_before_failover.into_iter();
    Ok(followed
        .filter(|one| last.get(&one.topic) == Some(&one.mark))
        .map(|one| one.topic)
        .collect())
}

async fn save_catalog(
    old: &SeenCluster<'_>,
    new: &SeenCluster<'_>,
    folder: &mut dyn SaveFolder,
    outcome: &mut Rejoined,
) -> Result<()> {
    let (of_old, of_new) = (old.snapshot().await?, new.snapshot().await?);
    let refused;
    (outcome.restored_schemas, refused) = restore_schemas(new, &of_old, &of_new).await?;
    let followed = followed_erasures(old, new).await?;
    outcome.lost_changes = lost_changes((old.name(), &of_old), (new.name(), &of_new), &followed);
    outcome.lost_changes.extend(new.described.pending_erasures.iter().map(|erasure| {
        format!(
            "{} has not applied an erasure in topic {}: erase the key there again",
            new.name(),
            erasure.topic
        )
    }));
    let mut file = SavedFile::new(folder);
    for change in &outcome.lost_changes {
        file.add(&json!({ "change": change }).to_string()).await?;
    }
    for (id, why) in refused {
        let found = old
            .admin()
            .schema_verbatim(SchemaKey::Id(id))
            .await
            .map_err(|error| old.failed(error))?;
        let (kind, text) = (found.definition.schema_type.name(), found.definition.text);
        let line = json!({ "change": why, "id": id, "type": kind, "schema": text, "dependencies": found.dependencies });
        file.add(&line.to_string()).await?;
        outcome.lost_changes.push(why);
    }
    outcome.changes_file = file.finish(&format!("term-{}.changes.jsonl", old.state.term)).await?;
    Ok(())
}
