//! Accepts TCP connections for all servers, and sets the keepalive that detects a dead peer.
//!
//! When file descriptors run out, accepting pauses and retries: it neither spins nor blocks a server.

use crate::net::streams::ClientStream;
use kunci_process::{Keepalive, Listener, Stream, sleep};
use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::time::Instant;

/// A silent peer is dropped after three keepalive probes: 19 s in all. Linux checks the timeout only when it sends the next
/// probe, so the timeout is a little under 19 s. Otherwise it would take 22 s.
const KEEPALIVE: Keepalive =
    Keepalive { after: Duration::from_secs(10), every: Duration::from_secs(3), unacknowledged_ms: 18_000 };

/// The pause after a failed accept: descriptors come back as connections end.
const AGAIN_AFTER: Duration = Duration::from_millis(100);
/// The shortest interval between log lines about failing accepts.
const SAY_EVERY: Duration = Duration::from_secs(10);

impl ClientStream for Stream {
    fn prepare(&self) -> io::Result<()> {
        self.set_keepalive(KEEPALIVE)
    }

    fn peer_address(&self) -> Option<SocketAddr> {
        Self::peer_address(self)
    }

    fn poll_readable(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Self::poll_readable(self, cx)
    }

    fn poll_writable(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Self::poll_writable(self, cx)
    }

    fn try_read(&self, bytes: &mut [u8]) -> io::Result<usize> {
        Self::try_read(self, bytes)
    }

    fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        Self::try_write(self, bytes)
    }

    fn try_write_vectored(&self, bytes: &[IoSlice<'_>]) -> io::Result<usize> {
        Self::try_write_vectored(self, bytes)
    }

    fn end_writing(&self) -> io::Result<()> {
        Self::end_writing(self)
    }

    async fn closed_by_peer(&self) {
        Self::closed_by_peer(self).await;
    }
}

/// A listener that retries after a failed accept.
pub(crate) struct Accepting {
    listener: Listener,
    /// The name of the listener in log lines.
    what: &'static str,
    said: Option<Instant>,
    unsaid: u64,
}

impl Accepting {
    pub(crate) fn new(listener: Listener, what: &'static str) -> Self {
        Self { listener, what, said: None, unsaid: 0 }
    }

    /// The next connection. Safe to drop while it waits.
    pub(crate) async fn next(&mut self) -> Stream {
        loop {
            match self.listener.accept().await {
                Ok(stream) => return stream,
                Err(error) => {
                    self.failed(&error);
                    if !is_of_one_peer(&error) {
                        sleep(AGAIN_AFTER).await;
                    }
                }
            }
        }
    }

    fn failed(&mut self, error: &io::Error) {
        self.unsaid += 1;
        let now = kunci_process::now();
        if self.said.is_none_or(|said| now.duration_since(said) >= SAY_EVERY) {
            tracing::error!(
                %error,
                times = self.unsaid,
                "can't take {} connections; raise the limit of open files if it says so",
                self.what
            );
            (self.said, self.unsaid) = (Some(now), 0);
        }
    }

    /// Closes the listener, and returns the connections in its backlog, which would otherwise be reset.
    pub(crate) fn left_over(self) -> Vec<Stream> {
        self.listener.left_over()
    }
}

/// Whether an error of `accept` concerns only one connection, and not the listener.
fn is_of_one_peer(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::ConnectionAborted | io::ErrorKind::ConnectionReset | io::ErrorKind::ConnectionRefused
    )
}
