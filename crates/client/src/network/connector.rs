//! Opens connections to servers, with TLS where the cluster uses it.

use crate::network::access_secret::AccessSecret;
use crate::network::tls::Tls;
use kunci_process::{BoxedStream, Network};
use std::io;
use std::sync::Arc;

/// Connects to the nodes of one cluster. Connecting and the TLS handshake are separate calls, so each can have its own timeout.
#[derive(Clone, Debug)]
pub(crate) struct NodeConnector {
    network: Network,
    /// None where the cluster speaks plain text.
    tls: Option<Arc<Tls>>,
    /// The client's access token.
    pub(crate) secret: AccessSecret,
    /// Whether the client takes locks from nodes that serve without a quorum.
    pub(crate) takes_best_effort: bool,
    /// Whether the client connects to the members that a node names.
    pub(crate) discovers: bool,
}

impl NodeConnector {
    pub(crate) fn new(network: Network, tls: Option<Tls>, secret: AccessSecret) -> Self {
        Self { network, tls: tls.map(Arc::new), secret, takes_best_effort: false, discovers: false }
    }

    /// Connects to `address`, a `host:port`.
    pub(crate) async fn connect(&self, address: &str) -> io::Result<BoxedStream> {
        Ok(Box::new(self.network.connect(address).await?))
    }

    /// Begins TLS on a new connection to `address`, where the cluster speaks it.
    pub(crate) async fn secure(&self, address: &str, stream: BoxedStream) -> io::Result<BoxedStream> {
        match &self.tls {
            Some(tls) => tls.secure(address, stream).await,
            None => Ok(stream),
        }
    }
}
