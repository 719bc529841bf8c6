//! Reads a replica while its node is stopped: the checkpoint and the whole log, committed or not.
//! Fails with the reason on damage. Never changes more than the replica's next start would.

use std::collections::BTreeMap;

use bytes::Bytes;
use waymark_node_state::catalog::TopicPhase;
use waymark_node_state::{Catalog, EntryAt, Features, NotApplied, ShardState};
use waymark_node_storage::journal::{JournalError, ReplicaDoubt, ShardLog};
use waymark_node_storage::raft_record::{EntryKind, LogEntry, LogId};
use waymark_node_storage::shard_store::{ShardStore, StoreError};
use waymark_proto::ids::{PartitionId, ReplicaKey, ShardId, TopicId, TopicPartition};

use super::{OfflineNode, RecoveryError, ReplicaDefect};
use crate::raft::log::MissingEntry;
use crate::raft::membership::{BadMembership, RaftMembership, decode_membership};
use crate::raft::replica_state::load;
use crate::raft::types::BoxError;
use crate::repair::checkpoint_restore;

/// Bytes of the log that are read at a time.
const PAGE: usize = 4 << 20;

/// The newest replica of a shard that may run on this disk.
pub(super) fn newest(parts: &OfflineNode<'_>, shard: ShardId) -> Option<ReplicaKey> {
    let key = parts.journal.keys().into_iter().rfind(|key| key.shard == shard)?;
    (key.incarnation >= parts.identity.floor(shard)).then_some(key)
}

/// A replica as its checkpoint and its log describe it.
pub(super) struct Replayed {
    pub(super) state: ShardState,
    pub(super) membership: RaftMembership,
    /// The last entry of the checkpoint, and the last one that follows it without a gap.
    pub(super) checkpoint: Option<LogId>,
    pub(super) last: Option<LogId>,
}

/// Aligns log and checkpoint as the replica's next start would (`log_repair`,
/// `checkpoint_restore`). A log in doubt stays as it is until an operator accepts its loss.
async fn align(store: &ShardStore, log: &ShardLog) -> Result<(), RecoveryError> {
    let checkpoint = store.checkpoint();
    if let Some(checkpoint) = &checkpoint {
        log.covered_by(checkpoint.applied).await?;
    }
    if log.doubt().is_some() {
        return Ok(());
    }
    if let Some(hole) = log.holes().first() {
        let why = ReplicaDefect::Gap(hole.first, hole.last);
        return Err(RecoveryError::NotSound { shard: log.shard(), why });
    }
    if let Some(checkpoint) = &checkpoint {
        checkpoint_restore::follow_checkpoint(log, checkpoint)?;
    }
    Ok(())
}

/// Rebuilds state and membership from the checkpoint and every later entry, committed or not.
pub(super) async fn replay(
    parts: &OfflineNode<'_>,
    key: ReplicaKey,
) -> Result<Replayed, RecoveryError> {
    let (shard, log) = (key.shard, parts.journal.shard(key));
    let unreadable = |why| RecoveryError::Unreadable { shard, why };
    let store =
        parts.store.open_shard(key, log.last_purged()).await.map_err(|error| match error {
            StoreError::Damaged { .. } => {
                RecoveryError::NotSound { shard, why: ReplicaDefect::Damaged(error) }
            }
            error => error.into(),
        })?;
    let live = load(shard, &store).await.map_err(|error| unreadable(error.into()))?;
    align(&store, &log).await?;
    let (mut state, mut membership) = (live.state, live.membership.membership().clone());
    let checkpoint = store.checkpoint().map(|checkpoint| checkpoint.applied);
    let last = if log.doubt().is_some() { log.intact_end(checkpoint) } else { log.last() };
    let mut next = checkpoint.map_or(0, |applied| applied.index + 1);
    let end = last.map_or(0, |last| last.index + 1);
    while next < end {
        let page = log.read(next, end, PAGE).await?;
        if page.is_empty() {
            return Err(unreadable(MissingEntry(next).into()));
        }
        for LogEntry { id, kind, payload } in page {
            if id.index != next {
                return Err(unreadable(MissingEntry(next).into()));
            }
            let at = EntryAt { index: id.index, term: id.term, leader: id.leader };
            match kind {
                EntryKind::Command => {
                    apply(&mut state, &store, at, payload).await.map_err(unreadable)?;
                }
                EntryKind::Blank => drop(state.observe(at)),
                EntryKind::Membership => {
                    let newer = decode_membership(&payload);
                    membership = newer.map_err(|error: BadMembership| unreadable(error.into()))?;
                    drop(state.observe(at));
                }
            }
            next += 1;
        }
    }
    Ok(Replayed { state, membership, checkpoint, last })
}

