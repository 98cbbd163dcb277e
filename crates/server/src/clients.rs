//! The one address for clients of every protocol.
//!
//! Owns: taking connections, and that each goes to the server for the protocol of its first bytes. Never: reads a
//! request.

mod recognized;
mod secured;
mod tls;

use crate::doors::ForeignDoors;
use crate::http::HttpServer;
use crate::native::NativeServer;
use crate::protocols::{Door, DoorSettings, OpenDoors};
use crate::streams::{ClientStream, end};
use crate::tcp::Accepting;
use crate::unserved::{self, Unserved};
use futures::future::BoxFuture;
use kunci_api::Protocol;
use kunci_process::{Listener, LogThrottle, SharedSlots, Stream, sleep, timeout};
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

pub use tls::{ClientTls, ClientTlsFiles};

/// How long a connection that is open when the node stops may take to say what it speaks.
const LAST_BYTES_WITHIN: Duration = Duration::from_millis(100);
/// How long a peer whose protocol isn't spoken here has to read that.
const REFUSAL_WITHIN: Duration = Duration::from_secs(1);
/// Connections that a server hasn't taken yet. It takes them at once.
const HANDED_MAX: usize = 64;

/// Serves the open doors at one address until `stop`, and a moment longer if nobody called [`HttpServer::drain`] before;
/// then sends the answers that are under way, for a limited time. To be called once for each server.
///
/// Calls that wait are ended with a retriable refusal, and streams of events end. With `tls` clients speak TLS alone.
pub fn serve(
    listener: Listener,
    tls: Option<ClientTls>,
    doors: DoorSettings,
    http: HttpServer,
    native: NativeServer,
    stop: CancellationToken,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let (to_http, from_http) = mpsc::channel(HANDED_MAX);
        let (to_native, from_native) = mpsc::channel(HANDED_MAX);
        let (to_redis, from_redis) = mpsc::channel(HANDED_MAX);
        let (to_etcd, from_etcd) = mpsc::channel(HANDED_MAX);
        let foreign = ForeignDoors::new(doors, http.key_route());
        let connections_max = [http.connections_max(), native.connections_max(), foreign.connections_max()];
        let dispatcher = Dispatcher {
            http: to_http,
            native: to_native,
            redis: to_redis,
            etcd: to_etcd,
            open: doors.open,
            first_bytes_within: http.head_within(),
            stopping: CancellationToken::new(),
            places: SharedSlots::new(connections_max.into_iter().fold(0, usize::saturating_add)),
            tls,
            failed_handshakes: LogThrottle::default(),
        };
        let stopping = http.stopping();
        tokio::join!(
            accept(listener, dispatcher, stopping),
            http.serve(from_http, doors.open, (foreign.gateway(), foreign.measures()), stop.clone()),
            native.serve(from_native, stop.clone()),
            foreign.serve(from_redis, from_etcd, stop),
        );
    })
}

/// Passes each connection to the server for its protocol.
struct Dispatcher<S> {
    http: mpsc::Sender<Recognized<S>>,
    native: mpsc::Sender<Recognized<S>>,
    redis: mpsc::Sender<Recognized<S>>,
    etcd: mpsc::Sender<Recognized<S>>,
    open: OpenDoors,
    /// How long a connection may take to say what it speaks.
    first_bytes_within: Duration,
    /// The node stops: who says nothing isn't waited for.
    stopping: CancellationToken,
    /// One for each connection of which it isn't known yet what it speaks; a handshake of TLS is part of that. So silent
    /// peers of one address leave places to others.
    places: Arc<SharedSlots>,
    tls: Option<ClientTls>,
    failed_handshakes: LogThrottle,
}

