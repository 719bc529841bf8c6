//! Lists problems with this node's replicas, and notes for operators. Never repairs.

use waymark_proto::ids::ShardId;

use crate::consensus::network::{HealthIssue, Network, Note};
use crate::consensus::node::context::{Consensus, NodeContext};
use crate::consensus::node::replicas::Replicas;
use crate::consensus::repair::log_repair;
use crate::storage::journal::Journal;
use crate::storage::shard_store::DamagedRange;

/// Maximum number of problems reported.
const MOST: usize = 32;

impl Consensus {
    /// Returns the problems with this node's replicas.
    #[must_use]
    pub fn health_issues(&self) -> Vec<HealthIssue> {
        let context = &self.context;
        health_issues(&context.replicas, &context.parts.journal, &context.network)
    }

    /// Returns this node's informational notes for operators.
    #[must_use]
    pub fn notes(&self) -> Vec<Note> {
        notes(&self.context)
    }

    /// Sets the informational notes that this node includes in its status report.
    pub fn set_notes(&self, notes: Vec<Note>) {
        *self.context.diagnostics.notes.lock() = notes;
    }
}

/// Collects this node's notes for operators.
pub(super) fn notes(context: &NodeContext) -> Vec<Note> {
    let mut notes = context.diagnostics.notes.lock().clone();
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
        let damaged = shard.store().damaged();
        issues.extend(damaged.iter().map(|range| passes((shard.id(), describe(range)))));
    }
    issues.extend(log_repair::health_issues(journal));
    let reverted = replicas.reverted.lock();
    issues.extend(reverted.iter().map(|(shard, replica)| {
        let what = format!(
            "replica {replica} has lost entries that it had acknowledged, and is replaced once the shard has a majority \
             without it"
        );
        passes((*shard, what))
    }));
    drop(reverted);
    issues.extend(network.lacking().into_iter().map(|(shard, bytes)| {
        passes((shard, format!("the replica pulls segments from peers, {bytes} bytes are left")))
    }));
    issues.truncate(MOST);
    issues
}

fn describe(range: &DamagedRange) -> String {
    let DamagedRange { at, path, from_byte, to_byte, offsets: (from, to), what, .. } = range;
    format!(
        "offsets {from} to {to} of partition {at} are damaged and refused until a peer has given them again: bytes \
         {from_byte} to {to_byte} of {path}, {what}"
    )
}
