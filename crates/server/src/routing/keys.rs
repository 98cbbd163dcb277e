//! Forwards requests about keys (the locks of Redis, etcd and ZooKeeper clients) to the leader, and serves them there. They use
//! the link, the connection between members that also carries forwarded HTTP calls.
//!
//! The paths exist only on links between members, so no client can reach them.

mod batch;
mod clocks;
mod import_survey;
mod import_wait;
mod lost_write;
mod master;
mod single;
mod subscribers;

pub(super) use batch::KeyBatches;
pub(super) use clocks::MemberClocks;

pub(super) use master::ASK_PATH as ASK_MASTER_PATH;

use super::tries::{ForwardOutcome, LeaderCall, deposed, replaced, unreached, until_answered};
use crate::credentials::ProofSettings;
use crate::routing::{Routing, forwarder_term, late};
use crate::service::{CallSource, KeyIntent, Service};
use axum::Router;
use axum::routing::post;
use kunci_api::wire::{Applied, Code, Problem};
use kunci_compat::{KeyAnswer, ProtocolResult};
use kunci_core::key::KeyRequest;
use kunci_process::stall::DELAY_MAX;
use kunci_process::{fair, now, since, timeout, timeout_at};
use kunci_replica::{AwaitedTicket, Lead, RequestSize, TicketKind};
use kunci_types::NodeId;
use single::Forwarded;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// How long a request waits for a leader. Clients of Redis and etcd try no other node after an error, so this is longer than for
/// HTTP. It is shorter than 2 s, the shortest timeout among those clients.
const LEADER_WITHIN: Duration = Duration::from_millis(1_500);

/// How long a request waits for a move, for the same reason.
const MOVE_WITHIN: Duration = Duration::from_secs(1);

/// Routes requests about keys to the leader. Clones share their state.
#[derive(Clone)]
pub(crate) struct KeyRoute(pub(super) Routing);

impl KeyRoute {
    /// Lets the leader carry out a request.
    pub(crate) async fn ask(&self, request: &KeyRequest, from: &CallSource) -> ProtocolResult<KeyAnswer> {
        match self.ask_leader(request, from).await {
            Err(problem) if import_wait::is_of_import(&problem) => {
                Box::pin(self.ask_after_import(request, from, problem)).await
            }
            Err(problem) if is_of_move(&problem) && request.spans_namespaces() => {
                Box::pin(self.ask_after_move(request, from)).await
            }
            answer => answer,
        }
    }

    /// A request such as `KEYS *` meets the move of any namespace, so it waits a moment for that to end.
    async fn ask_after_move(&self, request: &KeyRequest, from: &CallSource) -> ProtocolResult<KeyAnswer> {
        let (service, began) = (self.service()?, now());
        loop {
            let view = service.federation();
            match self.ask_leader(request, from).await {
                Err(problem) if is_of_move(&problem) && since(began) < MOVE_WITHIN => {}
                answer => return answer,
            }
            service.until_news(view.as_deref()).await;
        }
    }

    async fn ask_leader(&self, request: &KeyRequest, from: &CallSource) -> ProtocolResult<KeyAnswer> {
        let service = self.service()?;
        until_answered(KeyCall { routing: &self.0, service, request, from }, service.lead_changes()).await
    }

    /// This node's service, once it belongs to a cluster.
    pub(crate) fn service(&self) -> ProtocolResult<&Service> {
        self.0.service.get().ok_or_else(|| Box::new(self.0.refuse_without_cluster().into_refused().problem))
    }

    /// Waits until this node belongs to a cluster.
    pub(crate) async fn entered(&self) -> &Service {
        self.0.service.wait().await
    }

    /// Charges the current task to the client's account.
    pub(crate) fn charge_to(&self, source: &CallSource) {
        self.0.charge_to(source);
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
    routing: &'a Routing,
    service: &'a Service,
    request: &'a KeyRequest,
    from: &'a CallSource,
}

impl KeyCall<'_> {
    /// The ticket for one try of a write.
    fn issue_ticket(&self) -> Option<AwaitedTicket> {
        if KeyIntent::only_reads(self.request) { None } else { self.service.issue_ticket(TicketKind::Write) }
    }

    fn source_with(&self, ticket: Option<&AwaitedTicket>) -> CallSource {
        let forwarder = forwarder_term::with_ticket(self.from.forwarder, ticket.map(AwaitedTicket::sent));
        CallSource { forwarder, ..self.from.clone() }
    }
}

