//! One kept HTTP connection.
//!
//! Dropping it closes the stream at once, so an answer that is still to come is lost.

use super::TestedCluster;
use crate::history::{Position, RecordedAnswer};
use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, Request};
use http_body_util::{BodyExt as _, Full};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use serde_json::Value;
use std::io;
use std::time::Duration;
use tokio::task::JoinHandle;

const CONNECT_WITHIN: Duration = Duration::from_millis(500);

pub(super) struct HttpConnection {
    sender: SendRequest<Full<Bytes>>,
    driver: JoinHandle<()>,
    host: String,
}

pub(super) struct HttpRequest {
    pub(super) method: &'static str,
    pub(super) path: String,
    pub(super) body: Option<Value>,
}

impl HttpConnection {
    pub(super) async fn open<C: TestedCluster>(cluster: &C, node: &C::Node) -> io::Result<Self> {
        let host = cluster.address(node);
        let stream = kunci_process::timeout(CONNECT_WITHIN, cluster.connect(&host)).await;
        let stream = stream.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))??;
        let (sender, connection) = handshake(TokioIo::new(stream)).await.map_err(io::Error::other)?;
        // The connection's errors are ignored here, because its calls fail with them too.
        let driver = kunci_process::spawn(async move { drop(connection.await) });
        Ok(Self { sender, driver, host })
    }

    /// Whether the node hasn't closed it, as far as it is known.
    pub(super) fn is_open(&self) -> bool {
        !self.sender.is_closed()
    }

    /// Makes one call. After an error it is unknown whether the call took effect.
    pub(super) async fn ask(
        &mut self,
        cluster: &impl TestedCluster,
        asked: &HttpRequest,
    ) -> Result<RecordedAnswer, String> {
        let bytes = asked.body.as_ref().map(|body| Bytes::from(body.to_string())).unwrap_or_default();
        let request = Request::builder().method(asked.method).uri(&asked.path).header("host", &self.host);
        let request = cluster.add_credentials(request).header(CONTENT_TYPE, "application/json");
        let request = request.body(Full::new(bytes)).map_err(|error| error.to_string())?;
        let response = self.sender.send_request(request).await.map_err(|error| error.to_string())?;
        let (head, body) = response.into_parts();
        let body = body.collect().await.map_err(|error| error.to_string())?.to_bytes();
        Ok(RecordedAnswer {
            status: head.status.as_u16(),
            position: text(&head.headers, "kunci-position").and_then(Position::parse),
            leader: text(&head.headers, "kunci-leader").map(str::to_owned),
            body: serde_json::from_slice(&body).unwrap_or_default(),
        })
    }
}

impl Drop for HttpConnection {
    fn drop(&mut self) {
        self.driver.abort();
    }
}

fn text<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}
