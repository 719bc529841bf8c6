//! The stored form of values that commands and rows share: ids, settings, nodes, shards. Only
//! validates that a value fits its type.

use bytes::Bytes;
use waymark_proto::ids::{NodeId, PartitionId, ReplicaId, ShardId, TopicId, TopicPartition};
use waymark_proto::stored;

use super::DecodeError;
use crate::command::{NodeEntry, PartitionRole, PartitionSettings, ShardEntry};
use crate::compaction::CompactionSettings;
use crate::groups::Actor;
use crate::tiering::{LocalRetention, TieringSettings};

/// `message.timestamp.type` as stored.
const LOG_APPEND_TIME: i32 = 1;
/// The value written for "no limit". Any negative number is read that way.
const NEVER: i64 = -1;

pub(crate) fn topic(bytes: &[u8]) -> Result<TopicId, DecodeError> {
    Ok(TopicId::from_slice(bytes)?)
}

pub(crate) fn topic_bytes(topic: TopicId) -> Bytes {
    Bytes::copy_from_slice(&topic.0)
}

pub(crate) fn topic_partition(bytes: &[u8], partition: i32) -> Result<TopicPartition, DecodeError> {
    Ok(TopicPartition { topic: topic(bytes)?, partition: PartitionId(partition) })
}

pub(crate) fn actor(stored: Option<stored::StoredActor>) -> Actor {
    let stored = stored.unwrap_or_default();
    Actor { member: stored.member_id, client_id: stored.client_id, address: stored.address }
}

pub(crate) fn stored_actor(actor: &Actor) -> stored::StoredActor {
    stored::StoredActor {
        member_id: actor.member.clone(),
        client_id: actor.client_id.clone(),
        address: actor.address.clone(),
    }
}

pub(crate) fn replica(stored: stored::StoredReplica) -> ReplicaId {
    ReplicaId { node: NodeId(stored.node), incarnation: stored.incarnation }
}

pub(crate) fn stored_replica(replica: ReplicaId) -> stored::StoredReplica {
    stored::StoredReplica { node: replica.node.0, incarnation: replica.incarnation }
}

pub(crate) fn settings(
    stored: Option<&stored::PartitionSettings>,
) -> Result<PartitionSettings, DecodeError> {
    let stored = stored.ok_or(DecodeError::Missing("settings"))?;
    let limit = |number: i64| (number >= 0).then_some(number);
    Ok(PartitionSettings {
        segment_bytes: stored.segment_bytes,
        segment_ms: stored.segment_ms,
        retention_bytes: limit(stored.retention_bytes),
        retention_ms: limit(stored.retention_ms),
        max_message_bytes: stored.max_message_bytes,
        log_append_time: stored.timestamp_type == LOG_APPEND_TIME,
        hold_groups: stored.hold_groups.clone(),
        hold_max_bytes: limit(stored.hold_max_bytes),
        compaction: stored.compaction.map(|it| CompactionSettings {
            deletes: it.deletes,
            delete_retention_ms: it.delete_retention_ms,
            min_lag_ms: it.min_lag_ms,
            max_lag_ms: it.max_lag_ms,
            dirty_millionths: it.dirty_millionths,
        }),
        tiering: stored.tiering.map(|tiering| TieringSettings {
            local_retention: (!tiering.has_default_retention).then(|| LocalRetention {
                ms: limit(tiering.local_retention_ms),
                bytes: limit(tiering.local_retention_bytes),
            }),
            is_copy_disabled: tiering.is_copy_disabled,
        }),
        role: match (stored.mirror_link, stored.read_only) {
            (Some(link), _) => PartitionRole::Mirror { link },
            (None, true) => PartitionRole::ReadOnly,
            (None, false) => PartitionRole::Writable,
        },
        version: stored.version,
    })
}

/// Reads the settings of a kind of entry that is older than tiering.
fn untiered(stored: Option<&stored::PartitionSettings>) -> Result<PartitionSettings, DecodeError> {
    Ok(PartitionSettings { tiering: None, ..settings(stored)? })
}

pub(super) fn tiered_settings(
    stored: Option<&stored::PartitionSettings>,
) -> Result<PartitionSettings, DecodeError> {
    let settings = Some(settings(stored)?).filter(|settings| settings.tiering.is_some());
    settings.ok_or(DecodeError::Missing("settings of tiering"))
}

