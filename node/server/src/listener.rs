//! A listener of gRPC or HTTP: admits and secures its connections. Owns its task and its shutdown,
//! and is independent of the services.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::future::ready;
use futures::stream::BoxStream;
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _};
use http::Request;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tonic::body::Body;
use tonic::service::Routes;
use tower::layer::layer_fn;
use tower::util::MapRequestLayer;
use waymark_node_budget::{Budget, HttpConnection, HttpParts, HttpRoutes, Socket};
use waymark_node_grpc::{ClientPolicy, CountRequests, GrpcSocket};
use waymark_proto::transport::{Accept, TlsPeer};

use super::message_chunks::MessageChunks;
use super::peer_check::{PeerCheck, refusal};
use super::{Incoming, NodeError, grpc_server};

/// The connections of one listener, and what they must pass.
pub(super) struct Arrivals {
    pub(super) incoming: Incoming,
    pub(super) budget: Budget,
    pub(super) tls: Option<Arc<dyn Accept>>,
}

impl Arrivals {
    /// Returns each admitted connection after its handshake, which has a task of its own.
    fn secured(self) -> BoxStream<'static, io::Result<Socket>> {
        let Self { incoming, budget, tls } = self;
        let admitted = incoming.try_filter_map(move |stream| ready(Ok(budget.admit(stream))));
        let Some(tls) = tls else { return admitted.boxed() };
        let handshakes = admitted.map_ok(move |socket| {
            socket.await_login();
            let tls = Arc::clone(&tls);
            let task = tokio::spawn(async move { socket.handshake(tls.as_ref()).await });
            async move { Ok(AbortOnDropHandle::new(task).await.ok().flatten()) }
        });
        // The budget bounds the connections, and so their handshakes.
        handshakes
            .try_buffer_unordered(usize::MAX)
            .try_filter_map(|socket| ready(Ok(socket)))
            .boxed()
    }
}

/// Accepts connections until closed. Dropping it leaves the task running until the process exits.
#[derive(Debug)]
pub(super) struct Listener {
    name: &'static str,
    task: JoinHandle<Result<(), tonic::transport::Error>>,
    closing: CancellationToken,
}

impl Listener {
    /// Opens the listener for clients, whose requests count against the budget.
    pub(super) fn for_clients(
        routes: Routes,
        arrivals: Arrivals,
        policy: ClientPolicy,
        most_streams: Option<u32>,
    ) -> Self {
        let sockets = arrivals.secured().map_ok(move |socket| {
            let tls = socket.account().tls();
            if let Some(why) = tls.as_deref().and_then(TlsPeer::removal) {
                socket.log_refusal(&why);
            } else if policy.admits(tls.as_deref()) {
                socket.account().let_in();
            }
            GrpcSocket::new(socket)
        });
        let closing = CancellationToken::new();
        let serving = grpc_server::for_clients(most_streams)
            .layer(MapRequestLayer::new(in_chunks))
            .layer(layer_fn(CountRequests))
            .add_routes(routes);
        let task = tokio::spawn(
            serving.serve_with_incoming_shutdown(sockets, closing.clone().cancelled_owned()),
        );
        Self { name: "client", task, closing }
    }

    /// Opens the listener for other nodes. Their windows bound their memory, so only their
    /// connections count against the budget.
    pub(super) fn for_peers(routes: Routes, arrivals: Arrivals, requires_tls: bool) -> Self {
        let sockets = arrivals.secured().map_ok(move |socket| {
            match refusal(socket.account().tls().as_deref(), requires_tls) {
                Some(why) => socket.log_refusal(why),
                None => socket.account().let_in(),
            }
            socket
        });
        let (closing, check) =
            (CancellationToken::new(), move |service| PeerCheck { service, requires_tls });
        let serving = grpc_server::for_peers()
            .layer(MapRequestLayer::new(in_chunks))
            .layer(layer_fn(check))
            .add_routes(routes);
        let task = tokio::spawn(
            serving.serve_with_incoming_shutdown(sockets, closing.clone().cancelled_owned()),
        );
        Self { name: "peer", task, closing }
    }

    /// Opens a listener of HTTP/1.1.
    pub(super) fn for_http(parts: HttpParts, routes: HttpRoutes, arrivals: Arrivals) -> Self {
        let name = parts.name;
        let closing = CancellationToken::new();
        let sockets = arrivals.secured().take_until(closing.clone().cancelled_owned());
        let serving = sockets.for_each_concurrent(None, move |socket| {
            let serve = |socket| HttpConnection::serve(parts.clone(), Arc::clone(&routes), socket);
            let served = socket.map(|socket| tokio::spawn(serve(socket)));
            async move {
                match served {
                    Ok(task) => drop(AbortOnDropHandle::new(task).await),
                    Err(error) => {
                        tracing::warn!(%error, listener = name, "an HTTP connection has failed")
                    }
                }
            }
        });
        Self { name, task: tokio::spawn(serving.map(Ok)), closing }
    }

    /// Resolves when the server task ends, which is always a failure while the listener is open.
    pub(super) async fn failed(&mut self) -> NodeError {
        let why = match (&mut self.task).await {
            Ok(Ok(())) => "the server ended".to_owned(),
            Ok(Err(error)) => causes(&error),
            Err(panicked) => panicked.to_string(),
        };
        NodeError::Listener { listener: self.name, why }
    }

    /// Stops accepting connections, and waits up to `patience` for requests in flight.
    pub(super) async fn close(&mut self, patience: Duration) {
        self.closing.cancel();
        if !self.task.is_finished() && timeout(patience, &mut self.task).await.is_err() {
            self.task.abort();
        }
    }
}

fn in_chunks(request: Request<Body>) -> Request<Body> {
    request.map(MessageChunks::wrap)
}

/// Formats an error with its sources, because the transport's own message has no details.
fn causes(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(below) = cause {
        text = format!("{text}: {below}");
        cause = below.source();
    }
    text
}
