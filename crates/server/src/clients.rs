//! Accepts the connections on the client address, and hands each to the server for the protocol that its first bytes show.

mod recognized;
mod secured;

use crate::foreign::ForeignServers;
use crate::http::HttpServer;
use crate::native::NativeServer;
use crate::net::streams::{ClientStream, refuse};
use crate::net::tcp::{AcceptedStream, Accepting};
use crate::net::unserved::{self, Unserved};
use crate::protocols::{ClientProtocol, EnabledProtocols, ProtocolSettings};
use crate::routing::import_arrivals::{Arrivals, ClientAttempt};
use crate::service::Payer;
use futures::future::BoxFuture;
use kunci_api::wire::Protocol;
use kunci_api::wire::import::OldSystem;
use kunci_process::fair::Accounts;
use kunci_process::{
    ClientMemory, Listener, LogThrottle, MemoryBudget, MemoryUse, SharedSlots, sleep, timeout,
};
use kunci_types::ClientAddress;
use recognized::Recognized;
use secured::Secured;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

pub use crate::certificates::client_tls::{ClientTls, ClientTlsFiles};

/// How long a connection that is open when the node stops may take to send its first bytes.
const LAST_BYTES_WITHIN: Duration = Duration::from_millis(100);
/// The most connections that wait for their protocol's server to take them. The server normally takes them at once.
const HANDED_MAX: usize = 64;
/// The memory of a connection whose protocol isn't known yet, without TLS.
const ARRIVAL_BYTES: usize = 8 << 10;
const WITHOUT_TLS: &str = "it came without TLS, and the node speaks TLS with its clients";

/// Serves the enabled protocols at one address until `stop`, and a moment longer if nobody called [`HttpServer::drain`] before.
/// Then it sends the responses that are in progress, for a limited time. Call it once for each server.
///
/// Calls that wait are ended with a retriable error, and streams of events end. With `tls`, clients must use TLS.
pub fn serve(
    listener: Listener,
    tls: Option<ClientTls>,
    protocols: ProtocolSettings,
    http: HttpServer,
    native: NativeServer,
    stop: CancellationToken,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let (to_http, from_http) = mpsc::channel(HANDED_MAX);
        let (to_native, from_native) = mpsc::channel(HANDED_MAX);
        let (to_redis, from_redis) = mpsc::channel(HANDED_MAX);
        let (to_etcd, from_etcd) = mpsc::channel(HANDED_MAX);
        let (to_zookeeper, from_zookeeper) = mpsc::channel(HANDED_MAX);
        let (routing, routes) = (http.routing(), http.routes());
        let foreign = ForeignServers::new(&protocols, routing.key_route(), &routing.memory);
        routing.arrivals.protocols.get_or_init(|| protocols.open);
        let connections_max = [http.connections_max(), native.connections_max(), foreign.connections_max()];
        let dispatcher = Dispatcher {
            http: to_http,
            native: to_native,
            redis: to_redis,
            etcd: to_etcd,
            zookeeper: to_zookeeper,
            open: protocols.open,
            first_bytes_within: http.head_within(),
            stopping: CancellationToken::new(),
            places: SharedSlots::new(connections_max.into_iter().fold(0, usize::saturating_add)),
            memory: Arc::clone(&routing.memory),
            tls,
            accounts: Arc::clone(&routing.accounts),
            arrivals: Arc::clone(&routing.arrivals),
            failed_handshakes: LogThrottle::default(),
        };
        let stalls = kunci_process::spawn(routing.stalls.clone().run());
        tokio::join!(
            accept(Accepting::new(listener, "clients'", &routing.stalls), dispatcher, routing.stop.clone()),
            routing.serve(routes.clone(), stop.clone()),
            http.serve(from_http, routes, protocols.open, (foreign.gateway(), foreign.measures())),
            native.serve(from_native, &routing.accounts, stop.clone()),
            foreign.serve([from_redis, from_etcd, from_zookeeper], &routing.accounts, stop),
        );
        routing.close_links().await;
        stalls.abort();
    })
}

