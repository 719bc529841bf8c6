//! Access control: who calls, and what the caller may do. A listener reaches the broker only
//! through the [`Guard`] of a caller, which checks each call before it passes it on. Every decision
//! reads the local catalog, so a change applies as soon as the node has applied its entry.
//!
//! | file | owns |
//! |---|---|
//! | `passwords`, `scram`, `tokens`, `token_keys`, `token_roles` | authentication |
//! | `imported_keys` | which keys a new password for one mechanism drops |
//! | `old_passwords`, `valid_keys`, `old_logins` | keeping a replaced password; its end; its users |
//! | `revoked_certificates`, `rotation_text` | revoking a certificate; the words for both changes |
//! | `guard`, `denial` | decisions; the words of a denial |
//! | `guarded_logs`, `guarded_admin` and the other `guarded_` files | the right that each call needs |
//! | `management`, `warnings` | listing and changing users, ACLs and quotas; doubts about a change |
//! | `acl_rules`, `owners` | which ACLs are valid; which of them an owner sees and changes |
//! | `tenant_limits` | who sees the limits of tenants, and the rules for their values |
//! | `quotas` | rates, and each principal's share of memory |
//! | `audit`, `recent_refusals`, `change_text` | the log target `audit`, its limits, and its words |
//! | `offset_moves` | the audit of resets, with their offsets |
//! | `audit_topic` | what the audit topic gets, and how it is written |
//! | `store` | the catalog, as all of these see it |

mod acl_rules;
mod audit;
mod audit_topic;
mod change_text;
mod denial;
mod guard;
mod guarded_admin;
mod guarded_allowances;
mod guarded_audit;
mod guarded_backup;
mod guarded_bucket;
mod guarded_groups;
mod guarded_letters;
mod guarded_logs;
mod guarded_metrics;
mod guarded_mirror;
mod guarded_nodes;
mod guarded_schemas;
mod guarded_shares;
mod guarded_standby;
mod guarded_topics;
mod guarded_transactions;
mod imported_keys;
mod management;
mod offset_moves;
mod old_logins;
mod old_passwords;
mod owners;
mod passwords;
mod quotas;
mod recent_refusals;
mod revoked_certificates;
mod rotation_text;
mod scram;
mod store;
mod tenant_limits;
mod token_keys;
mod token_roles;
mod tokens;
mod valid_keys;
mod warnings;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::time::{Instant, sleep};
use waymark_macros::boxed;
use waymark_node_base::compute::Compute;
use waymark_node_base::mutants;
use waymark_node_config::AuthSection;
pub use waymark_node_state::access::{
    ANONYMOUS, AUDIT_TOPIC, AccessChange, AccessState, Acl, AllowanceChange, AuditRecord,
    CLUSTER_NAME, Credentials, Mechanism, OPERATIONS_NAME, OWNED, Operation, Principals,
    QuotaEntity, ROLE, Rate, Rates, Resource, ResourceType, SharedResource, Team, TenantLimit,
    is_audit_topic_id,
};
use waymark_proto::environment::Clock;
use waymark_proto::failure::Result;

use self::audit::AuditLog;
pub use self::audit::{AccessStats, for_browser};
pub use self::audit_topic::{AuditStats, AuditStatus, AuditWriter};
pub use self::denial::denied_type;
pub use self::guard::Guard;
pub use self::management::{AccessOutcome, AclVerdict, check_quota};
pub use self::owners::AclScope;
use self::passwords::Passwords;
use self::quotas::QuotaUsage;
pub use self::revoked_certificates::RevocationRequest;
pub use self::scram::{ITERATIONS, ScramExchange, credential_from_salted};
pub use self::store::AccessStore;
use self::token_keys::TokenKeys;
pub use self::token_keys::{KeySource, parse_key_set};
use crate::admin::{LOOKUP_TIME, SharedAdmin};
use crate::caller::is_super_user;
pub use crate::caller::{Caller, Login, TokenRoles, USER};
use crate::groups::coordinator::SharedGroups;
use crate::logs::SharedLogs;
use crate::refusal::no_leader;

