//! Tells a late request of a transaction from a current one. In Kafka's old protocol they look
//! alike, but a client retries on a new connection, so a late one comes on an older connection.

use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use parking_lot::Mutex;
use tokio::time::Instant;
use waymark_node_broker::admin::ConnectionAge;

use super::group_order::GroupOrder;

/// Producers that one connection remembers, and that a node does; one more evicts the oldest.
const OF_CONNECTION: usize = 1_024;
const OF_NODE: usize = 100_000;
/// The newest version of `EndTxn` that KafkaJS speaks.
const END_OF_KAFKA_JS: i16 = 1;

/// What one connection has done for transactions.
#[derive(Debug)]
pub(super) struct TransactionOrder {
    /// Lets the calls for one transactional id take effect in the order in which they came.
    pub(super) calls: GroupOrder,
    accepted: Instant,
    /// Clients send nothing else before this answer, however long a proxy has held the connection.
    versions_answered: OnceLock<Instant>,
    /// The client has named its library, as all do that speak `ApiVersions` from version 3 on.
    has_name: AtomicBool,
    /// The transaction to which each producer id has added last.
    added_to: Mutex<BTreeMap<i64, u64>>,
}

impl Default for TransactionOrder {
    fn default() -> Self {
        Self {
            calls: GroupOrder::default(),
            accepted: Instant::now(),
            versions_answered: OnceLock::new(),
            has_name: AtomicBool::new(false),
            added_to: Mutex::default(),
        }
    }
}

fn remember<T>(all: &mut BTreeMap<i64, T>, most: usize, producer_id: i64, value: T) {
    all.insert(producer_id, value);
    if all.len() > most {
        all.pop_first();
    }
}

impl TransactionOrder {
    pub(super) fn note_versions_answered(&self, has_name: bool) {
        self.versions_answered.get_or_init(Instant::now);
        self.has_name.fetch_or(has_name, Relaxed);
    }

    /// Returns whether the client may be KafkaJS, which never repeats an `EndTxn`.
    pub(super) fn may_never_retry(&self, end_version: i16) -> bool {
        end_version <= END_OF_KAFKA_JS && !self.has_name.load(Relaxed)
    }

    pub(super) fn note_added(&self, producer_id: i64, number: u64) {
        remember(&mut self.added_to.lock(), OF_CONNECTION, producer_id, number);
    }

    pub(super) fn age_for(&self, producer_id: i64) -> ConnectionAge {
        let began = *self.versions_answered.get().unwrap_or(&self.accepted);
        ConnectionAge { began, added_to: self.added_to.lock().get(&producer_id).copied() }
    }
}

/// When the newest connection began on which each producer id has made a certain call.
#[derive(Debug, Default)]
pub(super) struct NewestConnections(Mutex<BTreeMap<i64, Instant>>);

impl NewestConnections {
    /// Returns whether the producer has made the call on no newer connection, and notes this one.
    pub(super) fn admit(&self, producer_id: i64, began: Instant) -> bool {
        let mut all = self.0.lock();
        let is_newest = all.get(&producer_id).is_none_or(|newest| *newest <= began);
        if is_newest {
            remember(&mut all, OF_NODE, producer_id, began);
        }
        is_newest
    }
}
