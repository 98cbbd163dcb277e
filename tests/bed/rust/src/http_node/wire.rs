//! A peer endpoint on loopback whose connections can be cut: no more bytes pass, and neither side gets an error.

use futures::TryStreamExt as _;
use futures::future::BoxFuture;
use kunci_process::{Arrivals, Network, SimulatedNetwork, SimulatedStream, Stream};
use kunci_replica::{PeerEndpoint, PeerSecurity};
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// All of one node's connections to and from its peers.
#[derive(Clone, Default)]
pub struct Wire(Arc<AtomicBool>);

impl Wire {
    /// A peer endpoint on this wire, and its address.
    pub fn endpoint(&self) -> (PeerEndpoint, SocketAddr) {
        let listener = Network::simulated(self.clone()).listen(([127, 0, 0, 1], 0).into()).unwrap();
        let address = listener.address();
        (PeerEndpoint::new(listener, PeerSecurity::Plain), address)
    }

    fn carry(&self, stream: Stream) -> Stream {
        let peer = stream.peer_address();
        Stream::simulated(OnWire { what: stream, wire: self.clone() }, peer)
    }

    pub fn cut(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    fn is_cut(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

impl SimulatedNetwork for Wire {
    fn listen(&self, address: SocketAddr) -> io::Result<Arrivals> {
        let Arrivals { address, streams } = Network::system().listen(address)?.into();
        let wire = self.clone();
        Ok(Arrivals { address, streams: Box::pin(streams.map_ok(move |stream| wire.carry(stream))) })
    }

    fn connect<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Stream>> {
        Box::pin(async move {
            if self.is_cut() {
                std::future::pending::<()>().await;
            }
            Ok(self.carry(Network::system().connect(address).await?))
        })
    }
}

struct OnWire {
    what: Stream,
    wire: Wire,
}

impl SimulatedStream for OnWire {}

impl AsyncRead for OnWire {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.wire.is_cut() {
            return Poll::Pending;
        }
        Pin::new(&mut self.what).poll_read(cx, buf)
    }
}

impl AsyncWrite for OnWire {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        if self.wire.is_cut() {
            return Poll::Ready(Ok(buf.len()));
        }
        Pin::new(&mut self.what).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.what).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.wire.is_cut() {
            return Poll::Pending;
        }
        Pin::new(&mut self.what).poll_shutdown(cx)
    }
}
