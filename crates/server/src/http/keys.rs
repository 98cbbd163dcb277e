//! Forwards requests about keys (the locks of Redis and etcd clients) to the leader, and serves them there. They use the link,
//! the connection between members that also carries forwarded HTTP calls.
//!
//! The path exists only on links between members, so no client can reach it.

use super::answer::HttpRefusal;
use super::connections::HttpConnections;
use super::context::HandlerContext;
use super::credentials;
use super::forward::tries::{ForwardOutcome, LeaderCall, deposed, unreached, until_answered};
use super::link::{Call, ForwardFailure};
use crate::credentials::ProofSettings;
use crate::service::{CallSource, KeyIntent, Service};
use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::Request;
use axum::routing::post;
use http::{Method, Uri};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::Incoming;
use kunci_api::{Code, Problem};
use kunci_compat::{DoorResult, KeyAnswer};
use kunci_core::key::{KeyReply, KeyRequest};
use kunci_process::{timeout, timeout_at};
use kunci_replica::Lead;
use kunci_types::{NodeId, Revision};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// The request's body is the encoded request. The response is the revision in 8 bytes followed by the encoded reply, or a
/// problem.
const PATH: &str = "/link/keys";
const URI: &str = "http://leader/link/keys";
/// The size limit of a request: three times the largest transaction.
const REQUEST_BYTES_MAX: usize = 1 << 20;
/// The size limit of a response: twice what the range reads of a transaction can return.
const ANSWER_BYTES_MAX: usize = 64 << 20;
/// How long a request waits for a leader. Clients of Redis and etcd try no other node after an error, so this is longer than for
/// HTTP. It is shorter than 2 s, the shortest timeout among those clients.
const LEADER_WITHIN: Duration = Duration::from_millis(1_500);

/// Routes requests about keys to the leader. Clones share their state.
#[derive(Clone)]
pub(crate) struct KeyRoute(pub(super) HttpConnections);

impl KeyRoute {
    /// Lets the leader carry out a request.
    pub(crate) async fn ask(&self, request: &KeyRequest, from: &CallSource) -> DoorResult<KeyAnswer> {
        let service = self.service()?;
        until_answered(KeyCall { shared: &self.0, service, request, from }, service.lead_changes()).await
    }

    /// This node's service, once it belongs to a cluster.
    pub(crate) fn service(&self) -> DoorResult<&Service> {
        self.0.service.get().ok_or_else(|| Box::new(self.0.refuse_without_cluster().into_refused().problem))
    }

    /// Waits until this node belongs to a cluster.
    pub(crate) async fn entered(&self) -> &Service {
        self.0.service.wait().await
    }

    /// How the node authenticates its clients.
    pub(crate) fn proof(&self) -> &ProofSettings {
        &self.0.limits.proof
    }

    /// Cancelled when the node stops.
    pub(crate) fn stopping(&self) -> &CancellationToken {
        &self.0.stop
    }

    /// Waits until this node has known no leader for as long as a request would wait for one.
    pub(crate) async fn leaderless(&self) {
        let Ok(service) = timeout(LEADER_WITHIN, self.entered()).await else { return };
        let mut changes = service.lead_changes();
        loop {
            let lead = changes.borrow_and_update().clone();
            let changed = match lead {
                Lead::Nobody { since, .. } => timeout_at(since + LEADER_WITHIN, changes.changed()).await.ok(),
                Lead::Here | Lead::At { .. } => Some(changes.changed().await),
            };
            if !matches!(changed, Some(Ok(()))) {
                return;
            }
        }
    }
}

/// One request that is being sent to the leader.
struct KeyCall<'a> {
    shared: &'a HttpConnections,
    service: &'a Service,
    request: &'a KeyRequest,
    from: &'a CallSource,
}

