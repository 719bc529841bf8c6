//! Writes changes, failed logins and denials to the log target `audit`, and counts the last two.
//! The same refusal at one address is logged once a minute.

use std::net::SocketAddr;

use tokio::time::Instant;
use waymark_node_base::metrics::Counter;
use waymark_node_base::refusal_log::RefusalLog;

use super::caller::Caller;

/// The counters of access control, since the node started.
#[derive(Debug, Default)]
pub struct AccessStats {
    /// Wrong passwords and tokens.
    pub failed_logins: Counter,
    /// Checks that the ACLs have denied, or would have with `auth.mode` enforce.
    pub denials: Counter,
    /// Requests after which a caller had to pause.
    pub throttled: Counter,
}

#[derive(Debug, Default)]
pub(super) struct AuditLog {
    pub(super) stats: AccessStats,
    refusals: RefusalLog,
}

impl AuditLog {
    pub(super) fn changed(caller: &Caller, change: &str) {
        let (principal, address) = (&*caller.login.principal, caller.address_text());
        let client_id = &caller.client_id;
        tracing::info!(target: "audit", principal, client_id, address, change, "a change was made");
    }

    /// `user` is given only if it exists: people type passwords into the wrong field.
    pub(super) fn login_failed(&self, from: Option<SocketAddr>, user: Option<&str>, why: &str) {
        self.stats.failed_logins.one();
        let cause = format!("{user:?} {why}");
        if self.refusals.is_new(from.map(|from| from.ip()), &cause, Instant::now()) {
            let address = from.map(|from| from.to_string());
            tracing::warn!(target: "audit", user, address, why, "a login failed");
        }
    }

    pub(super) fn denied(&self, caller: &Caller, why: &str, is_enforced: bool) {
        self.stats.denials.one();
        if !self.refusals.is_new(caller.ip(), why, Instant::now()) {
            return;
        }
        let (client_id, address) = (&caller.client_id, caller.address_text());
        if is_enforced {
            tracing::warn!(target: "audit", client_id, address, why, "a call was denied");
        } else {
            tracing::warn!(target: "audit", client_id, address, why, "enforce would deny a call");
        }
    }
}
