//! Accepts connections at an address. After a failed accept, the caller has to pause.

use super::Network;
use crate::host::network::Arrivals;
use crate::stream::Stream;
use futures::stream::BoxStream;
use futures::{FutureExt as _, StreamExt as _};
use std::net::SocketAddr;
use std::{fmt, io};
use tokio::net::{TcpListener, TcpSocket};

/// The most connections that wait to be accepted.
const BACKLOG: u32 = 128;
/// The most connections that `left_over` accepts. Without a limit, new arrivals could keep it from returning.
const LEFT_OVER_MAX: usize = 1_024;

/// For a simulated network that carries its streams over another one.
impl From<Listener> for Arrivals {
    fn from(listener: Listener) -> Self {
        let next = |mut listener: Listener| async move { Some((listener.accept().await, listener)) };
        Self { address: listener.address, streams: futures::stream::unfold(listener, next).boxed() }
    }
}

/// Takes connections at an address until it is dropped.
pub struct Listener {
    network: Network,
    address: SocketAddr,
    kind: ListenerKind,
}

enum ListenerKind {
    Tcp(TcpListener),
    Simulated(BoxStream<'static, io::Result<Stream>>),
}

impl Listener {
    pub(super) fn bind(network: Network, address: SocketAddr) -> io::Result<Self> {
        let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        // Lets a restarted node bind its address while connections of its previous process are in `TIME_WAIT`.
        socket.set_reuseaddr(true)?;
        socket.bind(address)?;
        let listener = socket.listen(BACKLOG)?;
        Ok(Self { network, address: listener.local_addr()?, kind: ListenerKind::Tcp(listener) })
    }

    pub(super) fn simulated(network: Network, arrivals: Arrivals) -> Self {
        let streams = arrivals.streams.chain(futures::stream::pending()).boxed();
        Self { network, address: arrivals.address, kind: ListenerKind::Simulated(streams) }
    }

    /// Where it listens; for port 0, with the port that was chosen.
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// The network that it listens on.
    pub const fn network(&self) -> &Network {
        &self.network
    }

    /// Waits for the next connection. Safe to drop while it waits.
    ///
    /// # Errors
    /// The I/O error of the network. The listener stays usable.
    pub async fn accept(&mut self) -> io::Result<Stream> {
        match &mut self.kind {
            ListenerKind::Tcp(listener) => {
                let (stream, peer) = listener.accept().await?;
                // This fails if the peer has already closed the connection, which is no fault of the listener.
                Stream::tcp(stream, Some(peer))
                    .map_err(|error| io::Error::new(io::ErrorKind::ConnectionAborted, error))
            }
            ListenerKind::Simulated(streams) => {
                streams.next().await.unwrap_or_else(|| Err(io::ErrorKind::NetworkDown.into()))
            }
        }
    }

    /// Closes the listener, and returns the connections that were established and not accepted yet, which the close would reset.
    pub fn left_over(self) -> Vec<Stream> {
        match self.kind {
            ListenerKind::Tcp(listener) => {
                let Ok(listener) = listener.into_std() else { return Vec::new() };
                // `accept` doesn't block here: `into_std` leaves the socket non-blocking.
                let streams = std::iter::from_fn(|| listener.accept().ok()).take(LEFT_OVER_MAX);
                let usable = streams.filter_map(|(stream, peer)| {
                    stream.set_nonblocking(true).ok()?;
                    Stream::tcp(tokio::net::TcpStream::from_std(stream).ok()?, Some(peer)).ok()
                });
                usable.collect()
            }
            ListenerKind::Simulated(mut streams) => {
                std::iter::from_fn(|| streams.next().now_or_never()??.ok()).take(LEFT_OVER_MAX).collect()
            }
        }
    }
}

impl fmt::Debug for Listener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a listener at {} on {:?}", self.address, self.network)
    }
}