impl LeaderCall for KeyCall<'_> {
    type Answer = DoorResult<KeyAnswer>;

    const LEADERLESS_MAX: Duration = LEADER_WITHIN;
    const TRIES_WITHIN: Duration = LEADER_WITHIN;

    async fn here(&mut self) -> ForwardOutcome<Self::Answer> {
        let answered = self.service.ask_keys(self.request.clone(), self.from).await;
        tried(answered.map(|stamped| stamped.body).map_err(|refused| Box::new(refused.problem)))
    }

    async fn there(
        &mut self,
        node_id: NodeId,
        changes: &mut watch::Receiver<Lead>,
        end: Instant,
    ) -> ForwardOutcome<Self::Answer> {
        self.shared.count_passed_on();
        let is_read = KeyIntent::only_reads(self.request);
        let asked = async {
            let connect = self.service.open_calls(node_id);
            self.shared.link.call(node_id, self.call(), connect, end).await
        };
        // Boxed, because it would otherwise enlarge the future of a leader's own requests.
        let asked = Box::pin(async { Ok(read_answer(asked.await?).await) });
        let answered = tokio::select! {
            biased;
            answered = asked => answered,
            // The link to an unresponsive leader may still be open. A read is retried as soon as that node no longer leads.
            () = deposed(changes, node_id), if is_read => Ok(None),
        };
        let problem = match answered {
            Ok(Some(answer)) => return tried(answer),
            Err(ForwardFailure::NotSent(_)) => unreached(),
            Ok(None) | Err(ForwardFailure::Lost(_)) if is_read => unreached(),
            Ok(None) | Err(ForwardFailure::Lost(_)) => Problem::new(
                Code::OutcomeUnknown,
                "the way to the leader broke before the answer came: read the key to find out what happened",
            ),
        };
        tried(Err(Box::new(self.service.refuse(problem).problem)))
    }

    fn refuse(&mut self, problem: Problem) -> Self::Answer {
        self.service.record_undecided_keys(self.request, self.from, problem.code);
        Err(Box::new(self.service.refuse(problem).problem))
    }

    fn give_up(&self) {
        self.service.record_undecided_keys(self.request, self.from, Code::NoLeader);
    }
}

impl KeyCall<'_> {
    /// The request as it goes to the leader.
    fn call(&self) -> Call {
        let mut call = Call::new(Full::new(Bytes::from(self.request.encode())));
        *call.method_mut() = Method::POST;
        *call.uri_mut() = Uri::from_static(URI);
        credentials::pass_on_source(self.from, call.headers_mut());
        call
    }
}

/// Decides whether a request may be retried. Only the error `no_leader` says that nothing was proposed, so that this is safe.
fn tried(answer: DoorResult<KeyAnswer>) -> ForwardOutcome<DoorResult<KeyAnswer>> {
    match &answer {
        Err(problem) if problem.code == Code::NoLeader => ForwardOutcome::InVain(answer),
        Ok(_) | Err(_) => ForwardOutcome::Over(answer),
    }
}

/// Reads the leader's response. `None` when it broke off, or can't be parsed.
async fn read_answer(answer: http::Response<Incoming>) -> Option<DoorResult<KeyAnswer>> {
    let is_reply = answer.status().is_success();
    let bytes = Limited::new(answer.into_body(), ANSWER_BYTES_MAX).collect().await.ok()?.to_bytes();
    if !is_reply {
        return serde_json::from_slice(&bytes).ok().map(Err);
    }
    let (revision, reply) = bytes.split_first_chunk()?;
    let revision = Revision::new(u64::from_be_bytes(*revision))?;
    Some(Ok(KeyAnswer { reply: KeyReply::decode(reply).ok()?, revision }))
}

/// The path to which other members forward requests. It is served whichever protocols this node has enabled.
pub(super) fn link_routes(shared: HttpConnections) -> Router {
    Router::new().route(PATH, post(answer)).with_state(shared)
}

async fn answer(context: HandlerContext, from: CallSource, request: Request) -> Result<Body, HttpRefusal> {
    let (parts, body) = request.into_parts();
    let bytes = context.read(&parts, body, REQUEST_BYTES_MAX).await?;
    let request = KeyRequest::decode(&bytes).map_err(|error| {
        let detail = format!("the leader can't read the request that another member passed on: {error}");
        context.refuse(Problem::new(Code::Invalid, detail))
    })?;
    let KeyAnswer { reply, revision } = context.service.ask_keys(request, &from).await?.body;
    Ok(Body::from([&revision.get().to_be_bytes()[..], &reply.encode()].concat()))
}
