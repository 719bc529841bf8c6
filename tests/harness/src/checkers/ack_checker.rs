//! Checks that an ack does not overstate durability (R9). Collects the leaders' claims about
//! acknowledged entries and compares them with the entries that each journal considers durable; R6
//! compares those with the disks. Never modifies a node.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use tracing::Event;
use tracing::field::{Field, Visit};
use waymark_node_storage::raft_record::LogId;
use waymark_proto::ids::{NodeId, ReplicaId, ShardId};

use crate::replica_snapshot::ReplicaSnapshot;

/// A leader's durability claim for an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ack {
    /// The entry's shard.
    pub shard: ShardId,
    /// The entry.
    pub at: LogId,
    /// Number of replicas claimed to have the entry on disk.
    pub replicas: u32,
}

/// The claims reported since the last `take`. Clones share the list.
#[derive(Debug, Clone, Default)]
pub struct DurabilityClaims {
    claims: Arc<Mutex<Vec<Ack>>>,
    are_ignored: Arc<AtomicBool>,
}

impl DurabilityClaims {
    /// Records the claim in a node's ack trace event.
    ///
    /// # Panics
    /// If a field of the event is missing or out of range.
    pub fn record(&self, event: &Event<'_>) {
        let mut read = Fields::default();
        event.record(&mut read);
        let ack = read.ack().expect("an ack is told with all its numbers, each of its own size");
        if !self.are_ignored.load(Ordering::SeqCst) {
            self.claims.lock().push(ack);
        }
    }

    /// Records no more claims. They name no cluster, so those of a second one would be misread.
    pub(crate) fn ignore(&self) {
        self.are_ignored.store(true, Ordering::SeqCst);
    }

    /// Removes and returns all recorded claims.
    #[must_use]
    pub fn take(&self) -> Vec<Ack> {
        std::mem::take(&mut *self.claims.lock())
    }
}

