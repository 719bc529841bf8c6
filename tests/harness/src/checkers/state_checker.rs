//! Checks that replicas of a shard that applied the same entries have the same state (R8). Compares
//! periodically during a run, and all replicas at its end. Never modifies a node.
//!
//! Pending table writes differ between replicas and are excluded from the comparison.

use std::collections::{BTreeMap, BTreeSet};

use waymark_node_storage::raft_record::LogId;
use waymark_proto::ids::ShardId;

use crate::oracle::Violation;
use crate::replica_snapshot::ReplicaSnapshot;
use crate::sim_hosts::Broken;
use crate::sim_run::SimRun;
use crate::workload::SETTLE;

/// Steps between two comparisons of an active shard. Copying a state costs more than all other
/// checks of a step.
const CHECKS_BETWEEN: u64 = 1_000;
/// Length of the excerpt shown where two states differ, in characters.
const SHOWN: usize = 160;
/// Characters of the excerpt that precede the first difference.
const SHOWN_BEFORE: usize = 60;

/// The progress of the periodic comparison.
#[derive(Debug, Default)]
pub(crate) struct StateChecker {
    looks: u64,
    /// The step and entry of each shard's last comparison.
    last: BTreeMap<ShardId, (u64, LogId)>,
}

impl StateChecker {
    /// For each shard that is due, compares the replicas that have the same last applied entry.
    pub(crate) fn compare(&mut self, snapshots: &[ReplicaSnapshot]) -> Vec<String> {
        self.looks += 1;
        let mut evidence = Vec::new();
        for snapshot in snapshots {
            let Some(at) = snapshot.raft_status.applied else { continue };
            let known = self.last.get(&snapshot.shard);
            if known.is_some_and(|(when, seen)| self.looks < when + CHECKS_BETWEEN || *seen == at) {
                continue;
            }
            let same = |other: &&ReplicaSnapshot| {
                other.shard == snapshot.shard && other.raft_status.applied == Some(at)
            };
            let level: Vec<&ReplicaSnapshot> = snapshots.iter().filter(same).collect();
            if level.len() > 1 {
                self.last.insert(snapshot.shard, (self.looks, at));
                evidence.extend(difference(&level));
            }
        }
        evidence
    }
}

/// Waits until every shard had all its replicas at one entry, and compares them there.
pub(crate) fn compare_all(sim: &mut SimRun) -> Result<Vec<Violation>, Broken> {
    let copies = |shard| {
        let catalog = sim.cluster.catalog();
        // Every node has a replica of the catalog, which no entry lists.
        catalog.shard(shard).map_or(catalog.nodes().count(), |entry| entry.replication as usize)
    };
    let mut last = Last::default();
    let why = format!("{SETTLE:?} after all was read, replicas do not stand at the same entry");
    sim.hosts.wait_until(SETTLE, &why, || last.compare(&sim.cluster.snapshots(), copies))?;
    Ok(last.evidence.into_iter().map(|evidence| Violation { id: "R8", evidence }).collect())
}

/// The comparison at the end of a run.
#[derive(Debug, Default)]
struct Last {
    compared: BTreeSet<ShardId>,
    evidence: Vec<String>,
}

impl Last {
    /// Compares the shards whose replicas are level. Returns whether all shards are done.
    fn compare(
        &mut self,
        snapshots: &[ReplicaSnapshot],
        copies: impl Fn(ShardId) -> usize,
    ) -> bool {
        let mut shards: BTreeMap<ShardId, Vec<&ReplicaSnapshot>> = BTreeMap::new();
        for snapshot in snapshots {
            shards.entry(snapshot.shard).or_default().push(snapshot);
        }
        for (shard, replicas) in &shards {
            let at = replicas[0].raft_status.applied;
            let is_level =
                at.is_some() && replicas.iter().all(|replica| replica.raft_status.applied == at);
            if is_level && replicas.len() == copies(*shard) && self.compared.insert(*shard) {
                self.evidence.extend(difference(replicas));
            }
        }
        !shards.is_empty() && shards.keys().all(|shard| self.compared.contains(shard))
    }
}

