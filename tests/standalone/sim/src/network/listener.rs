//! Connects the product's code to the simulated network. A dead process gets no service.

use super::NetworkShared;
use super::connection::{ConnectionPhase, Side};
use super::state::{Key, ListenerState};
use super::stream::SimStream;
use futures::future::BoxFuture;
use futures::stream::unfold;
use kunci_process::{Arrivals, SimulatedNetwork, Stream};
use std::fmt;
use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::Poll;

/// A host's access to the network, for one of its processes.
#[derive(Clone)]
pub struct HostNetwork {
    shared: Arc<NetworkShared>,
    name: String,
    incarnation: u64,
}

impl HostNetwork {
    pub(super) const fn new(shared: Arc<NetworkShared>, name: String, incarnation: u64) -> Self {
        Self { shared, name, incarnation }
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    /// Accepts connections at a port from now on.
    pub fn listen(&self, port: u16) -> SimListener {
        self.shared.with(|state| {
            let host = state.host(&self.name);
            if let Some(host) = state.hosts.get_mut(host)
                && host.incarnation == self.incarnation
            {
                host.listeners.insert(port, ListenerState::default());
            }
        });
        SimListener { host_network: self.clone(), port }
    }

    /// Connects to `address`, a `host:port`.
    ///
    /// # Errors
    /// When nobody listens there, or this host is dead.
    pub async fn connect(&self, address: &str) -> io::Result<SimStream> {
        let (name, port) = address.rsplit_once(':').ok_or(ErrorKind::InvalidInput)?;
        let port = port.parse().map_err(|_| ErrorKind::InvalidInput)?;
        let key = self.shared.with(|state| {
            let host = state.host(&self.name);
            let is_alive =
                state.hosts.get(host).is_some_and(|host| host.is_up && host.incarnation == self.incarnation);
            is_alive.then(|| state.connect(host, self.incarnation, name, port))
        });
        let key = key.ok_or(ErrorKind::NetworkDown)?;
        // If this is dropped before the connection is open, the connection ends like an open one.
        let stream = SimStream::new(Arc::clone(&self.shared), key, Side::Caller);
        poll_fn(|cx| {
            self.shared.with(|state| {
                let Some(connection) = state.connections.get_mut(&key) else {
                    return Poll::Ready(Err(io::Error::from(ErrorKind::ConnectionReset)));
                };
                if let Some(why) = connection.caller.broken {
                    return Poll::Ready(Err(why.into()));
                }
                if connection.phase == ConnectionPhase::Open {
                    return Poll::Ready(Ok(()));
                }
                connection.caller.writer = Some(cx.waker().clone());
                Poll::Pending
            })
        })
        .await?;
        Ok(stream)
    }
}

impl fmt::Debug for HostNetwork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the {}. life of {}", self.incarnation, self.name)
    }
}

impl SimulatedNetwork for HostNetwork {
    fn listen(&self, address: SocketAddr) -> io::Result<Arrivals> {
        let next =
            |mut listener: SimListener| async move { Some((Ok(listener.accept().await.into()), listener)) };
        Ok(Arrivals { address, streams: Box::pin(unfold(Self::listen(self, address.port()), next)) })
    }

    fn connect<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Stream>> {
        Box::pin(async move { Ok(Self::connect(self, address).await?.into()) })
    }
}

/// A listener on the simulated network.
pub struct SimListener {
    host_network: HostNetwork,
    port: u16,
}

impl SimListener {
    fn take(&self) -> Option<Key> {
        self.host_network.shared.with(|state| self.own(state)?.backlog.pop_front())
    }

    fn own<'a>(&self, state: &'a mut super::state::NetworkState) -> Option<&'a mut ListenerState> {
        let host = state.host(&self.host_network.name);
        let host = state.hosts.get_mut(host)?;
        if host.incarnation != self.host_network.incarnation {
            return None;
        }
        host.listeners.get_mut(&self.port)
    }

    fn stream(&self, key: Key) -> SimStream {
        SimStream::new(Arc::clone(&self.host_network.shared), key, Side::Called)
    }

    /// Waits for the next connection. Safe to drop while it waits.
    pub async fn accept(&mut self) -> SimStream {
        let key = poll_fn(|cx| {
            self.host_network.shared.with(|state| {
                let Some(listener) = self.own(state) else { return Poll::Pending };
                match listener.backlog.pop_front() {
                    Some(key) => Poll::Ready(key),
                    None => {
                        listener.waiting = Some(cx.waker().clone());
                        Poll::Pending
                    }
                }
            })
        });
        self.stream(key.await)
    }
}

impl Drop for SimListener {
    fn drop(&mut self) {
        while let Some(key) = self.take() {
            drop(self.stream(key));
        }
        self.host_network.shared.with(|state| {
            let host = state.host(&self.host_network.name);
            if let Some(host) = state.hosts.get_mut(host)
                && host.incarnation == self.host_network.incarnation
            {
                host.listeners.remove(&self.port);
            }
        });
    }
}
