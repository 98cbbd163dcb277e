//! Counts the bodies of HTTP requests and responses, and the calls that wait, against the node's memory for clients.

use super::Routing;
use crate::http_format::response::HttpRefusal;
use crate::service::CallSource;
use axum::body::{Body, Bytes};
use axum::response::{IntoResponse as _, Response};
use http::Request;
use http::request::Parts;
use http_body::{Body as HttpBody, Frame, SizeHint};
use kunci_api::wire::{Code, Problem};
use kunci_process::{ClientMemory, MemoryUse, NoMemory, Reservation};
use std::pin::Pin;
use std::task::{Context, Poll};

/// A body of this size is part of what its connection costs.
const SMALL_BODY_BYTES: usize = 4 << 10;
/// What a call takes while it waits, at the node of its client or at the leader.
const WAITING_CALL_BYTES: usize = 24 << 10;

/// Bytes that count until they are dropped.
pub(super) struct CountedBytes<B>(pub(super) B, pub(super) Reservation);

impl<B: AsRef<[u8]> + Send + 'static> CountedBytes<B> {
    pub(super) fn into_bytes(mut self) -> Bytes {
        self.1.resize(self.0.as_ref().len());
        Bytes::from_owner(self)
    }
}

impl<B: AsRef<[u8]>> AsRef<[u8]> for CountedBytes<B> {
    fn as_ref(&self) -> &[u8] {
        self.0.as_ref()
    }
}

/// The room that the response to a request must find. `None` for a write, whose response can't be refused any more.
pub(crate) fn need_of_response<B>(request: &Request<B>) -> Option<MemoryUse> {
    let is_monitoring = matches!(request.uri().path(), "/metrics" | "/cluster");
    request.method().is_safe().then_some(if is_monitoring {
        MemoryUse::Monitoring
    } else {
        MemoryUse::Request
    })
}

impl Routing {
    /// An empty reservation for a request's body. What nodes send to each other has no limit here: it may carry renewals, and the
    /// node of each client has counted that client's requests.
    pub(super) fn memory_for_body(&self, parts: &Parts) -> Reservation {
        let path = parts.uri.path();
        let is_of_node = ["/link/", "/between-cells/"].iter().any(|paths| path.starts_with(paths));
        let memory = if is_of_node { ClientMemory::default() } else { self.memory_of(parts) };
        let purpose = if path == "/leases/renew" { MemoryUse::Renewal } else { MemoryUse::Request };
        memory.reservation(purpose, SMALL_BODY_BYTES)
    }

    /// Reserves room for a call that may wait. An operator's forced end gets it in any case, because it ends waits.
    pub(super) fn memory_for_wait(&self, parts: &Parts) -> Result<Reservation, NoMemory> {
        let is_forced = ["/force-release", "/force-end"].iter().any(|end| parts.uri.path().ends_with(end));
        self.memory_of(parts).reserve(MemoryUse::Wait, if is_forced { 0 } else { WAITING_CALL_BYTES })
    }

    /// Counts a response's body until its client has read it. With a `need`, the response is refused if there is no room for it.
    pub(crate) fn counted(
        &self,
        response: Response,
        memory: ClientMemory,
        need: Option<MemoryUse>,
    ) -> Response {
        let bytes = response.body().size_hint().exact().and_then(|bytes| usize::try_from(bytes).ok());
        if bytes.is_some_and(|bytes| bytes <= SMALL_BODY_BYTES) {
            return response;
        }
        if let Some((bytes, need)) = bytes.zip(need).filter(|_| response.status().is_success())
            && let Err(why) = memory.reserve(need, bytes)
        {
            return self.without_memory(why).into_response();
        }
        response.map(|body| Body::new(CountedBody { body, memory }))
    }

    pub(super) fn without_memory(&self, why: NoMemory) -> HttpRefusal {
        self.refuse(Problem::new(Code::Overloaded, why.to_string()))
    }

    fn memory_of(&self, parts: &Parts) -> ClientMemory {
        self.memory.of_client(parts.extensions.get::<CallSource>().and_then(|from| from.address))
    }
}

/// A response's body whose pieces count until they are sent.
struct CountedBody {
    body: Body,
    memory: ClientMemory,
}

impl HttpBody for CountedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let frame = Pin::new(&mut self.body).poll_frame(cx);
        let counted = |bytes| {
            CountedBytes(bytes, self.memory.reservation(MemoryUse::Request, SMALL_BODY_BYTES)).into_bytes()
        };
        frame.map_ok(|frame| frame.map_data(counted))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
