//! Serves one HTTP/2 connection of a gRPC client, within its limits. No call outlives its connection.

use crate::ProtocolNode;
use crate::etcd::authority::UrlAuthority;
use crate::etcd::call::EtcdCall;
use crate::etcd::grpc;
use crate::etcd::peer::{CALLS_MAX, EtcdPeer, HELD_BYTES_MAX};
use futures::FutureExt as _;
use futures::future::{BoxFuture, OptionFuture};
use http::{Request, Response};
use hyper::body::Incoming;
use hyper::rt::Executor;
use hyper::server::conn::http2::Builder;
use hyper::service::Service;
use hyper_util::rt::{TokioIo, TokioTimer};
use kunci_process::BoxedStream;
use kunci_process::stall::InputWatch;
use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::body::Body;

/// A silent client is pinged after this long. Its waiters leave their queues when it doesn't answer.
const PING_AFTER: Duration = Duration::from_secs(10);
const PONG_WITHIN: Duration = Duration::from_secs(20);
/// A connection is closed when it has had no call between two checks, which are at least this and its longest TTL apart.
/// Clients reconnect when they need to.
const IDLE_LOOK_EVERY: Duration = Duration::from_secs(300);
/// How long the calls of a connection that is being closed have to end.
const CLOSE_WITHIN: Duration = Duration::from_secs(2);
/// The most bytes of a call's metadata.
const HEAD_BYTES_MAX: u32 = 16 << 10;
/// The flow-control windows: how much a client may send ahead on one call, and on all calls together.
const CALL_WINDOW_BYTES: u32 = 64 << 10;
const CONNECTION_WINDOW_BYTES: u32 = 1 << 20;

/// Serves a connection to its end.
pub(crate) async fn serve(node: &Arc<dyn ProtocolNode>, stream: BoxedStream, peer: &Arc<EtcdPeer>) {
    let calls = ConnectionCalls { ended: CancellationToken::new(), running: TaskTracker::new() };
    let _guard = calls.ended.clone().drop_guard();
    let was_used = Arc::new(AtomicBool::new(false));
    let first_call = CancellationToken::new();
    let service = GrpcService {
        node: node.clone(),
        peer: peer.clone(),
        was_used: was_used.clone(),
        first_call: first_call.clone(),
    };
    let connection = Builder::new(calls.clone())
        .timer(TokioTimer::new())
        .keep_alive_interval(PING_AFTER)
        .keep_alive_timeout(PONG_WITHIN)
        .max_concurrent_streams(CALLS_MAX)
        .max_header_list_size(HEAD_BYTES_MAX)
        .initial_stream_window_size(CALL_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        // The calls of one program often share a deadline, and are all cancelled at once.
        .max_pending_accept_reset_streams(CALLS_MAX as usize)
        // A `Date` header would need the wall clock, and gRPC has no use for it.
        .auto_date_header(false)
        .serve_connection(TokioIo::new(UrlAuthority::new(stream)), service);
    let mut connection = pin!(connection);
    let idle = async {
        kunci_process::sleep(IDLE_LOOK_EVERY).await;
        while was_used.swap(false, Ordering::Relaxed) || !calls.running.is_empty() {
            let ttl = Duration::from_secs(peer.longest_ttl.load(Ordering::Relaxed));
            kunci_process::sleep(IDLE_LOOK_EVERY.max(ttl)).await;
        }
    };
    let stale = async {
        OptionFuture::from(peer.client.input.as_ref().map(InputWatch::stale)).await?;
        // If GOAWAY comes together with the settings, gRPC's C core retries its call on this connection in a tight loop, and
        // allocates until the call's deadline. Its first call shows that it is past that point.
        first_call.cancelled().await;
        Some(())
    };
    let served = async {
        tokio::select! {
            biased;
            served = connection.as_mut() => return served,
            Some(()) = stale => {}
        }
        // Its writes would be late. After GOAWAY the client sends new calls over a new connection, and those that run go on.
        connection.as_mut().graceful_shutdown();
        connection.as_mut().await
    };
    tokio::select! {
        biased;
        () = peer.overdrawn.cancelled() => {
            let client = peer.client.address.map(tracing::field::display);
            tracing::warn!(client, HELD_BYTES_MAX, "an etcd client doesn't read its answers, or the node has no memory for them: it is cut off");
            return;
        }
        served = served => {
            if let Err(error) = served {
                tracing::debug!(%error, "an etcd connection broke");
            }
            return;
        }
        () = peer.stop.cancelled() => {}
        () = idle => {}
    }
    connection.as_mut().graceful_shutdown();
    // Waiters that the shutdown has ended remove their keys from the queues while the node still serves.
    let closed = futures::future::join(connection, peer.lasting_calls_ended());
    drop(kunci_process::timeout(CLOSE_WITHIN, closed).await);
}

struct GrpcService {
    node: Arc<dyn ProtocolNode>,
    peer: Arc<EtcdPeer>,
    was_used: Arc<AtomicBool>,
    /// Cancelled when the first call has come.
    first_call: CancellationToken,
}

impl Service<Request<Incoming>> for GrpcService {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Response<Body>, Infallible>>;

    fn call(&self, request: Request<Incoming>) -> Self::Future {
        if !self.was_used.swap(true, Ordering::Relaxed) {
            self.first_call.cancel();
        }
        let call = EtcdCall::new(self.node.clone(), self.peer.clone(), &request);
        grpc::serve(call, request.map(Body::new)).map(Ok).boxed()
    }
}

/// Runs the calls of one connection, and none of them for longer than the connection.
#[derive(Clone)]
struct ConnectionCalls {
    ended: CancellationToken,
    running: TaskTracker,
}

impl<F: Future<Output: Send> + Send + 'static> Executor<F> for ConnectionCalls {
    fn execute(&self, call: F) {
        let (ended, call) = (self.ended.clone(), kunci_process::fair::subtask(call));
        kunci_process::spawn(self.running.track_future(async move {
            tokio::select! {
                biased;
                () = ended.cancelled() => {}
                _ = call => {}
            }
        }));
    }
}