/// Applies a command, after loading the groups that it needs. None is evicted during a replay.
async fn apply(
    state: &mut ShardState,
    store: &ShardStore,
    at: EntryAt,
    command: Bytes,
) -> Result<(), BoxError> {
    while let Err(error) = state.apply_encoded(at, command.clone(), Features::all()) {
        let NotApplied::NotLoaded(groups) = error else { return Err(error.into()) };
        for group in &groups {
            state.load_group(store.group_in_checkpoint(group).await?);
        }
    }
    Ok(())
}

/// Reads the local catalog. Returns `None` if it is unreadable.
pub(super) async fn read_catalog<T>(
    parts: &OfflineNode<'_>,
    look: impl FnOnce(&Catalog) -> T,
) -> Option<T> {
    let replayed = replay(parts, newest(parts, ShardId::CATALOG)?).await.ok()?;
    replayed.state.catalog().map(look)
}

/// Returns the topic names in the local catalog, by id. Empty if the catalog is unreadable.
pub async fn topic_names(parts: &OfflineNode<'_>) -> BTreeMap<TopicId, String> {
    let names =
        |catalog: &Catalog| catalog.topics().map(|topic| (topic.id, topic.name.clone())).collect();
    read_catalog(parts, names).await.unwrap_or_default()
}

/// Returns the partitions that the shard has opened, according to the local catalog.
pub(super) async fn open_partitions(
    parts: &OfflineNode<'_>,
    shard: ShardId,
) -> Vec<TopicPartition> {
    let placed = |catalog: &Catalog| {
        let open = catalog.topics().filter(|topic| topic.phase != TopicPhase::Creating);
        let in_shard = open.flat_map(|topic| {
            let partitions = topic.by_shard().remove(&shard).unwrap_or_default().into_iter();
            partitions.map(|partition| TopicPartition {
                topic: topic.id,
                partition: PartitionId(partition),
            })
        });
        in_shard.collect()
    };
    read_catalog(parts, placed).await.unwrap_or_default()
}

/// Makes the journal list the replicas of which damage took every frame, as a start would.
///
/// # Errors
/// When the journal fails.
pub async fn list_forgotten(parts: &OfflineNode<'_>) -> Result<(), JournalError> {
    let doubt_if_forgotten = async |key| {
        let log = parts.journal.shard(key);
        let is_forgotten = log.doubt() == Some(ReplicaDoubt::Everything);
        if is_forgotten { log.doubt_everything().await } else { Ok(()) }
    };
    let shard = ShardId::CATALOG;
    doubt_if_forgotten(ReplicaKey { shard, incarnation: parts.identity.floor(shard) }).await?;
    let assigned = |catalog: &Catalog| {
        let keys = catalog.shards().filter(|entry| entry.initialized).filter_map(|entry| {
            let replica = catalog.replica_on(entry.shard, parts.identity.node)?;
            Some(ReplicaKey { shard: entry.shard, incarnation: replica.incarnation })
        });
        keys.collect::<Vec<_>>()
    };
    for key in read_catalog(parts, assigned).await.unwrap_or_default() {
        doubt_if_forgotten(key).await?;
    }
    Ok(())
}