/// Passes each connection to the server for its protocol.
struct Dispatcher<S> {
    http: mpsc::Sender<Recognized<S>>,
    native: mpsc::Sender<Recognized<S>>,
    redis: mpsc::Sender<Recognized<S>>,
    etcd: mpsc::Sender<Recognized<S>>,
    zookeeper: mpsc::Sender<Recognized<S>>,
    open: EnabledProtocols,
    /// How long a connection may take to send the bytes that identify its protocol.
    first_bytes_within: Duration,
    /// Cancelled when the node stops, after which silent connections aren't waited for.
    stopping: CancellationToken,
    /// One slot for each connection whose protocol isn't known yet, including during its TLS handshake. So the silent peers of
    /// one address leave slots for others.
    places: Arc<SharedSlots>,
    memory: Arc<MemoryBudget>,
    tls: Option<ClientTls>,
    accounts: Arc<Accounts>,
    arrivals: Arc<Arrivals>,
    failed_handshakes: LogThrottle,
}

/// Accepts connections until the servers stop, including those that had arrived by then.
async fn accept(mut accepting: Accepting, dispatcher: Dispatcher<AcceptedStream>, stop: CancellationToken) {
    let dispatcher = Arc::new(dispatcher);
    let tasks = TaskTracker::new();
    let take = |stream: AcceptedStream| {
        let client = stream.peer_address().map(ClientAddress::from);
        let memory = dispatcher.memory.of_client(client);
        // Without room the connection is closed without an error message, because its protocol isn't known.
        if let Ok(place) = dispatcher.places.take(client)
            && let Ok(reserved) = memory.reserve(MemoryUse::Arrival, ARRIVAL_BYTES)
        {
            let dispatcher = Arc::clone(&dispatcher);
            kunci_process::spawn(tasks.track_future(async move {
                let recognized =
                    dispatcher.accounts.task(Payer::at(client), dispatcher.recognize(stream, memory)).await;
                drop(place);
                if let Some((protocol, stream)) = recognized {
                    dispatcher.hand_over(protocol, stream).await;
                }
                drop(reserved);
            }));
        }
    };
    loop {
        tokio::select! {
            biased;
            () = stop.cancelled() => break,
            stream = accepting.next() => take(stream),
        }
    }
    accepting.left_over().for_each(take);
    dispatcher.stopping.cancel();
    tasks.close();
    tasks.wait().await;
}

impl<S: ClientStream> Dispatcher<S> {
    /// Waits until a connection's protocol is known. `None` when that takes too long, or the peer closes it.
    async fn recognize(&self, stream: S, memory: ClientMemory) -> Option<(Protocol, Recognized<S>)> {
        let stopped = async {
            self.stopping.cancelled().await;
            sleep(LAST_BYTES_WITHIN).await;
        };
        let recognized = tokio::select! {
            biased;
            recognized = timeout(self.first_bytes_within, self.begin(stream, memory)) => recognized.ok()?,
            () = stopped => return None,
        };
        recognized.unwrap_or_else(|error| {
            tracing::debug!(%error, "a connection broke before it said what it speaks");
            None
        })
    }

    async fn begin(&self, stream: S, memory: ClientMemory) -> io::Result<Option<(Protocol, Recognized<S>)>> {
        let mut stream = Recognized::new(Secured::plain(stream), memory);
        let Some(protocol) = stream.read_first().await? else { return Ok(None) };
        match (protocol, &self.tls) {
            (Protocol::Tls, Some(tls)) => {
                let client = stream.peer_address();
                let secured = Box::pin(stream.secure(tls)).await;
                match secured.as_ref().map_err(|error| error.get_ref()?.downcast_ref::<rustls::Error>()) {
                    Ok(Some(_)) => {}
                    Ok(None) | Err(None) => self.arrivals.note_tls_check(),
                    Err(Some(error)) => self.warn_of_handshake(client, error),
                }
                secured
            }
            (Protocol::Http2, Some(_)) => {
                let text = "this node speaks TLS with its clients: give the client the cluster's ca.pem";
                self.note_refused(protocol, &stream, WITHOUT_TLS);
                refuse(&unserved::in_grpc(&self.failed_handshakes, Unserved::WithoutTls, text), &stream)
                    .await;
                Ok(None)
            }
            (Protocol::Http | Protocol::Native | Protocol::Redis, Some(_)) => {
                self.note_refused(protocol, &stream, WITHOUT_TLS);
                refuse(&unserved::without_tls(protocol), &stream).await;
                Ok(None)
            }
            (Protocol::Unknown, Some(_)) if stream.is_of_zookeeper() => {
                let text = "this node speaks TLS with its clients: set zookeeper.client.secure=true, or use_ssl in kazoo";
                self.note_refused(protocol, &stream, WITHOUT_TLS);
                refuse(&unserved::in_zookeeper(&self.failed_handshakes, text), &stream).await;
                Ok(None)
            }
            _ => Ok(Some((protocol, stream))),
        }
    }

