//! One end of a TCP connection or a simulated one. It buffers nothing.

use crate::tcp;
use rustix::net::{RecvFlags, Shutdown, recv, shutdown, sockopt};
use std::fmt;
use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::os::fd::AsFd as _;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, DuplexStream, Interest, ReadBuf};
use tokio::net::TcpStream;

/// Bytes in both directions, in order: a [`Stream`], or a protocol such as TLS on one.
pub trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> ByteStream for S {}

/// A `ByteStream` of any type.
pub type BoxedStream = Box<dyn ByteStream>;

/// One end of a connection of a simulated network.
pub trait SimulatedStream: ByteStream + Sync + 'static {
    /// The stream's non-blocking calls. With `None`, `Stream::try_read` and the like fail as unsupported. Only the server
    /// that a node runs for its clients uses them.
    fn readiness(&self) -> Option<&dyn Readiness> {
        None
    }
}

impl SimulatedStream for DuplexStream {}

/// The calls of a simulated stream that don't wait.
pub trait Readiness: Sync {
    /// As [`Stream::poll_readable`].
    ///
    /// # Errors
    ///
    /// As [`Stream::poll_readable`].
    fn poll_readable(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>>;

    /// As [`Stream::poll_writable`].
    ///
    /// # Errors
    ///
    /// As [`Stream::poll_writable`].
    fn poll_writable(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>>;

    /// As [`Stream::try_read`].
    ///
    /// # Errors
    ///
    /// As [`Stream::try_read`].
    fn try_read(&self, bytes: &mut [u8]) -> io::Result<usize>;

    /// As [`Stream::try_write`].
    ///
    /// # Errors
    ///
    /// As [`Stream::try_write`].
    fn try_write(&self, bytes: &[u8]) -> io::Result<usize>;

    /// As [`Stream::end_writing`].
    ///
    /// # Errors
    ///
    /// As [`Stream::end_writing`].
    fn end_writing(&self) -> io::Result<()>;

    /// Ready when [`Stream::closed_by_peer`] returns.
    fn poll_closed_by_peer(&self, cx: &mut Context<'_>) -> Poll<()>;
}

/// The TCP keepalive settings, which detect a peer that has vanished.
#[derive(Clone, Copy, Debug)]
pub struct Keepalive {
    /// The idle time before the first probe.
    pub after: Duration,
    /// The time between two probes.
    pub every: Duration,
    /// The stream breaks when bytes or probes weren't acknowledged for this long, in ms.
    pub unacknowledged_ms: u32,
}

/// One end of a connection. It sends what is written at once. Only one task waits for each direction.
pub struct Stream {
    peer: Option<SocketAddr>,
    kind: StreamKind,
}

enum StreamKind {
    Tcp(TcpStream),
    Simulated(Box<dyn SimulatedStream>),
}

impl Stream {
    pub(crate) fn tcp(stream: TcpStream, peer: Option<SocketAddr>) -> io::Result<Self> {
        // Messages are written whole, so Nagle's algorithm would only delay them.
        stream.set_nodelay(true)?;
        Ok(Self { peer, kind: StreamKind::Tcp(stream) })
    }

    /// A stream of a simulated network, whose other end is at `peer`.
    pub fn simulated(stream: impl SimulatedStream, peer: Option<SocketAddr>) -> Self {
        Self { peer, kind: StreamKind::Simulated(Box::new(stream)) }
    }

    /// Lets the caller's runtime watch the socket from now on, so that its events wake no thread of another.
    ///
    /// # Errors
    /// The runtime's I/O error. The stream is then as before.
    pub fn move_to_current_runtime(&mut self) -> io::Result<()> {
        if let StreamKind::Tcp(stream) = &mut self.kind {
            *stream = TcpStream::from_std(stream.as_fd().try_clone_to_owned()?.into())?;
        }
        Ok(())
    }

    /// Where the peer is, if that is known.
    pub const fn peer_address(&self) -> Option<SocketAddr> {
        self.peer
    }

    /// Turns on TCP keepalive, so that the stream fails when its peer has vanished. A simulated network uses its own
    /// timeouts instead.
    ///
    /// # Errors
    /// The I/O error of setting a socket option, as when the stream is already closed.
    pub fn set_keepalive(&self, keepalive: Keepalive) -> io::Result<()> {
        if let StreamKind::Tcp(stream) = &self.kind {
            sockopt::set_socket_keepalive(stream, true)?;
            sockopt::set_tcp_keepidle(stream, keepalive.after)?;
            sockopt::set_tcp_keepintvl(stream, keepalive.every)?;
            tcp::limit_probes(stream, keepalive.after, keepalive.every, keepalive.unacknowledged_ms)?;
            tcp::set_tcp_user_timeout(stream, keepalive.unacknowledged_ms)?;
        }
        Ok(())
    }

    /// Whether there may be something to read: bytes, the end, or an error.
    ///
    /// # Errors
    /// The runtime's I/O error, or `Unsupported` for a simulated stream without [`Readiness`].
    pub fn poll_readable(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &self.kind {
            StreamKind::Tcp(stream) => stream.poll_read_ready(cx),
            StreamKind::Simulated(stream) => readiness(&**stream)?.poll_readable(cx),
        }
    }

    /// Whether something may be written.
    ///
    /// # Errors
    /// The runtime's I/O error, or `Unsupported` for a simulated stream without [`Readiness`].
    pub fn poll_writable(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &self.kind {
            StreamKind::Tcp(stream) => stream.poll_write_ready(cx),
            StreamKind::Simulated(stream) => readiness(&**stream)?.poll_writable(cx),
        }
    }

    /// Reads what is there; 0 is the end.
    ///
    /// # Errors
    /// `WouldBlock` if there is nothing to read, and another I/O error if the stream is broken.
    pub fn try_read(&self, bytes: &mut [u8]) -> io::Result<usize> {
        match &self.kind {
            StreamKind::Tcp(stream) => read_tcp(stream, bytes),
            StreamKind::Simulated(stream) => readiness(&**stream)?.try_read(bytes),
        }
    }

    /// Writes as much as there is room for, at least a byte.
    ///
    /// # Errors
    /// `WouldBlock` if there is no room, and another I/O error if the stream is broken.
    pub fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        match &self.kind {
            StreamKind::Tcp(stream) => stream.try_write(bytes),
            StreamKind::Simulated(stream) => readiness(&**stream)?.try_write(bytes),
        }
    }

    /// Shuts down the writing side. What the peer sends can still be read.
    ///
    /// # Errors
    /// An I/O error if the stream is broken.
    pub fn end_writing(&self) -> io::Result<()> {
        match &self.kind {
            StreamKind::Tcp(stream) => Ok(shutdown(stream, Shutdown::Write)?),
            StreamKind::Simulated(stream) => readiness(&**stream)?.end_writing(),
        }
    }

    /// As [`Stream::try_write`], from several buffers.
    ///
    /// # Errors
    /// As [`Stream::try_write`].
    pub fn try_write_vectored(&self, bytes: &[IoSlice<'_>]) -> io::Result<usize> {
        match &self.kind {
            StreamKind::Tcp(stream) => stream.try_write_vectored(bytes),
            StreamKind::Simulated(_) => {
                self.try_write(bytes.iter().find(|bytes| !bytes.is_empty()).map_or(&[], |bytes| bytes))
            }
        }
    }

    /// Waits until the peer has closed its side or the stream has failed, also while bytes that came before are unread.
    pub async fn closed_by_peer(&self) {
        match &self.kind {
            StreamKind::Tcp(stream) => tcp::closed_by_peer(stream).await,
            StreamKind::Simulated(stream) => {
                if let Some(stream) = stream.readiness() {
                    poll_fn(|cx| stream.poll_closed_by_peer(cx)).await;
                }
            }
        }
    }
}

/// A short read has emptied the socket. Clearing its readiness then, as tokio's `poll_read` does, saves a system call for each request.
fn read_tcp(stream: &TcpStream, bytes: &mut [u8]) -> io::Result<usize> {
    let mut short = None;
    let read = stream.try_io(Interest::READABLE, || {
        let (count, _) = recv(stream, &mut *bytes, RecvFlags::empty())?;
        short = (0 < count && count < bytes.len()).then_some(count);
        if short.is_some() { Err(io::ErrorKind::WouldBlock.into()) } else { Ok(count) }
    });
    short.map_or(read, Ok)
}

fn readiness(stream: &dyn SimulatedStream) -> io::Result<&dyn Readiness> {
    stream.readiness().ok_or_else(|| io::ErrorKind::Unsupported.into())
}

impl AsyncRead for Stream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match &mut self.get_mut().kind {
            StreamKind::Tcp(stream) => Pin::new(stream).poll_read(cx, buffer),
            StreamKind::Simulated(stream) => Pin::new(stream).poll_read(cx, buffer),
        }
    }
}

impl AsyncWrite for Stream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        match &mut self.get_mut().kind {
            StreamKind::Tcp(stream) => Pin::new(stream).poll_write(cx, bytes),
            StreamKind::Simulated(stream) => Pin::new(stream).poll_write(cx, bytes),
        }
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match &mut self.get_mut().kind {
            StreamKind::Tcp(stream) => Pin::new(stream).poll_write_vectored(cx, bytes),
            StreamKind::Simulated(stream) => Pin::new(stream).poll_write_vectored(cx, bytes),
        }
    }

    fn is_write_vectored(&self) -> bool {
        match &self.kind {
            StreamKind::Tcp(stream) => stream.is_write_vectored(),
            StreamKind::Simulated(stream) => stream.is_write_vectored(),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.get_mut().kind {
            StreamKind::Tcp(stream) => Pin::new(stream).poll_flush(cx),
            StreamKind::Simulated(stream) => Pin::new(stream).poll_flush(cx),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.get_mut().kind {
            StreamKind::Tcp(stream) => Pin::new(stream).poll_shutdown(cx),
            StreamKind::Simulated(stream) => Pin::new(stream).poll_shutdown(cx),
        }
    }
}

impl fmt::Debug for Stream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Stream").field("peer", &self.peer).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::AsyncWriteExt as _;

    #[tokio::test]
    async fn only_a_short_read_clears_readiness_and_the_end_is_still_seen() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (served, _) = listener.accept().await.unwrap();
        let is_ready = || served.try_io(Interest::READABLE, || Ok(())).is_ok();
        let read = async || served.readable().await.and_then(|()| read_tcp(&served, &mut [0; 4])).unwrap();

        client.write_all(b"123456").await.unwrap();
        assert_eq!((read().await, is_ready()), (4, true));
        assert_eq!((read().await, is_ready()), (2, false));

        client.write_all(b"7").await.unwrap();
        drop(client);
        assert_eq!((read().await, read().await), (1, 0));
    }
}
