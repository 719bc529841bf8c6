//! The rows of topics: tag 6, topic, on shard 0.

use std::collections::BTreeSet;

use waymark_proto::ids::ShardId;
use waymark_proto::stored::{StoredPastShard, TopicRow};

use super::key::{KeyReader, KeyWriter, TOPIC, read_key};
use super::{RowError, read, row};
use crate::catalog::{Catalog, TopicEntry, TopicPhase};
use crate::codec::mirror::{stored_topic_mirror, topic_mirror};
use crate::codec::values::stored_config;
use crate::reply::Row;
use crate::topic_config::{KeySet, TopicConfig, TopicDefaults};

const FAMILY: &str = "topic";

pub(super) fn drain(catalog: &mut Catalog, rows: &mut Vec<Row>) {
    for id in std::mem::take(&mut catalog.dirty.topics) {
        let key = KeyWriter::new(TOPIC).topic(id).finish();
        rows.push(row(key, catalog.topics.get(&id).map(to_stored)));
    }
}

fn to_stored(topic: &TopicEntry) -> TopicRow {
    let past = |(shard, partitions): (&ShardId, &BTreeSet<i32>)| StoredPastShard {
        shard: shard.0,
        partitions: partitions.iter().copied().collect(),
    };
    TopicRow {
        name: topic.name.clone(),
        replication: topic.replication,
        configs: topic.configs.iter().map(|(key, value)| stored_config(key, value)).collect(),
        partition_shards: topic.partition_shards.iter().map(|shard| shard.0).collect(),
        phase: match topic.phase {
            TopicPhase::Creating => 1,
            TopicPhase::Ready => 2,
            TopicPhase::Altering => 3,
            TopicPhase::Deleting => 4,
        },
        version: topic.version,
        created_ms: topic.created_ms,
        creator: topic.creator.clone(),
        mirror: topic.mirror.as_ref().map(stored_topic_mirror),
        past_shards: topic.past_shards.iter().map(past).collect(),
    }
}

pub(super) fn load(catalog: &mut Catalog, key: &[u8], value: &[u8]) -> Result<(), RowError> {
    let id = read_key(FAMILY, key, KeyReader::topic)?;
    let message: TopicRow = read(FAMILY, value)?;
    let phase = match message.phase {
        1 => TopicPhase::Creating,
        2 => TopicPhase::Ready,
        3 => TopicPhase::Altering,
        4 => TopicPhase::Deleting,
        _ => return Err(RowError::Impossible { family: FAMILY, what: "it is in a known phase" }),
    };
    let configs = message.configs.into_iter().map(|pair| (pair.key, pair.value)).collect();
    let (defaults, config) = if phase == TopicPhase::Deleting {
        (TopicDefaults::default(), TopicConfig::without_defaults(&configs))
    } else {
        let defaults = catalog.defaults_of(id, &message.name);
        let config = defaults.config(&configs, KeySet::Tiering)?;
        (defaults, config)
    };
    let malformed = |source| RowError::Value { family: FAMILY, source };
    let past = |past: StoredPastShard| (ShardId(past.shard), BTreeSet::from_iter(past.partitions));
    let entry = TopicEntry {
        id,
        defaults,
        config,
        name: message.name,
        replication: message.replication,
        configs,
        partition_shards: message.partition_shards.into_iter().map(ShardId).collect(),
        past_shards: message.past_shards.into_iter().map(past).collect(),
        phase,
        version: message.version,
        created_ms: message.created_ms,
        creator: message.creator,
        is_fenced: false,
        mirror: message.mirror.map(topic_mirror).transpose().map_err(malformed)?,
    };
    let named = phase != TopicPhase::Deleting;
    if named && catalog.names.insert(entry.name.clone(), id).is_some() {
        return Err(RowError::Impossible { family: FAMILY, what: "its name is its own" });
    }
    catalog.topics.insert(id, entry);
    Ok(())
}
