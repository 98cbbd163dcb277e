//! A connection whose first bytes were read to recognize its protocol. The protocol's server reads these bytes again.

use super::secured::Secured;
use crate::certificates::client_tls::ClientTls;
use crate::net::streams::ClientStream;
use kunci_api::wire::{FIRST_BYTES_MAX, Protocol};
use kunci_process::ClientMemory;
use kunci_process::stall::InputWatch;
use std::future::poll_fn;
use std::io::{self, ErrorKind, IoSlice};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};

/// A connection, and the bytes that were read from it.
pub(crate) struct Recognized<S> {
    stream: Secured<S>,
    memory: ClientMemory,
    first: [u8; FIRST_BYTES_MAX],
    read: usize,
    /// How many of those bytes the protocol's server has read again. Only one task reads.
    taken: AtomicUsize,
}

impl<S: ClientStream> Recognized<S> {
    pub(super) fn new(stream: Secured<S>, memory: ClientMemory) -> Self {
        Self { stream, memory, first: [0; FIRST_BYTES_MAX], read: 0, taken: AtomicUsize::new(0) }
    }

    /// Reads until the protocol is clear. `None` when the connection ends before that.
    pub(super) async fn read_first(&mut self) -> io::Result<Option<Protocol>> {
        loop {
            poll_fn(|cx| self.stream.poll_readable(cx)).await?;
            match self.stream.try_read(self.first.get_mut(self.read..).unwrap_or_default()) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => continue,
                Err(error) => return Err(error),
                Ok(0) => return Ok(None),
                Ok(count) => self.read += count,
            }
            if let Some(protocol) = Protocol::of(self.first.get(..self.read).unwrap_or_default()) {
                return Ok(Some(protocol));
            }
        }
    }

    /// Performs the TLS handshake on a connection that began with one, and returns the protocol inside. `None` when the
    /// connection ends before that.
    pub(super) async fn secure(self, tls: &ClientTls) -> io::Result<Option<(Protocol, Self)>> {
        let (stream, protocol) = self
            .stream
            .shake_hands(tls, self.first.get(..self.read).unwrap_or_default(), &self.memory)
            .await?;
        let mut stream = Self::new(stream, self.memory);
        let protocol = match protocol {
            Some(protocol) => Some(protocol),
            None => stream.read_first().await?,
        };
        Ok(protocol.map(|protocol| (protocol, stream)))
    }

    /// Whether a connection with an unknown protocol may be a ZooKeeper client's. [`Protocol`] is published, so it can't get a
    /// new variant.
    pub(super) fn is_of_zookeeper(&self) -> bool {
        kunci_compat::zookeeper::may_begin(self.unread())
    }

    /// The first bytes that the protocol's server hasn't read yet.
    fn unread(&self) -> &[u8] {
        self.first.get(self.taken.load(Ordering::Relaxed)..self.read).unwrap_or_default()
    }
}

impl<S: ClientStream> ClientStream for Recognized<S> {
    fn prepare(&self) -> io::Result<()> {
        self.stream.prepare()
    }

    fn peer_address(&self) -> Option<SocketAddr> {
        self.stream.peer_address()
    }

    fn input(&self) -> Option<&InputWatch> {
        self.stream.input()
    }

    fn identities(&self) -> &[String] {
        self.stream.identities()
    }

    fn memory(&self) -> ClientMemory {
        self.memory.clone()
    }

    fn has_tls(&self) -> bool {
        self.stream.has_tls()
    }

    fn poll_readable(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.unread().is_empty() { self.stream.poll_readable(cx) } else { Poll::Ready(Ok(())) }
    }

    fn poll_writable(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream.poll_writable(cx)
    }

    fn try_read(&self, bytes: &mut [u8]) -> io::Result<usize> {
        let unread = self.unread();
        let count = unread.len().min(bytes.len());
        if count == 0 {
            return self.stream.try_read(bytes);
        }
        for (byte, first) in bytes.iter_mut().zip(unread) {
            *byte = *first;
        }
        self.taken.fetch_add(count, Ordering::Relaxed);
        Ok(count)
    }

    fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        self.stream.try_write(bytes)
    }

    fn try_write_vectored(&self, bytes: &[IoSlice<'_>]) -> io::Result<usize> {
        self.stream.try_write_vectored(bytes)
    }

    fn end_writing(&self) -> io::Result<()> {
        self.stream.end_writing()
    }

    async fn closed_by_peer(&self) {
        self.stream.closed_by_peer().await;
    }
}
