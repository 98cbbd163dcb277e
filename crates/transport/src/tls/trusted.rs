//! A TLS stream to another node that fails once no authority vouches for that node any more.

use super::LoadedTls;
use rustls::CommonState;
use rustls::pki_types::CertificateDer;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::watch;

/// The other node's certificates, and the files by which they were last checked.
pub(super) struct Trust {
    chain: Vec<CertificateDer<'static>>,
    checked_by: Arc<LoadedTls>,
    current: watch::Receiver<Arc<LoadedTls>>,
    is_lost: bool,
}

impl Trust {
    /// `checked_by` is the TLS configuration that the handshake used. `current` must have been subscribed before that
    /// configuration was read, so that no reload is missed.
    pub(super) fn new(
        session: &CommonState,
        checked_by: Arc<LoadedTls>,
        current: watch::Receiver<Arc<LoadedTls>>,
    ) -> Self {
        Self {
            chain: session.peer_certificates().unwrap_or_default().to_vec(),
            checked_by,
            current,
            is_lost: false,
        }
    }

    fn check(&mut self) -> io::Result<()> {
        if self.current.has_changed().unwrap_or_default() {
            let before =
                std::mem::replace(&mut self.checked_by, Arc::clone(&self.current.borrow_and_update()));
            let files = &self.checked_by.files;
            self.is_lost |= files.roots.roots != before.files.roots.roots && !files.vouch_for(&self.chain);
        }
        if self.is_lost {
            return Err(io::Error::other("the authority of the other node's certificate was removed"));
        }
        Ok(())
    }
}

/// A stream that checks its trust before each read and write.
pub(super) struct Trusted<S> {
    pub(super) stream: S,
    pub(super) trust: Trust,
}

impl<S: AsyncRead + Unpin> AsyncRead for Trusted<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.trust.check()?;
        Pin::new(&mut self.stream).poll_read(cx, into)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Trusted<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.trust.check()?;
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.trust.check()?;
        Pin::new(&mut self.stream).poll_write_vectored(cx, parts)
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
