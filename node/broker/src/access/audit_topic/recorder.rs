//! Turns what a node observes into events for the audit topic. Never waits for the topic. A read or
//! a write that is not the first costs one lookup, and nothing while the topic is disabled.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, Hash};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::{Mutex, RwLock};
use tokio::time::Instant;
use waymark_node_state::access::{Operation, action_of};
use waymark_proto::ids::{TopicId, TopicPartition};

use super::json::JsonFields;
use super::queue::{AuditEvent, AuditSource, EventClass, EventQueue};
use crate::access::Caller;
use crate::access::change_text::cut_for_history;

/// The most uses, connections or commits that are remembered. Beyond that, all are forgotten,
/// which repeats records and omits none.
const MOST_REMEMBERED: usize = 200_000;

pub(in crate::access) fn fingerprint(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(value)
}

/// The principals that have read or written each topic in this hour.
#[derive(Debug, Default)]
struct Uses {
    principals: BTreeMap<(TopicId, Operation), BTreeSet<Arc<str>>>,
    count: usize,
}

#[derive(Debug, Default)]
pub(in crate::access) struct Recorder {
    /// A starting node records until it knows better, so that it misses none of its first callers.
    is_off: AtomicBool,
    uses: RwLock<Uses>,
    /// The fingerprints of this hour's connections whose every request presents the credential.
    connections: RwLock<BTreeSet<u64>>,
    /// This hour's last offsets of non-members, by fingerprint of connection, group and partition.
    commits: Mutex<BTreeMap<u64, Option<i64>>>,
    pub(super) queue: Mutex<EventQueue>,
}

impl Recorder {
    pub(in crate::access) fn is_on(&self) -> bool {
        !self.is_off.load(Ordering::Relaxed)
    }

    pub(super) fn switch(&self, is_on: bool) {
        self.is_off.store(!is_on, Ordering::Relaxed);
    }

    /// Makes the next use of each topic a first one.
    pub(super) fn forget_uses(&self) {
        // They are freed outside of the locks.
        let uses = std::mem::take(&mut *self.uses.write());
        let connections = std::mem::take(&mut *self.connections.write());
        let commits = std::mem::take(&mut *self.commits.lock());
        drop((uses, connections, commits));
    }

    fn push(&self, class: EventClass, source: AuditSource, fields: JsonFields) {
        if self.is_on() {
            let event = AuditEvent { fields, at: Instant::now(), count: 1 };
            self.queue.lock().push(class, source, event);
        }
    }

    fn merge(&self, class: EventClass, key: (&str, u64), fields: impl FnOnce() -> JsonFields) {
        if self.is_on() {
            self.queue.lock().merge(class, key, Instant::now(), fields);
        }
    }

    /// Records that this node begins or ends its recording.
    pub(super) fn mark(&self, kind: &str) {
        self.push(EventClass::Change, AuditSource::new("", kind), JsonFields::of_type(kind));
    }

    pub(in crate::access) fn change(&self, caller: &Caller, change: &str, outcome: &str) {
        let source = AuditSource::new(caller.login.principal(), action_of(change));
        // The topic would refuse a batch with a huge name, and all later events would wait for it.
        let change = cut_for_history(change);
        let fields = JsonFields::of_type("change").with_caller(caller);
        let fields = fields.with("change", change).with("outcome", outcome);
        self.push(EventClass::Change, source, fields);
    }

    /// Records a read or a write if it is the principal's first of this topic in this hour.
    pub(in crate::access) fn use_of(
        &self,
        caller: &Caller,
        (topic, operation): (TopicId, Operation),
        name: impl FnOnce() -> Option<String>,
    ) {
        let principal = caller.login.principal();
        let is_known = |uses: &Uses| {
            let known = uses.principals.get(&(topic, operation));
            known.is_some_and(|known| known.contains(&**principal))
        };
        if !self.is_on() || is_known(&self.uses.read()) {
            return;
        }
        let Some(name) = name() else { return };
        {
            let mut uses = self.uses.write();
            if uses.count >= MOST_REMEMBERED {
                *uses = Uses::default();
            }
            let known = uses.principals.entry((topic, operation)).or_default();
            if !known.insert(Arc::clone(principal)) {
                return;
            }
            uses.count += 1;
        }
        let fields = JsonFields::of_type(operation.word()).with_caller(caller).with("topic", name);
        self.push(EventClass::Use, AuditSource::new(principal, operation.word()), fields);
    }

    /// Returns whether this is the first request of a caller on its connection in this hour.
    pub(in crate::access) fn is_new_connection(&self, caller: &Caller, method: &str) -> bool {
        let key = fingerprint((caller.login.principal(), caller.address, caller.browser, method));
        if self.connections.read().contains(&key) {
            return false;
        }
        let mut connections = self.connections.write();
        if connections.len() >= MOST_REMEMBERED {
            connections.clear();
        }
        connections.insert(key)
    }

    /// Returns whether a non-member's offset goes back, or is its connection's first in this hour.
    pub(in crate::access) fn may_be_reset(
        &self,
        caller: &Caller,
        group: &str,
        at: TopicPartition,
        offset: Option<i64>,
    ) -> bool {
        if !self.is_on() {
            return false;
        }
        let connection = (caller.login.principal(), caller.address);
        let key = fingerprint((connection, group, at.topic.0, at.partition.0));
        let mut commits = self.commits.lock();
        if commits.len() >= MOST_REMEMBERED {
            commits.clear();
        }
        commits.insert(key, offset).is_none_or(|last| offset < last)
    }

    pub(in crate::access) fn login(&self, caller: &Caller, listener: &str, method: &str) {
        let principal = &**caller.login.principal();
        let key = fingerprint((principal, caller.ip(), caller.browser, listener, method));
        self.merge(EventClass::Login, (principal, key), || {
            let fields = JsonFields::of_type("login").with_caller(caller);
            fields.with("listener", listener).with("method", method)
        });
    }

    pub(in crate::access) fn failed_login(
        &self,
        (from, browser): (Option<SocketAddr>, Option<IpAddr>),
        user: Option<&str>,
        reason: &str,
    ) {
        let host = from.map(|from| from.ip().to_string()).unwrap_or_default();
        let key = fingerprint((&host, browser, user, reason));
        self.merge(EventClass::Refusal, (&host, key), || {
            JsonFields::of_type("failed_login")
                .with_text("principal", user.map(|user| format!("User:{user}")))
                .with_text("address", from)
                .with_text("browser", browser)
                .with("reason", reason)
        });
    }

    /// `source` is the principal, or the address of a caller that has none.
    pub(in crate::access) fn refusal(
        &self,
        (caller, source): (&Caller, &str),
        reason: &str,
        is_enforced: bool,
    ) {
        let key = fingerprint((caller.login.principal(), caller.ip(), caller.browser, reason));
        self.merge(EventClass::Refusal, (source, key), || {
            let fields = JsonFields::of_type("refusal").with_caller(caller);
            fields.with("reason", reason).with("enforced", is_enforced)
        });
    }
}

#[cfg(test)]
mod tests {
    use super::super::writer::BATCH_BYTES;
    use super::*;

    #[test]
    fn a_change_with_a_huge_name_fits_a_batch() {
        let recorder = Recorder::default();
        recorder.change(&Caller::default(), &"\u{1}".repeat(1_100_000), "unknown");
        let events = recorder.queue.lock().take(BATCH_BYTES, Instant::now());
        assert!(matches!(&*events, [event] if event.fields.bytes() < BATCH_BYTES));
    }
}