impl LeaderCall for KeyCall<'_> {
    type Answer = ProtocolResult<KeyAnswer>;

    const LEADERLESS_MAX: Duration = LEADER_WITHIN;
    const TRIES_WITHIN: Duration = LEADER_WITHIN;

    async fn here(&mut self) -> ForwardOutcome<Self::Answer> {
        let ticket = self.issue_ticket();
        let answered = self.service.ask_keys(self.request.clone(), &self.source_with(ticket.as_ref())).await;
        let answer = answered.map(|stamped| stamped.body).map_err(|refused| Box::new(refused.problem));
        match ticket {
            Some(ticket) if is_unknown(&answer) => {
                tried(Box::pin(self.look_up(ticket)).await.unwrap_or(answer))
            }
            Some(_) | None => tried(answer),
        }
    }

    async fn there(
        &mut self,
        node_id: NodeId,
        changes: &mut watch::Receiver<Lead>,
        end: Instant,
    ) -> ForwardOutcome<Self::Answer> {
        self.routing.count_passed_on();
        let is_read = KeyIntent::only_reads(self.request);
        let (mut turn, began) = (fair::CallerTurn::default(), now());
        let size = self.service.size_of(self.request);
        if let RequestSize::Large(kind) = size {
            turn = tokio::select! {
                biased;
                turn = fair::turn(kind) => turn,
                () = deposed(changes, node_id) => return tried(Err(Box::new(self.service.refuse(unreached()).problem))),
            };
        }
        let (sent, mut ticket) = (now(), self.issue_ticket());
        let from = self.source_with(ticket.as_ref());
        let asked =
            batch::forward(self.routing, (node_id, end + since(began)), self.request, &from, size, &turn);
        // The link to an unresponsive leader may still be open. Once that node no longer leads, a read is retried, and the log shows
        // what became of a write.
        let is_known_without_answer = is_read || ticket.is_some();
        let without_answer = async {
            deposed(changes, node_id).await;
            let outcome = ticket.as_mut()?.outcome().await;
            ticket = None;
            self.answer_of(&outcome)
        };
        let forwarded = tokio::select! {
            biased;
            forwarded = asked => forwarded,
            answer = without_answer, if is_known_without_answer => answer.map_or(Forwarded::Lost, Forwarded::Answered),
        };
        let is_in_doubt = match &forwarded {
            Forwarded::Answered(answer) => is_unknown(answer),
            Forwarded::NotSent => false,
            Forwarded::Lost => true,
        };
        if let Some(ticket) = ticket.filter(|_| is_in_doubt)
            && let Some(answer) = Box::pin(self.look_up(ticket)).await
        {
            return tried(answer);
        }
        // The client may repeat a lost write as soon as it is told, so that waits until the first can no longer take effect.
        if matches!(forwarded, Forwarded::Lost) && late::delay_of_keys(self.request, self.from).is_some() {
            drop(timeout_at(sent + DELAY_MAX, replaced(changes, node_id)).await);
        }
        let problem = match forwarded {
            Forwarded::Answered(answer) => return tried(answer),
            Forwarded::NotSent => unreached(),
            Forwarded::Lost if is_read => unreached(),
            Forwarded::Lost => Problem::new(
                Code::OutcomeUnknown,
                "the way to the leader broke before the answer came: read the key to find out what happened",
            ),
        };
        tried(Err(Box::new(self.service.refuse(problem).problem)))
    }

    fn lateness(&self) -> Option<Problem> {
        late::refusal(late::delay_of_keys(self.request, self.from)?)
    }

    fn refuse(&mut self, problem: Problem) -> Self::Answer {
        self.service.record_undecided_keys(self.request, self.from, problem.code);
        Err(Box::new(self.service.refuse(problem).problem))
    }

    fn give_up(&self) {
        self.service.record_undecided_keys(self.request, self.from, Code::NoLeader);
    }
}

/// Whether a request has had no effect because of a move.
fn is_of_move(problem: &Problem) -> bool {
    problem.is_moving() && problem.applied == Applied::No
}

/// Whether the leader doesn't know what became of a request.
fn is_unknown(answer: &ProtocolResult<KeyAnswer>) -> bool {
    answer.as_ref().is_err_and(|problem| problem.code == Code::OutcomeUnknown)
}

/// Decides whether a request may be retried. Only the error `no_leader` says that it never takes effect, so that this is safe.
fn tried(answer: ProtocolResult<KeyAnswer>) -> ForwardOutcome<ProtocolResult<KeyAnswer>> {
    match &answer {
        Err(problem) if problem.code == Code::NoLeader => ForwardOutcome::InVain(answer),
        Ok(_) | Err(_) => ForwardOutcome::Over(answer),
    }
}

/// The paths to which other members forward requests. They are served whichever protocols this node has enabled.
pub(super) fn link_routes(routing: Routing) -> Router {
    Router::new()
        .route(single::PATH, post(single::answer))
        .route(batch::PATH, post(batch::answer))
        .route(subscribers::PATH, post(subscribers::hear))
        .route(master::ASK_PATH, post(master::answer_question))
        .route(master::TELL_PATH, post(master::answer_leader))
        .route(clocks::PATH, post(clocks::answer))
        .route(import_survey::PATH, post(import_survey::answer))
        .with_state(routing)
}