/// Reads the settings of a kind of entry that is older than compaction.
pub(super) fn plain_settings(
    stored: Option<&stored::PartitionSettings>,
) -> Result<PartitionSettings, DecodeError> {
    Ok(PartitionSettings { compaction: None, role: PartitionRole::Writable, ..untiered(stored)? })
}

pub(super) fn compacted_settings(
    stored: Option<&stored::PartitionSettings>,
) -> Result<PartitionSettings, DecodeError> {
    let settings = PartitionSettings { role: PartitionRole::Writable, ..untiered(stored)? };
    let settings = Some(settings).filter(|settings| settings.compaction.is_some());
    settings.ok_or(DecodeError::Missing("settings of compaction"))
}

pub(super) fn settings_with_role(
    stored: Option<&stored::PartitionSettings>,
) -> Result<PartitionSettings, DecodeError> {
    let settings = Some(untiered(stored)?);
    let settings = settings.filter(|settings| settings.role != PartitionRole::Writable);
    settings.ok_or(DecodeError::Missing("role"))
}

pub(crate) fn stored_settings(settings: &PartitionSettings) -> stored::PartitionSettings {
    stored::PartitionSettings {
        segment_bytes: settings.segment_bytes,
        segment_ms: settings.segment_ms,
        retention_bytes: settings.retention_bytes.unwrap_or(NEVER),
        retention_ms: settings.retention_ms.unwrap_or(NEVER),
        max_message_bytes: settings.max_message_bytes,
        timestamp_type: i32::from(settings.log_append_time) * LOG_APPEND_TIME,
        hold_groups: settings.hold_groups.clone(),
        hold_max_bytes: settings.hold_max_bytes.unwrap_or(NEVER),
        compaction: settings.compaction.map(|it| stored::CompactionSettings {
            deletes: it.deletes,
            delete_retention_ms: it.delete_retention_ms,
            min_lag_ms: it.min_lag_ms,
            max_lag_ms: it.max_lag_ms,
            dirty_millionths: it.dirty_millionths,
        }),
        tiering: settings.tiering.map(|TieringSettings { local_retention, is_copy_disabled }| {
            stored::TieringSettings {
                local_retention_ms: local_retention.and_then(|own| own.ms).unwrap_or(NEVER),
                local_retention_bytes: local_retention.and_then(|own| own.bytes).unwrap_or(NEVER),
                has_default_retention: local_retention.is_none(),
                is_copy_disabled,
            }
        }),
        mirror_link: match settings.role {
            PartitionRole::Mirror { link } => Some(link),
            PartitionRole::Writable | PartitionRole::ReadOnly => None,
        },
        read_only: settings.role == PartitionRole::ReadOnly,
        version: settings.version,
    }
}

pub(crate) fn node(stored: stored::StoredNode) -> NodeEntry {
    NodeEntry {
        node: NodeId(stored.node),
        rack: stored.rack,
        client_address: stored.client_address,
        peer_address: stored.peer_address,
    }
}

pub(crate) fn stored_node(node: &NodeEntry) -> stored::StoredNode {
    stored::StoredNode {
        node: node.node.0,
        rack: node.rack.clone(),
        client_address: node.client_address.clone(),
        peer_address: node.peer_address.clone(),
    }
}

pub(crate) fn shard(stored: stored::StoredShard) -> ShardEntry {
    ShardEntry {
        shard: ShardId(stored.shard),
        replicas: stored.replicas.into_iter().map(replica).collect(),
        initializer: NodeId(stored.initializer),
        initialized: stored.born,
        replication: stored.replication,
    }
}

pub(crate) fn stored_shard(shard: &ShardEntry) -> stored::StoredShard {
    stored::StoredShard {
        shard: shard.shard.0,
        replicas: shard.replicas.iter().copied().map(stored_replica).collect(),
        initializer: shard.initializer.0,
        born: shard.initialized,
        replication: shard.replication,
    }
}

pub(crate) fn stored_config(key: &str, value: &str) -> stored::StoredConfig {
    stored::StoredConfig { key: key.to_owned(), value: value.to_owned() }
}
