//! Messages that ask a leader for the status of share partitions. Never does the lookup itself.

use tokio::time::Instant;
use waymark_node_state::share::{ShareKey, ShareStart, ShareTotals};
use waymark_proto::ids::NodeId;
use waymark_proto::peer;

use super::wire::{self, Malformed};
use super::{Network, PeerError};

/// The most share partitions in a request, which the connection for heartbeats carries.
pub const MOST_SHARE_STATUSES: usize = 256;

/// The unfinished records of a share partition that no fetch can get now, and its outcomes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ShareCounts {
    /// The partition's leader epoch.
    pub leader_epoch: i32,
    /// The records that members hold.
    pub locked: i64,
    /// The records that wait for their back-off, their delay or an earlier record of their key.
    pub waiting: i64,
    /// The records that wait for their dead letters.
    pub dead: i64,
    /// `None` until the cluster counts outcomes.
    pub totals: Option<ShareTotals>,
}

/// The status of a share partition at its leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ShareStatus {
    /// Where it starts.
    pub start: ShareStart,
    /// The records that the group has not finished.
    pub lag: i64,
    /// The offsets that retention, compaction or an accepted loss removed before their outcome.
    pub lost: i64,
    /// Parts of the lag.
    pub counts: ShareCounts,
}

impl Network {
    /// Returns a status for each key, or `None` where the node does not lead.
    ///
    /// # Errors
    /// When it does not answer in time.
    pub async fn share_statuses(
        &self,
        node: NodeId,
        keys: &[ShareKey],
        deadline: Instant,
    ) -> Result<Vec<Option<ShareStatus>>, PeerError> {
        let left = deadline.saturating_duration_since(Instant::now());
        let item = |key: &ShareKey| peer::share_statuses_request::Item {
            at: Some(wire::partition_to(key.at)),
            group_id: key.group.to_string(),
        };
        let request = peer::ShareStatusesRequest { items: keys.iter().map(item).collect() };
        let link = self.links.get(node)?;
        let answer = link.call(left, request, |mut client, request| async move {
            client.share_statuses(request).await
        });
        Ok(answer.await?.items.into_iter().map(status_from).collect())
    }
}

pub(super) fn request_from(
    request: peer::ShareStatusesRequest,
) -> Result<Vec<ShareKey>, Malformed> {
    if request.items.len() > MOST_SHARE_STATUSES {
        return Err(Malformed("a question about too many share partitions"));
    }
    let key = |item: peer::share_statuses_request::Item| {
        Ok(ShareKey { at: wire::partition_from(item.at.as_ref())?, group: item.group_id.into() })
    };
    request.items.into_iter().map(key).collect()
}

pub(super) fn response_to(statuses: Vec<Option<ShareStatus>>) -> peer::ShareStatusesResponse {
    let item = |status: ShareStatus| peer::share_statuses_response::Item {
        start: Some(start_to(Some(status.start))),
        lag: status.lag,
        lost: status.lost,
        leader_epoch: status.counts.leader_epoch,
        locked: status.counts.locked,
        waiting: status.counts.waiting,
        dead: status.counts.dead,
        accepted: status.counts.totals.map(|totals| totals.accepted),
        retried: status.counts.totals.unwrap_or_default().retried,
        given_up: status.counts.totals.unwrap_or_default().given_up,
    };
    let items = statuses.into_iter().map(|status| status.map(item).unwrap_or_default());
    peer::ShareStatusesResponse { items: items.collect() }
}

fn status_from(item: peer::share_statuses_response::Item) -> Option<ShareStatus> {
    let peer::share_statuses_response::Item { leader_epoch, locked, waiting, dead, .. } = item;
    let totals = item.accepted.map(|accepted| ShareTotals {
        accepted,
        retried: item.retried,
        given_up: item.given_up,
    });
    let counts = ShareCounts { leader_epoch, locked, waiting, dead, totals };
    Some(ShareStatus { start: start_from(item.start?)?, lag: item.lag, lost: item.lost, counts })
}

pub(super) fn start_to(start: Option<ShareStart>) -> peer::OptionalShareStart {
    let offset = start.map_or(0, |start| start.offset);
    peer::OptionalShareStart { epoch: start.map(|start| start.epoch), offset }
}

pub(super) fn start_from(start: peer::OptionalShareStart) -> Option<ShareStart> {
    Some(ShareStart { epoch: start.epoch?, offset: start.offset })
}
