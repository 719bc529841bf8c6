//! Server side of the multiplexed append stream: passes each stream's requests to its replica and
//! sends the responses back in order. The connection's reader never waits for a replica: a stream's
//! requests fit into its queue because the client respects the window, and a stream that exceeds it
//! fails. Never inspects a request beyond decoding it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use openraft::raft::AppendEntriesRequest;
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::sleep;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};
use waymark_proto::ids::NodeId;
use waymark_proto::peer;
use waymark_proto::peer::append_frame::Kind;
use waymark_proto::peer::{AppendFrame, End};

use super::error::AppendError;
use super::raft_rpc::RaftRpc;
use super::{NetworkOptions, PeerHandler, RequestRefused, wire};
use crate::raft::types::C;

/// A node with a full disk delays its rejection by this long, because leaders retry immediately and
/// resend the entries each time.
const FULL_PAUSE: Duration = Duration::from_millis(200);

type AppendAnswers = mpsc::Sender<Result<AppendFrame, Status>>;

/// One connection's open streams.
pub(super) struct AppendServer {
    pub(super) host: Arc<dyn PeerHandler>,
    /// The node at the other end.
    pub(super) from: NodeId,
    pub(super) options: NetworkOptions,
    pub(super) answers: AppendAnswers,
}

struct ReplicaStream {
    /// `None` once the client has ended the stream.
    requests: Option<mpsc::Sender<AppendEntriesRequest<C>>>,
    task: AbortHandle,
}

impl AppendServer {
    /// Serves until the connection ends.
    pub(super) async fn run(self, mut inbound: Streaming<AppendFrame>) {
        let mut streams = BTreeMap::new();
        // All tasks are aborted when this function returns.
        let mut tasks = JoinSet::new();
        loop {
            tokio::select! {
                frame = inbound.message() => match frame {
                    Ok(Some(frame)) => self.handle(frame, &mut streams, &mut tasks),
                    Ok(None) | Err(_) => break,
                },
                Some(finished) = tasks.join_next(), if !tasks.is_empty() => {
                    if let Ok(stream) = finished {
                        streams.remove(&stream);
                    }
                }
                () = self.answers.closed() => break,
            }
        }
        self.host.disconnected(self.from);
    }

    fn handle(
        &self,
        frame: AppendFrame,
        streams: &mut BTreeMap<u64, ReplicaStream>,
        tasks: &mut JoinSet<u64>,
    ) {
        let stream = frame.stream;
        let mut pause = Duration::ZERO;
        let refused = match frame.kind {
            Some(Kind::Open(route)) => self.open(stream, route, streams, tasks),
            Some(Kind::Request(request)) => match streams.get(&stream) {
                Some(open) => match no_room_for(self.host.as_ref(), request.entries.len()) {
                    Some(reason) => {
                        pause = FULL_PAUSE;
                        Err(reason.into())
                    }
                    None => open.push(request),
                },
                // The request raced with the end of the stream.
                None => Ok(()),
            },
            Some(Kind::End(_)) => {
                if let Some(open) = streams.get_mut(&stream) {
                    open.requests = None;
                }
                Ok(())
            }
            Some(Kind::Close(_)) => {
                if let Some(open) = streams.remove(&stream) {
                    open.task.abort();
                }
                Ok(())
            }
            Some(Kind::Answer(_) | Kind::Failed(_)) | None => {
                Err(AppendError::Protocol("not a client's frame"))
            }
        };
        if let Err(error) = refused {
            let refusal = failed(stream, &error);
            if let Some(open) = streams.remove(&stream) {
                open.task.abort();
            }
            let answers = self.answers.clone();
            // Spawned, so that the reader does not block on a full response queue.
            tasks.spawn(async move {
                sleep(pause).await;
                let _gone = answers.send(Ok(refusal)).await;
                stream
            });
        }
    }

    fn open(
        &self,
        stream: u64,
        route: peer::Route,
        streams: &mut BTreeMap<u64, ReplicaStream>,
        tasks: &mut JoinSet<u64>,
    ) -> Result<(), AppendError> {
        let route = wire::route_from(Some(route))?;
        if route.from.node != self.from {
            return Err(AppendError::OtherNode { replica: route.from, node: self.from });
        }
        if self.host.is_replaced(route.shard, route.from) {
            return Err(AppendError::Replaced(route));
        }
        if tasks.len() >= self.options.settings.append_streams as usize {
            return Err(AppendError::Protocol("too many append streams"));
        }
        if streams.contains_key(&stream) {
            return Err(AppendError::Protocol("an append stream was opened twice"));
        }
        let raft = self.host.raft(route.shard, route.to).ok_or(AppendError::NotHere(route))?;
        let (requests, queue) = mpsc::channel(self.options.settings.append_window as usize);
        let task = tasks.spawn(serve_stream(stream, raft, queue, self.answers.clone()));
        streams.insert(stream, ReplicaStream { requests: Some(requests), task });
        Ok(())
    }
}

impl ReplicaStream {
    fn push(&self, request: peer::AppendRequest) -> Result<(), AppendError> {
        let request = wire::append_from(request)?;
        let requests = self.requests.as_ref();
        let requests = requests.ok_or(AppendError::Protocol("a request after the end"))?;
        match requests.try_send(request) {
            Err(mpsc::error::TrySendError::Full(_)) => {
                Err(AppendError::Protocol("more requests than allowed"))
            }
            // If the queue is closed, the replica's own response is already in flight.
            Ok(()) | Err(mpsc::error::TrySendError::Closed(_)) => Ok(()),
        }
    }
}

async fn serve_stream(
    stream: u64,
    raft: Arc<dyn RaftRpc>,
    requests: mpsc::Receiver<AppendEntriesRequest<C>>,
    answers: AppendAnswers,
) -> u64 {
    let mut results = raft.stream_append(ReceiverStream::new(requests).boxed());
    while let Some(result) = results.next().await {
        let (frame, last) = match result {
            Ok(answer) => {
                let kind = Some(Kind::Answer(wire::answer_to(&answer)));
                (AppendFrame { stream, kind }, false)
            }
            Err(stopped) => (failed(stream, &stopped), true),
        };
        if answers.send(Ok(frame)).await.is_err() || last {
            return stream;
        }
    }
    let end = AppendFrame { stream, kind: Some(Kind::End(End {})) };
    let _gone = answers.send(Ok(end)).await;
    stream
}

/// Returns the reason, if any, to reject a request before it reaches Raft (S19), where a failed
/// append stops the replica. Empty requests pass: they need no space and keep the leadership alive.
pub(super) fn no_room_for(host: &dyn PeerHandler, entries: usize) -> Option<RequestRefused> {
    if entries == 0 {
        return None;
    }
    host.refuses_entries()
}

fn failed(stream: u64, error: &impl ToString) -> AppendFrame {
    AppendFrame { stream, kind: Some(Kind::Failed(error.to_string())) }
}
