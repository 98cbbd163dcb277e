//! Opens and accepts byte streams between nodes, with a keepalive that detects a vanished peer.

use kunci_process::{BoxedStream, Keepalive, Listener, Network, Stream};
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::runtime::{self, Handle};

/// Each kind of connection has its own timeouts. The TCP keepalive ends the dead connections that none of those covers.
const KEEPALIVE: Keepalive =
    Keepalive { after: Duration::from_secs(2), every: Duration::from_secs(1), unacknowledged_ms: 5_000 };

/// A stream that another node made.
pub(crate) struct AcceptedStream {
    pub(crate) stream: BoxedStream,
    /// Where it comes from, for people.
    pub(crate) from: String,
}

/// Connects to `address`, a `host:port`. The caller bounds the time.
pub(crate) async fn connect(network: &Network, address: &str) -> io::Result<BoxedStream> {
    let stream = network.connect(address).await?;
    stream.set_keepalive(KEEPALIVE)?;
    Ok(MovingStream::boxed(stream))
}

/// Waits for the next stream of another node. Safe to drop while it waits.
pub(crate) async fn accept(listener: &mut Listener) -> io::Result<AcceptedStream> {
    let stream = listener.accept().await?;
    // The connection is already gone, which isn't an error of the listener.
    stream
        .set_keepalive(KEEPALIVE)
        .map_err(|error| io::Error::new(io::ErrorKind::ConnectionAborted, error))?;
    let from = stream.peer_address().map_or_else(|| "an unknown address".to_owned(), |peer| peer.to_string());
    Ok(AcceptedStream { stream: MovingStream::boxed(stream), from })
}

/// A stream whose socket is watched by the runtime that uses it. Only the handshake tells whether a connection is for the
/// replication thread or for the threads that serve clients.
struct MovingStream {
    stream: Stream,
    runtime: runtime::Id,
}

impl MovingStream {
    fn boxed(stream: Stream) -> BoxedStream {
        Box::new(Self { stream, runtime: Handle::current().id() })
    }

    fn here(self: Pin<&mut Self>) -> Pin<&mut Stream> {
        let (this, current) = (self.get_mut(), Handle::current().id());
        if std::mem::replace(&mut this.runtime, current) != current
            && let Err(error) = this.stream.move_to_current_runtime()
        {
            tracing::debug!(%error, "a member's connection stays with the runtime that opened it");
        }
        Pin::new(&mut this.stream)
    }
}

impl AsyncRead for MovingStream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.here().poll_read(cx, buffer)
    }
}

impl AsyncWrite for MovingStream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.here().poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.here().poll_write_vectored(cx, bytes)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.here().poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.here().poll_shutdown(cx)
    }
}
