//! What all parts of a mirror share: the two clusters, the settings, retries and warnings.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use waymark_client::{Admin, Client, MirrorCalls};
use waymark_proto::ids::TopicId;
use waymark_proto::v1 as wire;

use crate::error::{MirrorError, Result};
use crate::options::MirrorOptions;
use crate::source::{SourceCluster, SourceOptions};

const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// The log repeats a warning after this time.
const WARNING_INTERVAL: Duration = Duration::from_secs(300);
/// The most different warnings in that time.
const MOST_WARNINGS: usize = 1_000;

/// A mirror from one cluster into another.
#[derive(Debug)]
pub struct Mirror {
    pub(crate) source: SourceCluster,
    /// The source's cluster id, which every new connection must show again.
    pub(crate) source_cluster: String,
    pub(crate) client: Client,
    pub(crate) admin: Admin,
    pub(crate) calls: MirrorCalls,
    pub(crate) options: MirrorOptions,
    warned: Mutex<BTreeMap<String, Instant>>,
}

/// Repeats a step for as long as its failure may pass, but not beyond `patience`.
pub(crate) async fn patiently<T, F: Future<Output = Result<T>>>(
    patience: Duration,
    step: impl Fn() -> F,
) -> Result<T> {
    let deadline = Instant::now() + patience;
    loop {
        match Box::pin(step()).await {
            Err(error) if error.may_pass() && Instant::now() < deadline => sleep(RETRY_PAUSE).await,
            outcome => return outcome,
        }
    }
}

pub(crate) fn name_of(topic: &wire::MirrorTopic) -> &str {
    topic.topic.as_ref().map_or("", |named| &named.name)
}

pub(crate) fn id_of(topic: &wire::MirrorTopic) -> bytes::Bytes {
    topic.topic.as_ref().map(|named| named.topic_id.clone()).unwrap_or_default()
}

/// Returns the id that a mirror topic's source had when the copy began.
pub(crate) fn source_id_of(topic: &wire::MirrorTopic) -> Option<TopicId> {
    TopicId::from_slice(&topic.source.as_ref()?.topic_id).ok()
}

/// Returns a partition of a topic, unless its leader has not answered.
pub(crate) fn partition_of(
    topic: &wire::MirrorTopic,
    number: i32,
) -> Result<&wire::MirrorPartition> {
    let found = topic.partitions.binary_search_by_key(&number, |known| known.partition);
    found.map(|index| &topic.partitions[index]).map_err(|_| {
        let name = name_of(topic);
        MirrorError::NotYet(format!(
            "the leader of {name}/{number} has not answered here: see `waymark cluster health`"
        ))
    })
}

impl Mirror {
    /// Connects to the source, and learns which cluster it is.
    ///
    /// # Errors
    /// If a setting is invalid, the source does not answer or refuses the credential, or both
    /// clusters are the same.
    pub async fn connect(
        source: SourceOptions,
        client: Client,
        options: MirrorOptions,
    ) -> Result<Arc<Self>> {
        options.check()?;
        let source = SourceCluster::new(source, options.intervals.call);
        let metadata = patiently(options.patience, || source.metadata(Some(&[]))).await?;
        let admin = client.admin();
        Ok(Arc::new(Self {
            source,
            source_cluster: metadata.cluster_id,
            calls: admin.mirror_calls(),
            admin,
            client,
            options,
            warned: Mutex::default(),
        }))
    }

    /// Returns the source's cluster id.
    #[must_use]
    pub fn source_cluster(&self) -> &str {
        &self.source_cluster
    }

    /// Refuses a source that is the destination, as after a slip in an address.
    ///
    /// # Errors
    /// If it is, or the destination does not answer.
    pub async fn check_two_clusters(&self) -> Result<()> {
        let own = self.admin.server_info().await?.cluster_id;
        if own.is_some_and(|own| own.to_string() == self.source_cluster) {
            return Err(MirrorError::Unusable(format!(
                "source and destination are the same cluster, {}: give --from the other one",
                self.source_cluster
            )));
        }
        Ok(())
    }

    /// Returns whether a topic copies one of this mirror's source, or did.
    pub(crate) fn is_source_of(&self, topic: &wire::MirrorTopic) -> bool {
        topic.source.as_ref().is_some_and(|source| source.cluster_id == self.source_cluster)
    }

    /// Returns whether this mirror fills a topic.
    pub(crate) fn fills(&self, topic: &wire::MirrorTopic) -> bool {
        topic.state() == wire::MirrorTopicState::Mirroring
            && self.is_source_of(topic)
            && self.options.selects_topic(name_of(topic))
    }

    /// Describes the topics that this mirror fills.
    pub(crate) async fn filled_topics(&self) -> Result<Vec<wire::MirrorTopic>> {
        let mut topics = self.calls.describe(&[]).await?;
        topics.retain(|topic| self.fills(topic));
        Ok(topics)
    }

    /// Returns the identity of one of the source's topics, for the destination's catalog.
    pub(crate) fn identity(&self, topic_id: Option<TopicId>) -> wire::MirrorSource {
        wire::MirrorSource {
            mirror_name: self.options.name.clone(),
            cluster_id: self.source_cluster.clone(),
            topic_id: topic_id.map(|id| id.0.to_vec().into()).unwrap_or_default(),
        }
    }

    /// Logs why something is not copied now, unless the log has said so lately.
    pub(crate) fn warn(&self, subject: &str, why: impl std::fmt::Display) {
        let (why, now) = (why.to_string(), Instant::now());
        let mut warned = self.warned.lock();
        warned.retain(|_, since| now - *since < WARNING_INTERVAL);
        let key = format!("{subject}: {why}");
        if warned.len() < MOST_WARNINGS && !warned.contains_key(&key) {
            warned.insert(key, now);
            tracing::warn!(subject, why, "the mirror cannot copy something now");
        }
    }
}
