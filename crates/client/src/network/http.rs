//! Sends HTTP calls to one server over pooled connections, and notices when the server falls silent.
//!
//! A call with an unknown outcome is never repeated here. The error says whether it may have been applied.

mod body;
mod dialer;
mod events;
mod first_alive;

pub(crate) use body::StreamedBody;
pub(crate) use events::{Events, SentEvent};
pub(crate) use first_alive::first_alive;

pub(crate) use dialer::OpenConnects;

use crate::network::call_error::CallError;
use crate::network::connector::NodeConnector;
use crate::network::tls::is_tls_refusal;
use crate::protocol::http_call::{ANSWER_WITHIN, HttpCall, encode};
use crate::protocol::request::Request;
use crate::protocol::response::Decision;
use bytes::Bytes;
use dialer::{Dialer, OwnTasks};
use futures::future::BoxFuture;
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE};
use http::{HeaderValue, Response, StatusCode};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::Incoming;
use hyper_util::client::legacy::Client as Pool;
use hyper_util::rt::TokioTimer;
use kunci_api::wire::native::{Secret, WaitFor};
use kunci_api::wire::{Applied, CELL_HEADER, Code, Problem};
use kunci_process::{sleep, timeout, timeout_after_lookup};
use kunci_types::{ReplicationMode, Wait};
use std::error::Error as StdError;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// A server that is silent for this long is asked whether it is alive, and then again at growing intervals.
const ASK_AFTER: Duration = Duration::from_secs(1);
const ASK_EVERY_MAX: Duration = Duration::from_secs(10);
/// A server that doesn't answer the liveness check within this time counts as dead.
const ALIVE_WITHIN: Duration = Duration::from_secs(4);
/// The largest response body. The largest page of a list is far below this.
const BODY_BYTES_MAX: usize = 64 << 20;
/// How long the first acquire waits before it asks whether the server is a node at all.
const IDENTIFY_AFTER: Duration = Duration::from_millis(50);
const SAYS_NOTHING: &str = "the server accepts and says nothing";
/// The header with the id of the cluster that answered.
const CLUSTER_HEADER: &str = "kunci-cluster";

/// The server behind one URL. A clone is another handle to the same connections.
#[derive(Clone, Debug)]
pub(crate) struct HttpServer {
    url: Arc<str>,
    pool: Pool<Dialer, Full<Bytes>>,
    pub(crate) connects: OpenConnects,
    has_answered: Arc<AtomicBool>,
    connector: NodeConnector,
}

/// The cluster of the node that has sent a response.
#[derive(Debug)]
pub(crate) struct AnsweringCluster {
    pub(crate) id: String,
    /// Whether it belongs to a federation, where the given addresses may lead to several clusters.
    pub(crate) is_cell: bool,
}

impl AnsweringCluster {
    fn of(response: &Response<Incoming>) -> Option<Self> {
        cluster_of(response).map(|id| Self { id, is_cell: response.headers().contains_key(CELL_HEADER) })
    }
}

/// A decision, and the cluster that has sent it.
type ClusterDecision = (Decision, Option<AnsweringCluster>);

impl HttpServer {
    /// The server behind `http://host:port/prefix` or the same with `https`; connected when it is first asked.
    pub(crate) fn new(url: &str, connector: NodeConnector) -> Self {
        let connects = OpenConnects::default();
        let dialer = Dialer { connector: connector.clone(), connects: connects.clone() };
        let pool = Pool::builder(OwnTasks).pool_timer(TokioTimer::new()).build(dialer);
        Self { url: url.into(), pool, connects, has_answered: Arc::default(), connector }
    }

    /// The server at another `host:port`, with the same scheme and credentials.
    pub(crate) fn at_address(&self, address: &str) -> Self {
        let scheme = self.url.split("://").next().unwrap_or_default();
        Self::new(&format!("{scheme}://{address}"), self.connector.clone())
    }

    /// `http://host:port/prefix`.
    pub(crate) fn url(&self) -> Arc<str> {
        self.url.clone()
    }

    /// Whether a node has ever answered here, and not only a proxy in front of it.
    pub(crate) fn has_answered(&self) -> bool {
        self.has_answered.load(Ordering::Relaxed)
    }

    /// Returns the server's decision, and its cluster.
    pub(crate) async fn ask(&self, request: &Request) -> Result<ClusterDecision, CallError> {
        // A call that waits has no answer for 20 s. If it breaks before, only this shows that it may be in a queue.
        let identify = async {
            sleep(IDENTIFY_AFTER).await;
            self.is_alive().await;
            std::future::pending().await
        };
        tokio::select! {
            biased;
            decided = self.ask_until_decided(request) => decided,
            never = identify, if request.wait() != WaitFor::Once && !self.has_answered() => never,
        }
    }

