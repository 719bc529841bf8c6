//! The name server of a run, which may lead a name to another node than its own.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

/// The names that lead to another host. Clones share the same state.
#[derive(Debug, Clone, Default)]
pub(crate) struct NameServer(Arc<Mutex<BTreeMap<String, String>>>);

impl NameServer {
    /// Leads each name to the other's host, as if the two had exchanged their IP addresses.
    pub(crate) fn exchange(&self, one: String, other: String) {
        self.0.lock().extend([(one.clone(), other.clone()), (other, one)]);
    }

    /// Leads every name to its own host again. Open connections stay where they are.
    pub(crate) fn correct(&self) {
        self.0.lock().clear();
    }

    pub(super) fn resolve(&self, address: &str) -> String {
        let (name, port) = address.rsplit_once(':').unwrap_or_default();
        self.0.lock().get(name).map_or_else(|| address.to_owned(), |host| format!("{host}:{port}"))
    }
}