/// The pause before a starting node asks for the newest catalog again.
const BARRIER_PAUSE: Duration = Duration::from_millis(20);

/// What access control protects, and what it depends on.
#[derive(Debug, Clone)]
pub struct AccessParts {
    /// The partitions.
    pub logs: SharedLogs,
    /// Topics, offsets, the cluster.
    pub admin: SharedAdmin,
    /// Consumer groups.
    pub groups: SharedGroups,
    /// The catalog.
    pub store: Arc<dyn AccessStore>,
    /// The section `[auth]`.
    pub settings: AuthSection,
    /// Fetches the keys of the OIDC issuer, if there is one.
    pub token_keys: Option<Arc<dyn KeySource>>,
    /// The wall clock.
    pub clock: Arc<dyn Clock>,
    /// Where passwords are hashed.
    pub compute: Compute,
}

/// Authenticates the callers of one node, and gives each its guard.
#[derive(Debug)]
pub struct AccessControl {
    parts: AccessParts,
    /// The lowest version of the state that decisions may use. A replica starts from its
    /// checkpoint, in which a revoked right may still exist.
    lowest_version: AtomicU64,
    passwords: Passwords,
    tokens: TokenKeys,
    usage: QuotaUsage,
    audit: AuditLog,
}

impl AccessControl {
    /// Creates access control, which refuses passwords and ordinary users until [`Self::run`] has
    /// seen the newest catalog.
    #[must_use]
    pub fn new(parts: AccessParts) -> Arc<Self> {
        let (passwords, tokens, usage, audit) = Default::default();
        let lowest = if mutants::planted!("restart-revives-acl") { 0 } else { u64::MAX };
        let lowest_version = lowest.into();
        let control = Arc::new(Self { parts, lowest_version, passwords, tokens, usage, audit });
        if let Some(shares) = control.parts.store.shares(None) {
            shares.check_authors_with(Arc::<Self>::downgrade(&control));
        }
        control
    }

    /// Returns the handle through which a caller reaches the broker.
    #[must_use]
    pub fn guard(self: &Arc<Self>, caller: Caller) -> Arc<Guard> {
        Arc::new(Guard::new(Arc::clone(self), caller))
    }

    /// Returns the section `[auth]`.
    #[must_use]
    pub fn settings(&self) -> &AuthSection {
        &self.parts.settings
    }

    /// Returns the counters.
    #[must_use]
    pub fn stats(&self) -> &AccessStats {
        &self.audit.stats
    }

    /// Catches up with the catalog, keeps the keys of tokens fresh, and reports the refusals that
    /// the log omits. An open node needs none of that.
    #[boxed]
    pub async fn run(&self) {
        let catch_up = async {
            loop {
                if let Ok(version) = self.read_newest(AccessState::version).await {
                    return self.lowest_version.store(version, Ordering::Relaxed);
                }
                sleep(BARRIER_PAUSE).await;
            }
        };
        futures::join!(catch_up, self.refresh_token_keys(), self.audit.report_omissions());
    }

    /// Reads the local state, unless it may be older than one that has been read.
    fn read<T>(&self, look: impl FnOnce(&AccessState) -> T) -> Result<T> {
        let seen = self.read_local(|state| {
            let lowest = self.lowest_version.fetch_max(state.version(), Ordering::Relaxed);
            (state.version() >= lowest).then(|| look(state))
        });
        seen?.ok_or_else(|| no_leader("this node has not loaded the latest users and ACLs yet"))
    }

    /// Reads a state that has every change which was committed before the call.
    async fn read_newest<T>(&self, look: impl FnOnce(&AccessState) -> T) -> Result<T> {
        self.parts.admin.newest_catalog(Instant::now() + LOOKUP_TIME).await?;
        self.read_local(look)
    }

    fn read_local<T>(&self, look: impl FnOnce(&AccessState) -> T) -> Result<T> {
        let (mut look, mut seen) = (Some(look), None);
        self.parts.store.read(&mut |state| seen = look.take().map(|look| look(state)))?;
        seen.ok_or_else(crate::refusal::unexpected)
    }
}
