//! Cuts the connection of a node's certificate when that node is removed, or may return. The next
//! handshake then gives the holder its new identity.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll};

use futures::FutureExt as _;
use futures::future::{BoxFuture, Fuse, FusedFuture as _};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use waymark_node_base::mutants;
use waymark_node_consensus::Directory;
use waymark_proto::ids::NodeId;
use waymark_proto::transport::{BoxedIo, Io, TlsPeer};

/// Gives a stream the identity of a certificate that names `nodes`. One that several nodes share
/// stays valid until all of them are removed, because they have the same key.
pub(super) fn of_nodes(stream: BoxedIo, nodes: Vec<NodeId>, directory: Directory) -> BoxedIo {
    let is_removed = directory.are_shut_out(&nodes);
    let peer = if is_removed && !mutants::planted!("removed-certificate-passes") {
        TlsPeer::removed(nodes.clone())
    } else {
        TlsPeer::nodes(nodes.clone())
    };
    let change = async move {
        directory.until_shut_out_is(&nodes, !is_removed).await;
        if mutants::planted!("removed-connection-stays") {
            std::future::pending::<()>().await;
        }
    };
    let remote = stream.remote();
    BoxedIo::new(UntilChange { stream, change: change.boxed().fuse() }, remote).with_tls(peer)
}

/// A stream that ends in both directions, so that no waiting fetch gets new records either.
struct UntilChange<S> {
    stream: S,
    change: Fuse<BoxFuture<'static, ()>>,
}

impl<S: Io> AsyncRead for UntilChange<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.change.is_terminated() || self.change.poll_unpin(cx).is_ready() {
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        Pin::new(&mut self.stream).poll_read(cx, buf)
    }
}

impl<S: Io> UntilChange<S> {
    /// Does not wait for the change, which must wake the reader.
    fn writable(&mut self) -> io::Result<Pin<&mut S>> {
        if self.change.is_terminated() {
            return Err(io::ErrorKind::ConnectionAborted.into());
        }
        Ok(Pin::new(&mut self.stream))
    }
}

impl<S: Io> AsyncWrite for UntilChange<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.writable()?.poll_write(cx, buf)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.writable()?.poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.writable()?.poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
