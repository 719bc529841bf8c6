//! The stored form of the commands that only shard 0 knows.

use std::fmt;

use bytes::Bytes;
use waymark_proto::ids::{ClusterId, NodeId, ReplicaId, ShardId, TopicId};
use waymark_proto::stored::{self, stored_command::Kind};

use super::DecodeError;
use super::access::{stored_change, stored_record};
use super::values::{node, replica, stored_node, stored_replica, topic, topic_bytes};
use super::{mirror, schemas, topology};
use crate::access::AuditRecord;
use crate::command::CatalogCommand;
use crate::feature::Features;
use crate::topic_config::KeySet;

pub(super) fn to_stored(command: &CatalogCommand) -> Option<Kind> {
    Some(match command {
        CatalogCommand::BootstrapCluster { .. } => stored_bootstrap(command)?,
        CatalogCommand::CreatePool { replication, shards } => {
            Kind::CreatePool(stored::CreatePool {
                replication: *replication,
                shards: shards.iter().map(|(ids, node)| stored_new_shard(ids, *node)).collect(),
            })
        }
        CatalogCommand::ClaimBucket { claim, is_forced } => {
            super::tiering::stored_claim_bucket(*claim, *is_forced)
        }
        CatalogCommand::ScatterSlots => Kind::ScatterSlots(stored::ScatterSlots {}),
        CatalogCommand::ShardInitialized { shard } => {
            Kind::ShardBorn(stored::ShardBorn { shard: shard.0 })
        }
        CatalogCommand::TopicStep { topic, version } => {
            Kind::TopicStep(stored::TopicStep { topic_id: topic_bytes(*topic), version: *version })
        }
        CatalogCommand::AddPartitions { topic, total } => {
            let topic_id = topic_bytes(*topic);
            Kind::AddPartitions(stored::AddPartitionsEntry { topic_id, total: *total })
        }
        CatalogCommand::DeleteTopic { topic, successor_epoch } => {
            stored_delete(*topic, *successor_epoch)
        }
        CatalogCommand::AllocateProducerIds { node, count } => {
            let (node, count) = (node.0, *count);
            Kind::AllocateProducerIds(stored::AllocateProducerIds { node, count })
        }
        CatalogCommand::PreferLeader { shard, node } => {
            Kind::PreferLeader(stored::PreferLeader { shard: shard.0, node: node.0 })
        }
        CatalogCommand::AdmitDisk { node, journal } => {
            Kind::AdmitDisk(stored::AdmitDisk { node: node.0, journal: *journal })
        }
        CatalogCommand::ReplaceReplica { shard, old, votes } => {
            let (shard, old, votes) = (shard.0, Some(stored_replica(*old)), *votes);
            Kind::ReplaceReplica(stored::ReplaceReplica { shard, old, votes })
        }
        CatalogCommand::ReplicaReplaced { shard, replica } => {
            let (shard, replica) = (shard.0, Some(stored_replica(*replica)));
            Kind::ReplicaReplaced(stored::ReplicaReplaced { shard, replica })
        }
        CatalogCommand::ActivateFeatures { features } => {
            Kind::ActivateFeatures(stored::ActivateFeatures { names: features.names() })
        }
        CatalogCommand::Access(change) => Kind::Access(stored_change(change)),
        CatalogCommand::Topology(change) => Kind::Topology(topology::stored_change(change.clone())),
        CatalogCommand::Mirror { topic, change } => mirror::stored_change(*topic, change),
        CatalogCommand::AlterGroup { group, ops } => super::share::stored_alter_group(group, ops),
        CatalogCommand::Schema(entry) => Kind::Schema(schemas::stored_entry(entry)),
        CatalogCommand::Standby(entry) => Kind::Standby(super::standby::stored_entry(entry)),
        CatalogCommand::PartitionMove(change) => super::partition_moves::stored_change(change),
        CatalogCommand::AuditTopic(change) => super::audit_topic::stored_change(*change),
        CatalogCommand::Audited(record, command) => Kind::Audited(audited(record, command)),
        CatalogCommand::AuditedFairly(record, inner) => Kind::AuditedFairly(audited(record, inner)),
        CatalogCommand::CreateTopic { .. } => stored_create(command)?,
        CatalogCommand::AlterTopic { .. } => stored_alter(command)?,
        CatalogCommand::AlterTopicDefaults { ops } => stored_defaults(ops),
    })
}

