//! Opens and accepts byte streams between nodes, with a keepalive that detects a vanished peer.

use kunci_process::{BoxedStream, Keepalive, Listener, Network};
use std::io;
use std::time::Duration;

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
    Ok(Box::new(stream))
}

/// Waits for the next stream of another node. Safe to drop while it waits.
pub(crate) async fn accept(listener: &mut Listener) -> io::Result<AcceptedStream> {
    let stream = listener.accept().await?;
    // The connection is already gone, which isn't an error of the listener.
    stream
        .set_keepalive(KEEPALIVE)
        .map_err(|error| io::Error::new(io::ErrorKind::ConnectionAborted, error))?;
    let from = stream.peer_address().map_or_else(|| "an unknown address".to_owned(), |peer| peer.to_string());
    Ok(AcceptedStream { stream: Box::new(stream), from })
}
