//! A stream that is cut in both directions at some event.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll};

use futures::FutureExt as _;
use futures::future::{BoxFuture, Fuse, FusedFuture as _};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use waymark_proto::transport::Io;

pub(super) struct CutStream<S, F> {
    stream: S,
    /// Wakes the reader.
    event: Fuse<BoxFuture<'static, ()>>,
    /// Tells the writer. Nobody reads while a fetch waits, and that must get no new records.
    has_happened: F,
}

impl<S: Io, F: Fn() -> bool + Unpin> CutStream<S, F> {
    pub(super) fn new(
        stream: S,
        event: impl Future<Output = ()> + Send + 'static,
        has_happened: F,
    ) -> Self {
        Self { stream, event: event.boxed().fuse(), has_happened }
    }

    fn writable(&mut self) -> io::Result<Pin<&mut S>> {
        if self.event.is_terminated() || (self.has_happened)() {
            return Err(io::ErrorKind::ConnectionAborted.into());
        }
        Ok(Pin::new(&mut self.stream))
    }
}

impl<S: Io, F: Fn() -> bool + Unpin> AsyncRead for CutStream<S, F> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.event.is_terminated() || self.event.poll_unpin(cx).is_ready() {
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        Pin::new(&mut self.stream).poll_read(cx, buf)
    }
}

impl<S: Io, F: Fn() -> bool + Unpin> AsyncWrite for CutStream<S, F> {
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
