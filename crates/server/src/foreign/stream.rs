//! The stream of a Redis or etcd client. It counts bytes, and fails when the client reads nothing for too long.

use crate::metrics::ProtocolMeasures;
use crate::net::streams::ClientStream;
use kunci_process::{Sleep, sleep};
use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// How long a peer may read nothing of what is sent to it.
const WRITE_WITHIN: Duration = Duration::from_secs(10);

/// A connection of a Redis or etcd client.
pub(super) struct ForeignStream<S> {
    stream: Arc<S>,
    measures: Arc<ProtocolMeasures>,
    /// The deadline for the peer, while it reads nothing.
    unread: Option<Pin<Box<Sleep>>>,
}

impl<S> ForeignStream<S> {
    pub(super) fn new(stream: Arc<S>, measures: Arc<ProtocolMeasures>) -> Self {
        Self { stream, measures, unread: None }
    }
}

impl<S: ClientStream> AsyncRead for ForeignStream<S> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        loop {
            ready!(self.stream.poll_readable(cx))?;
            match self.stream.try_read(buf.initialize_unfilled()) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                read => {
                    let count = read?;
                    buf.advance(count);
                    self.measures.received.add(count as u64);
                    return Poll::Ready(Ok(()));
                }
            }
        }
    }
}

impl<S: ClientStream> AsyncWrite for ForeignStream<S> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        while this.stream.poll_writable(cx)?.is_ready() {
            match this.stream.try_write(buf) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                written => {
                    let count = written?;
                    this.unread = None;
                    this.measures.sent.add(count as u64);
                    return Poll::Ready(Ok(count));
                }
            }
        }
        ready!(this.unread.get_or_insert_with(|| Box::pin(sleep(WRITE_WITHIN))).as_mut().poll(cx));
        Poll::Ready(Err(io::Error::new(ErrorKind::TimedOut, "the peer doesn't read its answers")))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.stream.end_writing() {
            Err(error) if error.kind() != ErrorKind::NotConnected => Poll::Ready(Err(error)),
            Ok(()) | Err(_) => Poll::Ready(Ok(())),
        }
    }
}
