//! Forwards the requests about keys that are ready at the same time in one call, and serves that call at the leader.
//!
//! The leader streams each answer as soon as it has it, so that no request waits for another of its batch. A leader of a release
//! without this path refuses the call, and gets the requests one by one.

use super::single::{self, ANSWER_BYTES_MAX, Forwarded, REQUEST_BYTES_MAX};
use crate::http_format::response::HttpRefusal;
use crate::routing::Routing;
use crate::routing::context::RoutingContext;
use crate::routing::link::ForwardFailure;
use crate::routing::{credentials, forwarder_term, late};
use crate::service::CallSource;
use axum::body::{Body, Bytes};
use axum::extract::Request;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use kunci_core::key::KeyRequest;
use kunci_process::fair::CallerTurn;
use kunci_replica::RequestSize;
use kunci_types::{ClientAddress, ClientNetwork, NodeId};
use serde::{Deserialize, Serialize, Serializer};
use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::oneshot;
use tokio::time::Instant;

/// The request's body is a list of [`BatchedRequest`], and the response a sequence of [`BatchedAnswer`], in postcard's format.
pub(super) const PATH: &str = "/link/key-batch";
const URI: &str = "http://leader/link/key-batch";
/// The most requests of one batch.
const REQUESTS_MAX: usize = 256;
/// A larger request is forwarded alone. So a batch stays below [`REQUEST_BYTES_MAX`].
const BATCHED_BYTES_MAX: usize = 3 << 10;

#[derive(Deserialize, Serialize)]
struct BatchedRequest<'a> {
    client: Option<SocketAddr>,
    credentials: Vec<String>,
    #[serde(serialize_with = "as_bytes")]
    request: &'a [u8],
}

#[derive(Deserialize, Serialize)]
struct BatchedAnswer<'a> {
    /// The request's place in the list.
    number: usize,
    is_problem: bool,
    /// The reply as [`single`] has it, or a problem as JSON.
    #[serde(serialize_with = "as_bytes")]
    answer: &'a [u8],
}

/// The same bytes as serde's default for a slice, which would copy them one by one.
fn as_bytes<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bytes(bytes)
}

/// What the requests of one batch have in common.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct BatchGroup {
    leader: NodeId,
    /// The network and credentials of a request that isn't small. The answers of a batch share a stream, where one caller's long
    /// ones would hold up the renewals of others.
    client: Option<(Option<ClientNetwork>, Vec<String>)>,
    /// Whether the protocol has exempted them from the check for late writes. A batch has one delay for all its writes.
    may_be_late: bool,
}

/// The requests that wait for the next batches.
#[derive(Default)]
pub(in crate::routing) struct KeyBatches(Mutex<Vec<(BatchGroup, WaitingRequest)>>);

struct WaitingRequest {
    /// Encoded, behind its ticket.
    request: Vec<u8>,
    from: CallSource,
    /// When the leader has to be reached.
    end: Instant,
    /// Gets `None` if the request is to be forwarded alone.
    answer: oneshot::Sender<Option<Forwarded>>,
}

/// Sends a request to the leader, which has to be reached by `end`. It waits only for tasks that are ready to run.
pub(super) async fn forward(
    routing: &Routing,
    (node_id, end): (NodeId, Instant),
    request: &KeyRequest,
    from: &CallSource,
    size: RequestSize,
    turn: &CallerTurn,
) -> Forwarded {
    let may_be_late = from.delay.is_none();
    let from = &CallSource { delay: late::delay_of_keys(request, from).cloned(), ..from.clone() };
    let request = Bytes::from(request.encode());
    if request.len() <= BATCHED_BYTES_MAX && !matches!(size, RequestSize::Large(_)) {
        let client =
            || (from.address.map(ClientNetwork::of), credentials::texts_of(&from.credentials).collect());
        let group =
            BatchGroup { leader: node_id, client: (size == RequestSize::Medium).then(client), may_be_late };
        let (answer, answered) = oneshot::channel();
        let waiting = WaitingRequest {
            request: forwarder_term::behind_ticket(from.forwarder, &request),
            from: from.clone(),
            end,
            answer,
        };
        if routing.key_batches.push(group, waiting) == 1 {
            kunci_process::spawn(send_waiting(routing.clone()));
        }
        if let Some(forwarded) = answered.await.unwrap_or(Some(Forwarded::Lost)) {
            return forwarded;
        }
    }
    // Boxed, because it would otherwise enlarge the future of a leader's own requests.
    Box::pin(single::forward(routing, (node_id, end), request, from, turn)).await
}

impl KeyBatches {
    /// Returns how many requests wait now.
    fn push(&self, group: BatchGroup, request: WaitingRequest) -> usize {
        let mut waiting = self.waiting();
        waiting.push((group, request));
        waiting.len()
    }

