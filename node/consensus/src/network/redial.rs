//! A channel to one node, which gives up a connection that leads to another. A name is resolved
//! only for a new connection, so one to the wrong process would outlive the name's correction.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::time::Instant;
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::codegen::http::{HeaderMap, Request, Response};
use tonic::transport::{Channel, Error};
use waymark_node_base::mutants;
use waymark_proto::transport::{Dial, InvalidAddress, Purpose, channel};

/// Marks the refusal of a call that was meant for another node or cluster.
pub const MISDIRECTED_HEADER: &str = "waymark-misdirected";
/// While a name stays wrong, it costs one lookup and one handshake in this time.
const REDIAL_PAUSE: Duration = Duration::from_millis(500);

/// A channel that dials again after a response from the wrong process. Clones share a connection.
#[derive(Debug, Clone)]
pub struct RedialingChannel(Arc<RedialTarget>);

#[derive(Debug)]
struct RedialTarget {
    dial: Arc<dyn Dial>,
    address: String,
    is_misdirected: fn(&HeaderMap) -> bool,
    current: Mutex<Dialled>,
}

#[derive(Debug, Clone)]
struct Dialled {
    channel: Channel,
    since: Instant,
    is_wrong: Arc<AtomicBool>,
}

impl Dialled {
    fn new(dial: &Arc<dyn Dial>, address: &str) -> Result<Self, InvalidAddress> {
        let channel = channel(Arc::clone(dial), address, Purpose::Peer)?;
        Ok(Self { channel, since: Instant::now(), is_wrong: Arc::default() })
    }
}

impl RedialingChannel {
    /// Returns a channel that connects lazily. `is_misdirected` judges each response's headers.
    ///
    /// # Errors
    /// Fails if the address is malformed.
    pub fn new(
        dial: Arc<dyn Dial>,
        address: &str,
        is_misdirected: fn(&HeaderMap) -> bool,
    ) -> Result<Self, InvalidAddress> {
        let current = Mutex::new(Dialled::new(&dial, address)?);
        let address = address.to_owned();
        Ok(Self(Arc::new(RedialTarget { dial, address, is_misdirected, current })))
    }

    /// A replaced connection closes once its calls have ended.
    fn current(&self) -> Dialled {
        let mut current = self.0.current.lock();
        if current.is_wrong.load(Ordering::Relaxed)
            && current.since.elapsed() >= REDIAL_PAUSE
            && !mutants::planted!("wrong-node-kept")
            && let Ok(new) = Dialled::new(&self.0.dial, &self.0.address)
        {
            *current = new;
        }
        current.clone()
    }
}

impl Service<Request<Body>> for RedialingChannel {
    type Response = Response<Body>;
    type Error = Error;
    type Future = BoxFuture<'static, Result<Response<Body>, Error>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let Dialled { mut channel, is_wrong, .. } = self.current();
        let is_misdirected = self.0.is_misdirected;
        Box::pin(async move {
            std::future::poll_fn(|cx| channel.poll_ready(cx)).await?;
            let response = channel.call(request).await?;
            if is_misdirected(response.headers()) {
                is_wrong.store(true, Ordering::Relaxed);
            }
            Ok(response)
        })
    }
}
