//! TCP listeners. The address is bound immediately, so a port conflict is reported before anything
//! starts. The socket listens only once the node can serve requests; until then connections are
//! refused instead of queued.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::stream::unfold;
use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpSocket, TcpStream, lookup_host};
use tokio::time::sleep;
use waymark_node::node::Incoming;
use waymark_proto::transport::{BoxedIo, Narrowing};

use super::CommandFailure;

/// Maximum number of connections waiting to be accepted.
const BACKLOG: u32 = 1024;
/// Backoff after a failed `accept`, which is usually caused by a lack of file descriptors.
const PAUSE: Duration = Duration::from_millis(50);
/// The receive buffer of a throttled client's socket, which is that of all of Kafka's sockets.
const NARROW_BUFFER: usize = 100 << 10;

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
                let connection = AcceptedStream::boxed(stream, remote);
                return Some((Ok(connection), Some(SocketState::Open(listener))));
            }
            Err(error) => {
                tracing::warn!(%error, "a connection was refused");
                sleep(PAUSE).await;
            }
        }
    }
}

/// A client's socket, whose receive buffer grows with the traffic until it is narrowed.
struct AcceptedStream {
    stream: TcpStream,
    /// `None` once the buffer is narrow.
    narrowing: Option<Narrowing>,
}

impl AcceptedStream {
    fn boxed(stream: TcpStream, remote: SocketAddr) -> BoxedIo {
        let narrowing = Narrowing::default();
        let accepted = Self { stream, narrowing: Some(narrowing.clone()) };
        BoxedIo::new(accepted, Some(remote)).with_narrowing(narrowing)
    }
}

impl AsyncRead for AcceptedStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.narrowing.take_if(|narrowing| narrowing.is_requested()).is_some() {
            // A failure only lets more requests wait in the socket.
            let _ = SockRef::from(&self.stream).set_recv_buffer_size(NARROW_BUFFER);
        }
        Pin::new(&mut self.stream).poll_read(cx, buf)
    }
}

impl AsyncWrite for AcceptedStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, buf)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