    /// Records for imports a connection that is turned away, if a Redis, etcd or ZooKeeper client may have made it.
    fn note_refused(&self, protocol: Protocol, stream: &Recognized<S>, why: &str) {
        let system = match protocol {
            Protocol::Native => return,
            Protocol::Redis => Some(OldSystem::Redis),
            Protocol::Http | Protocol::Http2 => Some(OldSystem::Etcd),
            Protocol::Unknown if stream.is_of_zookeeper() => Some(OldSystem::ZooKeeper),
            Protocol::Tls | Protocol::Unknown => None,
        };
        let client = stream.peer_address().map(ClientAddress::from);
        self.arrivals.note_refused(ClientAttempt::new(system, client), why.to_owned());
    }

    /// Logs a handshake that TLS itself ended.
    fn warn_of_handshake(&self, client: Option<SocketAddr>, error: &rustls::Error) {
        let advice = match error {
            rustls::Error::PeerIncompatible(_) => {
                "it needs TLS 1.3, or without --tls13-required TLS 1.2 with ECDHE and AES-GCM or ChaCha20"
            }
            rustls::Error::NoCertificatesPresented | rustls::Error::InvalidCertificate(_) => {
                "it needs a valid certificate from an authority in --client-ca"
            }
            rustls::Error::AlertReceived(rustls::AlertDescription::DecryptError) => {
                "it trusts another authority with the same name as that of --tls-cert: give it this cluster's"
            }
            rustls::Error::AlertReceived(_) => {
                "check that it trusts the authority of --tls-cert, and uses a name in it"
            }
            _ => "check its settings for TLS",
        };
        let attempt = ClientAttempt::new(None, client.map(ClientAddress::from));
        self.arrivals.note_refused(attempt, format!("its TLS handshake failed: {error}; {advice}"));
        if let Some(times) = self.failed_handshakes.times(advice) {
            let client = client.map(tracing::field::display);
            tracing::warn!(client, times, "a client's TLS handshake failed: {error}; {advice}");
        }
    }

    async fn hand_over(&self, protocol: Protocol, stream: Recognized<S>) {
        let (needed, server) = match protocol {
            // Some paths are served even when HTTP is off, so the HTTP server decides.
            Protocol::Http => (None, &self.http),
            Protocol::Native => (Some(ClientProtocol::Native), &self.native),
            Protocol::Redis => (Some(ClientProtocol::Redis), &self.redis),
            Protocol::Http2 => (Some(ClientProtocol::Etcd), &self.etcd),
            Protocol::Unknown if stream.is_of_zookeeper() => {
                (Some(ClientProtocol::ZooKeeper), &self.zookeeper)
            }
            Protocol::Tls | Protocol::Unknown => {
                let why = match protocol {
                    Protocol::Tls => "it began a TLS handshake where the node expects none",
                    _ => "its first bytes belong to no protocol that the node knows",
                };
                self.note_refused(protocol, &stream, why);
                return refuse(&unserved::unknown(), &stream).await;
            }
        };
        if let Some(closed) = needed.filter(|needed| !self.open.has(*needed)) {
            self.note_refused(protocol, &stream, &closed.closed());
            let words = match closed {
                ClientProtocol::ZooKeeper => {
                    unserved::in_zookeeper(&self.failed_handshakes, &closed.closed())
                }
                ClientProtocol::Etcd => {
                    unserved::in_grpc(&self.failed_handshakes, Unserved::Closed, &closed.closed())
                }
                _ => unserved::of(protocol, Unserved::Closed, &closed.closed()),
            };
            return refuse(&words, &stream).await;
        }
        // A server that has ended takes no connection; this one is then closed.
        drop(server.send(stream).await);
    }
}
