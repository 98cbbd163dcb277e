//! A connection with time limits for its first byte, a request's head, idle time and an unread response.
//!
//! A read or write that takes too long is an error. The handlers limit the time for a body and for a waiting call.

use super::connections::HttpConnections;
use crate::metrics::ProtocolMeasures;
use crate::net::streams::ClientStream;
use futures::task::AtomicWaker;
use kunci_process::{Sleep, sleep};
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Instant;

/// The slowest rate at which a peer may read. Each byte that it reads extends its deadline accordingly.
const READ_BYTES_A_SECOND_MIN: u32 = 4 << 10;

const IDLE: u8 = 0;
const HEAD: u8 = 1;
const BUSY: u8 = 2;

/// The phase of a connection: it is idle, the head of a request arrives, or a request is being served.
#[derive(Debug)]
pub(super) struct ConnectionPhase {
    now: AtomicU8,
    /// Wakes the connection when its request ends, because its idle time begins then.
    connection: AtomicWaker,
}

impl ConnectionPhase {
    /// A new connection is expected to send a head at once.
    pub(super) fn new() -> Arc<Self> {
        Arc::new(Self { now: AtomicU8::new(HEAD), connection: AtomicWaker::new() })
    }

    /// Notes that a request's head has arrived completely.
    pub(super) fn begin_request(&self) {
        self.now.store(BUSY, Ordering::Relaxed);
    }

    /// Notes that the response was handed to the connection, whose idle time begins now.
    pub(super) fn end_request(&self) {
        self.now.store(IDLE, Ordering::Relaxed);
        self.connection.wake();
    }
}

/// A connection with its time limits.
pub(super) struct Socket<S> {
    stream: Arc<S>,
    phase: Arc<ConnectionPhase>,
    head_within: Duration,
    idle_within: Duration,
    write_within: Duration,
    /// How much longer a write may wait for the peer to read.
    write_left: Duration,
    /// The phase whose read timeout is running, and the timer.
    read_end: Option<(u8, Pin<Box<Sleep>>)>,
    /// When the peer stopped reading, and its deadline.
    unread: Option<(Instant, Pin<Box<Sleep>>)>,
    measures: Arc<ProtocolMeasures>,
}

impl<S: ClientStream> Socket<S> {
    pub(super) fn new(stream: Arc<S>, phase: Arc<ConnectionPhase>, shared: &HttpConnections) -> Self {
        let limits = &shared.limits;
        Self {
            stream,
            phase,
            head_within: limits.head_within,
            idle_within: limits.idle_within,
            write_within: limits.write_within,
            write_left: limits.write_within,
            read_end: None,
            unread: None,
            measures: Arc::clone(&shared.measures),
        }
    }

    fn bytes_came(&mut self) {
        // The head's time limit starts at its first byte only, so that a peer can't extend it by sending a byte now and then.
        let began = self.phase.now.compare_exchange(IDLE, HEAD, Ordering::Relaxed, Ordering::Relaxed).is_ok();
        if began {
            self.read_end = None;
        }
    }

    fn poll_timeout(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let phase = self.phase.now.load(Ordering::Relaxed);
        let within = match phase {
            BUSY => {
                self.read_end = None;
                self.phase.connection.register(cx.waker());
                return Poll::Pending;
            }
            HEAD => self.head_within,
            _ => self.idle_within,
        };
        if self.read_end.as_ref().is_none_or(|(timed, _)| *timed != phase) {
            self.read_end = Some((phase, Box::pin(sleep(within))));
        }
        if let Some((_, end)) = &mut self.read_end {
            ready!(end.as_mut().poll(cx));
        }
        Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, "no whole request in time")))
    }

    /// A peer that reads a little now and then must not keep a response open for ever, so each read extends the deadline only in
    /// proportion to its size.
    fn bytes_went(&mut self, count: usize) {
        self.measures.sent.add(count as u64);
        if let Some((since, _)) = self.unread.take() {
            self.write_left = self.write_left.saturating_sub(kunci_process::now() - since);
        }
        let bought = Duration::from_secs(count as u64) / READ_BYTES_A_SECOND_MIN;
        self.write_left = self.write_within.min(self.write_left + bought);
    }

    fn poll_write_with(
        &mut self,
        cx: &mut Context<'_>,
        write: impl Fn(&S) -> io::Result<usize>,
    ) -> Poll<io::Result<usize>> {
        while self.stream.poll_writable(cx)?.is_ready() {
            match write(&self.stream) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => return Poll::Ready(Err(error)),
                Ok(count) => {
                    self.bytes_went(count);
                    return Poll::Ready(Ok(count));
                }
            }
        }
        let left = self.write_left;
        let (_, end) = self.unread.get_or_insert_with(|| (kunci_process::now(), Box::pin(sleep(left))));
        ready!(end.as_mut().poll(cx));
        Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, "the peer doesn't read its answer")))
    }
}

