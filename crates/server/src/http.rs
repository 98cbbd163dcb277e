//! The HTTP server: JSON over HTTP/1.1, as `docs/http.md` describes.
//!
//! It turns each request into a call of [`Service`], or lets `routing` forward it. A slow client must not delay another one.

mod accept;
mod access;
mod acquire;
mod answer;
mod audit;
mod backup;
mod cells;
mod closures;
mod cluster;
mod connection;
mod connections;
mod context;
mod credentials;
mod dashboard;
mod dot_names;
mod events;
mod form_request;
mod health;
mod history;
mod host;
mod import;
mod init;
mod input;
mod jobs;
mod leases;
mod locks;
mod logout;
mod measured;
mod metrics;
mod openapi;
mod policy;
mod protocols;
mod replication;
mod routes;
mod sessions;
mod socket;
mod terraform;

pub use form_request::FormRequest;
pub use openapi::openapi_json;

use crate::certificates::Certificates;
use crate::credentials::ProofSettings;
use crate::metrics::{ForeignMeasures, SAMPLE_EVERY};
use crate::native::NativeServer;
use crate::net::streams::ClientStream;
use crate::protocols::EnabledProtocols;
use crate::routing::{Routing, RoutingLimits};
use crate::service::Service;
use axum::Router;
use axum::middleware::from_fn_with_state;
use connections::HttpConnections;
use kunci_compat::etcd::EtcdServer;
use kunci_replica::Member;
use kunci_types::ReplicationMode;
use protocols::{HttpProtocols, by_protocol};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, mpsc};

/// The server's limits for a peer. They aren't policy: they protect one node.
#[derive(Clone, Debug)]
pub struct HttpLimits {
    /// Host names that requests may use, beside `localhost` and the node's own address: a proxy's, for example.
    pub hosts: Vec<String>,
    /// How the node authenticates its clients.
    pub proof: ProofSettings,
    /// How long an acquire is held open before it is answered 202. Proxies close what is silent for 30 s.
    pub hold: Duration,
    /// The time limit for a request's head, counted from its first byte or from the start of the connection.
    pub head_within: Duration,
    /// The time limit for a request's body.
    pub body_within: Duration,
    /// How long a connection may be idle between requests. It exceeds the renewal interval of the longest usual lease, a third of
    /// its TTL.
    pub idle_within: Duration,
    /// How long a peer may read nothing of what is sent to it before it is disconnected.
    pub write_within: Duration,
    /// The interval between keep-alives in a stream of events.
    pub alive_every: Duration,
    /// How long a stop waits for answers that are in progress.
    pub drain_within: Duration,
    /// Bytes of a request's head. One name of 256 bytes, percent-encoded, is 768.
    pub head_bytes_max: usize,
    /// Headers of a request.
    pub headers_max: usize,
    pub body_bytes_max: usize,
    /// Bytes of a body that renews many leases.
    pub renew_many_bytes_max: usize,
    /// Open connections; also how many calls another member may have forwarded to this node at a time.
    pub connections_max: usize,
    /// Open streams of events, those of other members' clients included.
    pub streams_max: usize,
    /// The memory for the connections, waiters and unfinished requests of all protocols.
    pub client_bytes_max: usize,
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
            client_bytes_max: 640 << 20,
            trace_one_in: 0,
        }
    }
}

impl HttpLimits {
    pub(crate) fn of_routing(&self) -> RoutingLimits {
        RoutingLimits {
            proof: self.proof.clone(),
            body_within: self.body_within,
            drain_within: self.drain_within,
            head_bytes_max: self.head_bytes_max,
            body_bytes_max: self.body_bytes_max,
            renew_many_bytes_max: self.renew_many_bytes_max,
            client_bytes_max: self.client_bytes_max,
            calls_max: self.connections_max,
            trace_one_in: self.trace_one_in,
        }
    }
}

/// One node's HTTP server, for as long as its process lives. Clones share their state.
///
/// It needs no cluster to open: until [`HttpServer::enter`] it answers for a node that belongs to none.
#[derive(Clone)]
pub struct HttpServer {
    shared: HttpConnections,
    /// Requests to form a cluster.
    forming: Arc<Mutex<mpsc::Receiver<FormRequest>>>,
}

impl HttpServer {
    /// A server that isn't running yet. `me` says how this node is reached: `GET /cluster` and the header `Kunci-Leader` show it.
    /// The replication mode comes from the settings, so that a node without a cluster reports it too.
    pub fn new(limits: HttpLimits, me: Member, replication: ReplicationMode) -> Self {
        let (shared, forming) = HttpConnections::new(limits, me, replication);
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

    /// Starts serving the service's cluster: to clients, including those with open connections, and to the members that forward
    /// calls to this node. Only the first call has an effect.
    pub fn enter(&self, service: Service) {
        self.shared.enter(service);
    }

    /// Adds the metrics of the native protocol and of the certificates to `/metrics`. Only the first call has an effect.
    pub fn shows(&self, native: &NativeServer, certificates: Certificates) {
        // Clones of this server share the cell, which keeps its first value.
        self.shared.certificates.set(certificates).ok();
        self.shared.native.set(native.measures()).ok();
    }

    /// Samples the metrics whose recent changes `GET /cluster` shows.
    pub(crate) async fn keep_sampling(self) -> Infallible {
        let (mut shortages, mut was_short) = (0, false);
        loop {
            if let Some(sample) = self.shared.sample() {
                self.shared.samples.push(sample);
            }
            let is_short = std::mem::replace(&mut shortages, self.shared.memory.shortages()) < shortages;
            if is_short && !was_short {
                tracing::warn!(
                    "the memory for clients is used up, so some are refused: find them, or raise the setting client_bytes_max"
                );
            }
            was_short = is_short;
            kunci_process::sleep(SAMPLE_EVERY).await;
        }
    }

    /// Announces that this node is about to stop, through `/readyz` and `Connection: close` on every response, so that requests
    /// go elsewhere. The server keeps serving.
    pub fn drain(&self) {
        self.shared.drain();
    }

    /// How many connections it may have.
    pub(crate) fn connections_max(&self) -> usize {
        self.shared.connections.max()
    }

    /// How long a new connection may take to send its first request's head.
    pub(crate) fn head_within(&self) -> Duration {
        self.shared.limits.head_within
    }

    /// The node's routing, which the other protocols use too.
    pub(crate) fn routing(&self) -> Routing {
        self.shared.routing.clone()
    }

    /// All that clients can reach, directly or through another node.
    pub(crate) fn routes(&self) -> Router {
        routes::router(self.shared.clone())
    }

    /// Serves the connections from `streams` until it ends. Then it sends the responses that are in progress. See
    /// [`crate::clients::serve`].
    pub(crate) async fn serve(
        self,
        streams: mpsc::Receiver<impl ClientStream>,
        routes: Router,
        open: EnabledProtocols,
        (gateway, measures): (Option<Arc<EtcdServer>>, ForeignMeasures),
    ) {
        // Clones of this server share the cell, which keeps its first value.
        self.shared.foreign.set(measures).ok();
        let protocols = HttpProtocols { shared: self.shared.clone(), open, gateway };
        accept::run(streams, &self.shared, routes.layer(from_fn_with_state(protocols, by_protocol))).await;
    }
}
