//! The state that the requests of one connection share.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use waymark_node_broker::access::Login;

use super::denied_topics::DeniedTopics;
use super::follower_redirects::FollowerRedirects;
use super::group_order::GroupOrder;
use super::pipelined_batches::PipelinedBatches;
use super::transaction_order::TransactionOrder;

/// One connection, as the handlers of its requests see it.
#[derive(Debug, Default)]
pub(super) struct ConnectionState {
    /// No other connection has this number.
    pub(super) number: u64,
    pub(super) batches: PipelinedBatches,
    pub(super) group_order: GroupOrder,
    pub(super) denied_topics: DeniedTopics,
    pub(super) transactions: TransactionOrder,
    pub(super) redirects: FollowerRedirects,
    /// Fires once no more requests are read: the client has closed the connection, the node stops,
    /// or a handler sends the client away.
    pub(super) closing: CancellationToken,
    /// The latest login, whose revocation ends the connection.
    pub(super) login: watch::Sender<Login>,
    /// A request has exceeded the quota of requests, so the next one is read only after a pause.
    pub(super) is_throttled: AtomicBool,
    /// The last response to a `ShareFetch` has named another leader.
    pub(super) has_hinted_leader: AtomicBool,
    /// The latest end of the pause before the next request with records.
    pub(super) records_resume_at: Mutex<Option<Instant>>,
}

impl ConnectionState {
    pub(super) fn new(closing: CancellationToken) -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(1);
        Self { number: NEXT.fetch_add(1, Ordering::Relaxed), closing, ..Self::default() }
    }
}
