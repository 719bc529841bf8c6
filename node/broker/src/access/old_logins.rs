//! Logs who still uses an old password, so that an operator finds those clients in time.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// A user and an address get one line in this time, and so many pairs get one.
const WINDOW: Duration = Duration::from_secs(600);
const MOST_LINES: usize = 1_000;

#[derive(Debug, Default)]
pub(super) struct OldLogins(Mutex<LoggedClients>);

#[derive(Debug, Default)]
struct LoggedClients {
    since: Option<Instant>,
    clients: BTreeSet<(String, Option<IpAddr>)>,
}

impl OldLogins {
    pub(super) fn log(&self, user: &str, from: Option<SocketAddr>) {
        let mut logged = self.0.lock();
        if logged.since.is_none_or(|since| since.elapsed() >= WINDOW) {
            *logged = LoggedClients { since: Some(Instant::now()), clients: BTreeSet::new() };
        }
        let client = (user.to_owned(), from.map(|from| from.ip()));
        if logged.clients.len() < MOST_LINES && logged.clients.insert(client) {
            drop(logged);
            let address = from.map(tracing::field::display);
            tracing::info!(target: "audit", user, address, "an old password is still in use");
        }
    }
}
