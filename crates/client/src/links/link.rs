//! Keeps one address connected for as long as the client lives, and queues requests while it reconnects.

mod reconnect;

use super::choice::{Health, LinkId};
use super::cluster_view::ClusterView;
use super::link_request::{Claim, Late, LeaveReason, LinkOutcome, LinkRequest, Reply};
use super::link_status::{LinkStatus, Source};
use super::over_http::HttpLinkTask;
use crate::network::call_error::CallError;
use crate::network::connector::NodeConnector;
use crate::network::http::{HttpServer, OpenConnects};
use crate::protocol::request::Request;
use kunci_process::{LOOKUP_WITHIN, timeout};
use reconnect::LinkTask;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::CancellationToken;

/// The most requests in the queue of a connection. Further callers wait for a place in it.
const ORDERS_MAX: usize = 4_096;

/// A handle to one kept connection.
#[derive(Debug)]
pub(crate) struct Link {
    pub(super) id: LinkId,
    pub(super) address: Arc<str>,
    orders: mpsc::Sender<LinkRequest>,
    status: Arc<LinkStatus>,
    /// The connects that are under way. Only an HTTP link has them, because there a call makes its own connection.
    connects: Option<OpenConnects>,
}

impl Link {
    /// Starts to keep a connection to `address`, until `stop`.
    pub(super) fn start(
        id: LinkId,
        address: Arc<str>,
        source: Source,
        connector: NodeConnector,
        cluster_view: Arc<ClusterView>,
        stop: CancellationToken,
    ) -> Self {
        let (orders, to_send) = mpsc::channel(ORDERS_MAX);
        let status = Arc::new(LinkStatus::new(source));
        let task = LinkTask { id, address: address.clone(), connector, cluster_view, status: status.clone() };
        kunci_process::spawn(async move { stop.run_until_cancelled(task.run(to_send)).await });
        Self { id, address, orders, status, connects: None }
    }

    /// Starts to ask the server over HTTP, until `stop`.
    pub(super) fn over_http(
        id: LinkId,
        server: HttpServer,
        cluster_view: Arc<ClusterView>,
        stop: CancellationToken,
    ) -> Self {
        let (orders, to_send) = mpsc::channel(ORDERS_MAX);
        let (address, status) = (server.url(), Arc::new(LinkStatus::new(Source::Named)));
        let connects = Some(server.connects.clone());
        let task = HttpLinkTask { server, cluster_view, status: status.clone(), is_confirmed: false.into() };
        kunci_process::spawn(async move { stop.run_until_cancelled(task.run(to_send)).await });
        Self { id, address, orders, status, connects }
    }

    pub(super) fn health(&self) -> Health {
        self.status.health()
    }

    /// Whether its task is gone.
    pub(super) fn has_ended(&self) -> bool {
        self.orders.is_closed()
    }

    pub(super) fn is_native(&self) -> bool {
        self.connects.is_none()
    }

    /// Marks an HTTP server as down, until it answers a call or says that it is alive.
    pub(super) fn pass_over(&self) {
        self.status.set(Health::Down);
    }

    pub(super) fn is_discovered(&self) -> bool {
        self.status.source() == Source::Discovered
    }

    pub(super) fn mark_discovered(&self) {
        self.status.mark_discovered();
    }

    /// Whether a request may choose it. A discovered address may be unreachable from here, so it has to be up.
    pub(super) fn takes_requests(&self) -> bool {
        self.health() == Health::Up || !(self.is_discovered() || self.status.is_of_other_cell())
    }

    /// Ends the pause before the next connect, as a request would.
    pub(super) fn connect_soon(&self) {
        self.status.wanted.notify_waiters();
    }

    /// Waits until the connection is up or has failed.
    pub(super) async fn settled(&self) -> Health {
        let mut turns = self.status.turns.subscribe();
        while self.health() == Health::Connecting {
            if turns.changed().await.is_err() {
                return Health::Down;
            }
        }
        self.health()
    }

    /// The reason for the last failure, as text.
    pub(super) fn why(&self) -> Option<Arc<str>> {
        self.status.why()
    }

    /// Sends a request and waits for its answer, at most `within` or until `leave` ends. If this is dropped, a request that
    /// wasn't sent yet won't be sent.
    pub(super) async fn call(
        &self,
        request: &Request,
        within: Option<Duration>,
        claim: Option<Claim>,
        leave: impl Future<Output = LeaveReason>,
    ) -> LinkOutcome {
        let (reply, mut answer) = oneshot::channel();
        tokio::select! {
            biased;
            answered = self.send(request, within, (reply, claim), &mut answer) => {
                answered.unwrap_or_else(|why| LinkOutcome::NotYet { why, late: Late(answer) })
            }
            reason = leave => LinkOutcome::Left(reason, Late(answer)),
        }
    }

    /// Queues a request and waits for `answer`. The error says that it took longer than `within`.
    async fn send(
        &self,
        request: &Request,
        within: Option<Duration>,
        (reply, claim): (Reply, Option<Claim>),
        answer: &mut oneshot::Receiver<LinkOutcome>,
    ) -> Result<LinkOutcome, Arc<str>> {
        let (sent_at, within) = {
            let mut answered = pin!(async {
                let Ok(place) = self.orders.reserve().await else {
                    return LinkOutcome::Failed(CallError::NotSent("the client is closed".into()));
                };
                place.send(LinkRequest { request: request.clone(), reply, claim });
                let outcome = answer.await;
                outcome.unwrap_or_else(|_| {
                    LinkOutcome::Failed(CallError::NoAnswer("the client is closed".into()))
                })
            });
            let Some(within) = within else { return Ok(answered.await) };
            let sent_at = kunci_process::now();
            if let Ok(outcome) = timeout(within, answered.as_mut()).await {
                return Ok(outcome);
            }
            if self.connects.as_ref().is_some_and(|connects| connects.may_await_lookup(within))
                && let Ok(outcome) = timeout(LOOKUP_WITHIN, answered).await
            {
                return Ok(outcome);
            }
            (sent_at, within)
        };
        self.status.doubt(sent_at);
        Err(format!("no answer from {} within {within:?}", self.address).into())
    }
}
