//! Lists problems with this node's replicas, each with its remedy, and notes for operators. Never
//! repairs.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use waymark_node_state::access::{SharedResource, Team};
use waymark_node_storage::journal::Journal;
use waymark_node_storage::shard_store::DamagedRange;
use waymark_proto::ids::{NodeId, ShardId};

use super::node_condition;
use crate::bootstrap::join;
use crate::network::{HealthIssue, Network, Note};
use crate::node::context::{Consensus, NodeContext};
use crate::node::members::OtherMembers;
use crate::node::replicas::Replicas;
use crate::repair::log_repair;
use crate::replica::shard::Shard;

/// Maximum number of problems reported, apart from replicas that never run again.
const MOST: usize = 32;
/// The remedy for whatever a node repairs with the help of its peers.
const KEEP_PEERS: &str = "Keep the shard's other nodes running";
/// The remedy for a replica that never runs again.
const CHECK_DISK: &str = "Check this node's disk; the cluster replaces the replica automatically \
                          as long as the shard has a quorum";

impl Consensus {
    /// Returns the problems with this node's replicas.
    #[must_use]
    pub fn health_issues(&self) -> Vec<HealthIssue> {
        let context = &self.context;
        health_issues(&context.replicas, &context.parts.journal, &context.network)
    }

    /// Replaces the problems that one source has found in the shards that this node leads.
    pub fn set_issues(&self, source: &'static str, mut issues: Vec<HealthIssue>) {
        issues.truncate(MOST);
        self.context.replicas.leader_issues.lock().insert(source, issues);
    }

    /// Returns whether this node has lost its disk, and waits for the catalog to admit the new one.
    #[must_use]
    pub fn has_lost_disk(&self) -> bool {
        self.context.diagnostics.lost_disk.load(Ordering::Relaxed)
    }

    /// Returns the shards whose replica on this disk must not run again.
    #[must_use]
    pub fn barred_shards(&self) -> BTreeSet<ShardId> {
        self.context.replicas.barred_shards()
    }

    /// Returns the difference between the configured nodes and the cluster's, if there is one.
    #[must_use]
    pub fn other_members(&self) -> Option<OtherMembers> {
        self.context.other_members()
    }

    /// Returns the nodes that this node's configuration lists.
    pub fn listed_nodes(&self) -> impl Iterator<Item = NodeId> {
        self.context.nodes.iter().map(|info| info.node)
    }

    /// Returns the reason and the cure if this node was removed from its cluster.
    #[must_use]
    pub fn removal(&self) -> Option<String> {
        self.context.identity.is_removed().then(|| join::removal(self.context.node))
    }

    /// Returns whether this node listens for Kafka's clients.
    #[must_use]
    pub fn has_kafka_listener(&self) -> bool {
        self.context.options.kafka_listener
    }

    /// Returns the settings of `[auth]` that this node reports to others.
    #[must_use]
    pub fn auth_settings(&self) -> &str {
        &self.context.options.auth_settings
    }

    /// Returns this node's informational notes for operators.
    #[must_use]
    pub fn notes(&self) -> Vec<Note> {
        notes(&self.context)
    }

    /// Replaces what this node reports as the use of teams.
    pub fn set_team_uses(&self, uses: Vec<(Team, SharedResource, u64)>) {
        *self.context.diagnostics.team_uses.lock() = uses;
    }

    /// Replaces the notes of one source, which this node includes in its status report.
    pub fn set_notes(&self, source: &'static str, notes: Vec<Note>) {
        self.context.diagnostics.notes.lock().insert(source, notes);
    }
}

/// Collects this node's notes for operators.
pub(super) fn notes(context: &NodeContext) -> Vec<Note> {
    let mut notes: Vec<_> = context.diagnostics.notes.lock().values().flatten().cloned().collect();
    notes.extend_from_slice(&context.options.notes);
    notes.extend(node_condition::notes(context));
    notes.extend(context.slowness.borrow().clone());
    notes.extend(context.parts.store.probe_failure().map(|reason| Note {
        subject: format!("file system of node {}", context.node),
        message: format!("store.refer_bytes has no effect, so records are written twice: {reason}"),
    }));
    notes
}