fn audited(record: &AuditRecord, command: &CatalogCommand) -> Box<stored::AuditedEntry> {
    let command = Some(Box::new(stored::StoredCommand { kind: to_stored(command) }));
    Box::new(stored::AuditedEntry { record: Some(stored_record(record)), command })
}

fn stored_new_shard(replicas: &[ReplicaId], initializer: NodeId) -> stored::StoredShard {
    stored::StoredShard {
        replicas: replicas.iter().copied().map(stored_replica).collect(),
        initializer: initializer.0,
        ..stored::StoredShard::default()
    }
}

fn stored_delete(topic: TopicId, successor_epoch: Option<i32>) -> Kind {
    let kind =
        if successor_epoch.is_some() { Kind::DeleteTopicKeepingEpoch } else { Kind::DeleteTopic };
    let successor_epoch = successor_epoch.unwrap_or_default();
    kind(stored::DeleteTopicEntry { topic_id: topic_bytes(topic), successor_epoch })
}

fn stored_create(command: &CatalogCommand) -> Option<Kind> {
    let CatalogCommand::CreateTopic {
        topic,
        name,
        partitions,
        replication,
        configs,
        keys,
        time_ms,
    } = command
    else {
        return None;
    };
    let config = |(key, value): &(String, String)| stored::StoredConfig {
        key: key.clone(),
        value: value.clone(),
    };
    let kind = match keys {
        KeySet::Original => Kind::CreateTopic,
        KeySet::Kafka => Kind::CreateTopicWithKafkaKeys,
        KeySet::Compaction => Kind::CreateTopicWithCompaction,
        KeySet::LargeMessageLimit => Kind::CreateTopicWithLargeMessageLimit,
        KeySet::ReadOnly => Kind::CreateTopicWithReadOnly,
        KeySet::Schemas => Kind::CreateTopicWithSchemas,
        KeySet::Tiering => Kind::CreateTopicWithTiering,
    };
    Some(kind(stored::CreateTopicEntry {
        topic_id: topic_bytes(*topic),
        name: name.clone(),
        partitions: *partitions,
        replication: *replication,
        configs: configs.iter().map(config).collect(),
        time_ms: *time_ms,
    }))
}

fn stored_bootstrap(command: &CatalogCommand) -> Option<Kind> {
    let CatalogCommand::BootstrapCluster { cluster, producer_salt, nodes } = command else {
        return None;
    };
    Some(Kind::FoundCluster(stored::FoundCluster {
        cluster_id: Bytes::copy_from_slice(&cluster.0),
        producer_salt: *producer_salt,
        nodes: nodes.iter().map(stored_node).collect(),
        ..stored::FoundCluster::default()
    }))
}

fn stored_op((key, value): &(String, Option<String>)) -> stored::alter_topic_entry::Op {
    stored::alter_topic_entry::Op { key: key.clone(), value: value.clone() }
}

fn stored_defaults(ops: &[(String, Option<String>)]) -> Kind {
    let ops = ops.iter().map(stored_op).collect();
    Kind::AlterTopicDefaults(stored::AlterTopicDefaultsEntry { ops })
}

