//! Limits the number of established connections, and closes them together with the endpoint.

use kunci_process::BoxedStream;
use kunci_types::NodeId;
use std::collections::BTreeMap;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

/// The most connections in all. Each member needs only a few.
pub(super) const PLACES_MAX: usize = 256;
/// The most connections of one node, so that a node that leaks connections can't use up those of all others.
pub(super) const PLACES_OF_ONE_MAX: usize = 64;

/// The connection counts. Clones share the same state.
#[derive(Clone, Debug)]
pub(super) struct ConnectionLimit {
    taken: Arc<Mutex<BTreeMap<NodeId, usize>>>,
    max: usize,
}

impl Default for ConnectionLimit {
    fn default() -> Self {
        Self { taken: Arc::default(), max: PLACES_MAX }
    }
}

impl ConnectionLimit {
    /// The counts of other cells' connections, which never take the places of members. Each cell counts as one node.
    pub(super) fn of_cells() -> Self {
        Self { taken: Arc::default(), max: 4 * PLACES_MAX }
    }

    /// Takes a permit for a connection of node `from`.
    ///
    /// # Errors
    /// Says which limit is reached.
    pub(super) fn take(&self, from: NodeId) -> Result<ConnectionPermit, String> {
        let mut taken = self.taken();
        if taken.get(&from).is_some_and(|of_one| *of_one >= PLACES_OF_ONE_MAX) {
            return Err(format!("node {from} has {PLACES_OF_ONE_MAX} connections here already"));
        }
        if taken.values().sum::<usize>() >= self.max {
            return Err(format!("{} connections of nodes are open here already", self.max));
        }
        *taken.entry(from).or_default() += 1;
        Ok(ConnectionPermit { places: self.clone(), from })
    }

    fn taken(&self) -> MutexGuard<'_, BTreeMap<NodeId, usize>> {
        self.taken.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Counts a connection until it is dropped.
#[derive(Debug)]
pub(super) struct ConnectionPermit {
    places: ConnectionLimit,
    from: NodeId,
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        let mut taken = self.places.taken();
        if let Some(of_one) = taken.get_mut(&self.from) {
            *of_one -= 1;
            if *of_one == 0 {
                taken.remove(&self.from);
            }
        }
    }
}

/// A counted stream, which breaks once the endpoint is closed.
pub(super) struct LimitedStream {
    stream: BoxedStream,
    closed: CancellationToken,
    // One for each half of the stream: each has a task of its own to wake.
    closed_for_reading: Pin<Box<WaitForCancellationFutureOwned>>,
    closed_for_writing: Pin<Box<WaitForCancellationFutureOwned>>,
    _place: ConnectionPermit,
}

impl LimitedStream {
    pub(super) fn new(stream: BoxedStream, closed: &CancellationToken, place: ConnectionPermit) -> Self {
        Self {
            stream,
            closed: closed.clone(),
            closed_for_reading: Box::pin(closed.clone().cancelled_owned()),
            closed_for_writing: Box::pin(closed.clone().cancelled_owned()),
            _place: place,
        }
    }

    fn poll_writing<T>(
        &mut self,
        context: &mut Context<'_>,
        poll: impl FnOnce(Pin<&mut BoxedStream>, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if self.closed.is_cancelled() {
            return Poll::Ready(Err(is_closed()));
        }
        let polled = poll(Pin::new(&mut self.stream), context);
        if polled.is_pending() && self.closed_for_writing.as_mut().poll(context).is_ready() {
            return Poll::Ready(Err(is_closed()));
        }
        polled
    }
}

impl AsyncRead for LimitedStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.closed.is_cancelled() {
            return Poll::Ready(Err(is_closed()));
        }
        let polled = Pin::new(&mut self.stream).poll_read(context, buffer);
        if polled.is_pending() && self.closed_for_reading.as_mut().poll(context).is_ready() {
            return Poll::Ready(Err(is_closed()));
        }
        polled
    }
}

impl AsyncWrite for LimitedStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_writing(context, |stream, context| stream.poll_write(context, bytes))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_writing(context, AsyncWrite::poll_flush)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_writing(context, AsyncWrite::poll_shutdown)
    }
}

fn is_closed() -> io::Error {
    io::Error::new(io::ErrorKind::ConnectionAborted, "this node's peer address is closed")
}
