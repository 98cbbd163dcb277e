//! Makes gRPC calls to a node's etcd protocol, all on one HTTP/2 connection. A call is never retried.

use super::KeyLink;
use crate::randomness::Seeded;
use crate::workload::access;
use bytes::{Buf as _, Bytes, BytesMut};
use futures::{StreamExt as _, stream};
use http::{HeaderMap, Request};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt as _, Full, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::client::conn::http2::{SendRequest, handshake};
use hyper::rt::Executor;
use hyper_util::rt::TokioIo;
use prost::Message;
use std::convert::Infallible;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The bytes before each message: a flag, and its length.
const HEAD_BYTES: usize = 5;

type RequestBody = UnsyncBoxBody<Bytes, Infallible>;

/// Why a call has no answer.
#[derive(Debug)]
pub(super) enum GrpcFailure {
    /// The node ended it with this status and message.
    Status(String, String),
    /// Its connection failed.
    Broken(#[expect(dead_code, reason = "it is for the trace")] String),
}

/// Whether the client's side of a call ends after its message.
#[derive(Clone, Copy)]
pub(super) enum AfterRequest {
    Closes,
    StaysOpen,
}

/// A client's connection, which is made when a call needs it.
pub(super) struct GrpcChannel {
    link: KeyLink,
    state: Mutex<ChannelState>,
}

struct ChannelState {
    random: Seeded,
    sender: Option<SendRequest<RequestBody>>,
    /// When the connection last worked.
    worked_us: u64,
}

/// The answers of one call.
pub(super) struct GrpcAnswers {
    body: Incoming,
    unread: BytesMut,
}

#[derive(Clone)]
struct InProcess;

impl<F: Future<Output: Send> + Send + 'static> Executor<F> for InProcess {
    fn execute(&self, future: F) {
        kunci_process::spawn(future);
    }
}

impl GrpcChannel {
    pub(super) fn new(link: KeyLink) -> Self {
        let random = link.sim().random(&format!("nodes of {} since {}", link.name, link.now_us()));
        Self { link, state: Mutex::new(ChannelState { random, sender: None, worked_us: 0 }) }
    }

    fn state(&self) -> MutexGuard<'_, ChannelState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Makes the next call on a new connection. The old one ends with its last call.
    pub(super) fn turn(&self) {
        self.state().sender = None;
    }

    /// When the connection last worked, or was begun.
    pub(super) fn worked_us(&self) -> u64 {
        let state = self.state();
        if state.sender.is_some() { state.worked_us } else { self.link.now_us() }
    }

    async fn sender(&self) -> Result<SendRequest<RequestBody>, GrpcFailure> {
        if let Some(sender) = self.state().sender.clone() {
            return Ok(sender);
        }
        let (node, began_us) = (self.state().random.bits(), self.link.now_us());
        let stream = self.link.connect(node).await.map_err(broken)?;
        let (sender, connection) = handshake(InProcess, TokioIo::new(stream)).await.map_err(broken)?;
        // The connection's errors are ignored here, because its calls fail with them too.
        kunci_process::spawn(connection);
        let mut state = self.state();
        (state.sender, state.worked_us) = (Some(sender.clone()), began_us);
        Ok(sender)
    }

    /// Begins a call with one message.
    pub(super) async fn call(
        &self,
        path: &str,
        message: &impl Message,
        after: AfterRequest,
    ) -> Result<GrpcAnswers, GrpcFailure> {
        let message = message.encode_to_vec();
        let framed = Bytes::from([&[0][..], &(message.len() as u32).to_be_bytes(), &message].concat());
        let body = match after {
            AfterRequest::Closes => Full::new(framed).boxed_unsync(),
            AfterRequest::StaysOpen => {
                StreamBody::new(stream::iter([Ok(Frame::data(framed))]).chain(stream::pending()))
                    .boxed_unsync()
            }
        };
        let mut request = Request::post(format!("http://kunci{path}"))
            .header("content-type", "application/grpc")
            .header("te", "trailers");
        if let Some(token) = access::token(self.link.sim()) {
            request = request.header("token", token);
        }
        let request = request.body(body).map_err(broken)?;
        let (head, body) = self.sender().await?.send_request(request).await.map_err(broken)?.into_parts();
        self.state().worked_us = self.link.now_us();
        status(&head.headers).map_or(Ok(GrpcAnswers { body, unread: BytesMut::new() }), Err)
    }
}

impl GrpcAnswers {
    /// The next message. The end of the call is a failure too.
    pub(super) async fn next<M: Message + Default>(&mut self) -> Result<M, GrpcFailure> {
        loop {
            let length = self.unread.get(1..HEAD_BYTES).map(|mut length| length.get_u32() as usize);
            if let Some(length) = length.filter(|length| self.unread.len() >= HEAD_BYTES + length) {
                let message = self.unread.split_to(HEAD_BYTES + length).split_off(HEAD_BYTES);
                return M::decode(message)
                    .map_err(|error| GrpcFailure::Status(String::new(), error.to_string()));
            }
            let frame = self.body.frame().await.ok_or_else(|| broken("no status"))?.map_err(broken)?;
            if let Some(failure) = frame.trailers_ref().and_then(status) {
                return Err(failure);
            }
            self.unread.extend_from_slice(frame.data_ref().map_or(&[], Bytes::as_ref));
        }
    }
}

fn status(headers: &HeaderMap) -> Option<GrpcFailure> {
    let text = |name: &str| Some(headers.get(name)?.to_str().ok()?.replace("%20", " "));
    Some(GrpcFailure::Status(text("grpc-status")?, text("grpc-message").unwrap_or_default()))
}

#[expect(clippy::needless_pass_by_value, reason = "`map_err` calls it")]
fn broken(error: impl ToString) -> GrpcFailure {
    GrpcFailure::Broken(error.to_string())
}
