//! What a simulator or a test provides in place of TCP.

use crate::stream::Stream;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use std::io;
use std::net::SocketAddr;

/// One host's access to a network that a simulator or a test provides.
pub trait SimulatedNetwork: Send + Sync + 'static {
    /// Takes connections at `address` until the result is dropped.
    ///
    /// # Errors
    /// An I/O error if the host can't listen at the address. The default implementation always returns
    /// `AddrNotAvailable`.
    fn listen(&self, address: SocketAddr) -> io::Result<Arrivals> {
        Err(io::Error::new(io::ErrorKind::AddrNotAvailable, format!("this host can't listen at {address}")))
    }

    /// Connects to `address`, a `host:port`.
    ///
    /// # Errors
    ///
    /// An I/O error if the connection can't be made.
    fn connect<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Stream>>;
}

/// The connections that come to an address of a simulated network.
pub struct Arrivals {
    /// The address, with its port.
    pub address: SocketAddr,
    /// The incoming connections, and the errors of accepting one. After the last item, `accept` waits for ever.
    pub streams: BoxStream<'static, io::Result<Stream>>,
}