fn stored_alter(command: &CatalogCommand) -> Option<Kind> {
    let CatalogCommand::AlterTopic { topic, ops, keys, expected_version } = command else {
        return None;
    };
    let kind = match keys {
        KeySet::Original => Kind::AlterTopic,
        KeySet::Kafka => Kind::AlterTopicWithKafkaKeys,
        KeySet::Compaction => Kind::AlterTopicWithCompaction,
        KeySet::LargeMessageLimit => Kind::AlterTopicWithLargeMessageLimit,
        KeySet::ReadOnly => Kind::AlterTopicWithReadOnly,
        KeySet::Schemas => Kind::AlterTopicWithSchemas,
        KeySet::Tiering => Kind::AlterTopicWithTiering,
    };
    Some(kind(stored::AlterTopicEntry {
        topic_id: topic_bytes(*topic),
        ops: ops.iter().map(stored_op).collect(),
        // Versions count changes, so they never reach 2^63.
        expected_version: expected_version
            .map(|version| i64::try_from(version).unwrap_or(i64::MAX)),
        ..stored::AlterTopicEntry::default()
    }))
}

pub(super) fn bootstrap(it: stored::FoundCluster) -> Result<CatalogCommand, DecodeError> {
    Ok(CatalogCommand::BootstrapCluster {
        cluster: ClusterId::from_slice(&it.cluster_id)?,
        producer_salt: it.producer_salt,
        nodes: it.nodes.into_iter().map(node).collect(),
    })
}

pub(super) fn create_pool(it: stored::CreatePool) -> CatalogCommand {
    let shards = it.shards.into_iter().map(new_shard).collect();
    CatalogCommand::CreatePool { replication: it.replication, shards }
}

pub(super) fn topic_step(it: &stored::TopicStep) -> Result<CatalogCommand, DecodeError> {
    Ok(CatalogCommand::TopicStep { topic: topic(&it.topic_id)?, version: it.version })
}

pub(super) fn add_partitions(
    it: &stored::AddPartitionsEntry,
) -> Result<CatalogCommand, DecodeError> {
    Ok(CatalogCommand::AddPartitions { topic: topic(&it.topic_id)?, total: it.total })
}

pub(super) fn prefer_leader(it: stored::PreferLeader) -> CatalogCommand {
    CatalogCommand::PreferLeader { shard: ShardId(it.shard), node: NodeId(it.node) }
}

pub(super) fn allocate_producer_ids(entry: stored::AllocateProducerIds) -> CatalogCommand {
    CatalogCommand::AllocateProducerIds { node: NodeId(entry.node), count: entry.count }
}

pub(super) fn activate_features(
    entry: stored::ActivateFeatures,
) -> Result<CatalogCommand, DecodeError> {
    Ok(CatalogCommand::ActivateFeatures { features: Features::from_names(entry.names)? })
}

pub(super) fn admit_disk(it: stored::AdmitDisk) -> CatalogCommand {
    CatalogCommand::AdmitDisk { node: NodeId(it.node), journal: it.journal }
}

pub(super) fn replace_replica(it: stored::ReplaceReplica) -> Result<CatalogCommand, DecodeError> {
    let old = it.old.map(replica).ok_or(DecodeError::Missing("replica"))?;
    Ok(CatalogCommand::ReplaceReplica { shard: ShardId(it.shard), old, votes: it.votes })
}

pub(super) fn replica_replaced(it: stored::ReplicaReplaced) -> Result<CatalogCommand, DecodeError> {
    let replica = it.replica.map(replica).ok_or(DecodeError::Missing("replica"))?;
    Ok(CatalogCommand::ReplicaReplaced { shard: ShardId(it.shard), replica })
}

pub(super) fn create(
    it: stored::CreateTopicEntry,
    keys: KeySet,
) -> Result<CatalogCommand, DecodeError> {
    Ok(CatalogCommand::CreateTopic {
        topic: topic(&it.topic_id)?,
        name: it.name,
        partitions: it.partitions,
        replication: it.replication,
        configs: it.configs.into_iter().map(|config| (config.key, config.value)).collect(),
        keys,
        time_ms: it.time_ms,
    })
}

pub(super) fn alter(
    it: stored::AlterTopicEntry,
    keys: KeySet,
) -> Result<CatalogCommand, DecodeError> {
    Ok(CatalogCommand::AlterTopic {
        topic: topic(&it.topic_id)?,
        ops: it.ops.into_iter().map(|op| (op.key, op.value)).collect(),
        keys,
        expected_version: it.expected_version.map(version).transpose()?,
    })
}

