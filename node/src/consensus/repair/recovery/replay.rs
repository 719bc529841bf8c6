//! Reads a replica while its node is stopped: the checkpoint and the whole log, committed or not.
//! Fails with the reason on damage. Never changes more than the replica's next start would.

use std::collections::BTreeMap;

use waymark_proto::ids::{ReplicaKey, ShardId, TopicId};

use super::{OfflineNode, RecoveryError, ReplicaDefect};
use crate::consensus::raft::log::MissingEntry;
use crate::consensus::raft::membership::{BadMembership, RaftMembership, decode_membership};
use crate::consensus::raft::replica_state::load;
use crate::consensus::repair::checkpoint_restore;
use crate::state::{EntryAt, Features, ShardState};
use crate::storage::journal::ShardLog;
use crate::storage::raft_record::{EntryKind, LogEntry};
use crate::storage::shard_store::{ShardStore, StoreError};

/// Bytes of the log that are read at a time.
const PAGE: usize = 4 << 20;

/// The newest replica of a shard that may run on this disk.
pub(super) fn newest(parts: &OfflineNode<'_>, shard: ShardId) -> Option<ReplicaKey> {
    let key = parts.journal.keys().into_iter().rfind(|key| key.shard == shard)?;
    (key.incarnation >= parts.identity.floor(shard)).then_some(key)
}

/// Aligns log and checkpoint as the replica's next start would (`log_repair`,
/// `checkpoint_restore`), or returns the reason why that is impossible.
async fn make_whole(
    store: &ShardStore,
    log: &ShardLog,
    shard: ShardId,
) -> Result<(), RecoveryError> {
    let not_sound = |why| Err(RecoveryError::NotSound { shard, why });
    let checkpoint = store.checkpoint();
    if let Some(checkpoint) = &checkpoint {
        log.covered_by(checkpoint.applied).await?;
    }
    if let Some(why) = log.doubt() {
        return not_sound(ReplicaDefect::InDoubt(why));
    }
    if let Some(hole) = log.holes().first() {
        return not_sound(ReplicaDefect::Gap(hole.first, hole.last));
    }
    if let Some(checkpoint) = &checkpoint {
        checkpoint_restore::follow_checkpoint(log, checkpoint)?;
    }
    if log.last_purged() > checkpoint.map(|checkpoint| checkpoint.applied) {
        return not_sound(ReplicaDefect::PurgedAboveCheckpoint);
    }
    Ok(())
}

/// Rebuilds state and membership from the checkpoint and every later entry, committed or not.
pub(super) async fn replay(
    parts: &OfflineNode<'_>,
    key: ReplicaKey,
) -> Result<(ShardState, RaftMembership), RecoveryError> {
    let (shard, log) = (key.shard, parts.journal.shard(key));
    let unreadable = |why| RecoveryError::Unreadable { shard, why };
    let store = parts.store.open_shard(key).await.map_err(|error| match error {
        StoreError::Damaged { .. } => {
            RecoveryError::NotSound { shard, why: ReplicaDefect::Damaged(error) }
        }
        error => error.into(),
    })?;
    let live = load(shard, &store).map_err(|error| unreadable(error.into()))?;
    make_whole(&store, &log, shard).await?;
    let (mut state, mut membership) = (live.state, live.membership.membership().clone());
    let mut next = live.applied.map_or(0, |applied| applied.index + 1);
    let end = log.last().map_or(0, |last| last.index + 1);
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
                    let applied = state.apply_encoded(at, payload, Features::all());
                    drop(applied.map_err(|later| unreadable(later.into()))?);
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
    Ok((state, membership))
}

/// Returns the topic names in the local catalog, by id. Empty if the catalog is unreadable.
pub async fn topic_names(parts: &OfflineNode<'_>) -> BTreeMap<TopicId, String> {
    let Some(key) = newest(parts, ShardId::CATALOG) else {
        return BTreeMap::new();
    };
    let replayed = replay(parts, key).await.ok();
    let catalog = replayed.as_ref().and_then(|(state, _)| state.catalog());
    let topics = catalog.into_iter().flat_map(|catalog| catalog.topics());
    topics.map(|topic| (topic.id, topic.name.clone())).collect()
}
