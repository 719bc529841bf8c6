//! TCP listeners. The address is bound immediately, so a port conflict is reported before anything
//! starts. The socket listens only once the node can serve requests; until then connections are
//! refused instead of queued.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures::stream::unfold;
use tokio::net::{TcpListener, TcpSocket, lookup_host};
use tokio::time::sleep;
use waymark_node::node::Incoming;
use waymark_proto::transport::BoxedIo;

use super::CommandFailure;

/// Maximum number of connections waiting to be accepted.
const BACKLOG: u32 = 1024;
/// Backoff after a failed `accept`, which is usually caused by a lack of file descriptors.
const PAUSE: Duration = Duration::from_millis(50);

enum SocketState {
    Bound(TcpSocket),
    Open(TcpListener),
}

/// Binds an address. `setting` names the configuration key in error messages.
pub(super) async fn bind(setting: &str, address: &str) -> Result<Incoming, CommandFailure> {
    let refused = |error: io::Error| {
        let advice = if error.kind() == io::ErrorKind::AddrInUse {
            "; another process listens there: stop it, or choose another address"
        } else {
            ""
        };
        CommandFailure(format!("{setting} = {address:?}: {error}{advice}"))
    };
    let resolved = lookup_host(address).await.map_err(refused)?.next();
    let resolved = resolved.ok_or_else(|| refused(io::ErrorKind::NotFound.into()))?;
    let socket = socket(resolved).map_err(refused)?;
    Ok(Box::pin(unfold(Some(SocketState::Bound(socket)), |socket| async { accept(socket?).await })))
}

fn socket(address: SocketAddr) -> io::Result<TcpSocket> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    // A restarted node must not wait for the previous process's connections to time out.
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    Ok(socket)
}

/// Accepts one connection and returns the socket for the next call, unless `listen` failed.
async fn accept(socket: SocketState) -> Option<(io::Result<BoxedIo>, Option<SocketState>)> {
    let listener = match socket {
        SocketState::Open(listener) => listener,
        SocketState::Bound(socket) => match socket.listen(BACKLOG) {
            Ok(listener) => listener,
            Err(error) => return Some((Err(error), None)),
        },
    };
    loop {
        match listener.accept().await {
            Ok((stream, remote)) => {
                // Send small responses immediately. A failure here only costs latency.
                let _ = stream.set_nodelay(true);
                let connection = BoxedIo::new(stream, Some(remote));
                return Some((Ok(connection), Some(SocketState::Open(listener))));
            }
            Err(error) => {
                tracing::warn!(%error, "a connection was refused");
                sleep(PAUSE).await;
            }
        }
    }
}
