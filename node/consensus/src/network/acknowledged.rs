//! Detects a follower that has lost acknowledged entries (S10). Only the responses reveal this:
//! openraft restarts replication to such a follower, and catches it up before the drop in its
//! progress can be observed. Never decides anything.

use std::sync::Arc;

use openraft::raft::{AppendError, AppendResult};
use parking_lot::Mutex;
use waymark_node_base::mutants;

use super::links::Links;
use super::wire::Route;
use crate::raft::types::C;

/// Tracks one follower under one leadership. A new leadership or membership gets a new tracker.
pub(super) struct Acknowledged {
    links: Arc<Links>,
    pub(super) route: Route,
    /// The highest acknowledged index. Only rises, until the follower turns out to have lost
    /// entries.
    highest: Mutex<Option<u64>>,
}

impl Acknowledged {
    pub(super) fn new(links: Arc<Links>, route: Route) -> Self {
        Self { links, route, highest: Mutex::new(None) }
    }

    /// Records a response. Must be called in the order in which the follower responded.
    ///
    /// A request's previous entry is in the leader's own log. By log matching, a follower that had
    /// that entry under this leadership can only lack it if it has lost it.
    pub(super) fn observe_append(&self, answer: &AppendResult<C>) {
        let mut highest = self.highest.lock();
        match answer {
            Ok(Some(last)) => *highest = (*highest).max(Some(last.index)),
            Err(AppendError::Conflict { log_id: lacks, .. }) if Some(lacks.index) <= *highest => {
                let before = highest.take();
                drop(highest);
                self.report_reversion(before.unwrap_or(lacks.index), lacks.index);
            }
            Ok(None) | Err(_) => {}
        }
    }

    /// Records a heartbeat response. A heartbeat refers to the last entry that the follower
    /// received under this leadership, by stream or manifest. If the follower lacks it, openraft
    /// restarts replication immediately, so the append streams never see the conflict.
    pub(super) fn observe_heartbeat(&self, answer: &AppendResult<C>) {
        if let Err(AppendError::Conflict { log_id: lacks, .. }) = answer {
            self.report_reversion(lacks.index, lacks.index);
        }
    }

    fn report_reversion(&self, acknowledged: u64, lacks: u64) {
        if mutants::planted!("reversion-unnoticed") {
            return;
        }
        if let Some(host) = self.links.shared.host() {
            host.log_reverted(self.route.shard, self.route.to, acknowledged, lacks);
        }
    }
}
