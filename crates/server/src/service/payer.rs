//! Says whose share of the node's threads a request uses.

use super::{CallSource, Service};
use kunci_types::{CallerName, ClientAddress, ClientNetwork};

/// The name of an account in [`kunci_process::fair`].
#[derive(Hash)]
pub(crate) enum Payer {
    Caller(CallerName),
    /// All clients of a network that haven't authenticated.
    Network(Option<ClientNetwork>),
}

impl Payer {
    pub(crate) fn at(address: Option<ClientAddress>) -> Self {
        Self::Network(address.map(ClientNetwork::of))
    }
}

impl Service {
    /// Only valid credentials count. Otherwise a client could invent an account for each of its connections.
    pub(crate) fn payer(&self, source: &CallSource) -> Payer {
        self.proven_here(&source.credentials)
            .map_or(Payer::at(source.address), |caller| Payer::Caller(caller.name))
    }
}