/// Collects the problems with this node's replicas.
pub(crate) fn health_issues(
    replicas: &Replicas,
    journal: &Journal,
    network: &Network,
) -> Vec<HealthIssue> {
    let passes = |(shard, what): (ShardId, String)| HealthIssue { shard, what, never_runs: false };
    let waiting = replicas.waiting.borrow().clone();
    let mut issues: Vec<HealthIssue> = waiting.into_iter().map(passes).collect();
    for shard in replicas.all() {
        let issue = |range| passes((shard.id(), describe(replicas, &shard, range)));
        issues.extend(shard.store().damaged().iter().map(issue));
    }
    let (lost, repairable) = of_journal(replicas, journal);
    issues.extend(repairable);
    let reverted = replicas.reverted.lock();
    issues.extend(reverted.iter().map(|(shard, replica)| {
        let what = format!(
            "replica {replica} has lost entries that it had acknowledged, and will be replaced \
             once the shard has a quorum without it. Replace the disk of node {}, which has lost \
             fsynced writes",
            replica.node
        );
        passes((*shard, what))
    }));
    drop(reverted);
    // The target of a move pulls by plan.
    let is_voter = |shard: &ShardId| {
        let node = replicas.get(*shard).map(|replica| replica.replica().node);
        replicas
            .read_catalog(|catalog| Some(catalog.voters_of(*shard).contains(&node?)))
            .unwrap_or(true)
    };
    issues.extend(network.lacking().into_iter().filter(|(shard, _)| is_voter(shard)).map(
        |(shard, bytes)| {
            let what = "the replica is fetching segments from peers";
            passes((
                shard,
                format!("{what}, with {bytes} bytes left. {KEEP_PEERS} until it is done"),
            ))
        },
    ));
    issues.extend(replicas.leader_issues.lock().values().flatten().cloned());
    issues.truncate(MOST);
    // Peers count these to tell whether a shard has a majority, so none may be left out.
    issues.extend(lost);
    issues
}

/// Returns the replicas that never run again, and those whose logs peers can repair.
fn of_journal(replicas: &Replicas, journal: &Journal) -> (Vec<HealthIssue>, Vec<HealthIssue>) {
    let mut issues = log_repair::health_issues(journal);
    // The journal does not list a replica of which nothing is left.
    let mut unlisted = replicas.barred_shards();
    unlisted.retain(|shard| !issues.iter().any(|issue| issue.never_runs && issue.shard == *shard));
    issues.extend(unlisted.into_iter().map(|shard| {
        let what = "the replica is not running and has to be replaced: its log is lost".to_owned();
        HealthIssue { shard, what, never_runs: true }
    }));
    let with_remedy = |issue: HealthIssue| {
        let remedy = if issue.never_runs { CHECK_DISK } else { KEEP_PEERS };
        HealthIssue { what: format!("{}. {remedy}", issue.what), ..issue }
    };
    issues.into_iter().map(with_remedy).partition(|issue| issue.never_runs)
}

fn describe(replicas: &Replicas, shard: &Shard, range: &DamagedRange) -> String {
    let DamagedRange { at, path, from_byte, to_byte, offsets: (first, next), what, .. } = range;
    let last = (next - 1).max(*first);
    let topic = replicas.read_catalog(|catalog| Some(catalog.topic(at.topic)?.name.clone()));
    let partition = topic.map_or(at.to_string(), |name| format!("{name}/{}", at.partition));
    let records = format!("offsets {first} to {last} of partition {partition} are corrupt");
    let cause = format!("bytes {from_byte} to {to_byte} of {path}, {what}");
    let voters = replicas.read_catalog(|catalog| Some(catalog.voters_of(shard.id()).len()));
    if voters != Some(1) {
        return format!(
            "{records}, and cannot be read until they are restored from a peer: {cause}. \
             {KEEP_PEERS}"
        );
    }
    let segments = shard.store().segments(*at);
    let segment = segments.iter().find(|segment| segment.base_offset == range.base_offset);
    let end = segment.map_or(*next, |segment| segment.next_offset);
    format!(
        "{records}, and the shard has no other replica to restore them from: {cause}. Consumers \
         stop there until you restore a backup, or move them to offset {next}. New backups fail \
         until the whole segment, which ends before offset {end}, has been deleted"
    )
}
