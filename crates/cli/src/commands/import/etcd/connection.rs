//! Makes unary gRPC calls to an old etcd.

use crate::commands::import::address::{ANSWER_WITHIN, OldAddress};
use bytes::Bytes;
use futures::{StreamExt as _, stream};
use http::Request;
use http_body_util::{BodyExt as _, Full};
use hyper::client::conn::http2::{SendRequest, handshake};
use hyper_util::rt::{TokioExecutor, TokioIo};
use kunci_compat::etcd::wire::{AuthenticateResponse, UserLogin};
use kunci_process::BoxedStream;
use percent_encoding::percent_decode;
use prost::Message;
use std::io::{self, ErrorKind};
use tokio::net::TcpStream;
use tokio::runtime::Handle;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

const CALLS_AT_ONCE: usize = 64;
/// A message follows a flag for compression and its length.
const FRAME_HEAD_BYTES: usize = 5;

pub(super) struct OldEtcdConnection {
    sender: SendRequest<Full<Bytes>>,
    origin: String,
    token: Option<String>,
}

impl OldEtcdConnection {
    pub(super) fn open(address: &OldAddress) -> io::Result<Self> {
        let socket = address.socket()?;
        socket.set_nonblocking(true)?;
        let (sender, connection) = Handle::current().block_on(timeout(ANSWER_WITHIN, async {
            let mut stream: BoxedStream = Box::new(TcpStream::from_std(socket)?);
            if let Some((config, name)) = address.tls.clone() {
                stream = Box::new(TlsConnector::from(config).connect(name, stream).await?);
            }
            handshake(TokioExecutor::new(), TokioIo::new(stream)).await.map_err(io::Error::other)
        }))??;
        tokio::spawn(connection);
        let scheme = if address.tls.is_some() { "https" } else { "http" };
        let mut own = Self { sender, origin: format!("{scheme}://{}", address.authority), token: None };
        if let Some((name, password)) = address.user.clone().zip(address.password.clone()) {
            match own.call::<AuthenticateResponse>("Auth/Authenticate", UserLogin { name, password }) {
                Err(error) if error.to_string().ends_with("authentication is not enabled") => {}
                answer => own.token = Some(answer?.token),
            }
        }
        Ok(own)
    }

    /// Calls a method, named as in `KV/Range`.
    pub(super) fn call<A: Message + Default>(&self, method: &str, request: impl Message) -> io::Result<A> {
        Handle::current().block_on(self.send(method, request))
    }

    /// Calls a method with each request, several at a time.
    pub(super) fn call_each<A: Message + Default>(
        &self,
        method: &str,
        requests: impl Iterator<Item = impl Message>,
    ) -> Vec<io::Result<A>> {
        let calls = stream::iter(requests).map(|request| self.send(method, request));
        Handle::current().block_on(calls.buffered(CALLS_AT_ONCE).collect())
    }

    async fn send<A: Message + Default>(&self, method: &str, message: impl Message) -> io::Result<A> {
        let frame =
            [&[0][..], &(message.encoded_len() as u32).to_be_bytes(), &message.encode_to_vec()].concat();
        let mut request = Request::post(format!("{}/etcdserverpb.{method}", self.origin))
            .header("content-type", "application/grpc")
            .header("te", "trailers");
        if let Some(token) = &self.token {
            request = request.header("token", token);
        }
        let request = request.body(frame.into()).map_err(io::Error::other)?;
        let exchange = async {
            let (head, body) = self.sender.clone().send_request(request).await?.into_parts();
            body.collect().await.map(|body| (head, body))
        };
        let (head, body) = timeout(ANSWER_WITHIN, exchange).await?.map_err(io::Error::other)?;
        let field =
            |name| body.trailers().unwrap_or(&head.headers).get(name).map(http::HeaderValue::as_bytes);
        let text = percent_decode(field("grpc-message").unwrap_or(b"its response isn't one of etcd"))
            .decode_utf8_lossy()
            .into_owned();
        match field("grpc-status") {
            Some(b"0") => Ok(A::decode(body.to_bytes().get(FRAME_HEAD_BYTES..).unwrap_or_default())?),
            // INVALID_ARGUMENT, as for a wrong password; PERMISSION_DENIED; UNAUTHENTICATED.
            Some(b"3" | b"7" | b"16") => Err(io::Error::new(ErrorKind::PermissionDenied, text)),
            _ => Err(io::Error::other(text)),
        }
    }
}
