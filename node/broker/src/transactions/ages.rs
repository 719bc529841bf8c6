//! How long the unfinished transactions of this node's shards have been open, by its monotonic
//! clock (S18). A new leader goes on from the age that the log has.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use waymark_node_base::mutants;
use waymark_node_state::transactions::Transaction;
use waymark_proto::ids::ShardId;

/// When this node first saw a transaction unfinished.
#[derive(Debug, Clone, Copy)]
pub(super) struct FirstSeen {
    number: u64,
    pub(super) at: Instant,
    age_then: Duration,
}

impl FirstSeen {
    pub(super) fn age(&self) -> Duration {
        self.age_then + self.at.elapsed()
    }
}

/// By shard and producer id.
#[derive(Debug, Default)]
pub(crate) struct Ages(Mutex<BTreeMap<(ShardId, i64), FirstSeen>>);

impl Ages {
    pub(super) fn of(&self, shard: ShardId, transaction: &Transaction) -> FirstSeen {
        let age_ms = if mutants::planted!("age-restarts") { 0 } else { transaction.age_ms };
        let age_then = Duration::from_millis(age_ms.try_into().unwrap_or(0));
        let now = FirstSeen { number: transaction.number, at: Instant::now(), age_then };
        let mut all = self.0.lock();
        let known = all.entry((shard, transaction.producer.id)).or_insert(now);
        if known.number < now.number {
            *known = now;
        }
        *known
    }

    /// Forgets the transactions that were seen before `since`, unless they still count.
    pub(super) fn retain(&self, since: Instant, counts: impl Fn(&(ShardId, i64)) -> bool) {
        self.0.lock().retain(|key, seen| seen.at >= since || counts(key));
    }
}