impl<S: ClientStream> AsyncRead for Socket<S> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        while this.stream.poll_readable(cx)?.is_ready() {
            match this.stream.try_read(buf.initialize_unfilled()) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => return Poll::Ready(Err(error)),
                Ok(count) => {
                    buf.advance(count);
                    this.measures.received.add(count as u64);
                    this.bytes_came();
                    return Poll::Ready(Ok(()));
                }
            }
        }
        this.poll_timeout(cx)
    }
}

impl<S: ClientStream> AsyncWrite for Socket<S> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.get_mut().poll_write_with(cx, |stream| stream.try_write(buf))
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.get_mut().poll_write_with(cx, |stream| stream.try_write_vectored(bufs))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.stream.end_writing() {
            Err(error) if error.kind() != io::ErrorKind::NotConnected => Poll::Ready(Err(error)),
            Ok(()) | Err(_) => Poll::Ready(Ok(())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::HttpLimits;
    use kunci_replica::Member;
    use kunci_types::ReplicationMode;
    use std::net::SocketAddr;
    use std::sync::Mutex;
    use tokio::io::AsyncWriteExt as _;

    /// A peer that reads `bytes`, then pauses for `rest`, and so on.
    struct Slow {
        bytes: usize,
        rest: Duration,
        resting: Mutex<Pin<Box<Sleep>>>,
    }

    impl ClientStream for Slow {
        fn prepare(&self) -> io::Result<()> {
            Ok(())
        }

        fn peer_address(&self) -> Option<SocketAddr> {
            None
        }

        fn poll_readable(&self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Pending
        }

        fn poll_writable(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
            self.resting.lock().unwrap().as_mut().poll(cx).map(Ok)
        }

        fn try_read(&self, _: &mut [u8]) -> io::Result<usize> {
            Err(io::ErrorKind::WouldBlock.into())
        }

        fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
            *self.resting.lock().unwrap() = Box::pin(sleep(self.rest));
            Ok(self.bytes.min(bytes.len()))
        }

        fn try_write_vectored(&self, _: &[IoSlice<'_>]) -> io::Result<usize> {
            Err(io::ErrorKind::Unsupported.into())
        }

        fn end_writing(&self) -> io::Result<()> {
            Ok(())
        }

        async fn closed_by_peer(&self) {
            std::future::pending::<()>().await;
        }
    }

    /// Sends 1 MiB to a slow peer. Returns how long that took, and whether it succeeded or timed out.
    async fn answer(bytes: usize, rest: Duration) -> (Duration, io::Result<()>) {
        let shared =
            HttpConnections::new(HttpLimits::default(), Member::default(), ReplicationMode::Quorum).0;
        let slow = Slow { bytes, rest, resting: Mutex::new(Box::pin(sleep(rest))) };
        let mut socket = Socket::new(Arc::new(slow), ConnectionPhase::new(), &shared);
        let began = kunci_process::now();
        let written = socket.write_all(&vec![0; 1 << 20]).await;
        (kunci_process::now() - began, written)
    }

    #[tokio::test(start_paused = true)]
    async fn a_peer_that_reads_a_byte_now_and_then_is_cut_off() {
        let (took, written) = answer(1, Duration::from_secs(1)).await;
        assert_eq!(written.unwrap_err().kind(), io::ErrorKind::TimedOut);
        assert!(took < Duration::from_secs(11), "{took:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn a_peer_that_reads_slowly_but_surely_gets_its_answer() {
        let (took, written) = answer(8 << 10, Duration::from_secs(1)).await;
        written.unwrap();
        assert!(took > Duration::from_secs(100), "{took:?}");
    }
}
