//! Batches heartbeats: those that all shards send to one node within a few milliseconds become one
//! call. Responses stream back individually, so a slow shard delays no other. The server passes
//! each heartbeat to its replica, and never responds on the replica's behalf (S13).

use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::StreamExt;
use futures::stream::{BoxStream, FuturesUnordered};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};
use tonic::Status;
use waymark_node_base::mutants;
use waymark_proto::ids::NodeId;
use waymark_proto::peer;
use waymark_proto::peer::heartbeat_answer::Kind;

use super::append::no_room_for;
use super::error::{AppendError, HeartbeatError};
use super::link::{Beat, HeartbeatAnswer, Link};
use super::{PeerHandler, heartbeat_info, wire};

/// Maximum heartbeats per call. The excess goes into another call.
const MOST_ITEMS: usize = 1024;

impl Link {
    /// Sends one shard's heartbeat, batched with those of other shards.
    pub(super) async fn heartbeat(
        self: &Arc<Self>,
        heartbeat: peer::Heartbeat,
        within: Duration,
    ) -> HeartbeatAnswer {
        let beats = self.beats.get_or_init(|| gather(Arc::downgrade(self)));
        let (sender, answer) = oneshot::channel();
        let beat = Beat { heartbeat, deadline: Instant::now() + within, answer: sender };
        beats.send(beat).await.map_err(|_| HeartbeatError::Dropped)?;
        let answer = timeout(within, answer).await.map_err(|_| HeartbeatError::TimedOut)?;
        answer.unwrap_or(Err(HeartbeatError::Dropped))
    }
}

/// Spawns the batching task for one peer. The task ends when the link is dropped.
fn gather(link: Weak<Link>) -> mpsc::Sender<Beat> {
    let (sender, mut beats) = mpsc::channel::<Beat>(MOST_ITEMS);
    tokio::spawn(async move {
        // Bounded by the shards: each has one heartbeat in flight to a follower.
        let mut calls = JoinSet::new();
        while let Some(first) = beats.recv().await {
            let Some(link) = link.upgrade() else { return };
            sleep(link.shared.options.settings.heartbeat_batch_delay).await;
            let mut batch = vec![first];
            while batch.len() < MOST_ITEMS
                && let Ok(beat) = beats.try_recv()
            {
                batch.push(beat);
            }
            while calls.try_join_next().is_some() {}
            calls.spawn(send(link, batch));
        }
    });
    sender
}

async fn send(link: Arc<Link>, batch: Vec<Beat>) {
    let deadline = batch.iter().map(|beat| beat.deadline).max().unwrap_or_else(Instant::now);
    let (items, mut waiting): (Vec<_>, Vec<_>) =
        batch.into_iter().map(|beat| (beat.heartbeat, Some(beat.answer))).unzip();
    let within = deadline.saturating_duration_since(Instant::now());
    let request = peer::HeartbeatsRequest {
        items,
        deadline_ms: wire::millis(within),
        vitals: link.shared.heartbeat_info().map(heartbeat_info::encode),
    };
    let exchange = async {
        let mut client = link.client(false)?;
        let answers = client.heartbeats(link.request(request, within)).await;
        let mut answers = answers?.into_inner();
        while let Some(part) = answers.message().await? {
            if let (Some(info), Some(host)) = (part.vitals, link.shared.host()) {
                host.update_peer(link.node, heartbeat_info::decode(info));
            }
            for answer in part.answers {
                deliver(answer, &mut waiting);
            }
        }
        Ok::<_, HeartbeatError>(())
    };
    let reason = match timeout_at(deadline, exchange).await {
        Ok(Err(reason)) => reason,
        Ok(Ok(())) | Err(_) => HeartbeatError::TimedOut,
    };
    for waiting in waiting.into_iter().flatten() {
        // Its caller may have given up.
        let _gone = waiting.send(Err(reason.clone()));
    }
}

fn deliver(
    answer: peer::HeartbeatAnswer,
    waiting: &mut [Option<oneshot::Sender<HeartbeatAnswer>>],
) {
    let waiting = usize::try_from(answer.item).ok().and_then(|item| waiting.get_mut(item));
    let Some(waiting) = waiting.and_then(Option::take) else { return };
    let _gone = waiting.send(match answer.kind {
        Some(Kind::Answer(answer)) => Ok(answer),
        Some(Kind::Failed(reason)) => Err(HeartbeatError::Refused(reason)),
        None => Err(HeartbeatError::Empty),
    });
}

/// Dispatches all heartbeats concurrently, and streams the responses until the deadline.
pub(super) fn serve(
    host: &Arc<dyn PeerHandler>,
    from: NodeId,
    request: peer::HeartbeatsRequest,
) -> BoxStream<'static, Result<peer::HeartbeatsResponse, Status>> {
    let within = Duration::from_millis(u64::from(request.deadline_ms));
    let deadline = Instant::now() + within;
    if let Some(info) = request.vitals {
        host.update_peer(from, heartbeat_info::decode(info));
    }
    let info = heartbeat_info::encode(host.heartbeat_info());
    let answers: FuturesUnordered<_> = (0..)
        .zip(request.items)
        .map(|(item, heartbeat)| {
            let host = Arc::clone(host);
            async move {
                let kind = match answer(host.as_ref(), from, heartbeat).await {
                    Ok(answer) => Kind::Answer(answer),
                    Err(error) => Kind::Failed(error.to_string()),
                };
                peer::HeartbeatAnswer { item, kind: Some(kind) }
            }
        })
        .collect();
    answers
        .ready_chunks(MOST_ITEMS)
        .take_until(sleep_until(deadline))
        .map(move |answers| Ok(peer::HeartbeatsResponse { answers, vitals: Some(info.clone()) }))
        .boxed()
}

async fn answer(
    host: &dyn PeerHandler,
    from: NodeId,
    heartbeat: peer::Heartbeat,
) -> Result<peer::AppendAnswer, AppendError> {
    let route = wire::route_from(heartbeat.route)?;
    let request = heartbeat.request;
    let request = request.ok_or(AppendError::Protocol("a heartbeat without a request"))?;
    let request = wire::append_from(request)?;
    if route.from.node != from {
        return Err(AppendError::OtherNode { replica: route.from, node: from });
    }
    if host.is_replaced(route.shard, route.from) {
        return Err(AppendError::Replaced(route));
    }
    if let Some(refused) = no_room_for(host, request.entries.len()) {
        return Err(refused.into());
    }
    if mutants::planted!("answer-heartbeats-without-raft") {
        return Ok(wire::answer_to(&Ok(request.prev_log_id)));
    }
    let raft = host.raft(route.shard, route.to).ok_or(AppendError::NotHere(route))?;
    Ok(wire::answer_to(&raft.append_entries(request).await?))
}
