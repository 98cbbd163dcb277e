//! The service behind the proxy, in the test itself.
//!
//! The path of a request decides how the service handles it. The service records all writes, and never compares a token.

use bytes::Bytes;
use http::{Method, Request, Response, StatusCode};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use kunci_harness::until;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

/// One write that took effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Written {
    pub(crate) path: String,
    pub(crate) token: u64,
    pub(crate) body: String,
}

/// A service that runs until it is dropped.
#[derive(Clone)]
pub(crate) struct Upstream {
    address: SocketAddr,
    state: Arc<State>,
    _runtime: Arc<tokio::runtime::Runtime>,
}

#[derive(Default)]
struct State {
    /// Every request that arrived, also those without effect.
    came: Mutex<Vec<String>>,
    /// The paths of the writes whose whole body has arrived.
    received: Mutex<Vec<String>>,
    written: Mutex<Vec<Written>>,
    /// Writes to `/held` wait for this.
    released: CancellationToken,
}

impl Upstream {
    pub(crate) fn start() -> Self {
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let state = Arc::<State>::default();
        let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
        let address = listener.local_addr().unwrap();
        let serving = Arc::clone(&state);
        runtime.spawn(async move {
            loop {
                let Ok((stream, _)) = listener.accept().await else { return };
                let state = Arc::clone(&serving);
                tokio::spawn(async move {
                    let service = service_fn(move |request| answer(request, Arc::clone(&state)));
                    drop(http1::Builder::new().serve_connection(TokioIo::new(stream), service).await);
                });
            }
        });
        Self { address, state, _runtime: Arc::new(runtime) }
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    /// The writes, in the order in which they took effect.
    pub(crate) fn written(&self) -> Vec<Written> {
        self.state.written.lock().unwrap().clone()
    }

    /// The tokens of the writes, in order.
    pub(crate) fn tokens(&self) -> Vec<u64> {
        self.written().iter().map(|written| written.token).collect()
    }

    /// Method and path of every request that came.
    pub(crate) fn came(&self) -> Vec<String> {
        self.state.came.lock().unwrap().clone()
    }

    /// Waits until a request with these words came.
    pub(crate) fn wait_came(&self, words: &str) {
        until(&format!("{words} came"), || self.came().iter().any(|came| came.contains(words)));
    }

    /// Waits for the whole body of a write. From then on it takes effect, whatever happens to its connection.
    pub(crate) fn wait_received(&self, path: &str) {
        until(&format!("{path} is received"), || {
            self.state.received.lock().unwrap().iter().any(|one| one == path)
        });
    }

    /// Lets the writes to `/held` take effect, and waits until they have.
    pub(crate) fn release_held(&self) {
        self.state.released.cancel();
        until("all writes are done", || self.written().len() == self.state.received.lock().unwrap().len());
    }
}

type Answer = Result<Response<UnsyncBoxBody<Bytes, hyper::Error>>, hyper::Error>;

async fn answer(request: Request<Incoming>, state: Arc<State>) -> Answer {
    let (parts, body) = request.into_parts();
    let path = parts.uri.path().to_owned();
    let full = |text: String| Full::new(Bytes::from(text)).map_err(|never| match never {}).boxed_unsync();
    let head = parts
        .headers
        .iter()
        .map(|(name, value)| format!("{name}: {}", String::from_utf8_lossy(value.as_bytes())));
    let head = head.collect::<Vec<_>>().join("\n");
    state.came.lock().unwrap().push(format!("{} {path}", parts.method));
    let mut words = path.split('/').skip(1);
    match words.next().unwrap_or_default() {
        "echo" => return Ok(Response::new(body.boxed_unsync())),
        "head" => return Ok(Response::new(full(head))),
        "early" => {
            let mut response = Response::new(full("too much".to_owned()));
            *response.status_mut() = StatusCode::PAYLOAD_TOO_LARGE;
            return Ok(response);
        }
        _ if [Method::GET, Method::HEAD].contains(&parts.method) => {
            return Ok(Response::new(full("read".to_owned())));
        }
        _ => {}
    }
    // An incomplete body isn't a write.
    let body = String::from_utf8_lossy(&body.collect().await?.to_bytes()).into_owned();
    let token =
        parts.headers.get("x-kunci-token").map_or(0, |token| token.to_str().unwrap().parse().unwrap());
    let after_ms = if path.starts_with("/slow/") { words.next().unwrap().parse().unwrap() } else { 0 };
    let written = Written { path: path.clone(), token, body };
    // This runs in a task of its own, so that it goes on if the connection ends.
    let writing = tokio::spawn(async move {
        state.received.lock().unwrap().push(written.path.clone());
        if written.path.starts_with("/held") {
            state.released.cancelled().await;
        }
        tokio::time::sleep(Duration::from_millis(after_ms)).await;
        state.written.lock().unwrap().push(written);
    });
    writing.await.unwrap();
    if path.starts_with("/hang") {
        std::future::pending::<()>().await;
    }
    let long = if path.starts_with("/long") { "x".repeat(8 << 20) } else { "written".to_owned() };
    Ok(Response::new(full(long)))
}
