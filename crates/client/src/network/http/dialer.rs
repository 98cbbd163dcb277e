//! Makes the HTTP library use the client's own connector and tasks.

use crate::network::connector::NodeConnector;
use futures::future::BoxFuture;
use http::Uri;
use http::uri::Scheme;
use hyper::rt::Executor;
use hyper_util::client::legacy::connect::{Connected, Connection};
use hyper_util::rt::TokioIo;
use kunci_process::BoxedStream;
use kunci_process::timeout;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_util::task::TaskTracker;
use tower_service::Service;

const CONNECT_WITHIN: Duration = Duration::from_secs(2);
/// How long the TLS handshake may take. A node that has just restarted has many handshakes to do at once.
const SECURE_WITHIN: Duration = Duration::from_secs(5);

/// Connects to the host of a URL.
#[derive(Clone, Debug)]
pub(super) struct Dialer {
    pub(super) connector: NodeConnector,
    pub(super) connects: OpenConnects,
}

/// The connects to one server that are under way.
#[derive(Clone, Debug, Default)]
pub(crate) struct OpenConnects(TaskTracker);

impl OpenConnects {
    /// Whether a call that has waited this long may still be resolving its server's name. Only the name lookup can make a
    /// connect last longer than its timeout.
    pub(crate) fn may_await_lookup(&self, waited: Duration) -> bool {
        waited > CONNECT_WITHIN && !self.0.is_empty()
    }
}

impl Service<Uri> for Dialer {
    type Response = TokioIo<HttpStream>;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<Self::Response>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let (connector, connecting) = (self.connector.clone(), self.connects.0.token());
        Box::pin(async move {
            let usual_port = if uri.scheme() == Some(&Scheme::HTTPS) { 443 } else { 80 };
            let port = uri.port_u16().unwrap_or(usual_port);
            let address = format!("{}:{port}", uri.host().unwrap_or_default());
            let late = |what, within: Duration| {
                io::Error::new(io::ErrorKind::TimedOut, format!("no {what} within {within:?}"))
            };
            let connected =
                kunci_process::timeout_after_lookup(CONNECT_WITHIN, connector.connect(&address)).await;
            drop(connecting);
            let stream = connected.map_err(|_| late("connection", CONNECT_WITHIN))??;
            let secured = timeout(SECURE_WITHIN, connector.secure(&address, stream)).await;
            Ok(TokioIo::new(HttpStream(secured.map_err(|_| late("TLS", SECURE_WITHIN))??)))
        })
    }
}

pub(super) struct HttpStream(BoxedStream);

impl Connection for HttpStream {
    fn connected(&self) -> Connected {
        Connected::new()
    }
}

impl AsyncRead for HttpStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, into)
    }
}

impl AsyncWrite for HttpStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}

/// Starts the HTTP library's connection tasks in the same way as the client's own tasks.
#[derive(Clone, Copy, Debug)]
pub(super) struct OwnTasks;

impl<F: Future<Output: Send + 'static> + Send + 'static> Executor<F> for OwnTasks {
    fn execute(&self, task: F) {
        kunci_process::spawn(task);
    }
}
