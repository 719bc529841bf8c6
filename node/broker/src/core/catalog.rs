//! Proposes catalog changes, waits until they are visible locally and on peers, and provides the
//! linearizable read that "not found" requires (S14). Never interprets a change.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::future::{OptionFuture, join_all};
use tokio::time::{Instant, sleep, timeout_at};
use waymark_macros::boxed;
use waymark_node_consensus::{ProposeError, StatusRequest};
use waymark_node_state::catalog::Catalog;
use waymark_node_state::standby::PairRole;
use waymark_node_state::{CatalogCommand, Command, Feature, Refusal, Reply};
use waymark_proto::failure::{FailureCode, Result};
use waymark_proto::ids::{NodeId, ShardId};

use super::BrokerCore;
use crate::refusal::{failure, refused, unproposed};

/// The delay before retrying a change whose outcome is unknown.
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// How long to wait for peers to apply a change. A slow or isolated peer should delay its own
/// clients, not this node's.
const NEWS_PATIENCE: Duration = Duration::from_secs(1);

/// A catalog read barrier shared by concurrent callers.
#[derive(Debug, Default)]
pub(crate) struct Barrier {
    /// The number of calls so far. A barrier must see everything that preceded the calls it covers,
    /// so callers increment this with `Release`, and the barrier reads it with `Acquire`.
    asked: AtomicU64,
    /// The number of calls covered by completed barriers. The lock holder runs one barrier for all
    /// calls that arrived before it started.
    answered: tokio::sync::Mutex<u64>,
}

impl BrokerCore {
    /// Changes the catalog and waits until the change is applied locally. Retries an idempotent
    /// command while its outcome is unknown and the deadline allows. It checks no resource quota,
    /// so a change that adds to a tenant's usage goes through `CatalogWriter::change` instead.
    #[boxed]
    pub(crate) async fn change_catalog(
        &self,
        command: CatalogCommand,
        invalid: FailureCode,
        deadline: Instant,
    ) -> Result<Reply> {
        let plain = match &command {
            CatalogCommand::Audited(_, inner) => &**inner,
            plain => plain,
        };
        let repeatable = matches!(
            plain,
            CatalogCommand::CreateTopic { .. }
                | CatalogCommand::CreatePool { .. }
                | CatalogCommand::AddPartitions { .. }
                | CatalogCommand::Mirror { .. }
                | CatalogCommand::Topology(_)
        );
        let command = match command {
            CatalogCommand::Audited(record, inner) if self.is_active(Feature::Allowances) => {
                CatalogCommand::AuditedFairly(record, inner)
            }
            other => other,
        };
        let committed = loop {
            let command = Command::Catalog(command.clone());
            match self.consensus.propose_anywhere(ShardId::CATALOG, command, deadline).await {
                Ok(committed) => break committed,
                Err(ProposeError::OutcomeUnknown(_))
                    if repeatable && Instant::now() + RETRY_PAUSE < deadline =>
                {
                    sleep(RETRY_PAUSE).await;
                }
                Err(error) => return Err(unproposed(&error)),
            }
        };
        if let Reply::Refused(refusal) = &committed.reply {
            let mut failure = refused(refusal);
            if matches!(refusal, Refusal::Invalid(_)) {
                failure.code = invalid;
            }
            return Err(failure);
        }
        if !self.has_applied(committed.at.index, deadline).await {
            let unseen = "the change was made, but this node has not seen it yet";
            return Err(failure(FailureCode::OutcomeUnknown, unseen));
        }
        Ok(committed.reply)
    }

    /// Waits until the local catalog has applied `index`. Returns `false` on timeout.
    async fn has_applied(&self, index: u64, deadline: Instant) -> bool {
        let mut catalog_changes = self.notifier.catalog();
        loop {
            catalog_changes.mark_unchanged();
            let shard0 = self.consensus.shard(ShardId::CATALOG);
            if shard0.and_then(|shard| shard.applied_index()) >= Some(index) {
                return true;
            }
            if !matches!(timeout_at(deadline, catalog_changes.changed()).await, Ok(Ok(()))) {
                return false;
            }
        }
    }

    /// Waits until `look` returns a value for the local catalog. Returns `None` on timeout.
    pub(crate) async fn catalog_shows<T>(
        &self,
        mut look: impl FnMut(&Catalog) -> Option<T>,
        deadline: Instant,
    ) -> Result<Option<T>> {
        let mut catalog_changes = self.notifier.catalog();
        loop {
            catalog_changes.mark_unchanged();
            if let Some(seen) = self.catalog(&mut look)? {
                return Ok(Some(seen));
            }
            if !matches!(timeout_at(deadline, catalog_changes.changed()).await, Ok(Ok(()))) {
                return Ok(None);
            }
        }
    }

    /// Waits until reachable peers have caught up with the local catalog and reported their
    /// leaderships, so that the caller's next request can use any node. Best effort: a timeout is
    /// not a failure. Returns the peers that have not confirmed.
    pub(crate) async fn announce_catalog(&self, deadline: Instant) -> Vec<NodeId> {
        let deadline = deadline.min(Instant::now() + NEWS_PATIENCE);
        let catalog =
            self.consensus.shard(ShardId::CATALOG).and_then(|shard| shard.applied_index());
        let question = StatusRequest { catalog, ..StatusRequest::default() };
        let question = &question;
        let asked = self.peer_ids().map(|node| async move {
            let report = self.is_alive(node).then(|| self.ask_peer(node, question, deadline));
            let report = OptionFuture::from(report).await.flatten();
            report.is_none_or(|report| report.catalog_applied < catalog).then_some(node)
        });
        join_all(asked).await.into_iter().flatten().collect()
    }

    /// Waits until the local catalog includes everything committed before the call. Calls that
    /// arrive while a barrier is in flight share the next one.
    #[boxed]
    pub(crate) async fn catalog_barrier(&self, deadline: Instant) -> Result<()> {
        let late = || failure(FailureCode::NoQuorum, "the catalog was not reached in time");
        // No peer responds to a removed node, and its clients should turn to another one at once.
        if self.consensus.removal().is_some() {
            self.catalog(|_| ())?;
        }
        let ticket = self.barrier.asked.fetch_add(1, Ordering::Release) + 1;
        let answered = timeout_at(deadline, self.barrier.answered.lock()).await;
        let mut answered = answered.map_err(|_| late())?;
        if *answered >= ticket {
            return Ok(());
        }
        let covered = self.barrier.asked.load(Ordering::Acquire);
        let index = self.consensus.read_index_anywhere(ShardId::CATALOG, deadline).await;
        let index = index.map_err(|_| late())?;
        if !self.has_applied(index, deadline).await {
            let lags = "this node lags behind the catalog";
            return Err(failure(FailureCode::ReplicaBehind, lags));
        }
        *answered = covered;
        Ok(())
    }
}

/// Returns the role in the local catalog, if the cluster is in a pair.
pub(crate) fn role(core: &BrokerCore) -> Option<PairRole> {
    core.catalog(|catalog| catalog.pairing().role()).ok().flatten()
}

/// Returns whether the cluster is a standby or fenced, and so must remove nothing by itself.
pub(crate) fn is_passive(core: &BrokerCore) -> bool {
    role(core).is_some_and(|role| role != PairRole::Main)
}