    /// Repeats a waiting call at once whenever the server answers that it is still queued, as it does after 20 s.
    async fn ask_until_decided(&self, request: &Request) -> Result<ClusterDecision, CallError> {
        let needs_quorum = !self.connector.takes_best_effort && request.needs_quorum();
        let (mut longest_wait_ms, mut is_queued) = (Wait::NO_LIMIT_MS, false);
        loop {
            let call = HttpCall { needs_quorum, ..request.call(longest_wait_ms) };
            let response = self.send(&call, None).await.map_err(|error| match error {
                CallError::NotSent(why) | CallError::Silence(why) if is_queued => CallError::NoAnswer(why),
                error => error,
            })?;
            let (status, cluster) = (response.status(), AnsweringCluster::of(&response));
            let body = self.body(response).await?;
            match Decision::read(request, status, body).map_err(|why| self.no_answer(&why))? {
                None => is_queued = true,
                Some(Decision::Refused(problem)) if waits_too_long(request, &problem, longest_wait_ms) => {
                    // The request was refused before it was recorded, so its id is still unused.
                    longest_wait_ms = problem.max_ms.unwrap_or(longest_wait_ms);
                }
                // Only this call was refused. The request is still in the queue.
                Some(Decision::Refused(problem)) if is_queued && leaves_queue_alone(&problem) => {
                    let problem = Problem { applied: Applied::Unknown, ..*problem };
                    return Ok((Decision::Refused(problem.into()), cluster));
                }
                Some(decision) => return Ok((decision, cluster)),
            }
        }
    }

    /// Sends a call once, and returns the status and the body of any answer.
    pub(crate) async fn call_once(&self, call: &HttpCall) -> Result<(StatusCode, Bytes), CallError> {
        let response = self.send(call, None).await?;
        Ok((response.status(), self.body(response).await?))
    }

    /// Sends a call whose response body is a stream, such as the events after `last_event_id`. Returns the stream or the error
    /// response.
    pub(crate) async fn stream(
        &self,
        call: &HttpCall,
        last_event_id: Option<u64>,
    ) -> Result<Result<StreamedBody, Box<Problem>>, CallError> {
        let response = self.send(call, last_event_id).await?;
        let status = response.status();
        if status.is_success() {
            let cluster = cluster_of(&response);
            return Ok(Ok(StreamedBody { server: self.clone(), cluster, body: response.into_body() }));
        }
        let body = self.body(response).await?;
        match Decision::read(&Request::Call(call.clone()), status, body) {
            Ok(Some(Decision::Refused(problem))) => Ok(Err(problem)),
            _ => Err(self.no_answer("neither a stream nor a refusal")),
        }
    }

    /// The server's cluster; `None` if it has none.
    pub(crate) async fn cluster(&self) -> Result<Option<AnsweringCluster>, CallError> {
        match timeout_after_lookup(ALIVE_WITHIN, self.exchange(&HttpCall::get("/livez"), None)).await {
            Ok(Ok(response)) => Ok(AnsweringCluster::of(&response)),
            Ok(Err(error)) => Err(CallError::NotSent(error.to_string().into())),
            Err(_) => Err(CallError::NotSent(self.no_answer_text(SAYS_NOTHING))),
        }
    }

    /// Whether the server answers that it is alive. An error response is a sign of life too, and a dead server's connections break.
    pub(crate) async fn is_alive(&self) -> bool {
        self.cluster().await.is_ok()
    }

    /// Returns once the server no longer answers that it is alive. It is asked first after `quiet`.
    async fn falls_silent(&self, quiet: Duration) -> CallError {
        let mut pause = quiet;
        let mut has_lived = false;
        loop {
            sleep(pause).await;
            pause = (pause * 2).min(ASK_EVERY_MAX);
            if timeout_after_lookup(ALIVE_WITHIN, self.exchange(&HttpCall::get("/livez"), None))
                .await
                .is_err()
            {
                return if has_lived {
                    self.no_answer(SAYS_NOTHING)
                } else {
                    CallError::Silence(self.no_answer_text(SAYS_NOTHING))
                };
            }
            has_lived = true;
        }
    }

    /// Sends a call and waits for the head of its answer, within the call's time limit. Fails earlier if the server is dead,
    /// unless the call has `outlasts_silence`. Every kind of call uses this, so none waits for ever.
    async fn send(
        &self,
        call: &HttpCall,
        last_event_id: Option<u64>,
    ) -> Result<Response<Incoming>, CallError> {
        tokio::select! {
            biased;
            answered = timeout_after_lookup(call.answer_within, self.exchange(call, last_event_id)) => {
                answered.unwrap_or_else(|_| Err(self.no_answer(&format!("none within {:?}", call.answer_within))))
            }
            silent = self.falls_silent(ASK_AFTER), if !call.outlasts_silence => Err(silent),
        }
    }

