//! Decides which connections between nodes are refused. turmoil does the opposite of a real
//! network: it refuses a connection over a cut link, and leaves one to a dead process unanswered.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;

/// Two hosts, in the order of their names.
type Pair = [String; 2];

/// What the nodes' diallers know of hosts and links. Clones share the same state.
#[derive(Debug, Clone, Default)]
pub(crate) struct Refusals(Arc<Mutex<Reachability>>);

#[derive(Debug, Default)]
struct Reachability {
    dead: BTreeSet<String>,
    silent: BTreeSet<Pair>,
    firewalls: BTreeSet<Pair>,
}

fn pair(one: &str, other: &str) -> Pair {
    [one.min(other), one.max(other)].map(str::to_owned)
}

fn set<T: Ord>(all: &mut BTreeSet<T>, item: T, is_in: bool) {
    if is_in {
        all.insert(item);
    } else {
        all.remove(&item);
    }
}

impl Refusals {
    /// Says whether a host's process is dead.
    pub(crate) fn set_dead(&self, host: String, is_dead: bool) {
        set(&mut self.0.lock().dead, host, is_dead);
    }

    /// Says whether a link loses or holds messages, a refusal too.
    pub(crate) fn set_silent(&self, one: &str, other: &str, is_silent: bool) {
        set(&mut self.0.lock().silent, pair(one, other), is_silent);
    }

    /// Says whether a firewall refuses the connections between two hosts.
    pub(crate) fn set_firewall(&self, one: &str, other: &str, refuses: bool) {
        set(&mut self.0.lock().firewalls, pair(one, other), refuses);
    }

    pub(super) fn is_refused(&self, from: &str, to: &str) -> bool {
        let (now, link) = (self.0.lock(), pair(from, to));
        now.firewalls.contains(&link) || (now.dead.contains(to) && !now.silent.contains(&link))
    }
}