pub(super) fn alter_defaults(entry: stored::AlterTopicDefaultsEntry) -> CatalogCommand {
    let ops = entry.ops.into_iter().map(|op| (op.key, op.value)).collect();
    CatalogCommand::AlterTopicDefaults { ops }
}

pub(super) fn delete(
    it: &stored::DeleteTopicEntry,
    successor_epoch: Option<i32>,
) -> Result<CatalogCommand, DecodeError> {
    if successor_epoch.is_some_and(|epoch| epoch < 0) {
        return Err(DecodeError::OutOfRange("the leader epoch of the successor"));
    }
    Ok(CatalogCommand::DeleteTopic { topic: topic(&it.topic_id)?, successor_epoch })
}

fn new_shard(stored: stored::StoredShard) -> (Vec<ReplicaId>, NodeId) {
    (stored.replicas.into_iter().map(replica).collect(), NodeId(stored.initializer))
}

fn version(stored: i64) -> Result<u64, DecodeError> {
    u64::try_from(stored).map_err(|_| DecodeError::OutOfRange("the expected version"))
}

/// Formats the kind and size of the command for logs, never a configured value.
impl fmt::Display for CatalogCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::BootstrapCluster { cluster, nodes, .. } => {
                write!(f, "bootstrap cluster {cluster} of {} nodes", nodes.len())
            }
            Self::CreatePool { replication, shards } => {
                write!(f, "create {} shards of {replication} replicas", shards.len())
            }
            Self::ScatterSlots => f.write_str("scatter the group slots"),
            Self::ClaimBucket { claim, .. } => write!(f, "claim the bucket by {}", claim.number),
            Self::ShardInitialized { shard } => write!(f, "shard {shard} is initialized"),
            Self::CreateTopic { topic, name, partitions, replication, .. } => {
                let size = format!("{partitions} partitions and {replication} replicas");
                write!(f, "create topic {name:?} {topic} of {size}")
            }
            Self::TopicStep { topic, version } => {
                write!(f, "topic {topic} took its step to version {version}")
            }
            Self::AlterTopic { topic, ops, .. } => {
                write!(f, "alter {} configs of topic {topic}", ops.len())
            }
            Self::AlterTopicDefaults { ops } => write!(f, "alter {} topic defaults", ops.len()),
            Self::AddPartitions { topic, total } => {
                write!(f, "raise topic {topic} to {total} partitions")
            }
            Self::DeleteTopic { topic, .. } => write!(f, "delete topic {topic}"),
            Self::AlterGroup { group, .. } => write!(f, "alter group {group:?}"),
            Self::Schema(entry) => write!(f, "change subject {:?}", entry.subject),
            Self::Mirror { topic, .. } => write!(f, "change the mirror topic {topic}"),
            Self::PreferLeader { shard, node } => write!(f, "node {node} leads shard {shard}"),
            Self::AdmitDisk { node, journal } => {
                write!(f, "admit the disk of node {node} with journal {journal:016x}")
            }
            Self::ReplaceReplica { shard, old, votes: _ } => {
                write!(f, "replace replica {old} of shard {shard}")
            }
            Self::ReplicaReplaced { shard, replica } => {
                write!(f, "replica {replica} of shard {shard} has taken its place")
            }
            Self::ActivateFeatures { features } => write!(f, "activate the features {features}"),
            Self::Access(_) => f.write_str("change ACLs, a user or a quota"),
            Self::Topology(_) => f.write_str("change the nodes or the homes of replicas"),
            Self::Standby(entry) => write!(f, "change the pair in term {}", entry.term),
            Self::PartitionMove(_) => f.write_str("change the moves of partitions"),
            Self::AuditTopic(_) => f.write_str("change the state of the audit topic"),
            Self::Audited(_, command) | Self::AuditedFairly(_, command) => command.fmt(f),
            Self::AllocateProducerIds { node, count } => {
                write!(f, "give node {node} {count} producer ids")
            }
        }
    }
}
