//! Counts the renewals per second in the bytes that clients send, without changing them, and checks their schedule.

use crate::clock::now_us;
use kunci_process::{Network, SimulatedNetwork, SimulatedStream, Stream};
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// What was counted so far.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Count {
    /// Renewals that were sent.
    pub(super) sent: u64,
    /// The most renewals sent in one second.
    pub(super) peak: u64,
    /// The renewals expected for the time that locks were held, at one per third of the TTL.
    pub(super) due: f64,
    second: u64,
    in_second: u64,
}

impl Count {
    /// Fails if the clients sent more renewals than their schedule explains. `had` counts all locks granted,
    /// and `held_max` the most held at once.
    ///
    /// A client renews after a third of the TTL. If that fails, it tries each connection once and then pauses for a twentieth of
    /// the TTL. It may also renew once when a lock begins.
    pub(super) fn expect_no_storm(&self, had: u64, held_max: usize) {
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "a count of some thousands"
        )]
        let allowed = (self.due * 1.5) as u64 + 2 * had + 1_000;
        assert!(self.sent <= allowed, "{} renewals were sent, {allowed} can be explained", self.sent);
        let allowed = 4 * held_max as u64 + 200;
        assert!(self.peak <= allowed, "{} in one second, for {held_max} locks at most", self.peak);
    }
}

/// Counts for all clients. A clone is another handle to the same count.
#[derive(Clone, Debug, Default)]
pub(super) struct Renewals(Arc<Mutex<Count>>);

impl Renewals {
    /// A lock was held for this long.
    pub(super) fn was_held(&self, had: Duration, ttl: Duration) {
        self.0.lock().unwrap().due += had.as_secs_f64() / (ttl.as_secs_f64() / 3.0);
    }

    /// What was counted so far.
    pub(super) fn count(&self) -> Count {
        *self.0.lock().unwrap()
    }

    fn sent(&self, renewals: u64) {
        let mut count = self.0.lock().unwrap();
        let second = now_us() / 1_000_000;
        if second != count.second {
            (count.second, count.in_second) = (second, 0);
        }
        count.sent += renewals;
        count.in_second += renewals;
        count.peak = count.peak.max(count.in_second);
    }
}

impl SimulatedNetwork for Renewals {
    fn connect<'a>(
        &'a self,
        address: &'a str,
    ) -> Pin<Box<dyn Future<Output = io::Result<Stream>> + Send + 'a>> {
        Box::pin(async move {
            let stream = Network::system().connect(address).await?;
            Ok(Stream::simulated(Counted { stream, renewals: self.clone(), is_at_start: true }, None))
        })
    }
}

/// A connection whose outgoing lines are inspected.
struct Counted {
    stream: Stream,
    renewals: Renewals,
    /// Whether the next byte begins a line.
    is_at_start: bool,
}

impl SimulatedStream for Counted {}

impl AsyncWrite for Counted {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(cx, bytes);
        if let Poll::Ready(Ok(count)) = written {
            let mut renewals = 0;
            for byte in &bytes[..count] {
                renewals += u64::from(self.is_at_start && *byte == b'N');
                self.is_at_start = *byte == b'\n';
            }
            if renewals > 0 {
                self.renewals.sent(renewals);
            }
        }
        written
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

impl AsyncRead for Counted {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}
