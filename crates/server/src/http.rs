//! The HTTP server: JSON over HTTP/1.1, section by section what `docs/http.md` says.
//!
//! Owns: connections, their limits and times, and the way from a request's bytes to a call of [`Service`] and back,
//! also when the member that decides is another one. Never: decides anything about a lock, or lets one peer's
//! slowness hold up another.

mod accept;
mod access;
mod acquire;
mod agreement;
mod answer;
mod audit;
mod backup;
mod calls;
mod closures;
mod cluster;
mod connection;
mod connections;
mod context;
mod credentials;
mod dashboard;
mod denied;
mod doors;
mod events;
mod forward;
mod health;
mod history;
mod host;
mod init;
mod input;
mod keys;
mod leases;
mod link;
mod locks;
mod measured;
mod metrics;
mod openapi;
mod policy;
mod query;
mod routes;
mod socket;
mod terraform;

pub(crate) use accept::unread_refusal;
pub use init::FormRequest;
pub(crate) use keys::KeyRoute;
pub use openapi::openapi_json;

use crate::certificates::Certificates;
use crate::credentials::ProofSettings;
use crate::native::NativeServer;
use crate::protocols::OpenDoors;
use crate::service::Service;
use crate::streams::ClientStream;
use connections::HttpConnections;
use doors::HttpDoors;
use kunci_replica::Member;
use kunci_types::AgreementName;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, mpsc};
use tokio_util::sync::CancellationToken;

/// The server's limits for a peer. They aren't policy: they protect one node.
#[derive(Clone, Debug)]
pub struct HttpLimits {
    /// Names that lead to this node, beside `localhost` and its own address: a proxy's, for example.
    pub hosts: Vec<String>,
    /// How the node knows its clients.
    pub proof: ProofSettings,
    /// How long an acquire is held open before it is answered 202. Proxies close what is silent for 30 s.
    pub hold: Duration,
    /// For the whole head of a request, from its first byte, or from the connection's beginning.
    pub head_within: Duration,
    /// For the whole body.
    pub body_within: Duration,
    /// From one request to the next on a connection; longer than a third of the longest usual lease.
    pub idle_within: Duration,
    /// For a peer that reads nothing of what is sent to it.
    pub write_within: Duration,
    /// From one sign of life to the next in a stream of events.
    pub alive_every: Duration,
    /// How long a stop waits for answers that are under way.
    pub drain_within: Duration,
    /// Bytes of a request's head. One name of 256 bytes, percent-encoded, is 768.
    pub head_bytes_max: usize,
    /// Headers of a request.
    pub headers_max: usize,
    /// Bytes of a body.
    pub body_bytes_max: usize,
    /// Bytes of a body that renews many leases.
    pub renew_many_bytes_max: usize,
    /// Open connections; also how many calls another member may have passed on to this node at a time.
    pub connections_max: usize,
    /// Open streams of events, those of other members' clients included.
    pub streams_max: usize,
    /// One of this many requests without a client's trace is traced through logs and spans; 0 traces none.
    pub trace_one_in: u64,
}

impl Default for HttpLimits {
    fn default() -> Self {
        Self {
            hosts: Vec::new(),
            proof: ProofSettings::default(),
            hold: Duration::from_secs(20),
            head_within: Duration::from_secs(10),
            body_within: Duration::from_secs(10),
            idle_within: Duration::from_secs(90),
            write_within: Duration::from_secs(10),
            alive_every: Duration::from_secs(10),
            drain_within: Duration::from_secs(5),
            head_bytes_max: 16 << 10,
            headers_max: 64,
            body_bytes_max: 64 << 10,
            renew_many_bytes_max: 1 << 20,
            connections_max: 10_000,
            streams_max: 1_000,
            trace_one_in: 0,
        }
    }
}

/// One node's HTTP server, for as long as its process lives. A clone is another handle to the same.
///
/// It needs no cluster to open: until [`HttpServer::enter`] it answers for a node that belongs to none.
#[derive(Clone)]
pub struct HttpServer {
    shared: HttpConnections,
    /// Requests to form a cluster.
    forming: Arc<Mutex<mpsc::Receiver<FormRequest>>>,
}

impl HttpServer {
    /// A server that isn't running yet. `me` says how this node is reached: `GET /cluster` and the header `Kunci-Leader`
    /// show it. The agreement comes from the settings, so that a node without a cluster says it too.
    pub fn new(limits: HttpLimits, me: Member, agreement: AgreementName) -> Self {
        let (shared, forming) = HttpConnections::new(limits, me, agreement);
        Self { shared, forming: Arc::new(Mutex::new(forming)) }
    }

    /// Waits until a client asks this node, which has no cluster, to form one. Safe to drop while it waits.
    pub async fn asked_to_form(&self) -> FormRequest {
        match self.forming.lock().await.recv().await {
            Some(asked) => asked,
            // This server itself holds a sender.
            None => std::future::pending().await,
        }
    }

    /// From now on this server serves the cluster that the service stands before: to its clients, those with open
    /// connections too, and to the members that pass calls on to this node. The first call counts.
    pub fn enter(&self, service: Service) {
        self.shared.enter(service);
    }

    /// From now on `/metrics` shows the numbers of the native protocol and of the certificates too. The first call counts.
    pub fn shows(&self, native: &NativeServer, certificates: Certificates) {
        // Once said is enough.
        self.shared.certificates.set(certificates).ok();
        self.shared.native.set(native.measures()).ok();
    }

    /// Says by `/readyz` that this node is about to stop, and by `Connection: close` on every answer, so that requests
    /// go elsewhere. Everything else goes on.
    pub fn drain(&self) {
        self.shared.drain();
    }

    /// How many connections it may have.
    pub(crate) fn connections_max(&self) -> usize {
        self.shared.connections.max()
    }

    /// How long a connection may take to begin.
    pub(crate) fn head_within(&self) -> Duration {
        self.shared.limits.head_within
    }

    /// Cancelled once the server stops, a moment after it was asked to.
    pub(crate) fn stopping(&self) -> CancellationToken {
        self.shared.stop.clone()
    }

    /// The way to the leader for the doors whose requests are about keys.
    pub(crate) fn key_route(&self) -> KeyRoute {
        KeyRoute(self.shared.clone())
    }

    /// Serves the connections that come through `streams`, until it ends, for which `stop` is the sign; then lets the
    /// answers that are under way out. [`crate::clients::serve`] says the rest.
    pub(crate) async fn serve(
        self,
        streams: mpsc::Receiver<impl ClientStream>,
        open: OpenDoors,
        (gateway, measures): (Option<Arc<kunci_compat::etcd::EtcdDoor>>, crate::metrics::DoorMeasures),
        stop: CancellationToken,
    ) {
        // Once said is enough.
        self.shared.foreign.set(measures).ok();
        let doors = HttpDoors { shared: self.shared.clone(), open, gateway };
        let stopped = async {
            stop.cancelled().await;
            self.shared.end().await;
        };
        tokio::join!(accept::run(streams, doors), stopped);
    }
}