/// Takes connections until the servers stop, and those that had come by then.
async fn accept(listener: Listener, dispatcher: Dispatcher<Stream>, stop: CancellationToken) {
    let dispatcher = Arc::new(dispatcher);
    let tasks = TaskTracker::new();
    let take = |stream: Stream| {
        let client = stream.peer_address().map(ClientAddress::from);
        // Without a place it is closed without a word: it isn't known in which language.
        if let Ok(place) = dispatcher.places.take(client) {
            let dispatcher = Arc::clone(&dispatcher);
            kunci_process::spawn(tasks.track_future(async move {
                let recognized = dispatcher.recognize(stream).await;
                drop(place);
                if let Some((protocol, stream)) = recognized {
                    dispatcher.hand_over(protocol, stream).await;
                }
            }));
        }
    };
    let mut accepting = Accepting::new(listener, "clients'");
    loop {
        tokio::select! {
            biased;
            () = stop.cancelled() => break,
            stream = accepting.next() => take(stream),
        }
    }
    accepting.left_over().into_iter().for_each(take);
    dispatcher.stopping.cancel();
    tasks.close();
    tasks.wait().await;
}

impl<S: ClientStream> Dispatcher<S> {
    /// Waits until a connection has said what it speaks. None when it doesn't in time, or goes.
    async fn recognize(&self, stream: S) -> Option<(Protocol, Recognized<S>)> {
        let stopped = async {
            self.stopping.cancelled().await;
            sleep(LAST_BYTES_WITHIN).await;
        };
        let recognized = tokio::select! {
            biased;
            recognized = timeout(self.first_bytes_within, self.begin(stream)) => recognized.ok()?,
            () = stopped => return None,
        };
        recognized.unwrap_or_else(|error| {
            tracing::debug!(%error, "a connection broke before it said what it speaks");
            None
        })
    }

    async fn begin(&self, stream: S) -> io::Result<Option<(Protocol, Recognized<S>)>> {
        let mut stream = Recognized::new(Secured::plain(stream));
        let Some(protocol) = stream.read_first().await? else { return Ok(None) };
        match (protocol, &self.tls) {
            (Protocol::Tls, Some(tls)) => {
                let client = stream.peer_address();
                stream.secure(tls).await.inspect_err(|error| self.warn_of_handshake(client, error))
            }
            (Protocol::Http | Protocol::Native | Protocol::Redis | Protocol::Http2, Some(_)) => {
                refuse(&unserved::without_tls(protocol), &stream).await;
                Ok(None)
            }
            _ => Ok(Some((protocol, stream))),
        }
    }

    /// Logs a handshake that TLS itself ended. A probe that just closes its connection isn't logged.
    fn warn_of_handshake(&self, client: Option<SocketAddr>, error: &io::Error) {
        let Some(error) = error.get_ref().and_then(|error| error.downcast_ref::<rustls::Error>()) else {
            return;
        };
        let advice = match error {
            rustls::Error::PeerIncompatible(_) => {
                "it needs TLS 1.3, or without --tls13-required TLS 1.2 with ECDHE and AES-GCM or ChaCha20"
            }
            rustls::Error::NoCertificatesPresented | rustls::Error::InvalidCertificate(_) => {
                "it needs a valid certificate from an authority in --client-ca"
            }
            rustls::Error::AlertReceived(_) => {
                "check that it trusts the authority of --tls-cert, and uses a name in it"
            }
            _ => "check its settings for TLS",
        };
        if let Some(times) = self.failed_handshakes.times(advice) {
            let client = client.map(tracing::field::display);
            tracing::warn!(client, times, "a client's TLS handshake failed: {error}; {advice}");
        }
    }

    async fn hand_over(&self, protocol: Protocol, stream: Recognized<S>) {
        let (door, server) = match protocol {
            // Some paths stay when this door is closed, so its server decides.
            Protocol::Http => (None, &self.http),
            Protocol::Native => (Some(Door::Native), &self.native),
            Protocol::Redis => (Some(Door::Redis), &self.redis),
            Protocol::Http2 => (Some(Door::Etcd), &self.etcd),
            Protocol::Tls | Protocol::Unknown => return refuse(&unserved::unknown(), &stream).await,
        };
        if let Some(closed) = door.filter(|door| !self.open.has(*door)) {
            return refuse(&unserved::of(protocol, Unserved::Closed, &closed.closed()), &stream).await;
        }
        // A server that has ended takes no connection; this one is then closed.
        drop(server.send(stream).await);
    }
}

/// Tells a connection why it isn't served, and ends it.
async fn refuse(words: &[u8], stream: &impl ClientStream) {
    // An empty socket takes this much at once.
    if stream.try_write(words).is_ok() {
        drop(timeout(REFUSAL_WITHIN, end(stream)).await);
    }
}
