//! Connects to whichever address of a name accepts first.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::resolver::{Resolved, SYSTEM, is_dns_failure, patience};

/// The head start of each address over the next one.
const NEXT_AFTER: Duration = Duration::from_millis(250);
/// Limits the sockets of one attempt to connect.
const MOST_ADDRESSES: usize = 32;

/// Connects to `host:port`.
pub(crate) async fn connect(address: &str) -> io::Result<TcpStream> {
    if let Ok(literal) = address.parse::<SocketAddr>() {
        return TcpStream::connect(literal).await;
    }
    let parts = address.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse().ok()?)));
    let Some((host, port)) = parts else {
        let why = format!("{address:?} is not an address of the form host:port");
        return Err(io::Error::new(io::ErrorKind::InvalidInput, why));
    };
    let Resolved { mut addresses, stale } = SYSTEM.resolve(host).await?;
    addresses.iter_mut().for_each(|address| address.set_port(port));
    let connecting = first_to_accept(alternating(addresses), TcpStream::connect);
    let connected = if stale.as_deref().is_some_and(is_dns_failure) {
        // The host may have moved, and the caller's own timeout would not name DNS.
        timeout(patience(), connecting).await.unwrap_or_else(|late| Err(late.into()))
    } else {
        connecting.await
    };
    connected.map_err(|error| match stale {
        Some(why) => {
            io::Error::new(error.kind(), format!("{error} at the last known address; {why}"))
        }
        None => error,
    })
}

/// Lets the families take turns, because all addresses of one may be silent.
fn alternating(mut addresses: Vec<SocketAddr>) -> Vec<SocketAddr> {
    let mut ordered: Vec<SocketAddr> = Vec::new();
    while !addresses.is_empty() && ordered.len() < MOST_ADDRESSES {
        let last = ordered.last().map(SocketAddr::is_ipv4);
        let other = addresses.iter().position(|address| Some(address.is_ipv4()) != last);
        ordered.push(addresses.remove(other.unwrap_or(0)));
    }
    ordered
}

/// Begins a further attempt when one fails or takes long. The earlier ones go on.
async fn first_to_accept<T, F>(
    addresses: Vec<SocketAddr>,
    connect: impl Fn(SocketAddr) -> F,
) -> io::Result<T>
where
    T: Send + 'static,
    F: Future<Output = io::Result<T>> + Send + 'static,
{
    let mut untried = addresses.into_iter();
    let mut attempts = JoinSet::new();
    let mut failure = io::Error::from(io::ErrorKind::NotFound);
    loop {
        if let Some(address) = untried.next() {
            attempts.spawn(connect(address));
        }
        let Ok(ended) = timeout(NEXT_AFTER, attempts.join_next()).await else { continue };
        match ended.transpose()? {
            Some(Ok(stream)) => return Ok(stream),
            Some(Err(error)) => failure = error,
            None => return Err(failure),
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::{Instant, sleep};

    use super::*;

    const REFUSES: u16 = 0;
    const SILENT: u16 = u16::MAX;

    /// Each port accepts after as many milliseconds. Returns the winner and the time taken.
    async fn race(ports: &[u16]) -> (Option<u16>, u128) {
        let began = Instant::now();
        let addresses = ports.iter().map(|port| ([127, 0, 0, 1], *port).into()).collect();
        let winner = first_to_accept(addresses, |address| async move {
            sleep(Duration::from_millis(address.port().into())).await;
            match address.port() {
                REFUSES => Err(io::ErrorKind::ConnectionRefused.into()),
                port => Ok(port),
            }
        });
        (winner.await.ok(), began.elapsed().as_millis())
    }

    #[tokio::test(start_paused = true)]
    async fn the_next_address_follows_a_silent_one_soon_and_a_refusal_at_once() {
        assert_eq!(race(&[SILENT, 10, 1]).await, (Some(10), 260));
        assert_eq!(race(&[REFUSES, 10]).await, (Some(10), 10));
        assert_eq!(race(&[900, SILENT, REFUSES]).await, (Some(900), 900));
        assert_eq!(race(&[REFUSES, REFUSES]).await, (None, 0));
    }

    #[test]
    fn families_take_turns() {
        let all = ["[::1]:1", "[::1]:2", "[::1]:3", "127.0.0.1:4"].map(|it| it.parse().unwrap());
        let ports: Vec<u16> = alternating(all.into()).iter().map(SocketAddr::port).collect();
        assert_eq!(ports, [1, 4, 2, 3]);
    }
}