    fn waiting(&self) -> MutexGuard<'_, Vec<(BatchGroup, WaitingRequest)>> {
        // Each operation leaves the list consistent, so a poisoned lock is no reason to stop.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn send_waiting(routing: Routing) {
    // Tasks that are ready to run may add further requests.
    tokio::task::yield_now().await;
    let mut waiting = std::mem::take(&mut *routing.key_batches.waiting());
    waiting.sort_by(|(one, _), (other, _)| one.cmp(other));
    let (mut waiting, mut calls) = (waiting.into_iter().peekable(), FuturesUnordered::new());
    while let Some(group) = waiting.peek().map(|(group, _)| group.clone()) {
        let batch = std::iter::from_fn(|| waiting.next_if(|(own, _)| *own == group)).take(REQUESTS_MAX);
        calls.push(send(&routing, group.leader, batch.map(|(_, request)| request).collect()));
    }
    while calls.next().await.is_some() {}
}

/// Sends a batch, and passes its answers on. A request whose sender is dropped counts as lost.
async fn send(routing: &Routing, node_id: NodeId, batch: Vec<WaitingRequest>) {
    let all = |batch: Vec<WaitingRequest>, outcome: fn() -> Option<Forwarded>| {
        batch.into_iter().for_each(|waiting| drop(waiting.answer.send(outcome())));
    };
    let requests: Vec<_> = batch.iter().map(WaitingRequest::batched).collect();
    let (Ok(body), [first, _, ..]) = (postcard::to_allocvec(&requests), batch.as_slice()) else {
        return all(batch, || None);
    };
    let end = batch.iter().fold(first.end, |end, waiting| end.min(waiting.end));
    let mut call = single::post(URI, body.into());
    let delays = batch.iter().filter_map(|waiting| waiting.from.delay.as_ref());
    if let Some(longest) = delays.max_by_key(|delay| delay.so_far()) {
        call.extensions_mut().insert(longest.clone());
    }
    match single::send(routing, (node_id, end), call).await {
        Ok(response) if response.status().is_success() => {
            read_answers(
                response.into_body(),
                batch.into_iter().map(|waiting| Some(waiting.answer)).collect(),
            )
            .await;
        }
        // The leader has carried out nothing.
        Ok(_) => all(batch, || None),
        Err(ForwardFailure::NotSent(_)) => all(batch, || Some(Forwarded::NotSent)),
        Err(ForwardFailure::Lost(_)) => {}
    }
}

impl WaitingRequest {
    fn batched(&self) -> BatchedRequest<'_> {
        BatchedRequest {
            client: self.from.address.map(|address| SocketAddr::new(address.ip(), address.port())),
            credentials: credentials::texts_of(&self.from.credentials).collect(),
            request: &self.request,
        }
    }
}

async fn read_answers(mut body: Incoming, mut senders: Vec<Option<oneshot::Sender<Option<Forwarded>>>>) {
    let mut unread = Vec::new();
    while unread.len() <= ANSWER_BYTES_MAX
        && let Some(Ok(frame)) = body.frame().await
    {
        unread.extend_from_slice(frame.data_ref().map_or(&[], |data| data));
        let mut rest = unread.as_slice();
        while let Ok((BatchedAnswer { number, is_problem, answer }, after)) = postcard::take_from_bytes(rest)
        {
            if let Some(sender) = senders.get_mut(number).and_then(Option::take) {
                let read = if is_problem { single::read_problem } else { single::read_reply };
                drop(sender.send(Some(read(answer))));
            }
            rest = after;
        }
        unread.drain(..unread.len() - rest.len());
    }
}

pub(super) async fn answer(
    context: RoutingContext,
    CallSource { delay, forwarder, .. }: CallSource,
    request: Request,
) -> Result<Body, HttpRefusal> {
    let (parts, body) = request.into_parts();
    let bytes = context.read(&parts, body, REQUEST_BYTES_MAX).await?;
    let requests: Vec<BatchedRequest<'_>> =
        postcard::from_bytes(&bytes).map_err(|error| context.refuse(single::unreadable(&error)))?;
    let service = Arc::new(context.service.clone());
    let answers =
        requests.into_iter().enumerate().map(|(number, BatchedRequest { client, credentials, request })| {
            let credentials = credentials::of_texts(credentials.iter().map(String::as_str));
            let (ticket, request) = forwarder_term::split_ticket(request);
            let from = CallSource {
                address: client.map(ClientAddress::from),
                credentials,
                delay: delay.clone(),
                forwarder: forwarder_term::with_ticket(forwarder, ticket),
            };
            let (service, request) = (Arc::clone(&service), bytes.slice_ref(request));
            context.accounts.task(service.payer(&from), async move {
                let answer = single::carry_out(&service, &request, &from).await;
                (number, answer.map_err(|refused| serde_json::to_vec(&refused.problem).unwrap_or_default()))
            })
        });
    let chunks = answers.collect::<FuturesUnordered<_>>().ready_chunks(REQUESTS_MAX).map(|ready| {
        let encoded = ready.iter().try_fold(Vec::new(), |bytes, (number, answer)| {
            let (is_problem, Ok(answer) | Err(answer)) = (answer.is_err(), answer);
            postcard::to_extend(&BatchedAnswer { number: *number, is_problem, answer }, bytes)
        });
        // Encoding into a `Vec` can't fail.
        Ok::<_, Infallible>(encoded.unwrap_or_default())
    });
    Ok(Body::from_stream(chunks))
}

#[cfg(test)]
mod tests;