    /// Sends a call. If its access token is refused and there is a newer one, sends it once more: a refused call took no
    /// effect.
    fn exchange<'a>(
        &'a self,
        call: &'a HttpCall,
        last_event_id: Option<u64>,
    ) -> BoxFuture<'a, Result<Response<Incoming>, CallError>> {
        Box::pin(async move {
            let shown = self.connector.secret.current();
            let response = self.exchange_as(call, last_event_id, shown.as_ref()).await?;
            if response.status() == StatusCode::UNAUTHORIZED
                && self.connector.secret.reload_after_refusal(shown.as_ref())
            {
                return self.exchange_as(call, last_event_id, self.connector.secret.current().as_ref()).await;
            }
            Ok(response)
        })
    }

    async fn exchange_as(
        &self,
        call: &HttpCall,
        last_event_id: Option<u64>,
        shown: Option<&Secret>,
    ) -> Result<Response<Incoming>, CallError> {
        let mut request =
            http::Request::builder().method(call.method.clone()).uri(format!("{}{}", self.url, call.path));
        if call.body.is_some() {
            request = request.header(CONTENT_TYPE, "application/json");
        }
        if call.needs_quorum {
            request = request.header("kunci-agreement", ReplicationMode::Quorum.as_str());
        }
        if let Some(cell) = &call.cell {
            // A valid name stays as it is, and the server says what is wrong with any other.
            request = request.header(CELL_HEADER, encode(cell));
        }
        if let Some(id) = last_event_id {
            request = request.header("last-event-id", id);
        }
        if let Some(secret) = shown
            && let Ok(mut bearer) = HeaderValue::try_from(format!("Bearer {}", secret.reveal()))
        {
            // Keeps the token out of the request's `Debug` output.
            bearer.set_sensitive(true);
            request = request.header(AUTHORIZATION, bearer);
        }
        let request = request.header(ACCEPT, "application/json, application/problem+json, text/event-stream");
        let request = request.body(Full::new(call.body.clone().unwrap_or_default()));
        let request = request.map_err(|error| self.not_sent(&error))?;
        let response = self.pool.request(request).await.map_err(|error| match error.is_connect() {
            true => self.not_sent(&error),
            false => self.no_answer(&innermost(&error)),
        })?;
        if response.status().is_success() || response.headers().contains_key(CLUSTER_HEADER) {
            self.has_answered.store(true, Ordering::Relaxed);
        }
        Ok(response)
    }

    async fn body(&self, response: Response<Incoming>) -> Result<Bytes, CallError> {
        let body = Limited::new(response.into_body(), BODY_BYTES_MAX).collect();
        match timeout(ANSWER_WITHIN, body).await {
            Ok(body) => Ok(body.map_err(|error| self.no_answer(&innermost(error.as_ref())))?.to_bytes()),
            Err(_) => Err(self.no_answer(&format!("it began, and didn't end within {ANSWER_WITHIN:?}"))),
        }
    }

    fn not_sent(&self, error: &dyn StdError) -> CallError {
        CallError::NotSent(format!("can't connect to {}: {}", self.url, innermost(error)).into())
    }

    fn no_answer(&self, why: &str) -> CallError {
        // TLS 1.3 lets a client send its request before it learns that its certificate was refused.
        if is_tls_refusal(why) {
            return CallError::NotSent(format!("can't connect to {}: {why}", self.url).into());
        }
        CallError::NoAnswer(self.no_answer_text(why))
    }

    fn no_answer_text(&self, why: &str) -> Arc<str> {
        format!("no answer from {}: {why}", self.url).into()
    }
}

/// The id of the cluster that answered.
fn cluster_of(response: &Response<Incoming>) -> Option<String> {
    let cluster = response.headers().get(CLUSTER_HEADER)?;
    cluster.to_str().ok().map(str::to_owned)
}

/// Whether a call was refused for the moment, before the lock table saw it.
fn leaves_queue_alone(problem: &Problem) -> bool {
    problem.code.status() == 503 || problem.code == Code::RateLimited
}

/// Whether a wait without a limit was refused because the policy allows a shorter one, as it is at feature level 8.
fn waits_too_long(request: &Request, problem: &Problem, longest_wait_ms: u64) -> bool {
    let Request::Acquire(acquire, _) = request else { return false };
    acquire.wait == WaitFor::AsLongAsAllowed
        && problem.code == Code::OutOfPolicy
        && problem.field.as_deref() == Some("waitTimeoutMs")
        && problem.max_ms.is_some_and(|max| (1..longest_wait_ms).contains(&max))
}

/// The innermost cause: the outer ones only say that a client had an error.
fn innermost(error: &dyn StdError) -> String {
    let mut innermost = error;
    while let Some(source) = innermost.source() {
        innermost = source;
    }
    innermost.to_string()
}
