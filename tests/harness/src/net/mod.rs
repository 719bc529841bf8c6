//! Simulated dialling and wall clocks; the only module that uses simulated sockets. The cluster
//! injects link faults, and the relay injects faults of single calls.

pub mod call_faults;
pub(crate) mod names;
pub(crate) mod refusals;
mod relay;
mod repeats;

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use futures::Stream;
use futures::stream::try_unfold;
use tokio::io::duplex;
use tokio::time::sleep;
use turmoil::net::{TcpListener, TcpStream};
use waymark_proto::transport::{BoxedIo, Connecting, Dial, Purpose};

use self::call_faults::CallFaults;
use self::names::NameServer;
use self::refusals::Refusals;
use self::relay::Relay;

/// Buffer size between a connection and its relay.
const PIPE: usize = 1 << 20;
/// The time after which a connection is refused.
const ROUND_TRIP: Duration = Duration::from_millis(4);

/// Dials `host:port` on the simulated network; a host is named as the cluster names it.
#[derive(Debug, Clone)]
pub struct SimDial {
    from: String,
    /// The connections' purpose. A node pings the nodes that it forwards calls to as it pings its
    /// peers.
    purpose: Purpose,
    /// The call faults to inject. With `None`, connections have no relay.
    calls: Option<CallFaults>,
    refusals: Refusals,
    names: NameServer,
}

impl SimDial {
    pub(crate) fn new(from: &str, purpose: Purpose, calls: Option<CallFaults>) -> Self {
        Self {
            from: from.to_owned(),
            purpose,
            calls,
            refusals: Refusals::default(),
            names: NameServer::default(),
        }
    }

    pub(crate) fn with_names(self, names: NameServer) -> Self {
        Self { names, ..self }
    }

    pub(crate) fn with_refusals(self, refusals: Refusals) -> Self {
        Self { refusals, ..self }
    }
}

impl Dial for SimDial {
    fn reaches_one_cluster(&self) -> bool {
        true
    }

    fn connect(&self, address: &str) -> Connecting {
        let address = self.names.resolve(address);
        let (host, _) = address.rsplit_once(':').unwrap_or_default();
        let relay = self.calls.clone().map(|calls| Relay::new(calls, &self.from, host));
        let (purpose, is_refused) = (self.purpose, self.refusals.is_refused(&self.from, host));
        Box::pin(async move {
            if is_refused {
                sleep(ROUND_TRIP).await;
                return Err(ErrorKind::ConnectionRefused.into());
            }
            let connected = TcpStream::connect(address.as_str()).await;
            let stream =
                connected.map_err(|why| io::Error::new(ErrorKind::HostUnreachable, why))?;
            let remote = stream.peer_addr().ok();
            let Some(relay) = relay else { return Ok(BoxedIo::new(stream, remote)) };
            let (near, far) = duplex(PIPE);
            tokio::spawn(relay.run(far, stream, purpose));
            Ok(BoxedIo::new(near, remote))
        })
    }
}

/// Maximum clock skew. An hour or more on most nodes is not a tolerated fault: the leader then
/// rejects all records and reports the skew to producers.
const FARTHEST_MS: i64 = 50 * 60 * 1000;

/// The wall clock of one host of the simulated world.
#[derive(Debug, Clone, Default)]
pub struct SimClock {
    /// The clock's skew in milliseconds, shared by clones.
    ahead_ms: Arc<AtomicI64>,
    /// Time skipped by a scenario, in milliseconds. Equal on all nodes, so it adds no skew.
    leapt_ms: Arc<AtomicI64>,
}

impl SimClock {
    /// Creates a clock that is ahead by `ahead_ms`.
    #[must_use]
    pub fn wrong_by(ahead_ms: i64) -> Self {
        Self { ahead_ms: Arc::new(AtomicI64::new(ahead_ms)), ..Self::default() }
    }

    /// Shifts the clock, clamped to the maximum skew.
    pub fn shift(&self, by_ms: i64) {
        let ahead = self.ahead_ms.load(Ordering::SeqCst).saturating_add(by_ms);
        self.ahead_ms.store(ahead.clamp(-FARTHEST_MS, FARTHEST_MS), Ordering::SeqCst);
    }

    /// Removes the skew.
    pub fn correct(&self) {
        self.ahead_ms.store(0, Ordering::SeqCst);
    }

    /// Skips time. The caller does the same on all other nodes' clocks.
    pub fn leap(&self, by_ms: i64) {
        self.leapt_ms.fetch_add(by_ms, Ordering::SeqCst);
    }

    /// Falls back to the epoch outside a host, where only destructors read the clock.
    fn unix_ms(&self) -> i64 {
        let since_epoch = turmoil::since_epoch().unwrap_or_default();
        let ahead_ms = self.ahead_ms.load(Ordering::SeqCst) + self.leapt_ms.load(Ordering::SeqCst);
        i64::try_from(since_epoch.as_millis()).unwrap_or(i64::MAX).saturating_add(ahead_ms)
    }
}

impl waymark_proto::environment::Clock for SimClock {
    fn now_ms(&self) -> i64 {
        self.unix_ms()
    }
}

/// Accepts connections on a port of the host that polls the stream.
pub fn incoming(port: u16) -> impl Stream<Item = io::Result<BoxedIo>> + Send {
    try_unfold(None, move |listener: Option<TcpListener>| async move {
        let listener = match listener {
            Some(listener) => listener,
            None => TcpListener::bind(("0.0.0.0", port)).await?,
        };
        let (stream, remote) = listener.accept().await?;
        Ok(Some((BoxedIo::new(stream, Some(remote)), Some(listener))))
    })
}
