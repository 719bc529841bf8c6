//! Ends a connection when the other end's certificate expires or loses its CA.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::{BoxFuture, Fuse, FusedFuture as _};
use rustls::pki_types::{CertificateDer, UnixTime};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::watch;
use tokio::time::timeout;
use waymark_proto::transport::Io;

use super::certificate::Certificate;
use super::key_set::{KeySet, verify};

/// The longest time between two checks, which notices a clock that was set.
const LONGEST_PAUSE: i64 = 3_600;

/// A stream whose input ends with the trust in its certificate. Responses can still be written.
pub(super) struct WhileTrusted<S> {
    stream: S,
    trust: Fuse<BoxFuture<'static, ()>>,
}

impl<S> WhileTrusted<S> {
    pub(super) fn new(
        stream: S,
        chain: Vec<CertificateDer<'static>>,
        is_node: bool,
        mut sets: watch::Receiver<Arc<KeySet>>,
    ) -> Self {
        let end = chain.first().and_then(|der| Certificate::read(der)).map_or(0, |it| it.not_after);
        let trust = async move {
            loop {
                let left = (end - UnixTime::now().as_secs().cast_signed()).clamp(0, LONGEST_PAUSE);
                let changed =
                    timeout(Duration::from_secs(left.cast_unsigned() + 1), sets.changed()).await;
                let set = Arc::clone(&sets.borrow_and_update());
                let verifier = if is_node { &set.of_nodes } else { &set.of_clients };
                let is_trusted = verify(verifier.as_ref(), &chain).is_ok();
                // The sets end with the node.
                if !is_trusted || matches!(changed, Ok(Err(_))) {
                    return;
                }
            }
        };
        Self { stream, trust: trust.boxed().fuse() }
    }
}

impl<S: Io> AsyncRead for WhileTrusted<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.trust.is_terminated() || self.trust.poll_unpin(cx).is_ready() {
            return Poll::Ready(Ok(()));
        }
        Pin::new(&mut self.stream).poll_read(cx, buf)
    }
}

impl<S: Io> AsyncWrite for WhileTrusted<S> {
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
        bufs: &[IoSlice<'_>],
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