/// Describes how the first replica's state differs from another's, if it does.
fn difference(level: &[&ReplicaSnapshot]) -> Option<String> {
    let (first, others) = level.split_first()?;
    let state = (first.state)();
    others.iter().find_map(|other| {
        let differs = (other.state)();
        (differs != state).then(|| {
            let (one, another) = where_they_differ(&format!("{state:?}"), &format!("{differs:?}"));
            format!(
                "shard {}: at {:?} the state of replica {} has {one}, and that of {} has {another}",
                first.shard, first.raft_status.applied, first.replica, other.replica
            )
        })
    })
}

/// Returns an excerpt of each text, starting shortly before the first difference.
fn where_they_differ(one: &str, other: &str) -> (String, String) {
    let same = one.chars().zip(other.chars()).take_while(|(one, other)| one == other).count();
    let part = |text: &str| {
        text.chars().skip(same.saturating_sub(SHOWN_BEFORE)).take(SHOWN).collect::<String>()
    };
    (part(one), part(other))
}

#[cfg(test)]
mod tests {
    use waymark_node_state::{EntryAt, ShardState};

    use super::*;
    use crate::replica_fixtures::{self, SHARD, entry, replica};

    /// Builds a replica that has seen `leaders` leaders and reports `index` as applied.
    fn snapshot(node: u32, leaders: u64, index: u64) -> ReplicaSnapshot {
        let mut state = ShardState::new(SHARD);
        for term in 0..leaders {
            state.observe(EntryAt { index: term, term, leader: replica(1) });
        }
        state.drain_rows();
        let mut snapshot = replica_fixtures::snapshot(node, &[], 0);
        snapshot.raft_status.applied = Some(entry(1, 1, index));
        ReplicaSnapshot { state: Box::new(move || state.clone()), ..snapshot }
    }

    #[test]
    fn a_state_that_differs_at_the_same_entry_is_found_now_and_at_the_end() {
        let good = [snapshot(1, 2, 7), snapshot(2, 2, 7), snapshot(3, 2, 7)];
        assert_eq!(StateChecker::default().compare(&good), [""; 0]);
        let mut last = Last::default();
        assert!(last.compare(&good, |_| 3));
        assert_eq!(last.evidence, [""; 0]);
        let bad = [snapshot(1, 2, 7), snapshot(2, 2, 7), snapshot(3, 1, 7)];
        assert_eq!(StateChecker::default().compare(&bad).len(), 1);
        let mut last = Last::default();
        assert!(last.compare(&bad, |_| 3));
        assert_eq!(last.evidence.len(), 1);
        assert!(last.evidence[0].contains("seen: 2"), "{:?}", last.evidence);
    }

    #[test]
    fn states_at_different_entries_are_not_compared_and_a_run_does_not_end_with_them() {
        let apart = [snapshot(1, 2, 7), snapshot(2, 1, 6), snapshot(3, 1, 5)];
        assert_eq!(StateChecker::default().compare(&apart), [""; 0]);
        assert!(!Last::default().compare(&apart, |_| 3));
        let two = [snapshot(1, 2, 7), snapshot(2, 2, 7)];
        assert!(!Last::default().compare(&two, |_| 3), "the third is not there");
        assert!(!Last::default().compare(&[], |_| 3));
    }

    #[test]
    fn a_shard_is_compared_again_only_when_its_turn_comes() {
        let mut states = StateChecker::default();
        states.compare(&[snapshot(1, 2, 7), snapshot(2, 2, 7)]);
        let later = || [snapshot(1, 2, 8), snapshot(2, 1, 8)];
        assert_eq!(states.compare(&later()), [""; 0]);
        states.looks = CHECKS_BETWEEN;
        assert_eq!(states.compare(&later()).len(), 1);
    }
}
