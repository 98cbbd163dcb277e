//! The trait for a client's byte stream, with or without TLS.

use kunci_process::stall::InputWatch;
use kunci_process::{ClientMemory, timeout};
use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::task::{Context, Poll};
use std::time::Duration;

/// How long a peer has to read the final message.
const LAST_WORD_WITHIN: Duration = Duration::from_secs(1);

/// A client's connection. Only one task waits for it. Reads and writes never block: they fail with [`io::ErrorKind::WouldBlock`]
/// instead.
pub(crate) trait ClientStream: Send + Sync + 'static {
    /// Sets the keepalive that detects a peer that has vanished.
    ///
    /// # Errors
    /// When the peer is already gone.
    fn prepare(&self) -> io::Result<()>;

    /// Where the peer is, if that is known.
    fn peer_address(&self) -> Option<SocketAddr>;

    /// The names in the certificate that the peer showed, as `kunci_tls::identities` writes them. None without one.
    fn identities(&self) -> &[String] {
        &[]
    }

    /// Whether the stream has TLS.
    fn has_tls(&self) -> bool {
        false
    }

    /// The peer's access to the node's memory for clients.
    fn memory(&self) -> ClientMemory {
        ClientMemory::default()
    }

    /// Tells how long the bytes that were last read may have waited.
    fn input(&self) -> Option<&InputWatch> {
        None
    }

    /// Whether there may be something to read: bytes, the end, or an error.
    ///
    /// # Errors
    /// When the stream can't be waited for.
    fn poll_readable(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>>;

    /// Whether something may be written.
    ///
    /// # Errors
    /// When the stream can't be waited for.
    fn poll_writable(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>>;

    /// Reads what is there; 0 is the end.
    ///
    /// # Errors
    /// When nothing is there, or the stream is broken.
    fn try_read(&self, bytes: &mut [u8]) -> io::Result<usize>;

    /// Writes as much as there is room for, at least a byte.
    ///
    /// # Errors
    /// When there is no room, or the stream is broken.
    fn try_write(&self, bytes: &[u8]) -> io::Result<usize>;

    /// Like `try_write`, from several buffers.
    ///
    /// # Errors
    /// As [`ClientStream::try_write`].
    fn try_write_vectored(&self, bytes: &[IoSlice<'_>]) -> io::Result<usize>;

    /// Shuts down the writing side. What the peer sends can still be read.
    ///
    /// # Errors
    /// When the stream is broken.
    fn end_writing(&self) -> io::Result<()>;

    /// Waits until the peer has closed its side, also while bytes that it sent before are unread.
    fn closed_by_peer(&self) -> impl Future<Output = ()> + Send;
}

/// Closes a connection from this side, and discards the peer's input until it has closed its side too. Closing with unread input
/// would reset the connection and lose the last response.
async fn end(stream: &impl ClientStream) -> io::Result<()> {
    stream.end_writing()?;
    let mut unread = [0; 1024];
    loop {
        poll_fn(|cx| stream.poll_readable(cx)).await?;
        match stream.try_read(&mut unread) {
            Ok(0) => return Ok(()),
            Err(error) if error.kind() != io::ErrorKind::WouldBlock => return Err(error),
            Ok(_) | Err(_) => {}
        }
    }
}

/// Ends a connection from this side, once its peer has read the final message or has had time to.
pub(crate) async fn close(stream: &impl ClientStream) {
    drop(timeout(LAST_WORD_WITHIN, end(stream)).await);
}

/// Sends a connection the reason why it isn't served, and closes it.
pub(crate) async fn refuse(words: &[u8], stream: &impl ClientStream) {
    // An empty socket buffer accepts this much without blocking.
    if stream.try_write(words).is_ok() {
        close(stream).await;
    }
}
