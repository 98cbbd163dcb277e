//! Makes HTTP calls from any simulated host to a node. Each call has its own connection, and is never retried.

use crate::network::HostNetwork;
use http::header::AUTHORIZATION;
use http::{Method, Request, Response, request};
use http_body_util::{BodyExt as _, Full};
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http1::handshake;
use hyper_util::rt::TokioIo;
use serde_json::Value;
use std::io;

/// The sender of a call.
#[derive(Clone, Copy, Debug)]
pub struct CallFrom<'a> {
    pub host: &'a HostNetwork,
    /// Its access token; `None` sends none.
    pub token: Option<&'a str>,
}

/// A node's answer.
#[derive(Clone, Debug)]
pub struct HttpAnswer {
    pub status: u16,
    /// `Kunci-Position`: the place of the answer in the order of the log.
    pub position: String,
    /// The body; null when it isn't JSON.
    pub body: Value,
}

/// Sends a call to the node at `address`, in the caller's process, and waits for the whole answer. If this is dropped,
/// the connection is closed.
///
/// # Errors
/// When there is no connection, or it breaks before the whole answer has come: the call may have taken effect then.
pub async fn call(
    from: CallFrom<'_>,
    address: &str,
    method: Method,
    path: &str,
    body: Option<&Value>,
) -> io::Result<HttpAnswer> {
    let (answer, _connection) = send(from, address, method, path, body).await?;
    let status = answer.status().as_u16();
    let position = answer.headers().get("kunci-position").and_then(|position| position.to_str().ok());
    let position = position.unwrap_or_default().to_owned();
    let bytes = answer.into_body().collect().await.map_err(io::Error::other)?.to_bytes();
    Ok(HttpAnswer { status, position, body: serde_json::from_slice(&bytes).unwrap_or(Value::Null) })
}

/// Gets a whole body that isn't JSON; `None` at any error.
pub(crate) async fn download(from: CallFrom<'_>, address: &str, path: &str) -> Option<Bytes> {
    let (answer, _connection) = send(from, address, Method::GET, path, None).await.ok()?;
    Some(answer.into_body().collect().await.ok()?.to_bytes())
}

/// Opens a stream of events, and calls `on_event` with each event when it comes, until the stream ends. An error counts as an
/// event.
///
/// # Errors
/// When there is no connection, or it breaks.
pub async fn events(
    from: CallFrom<'_>,
    address: &str,
    path: &str,
    mut on_event: impl FnMut(&Value),
) -> io::Result<()> {
    let (answer, _connection) = send(from, address, Method::GET, path, None).await?;
    let mut body = answer.into_body();
    let mut unread = Vec::new();
    let mut take = |line: &[u8]| {
        // Only the data of events is JSON.
        if let Ok(event) = serde_json::from_slice(line.strip_prefix(b"data: ").unwrap_or(line)) {
            on_event(&event);
        }
    };
    while let Some(frame) = body.frame().await {
        unread.extend_from_slice(frame.map_err(io::Error::other)?.data_ref().map_or(&[], Bytes::as_ref));
        while let Some(end) = unread.iter().position(|byte| *byte == b'\n') {
            take(unread.get(..end).unwrap_or_default());
            unread.drain(..=end);
        }
    }
    take(&unread);
    Ok(())
}

/// Adds the header with the access token. Without a token, it forges the header by which a cluster member vouches for a caller,
/// as an attacker could after reading a token's hash in a backup.
pub(crate) fn with_token(request: request::Builder, token: Option<&str>) -> request::Builder {
    match token {
        Some(token) => request.header(AUTHORIZATION, format!("Bearer {token}")),
        None => {
            let stolen = crate::workload::token_with_all_rights();
            request.header("kunci-credentials", format!("token {} {}", stolen.id(), stolen.hash().hex()))
        }
    }
}

async fn send(
    from: CallFrom<'_>,
    address: &str,
    method: Method,
    path: &str,
    body: Option<&Value>,
) -> io::Result<(Response<Incoming>, EndsWith)> {
    let stream = from.host.connect(address).await?;
    let (mut sender, connection) = handshake(TokioIo::new(stream)).await.map_err(io::Error::other)?;
    let connection = EndsWith(kunci_process::spawn(connection).abort_handle());
    let bytes = body.map_or_else(Bytes::new, |body| Bytes::from(body.to_string()));
    let request = Request::builder().method(method).uri(path).header("host", address);
    let request = with_token(request, from.token).header("content-type", "application/json");
    let request = request.body(Full::new(bytes)).map_err(io::Error::other)?;
    Ok((sender.send_request(request).await.map_err(io::Error::other)?, connection))
}

/// Aborts the task of a connection when the call that owns it is dropped.
struct EndsWith(tokio::task::AbortHandle);

impl Drop for EndsWith {
    fn drop(&mut self) {
        self.0.abort();
    }
}