#[derive(Default)]
struct Fields(BTreeMap<&'static str, u64>);

impl Fields {
    fn ack(&self) -> Option<Ack> {
        let large = |name| self.0.get(name).copied();
        let small = |name| u32::try_from(large(name)?).ok();
        let leader = ReplicaId { node: NodeId(small("node")?), incarnation: small("incarnation")? };
        let at = LogId { term: large("term")?, leader, index: large("index")? };
        Some(Ack { shard: ShardId(small("shard")?), at, replicas: small("replicas")? })
    }
}

impl Visit for Fields {
    fn record_u64(&mut self, field: &Field, value: u64) {
        self.0.insert(field.name(), value);
    }

    fn record_debug(&mut self, _: &Field, _: &dyn Debug) {}
}

/// Compares the claims with the replicas in every step.
#[derive(Debug, Default)]
pub(crate) struct AckedDisks {
    /// The highest log index seen on any replica, by shard.
    ends: BTreeMap<ShardId, u64>,
    /// Every replica seen so far, by shard and node. For a stopped replica, the value is the last
    /// index that it may have.
    homes: BTreeMap<(ShardId, u32), Option<u64>>,
}

impl AckedDisks {
    /// Returns evidence of an ack that counts replicas which lack its entry.
    pub(crate) fn check(&mut self, acks: &[Ack], snapshots: &[ReplicaSnapshot]) -> Option<String> {
        self.note_who_runs(snapshots);
        acks.iter().find_map(|ack| {
            let may_have = self.may_have(ack, snapshots);
            let Ack { shard, at, replicas } = ack;
            let says_too_much = *replicas as usize > may_have;
            says_too_much.then(|| {
                format!("shard {shard}: {at:?} is said to be on {replicas} disks, and is on {may_have} at most")
            })
        })
    }

    /// Tracks stopped replicas: each may have its leader's log as of the stop, but nothing later.
    fn note_who_runs(&mut self, snapshots: &[ReplicaSnapshot]) {
        for snapshot in snapshots {
            let last = snapshot.raft_status.last.map_or(0, |last| last.index);
            let end = self.ends.entry(snapshot.shard).or_default();
            *end = last.max(*end);
        }
        for ((shard, _), may_have) in &mut self.homes {
            may_have.get_or_insert(self.ends[shard]);
        }
        self.homes.extend(snapshots.iter().map(|snapshot| ((snapshot.shard, snapshot.node), None)));
    }

    /// Counts the replicas that have the entry on disk, or are down and may have acknowledged it
    /// before they stopped.
    fn may_have(&self, ack: &Ack, snapshots: &[ReplicaSnapshot]) -> usize {
        let of_shard = || snapshots.iter().filter(|snapshot| snapshot.shard == ack.shard);
        // A replica is not at fault if its disk lied about a sync.
        let has = |snapshot: &&ReplicaSnapshot| !snapshot.honest_disk || (snapshot.on_disk)(ack.at);
        let homes = self.homes.range((ack.shard, 0)..=(ack.shard, u32::MAX));
        let away = homes.filter(|(_, may_have)| may_have.is_some_and(|last| last >= ack.at.index));
        of_shard().filter(has).count() + away.count()
    }
}

#[cfg(test)]
mod tests {
    use tracing::Level;
    use waymark_node_consensus::replica::ack_trace::acked;

    use super::*;
    use crate::checkers::log_lines::Unexpected;
    use crate::counters::Counters;
    use crate::replica_fixtures::{SHARD, entry, log, snapshot};
    use crate::trace_hash::TraceHash;

    fn ack(replicas: u32) -> Ack {
        Ack { shard: SHARD, at: entry(1, 1, 2), replicas }
    }

    fn without(snapshot: ReplicaSnapshot) -> ReplicaSnapshot {
        ReplicaSnapshot { on_disk: Box::new(|_| false), ..snapshot }
    }

    #[test]
    fn an_ack_that_counts_a_replica_without_the_entry_is_found() {
        let all = |last: fn(ReplicaSnapshot) -> ReplicaSnapshot| {
            let snapshot = |node| snapshot(node, &log(&[1, 1, 1]), 3);
            [snapshot(1), snapshot(2), last(snapshot(3))]
        };
        let check = |replicas, snapshots: &[ReplicaSnapshot]| {
            AckedDisks::default().check(&[ack(replicas)], snapshots)
        };
        assert_eq!(check(3, &all(|snapshot| snapshot)), None);
        assert_eq!(check(2, &all(without)), None);
        assert!(check(3, &all(without)).unwrap().contains("on 3 disks, and is on 2 at most"));
        assert_eq!(
            check(3, &all(|snapshot| ReplicaSnapshot { honest_disk: false, ..without(snapshot) })),
            None
        );
    }

    #[test]
    fn a_replica_that_has_just_died_may_have_had_it() {
        let snapshot = |node| snapshot(node, &log(&[1, 1, 1]), 3);
        let mut disks = AckedDisks::default();
        assert_eq!(disks.check(&[], &[snapshot(1), snapshot(2), snapshot(3)]), None);
        assert_eq!(disks.check(&[ack(3)], &[snapshot(1), snapshot(2)]), None);
        assert!(disks.check(&[ack(3)], &[snapshot(1), without(snapshot(2))]).is_some());
        let later = Ack { at: entry(1, 1, 3), ..ack(3) };
        let longer = |node| self::snapshot(node, &log(&[1, 1, 1, 1]), 4);
        assert!(disks.check(&[later], &[longer(1), longer(2)]).is_some(), "it was dead by then");
        assert_eq!(disks.check(&[later], &[longer(1), longer(2), longer(3)]), None);
        assert_eq!(disks.check(&[later], &[longer(1), longer(2)]), None);
    }

    #[test]
    fn an_ack_is_heard_as_the_node_tells_it_and_is_no_part_of_the_hash() {
        let hash = TraceHash::new(Level::INFO, None, &Counters::default(), Unexpected::default());
        let hash = hash.unwrap();
        tracing::subscriber::with_default(hash.clone(), || acked(SHARD, entry(4, 2, 7), 3));
        let expected = Ack { shard: SHARD, at: entry(4, 2, 7), replicas: 3 };
        assert_eq!((hash.acks().take(), hash.acks().take()), (vec![expected], Vec::new()));
        assert_eq!(hash.fingerprint().events, 0);
    }
}
