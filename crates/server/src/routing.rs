//! Gets each request to the node that decides it: this one, the leader, or the leader of another cell.
//!
//! `forward` and `cells` route HTTP calls, `keys` the requests of Redis, etcd and ZooKeeper clients, and `redirect` those of the
//! native protocol. Nodes forward over HTTP/2 connections, called links: `link` sends on them, and `incoming` serves them.

pub(crate) mod cells;
mod context;
mod credentials;
pub(crate) mod forward;
mod forwarder_term;
pub(crate) mod import_arrivals;
pub(crate) mod incoming;
mod keys;
pub(crate) mod late;
mod link;
mod matched_route;
pub(crate) mod memory;
pub(crate) mod messages;
pub(crate) mod redirect;
mod request_id;
mod tries;

pub(crate) use keys::KeyRoute;

use crate::credentials::ProofSettings;
use crate::http_format::response::HttpRefusal;
use crate::service::{CallSource, Refused, Service};
use crate::trace::Traces;
use axum::Router;
use cells::CellLinks;
use import_arrivals::Arrivals;
use incoming::LinkRoutes;
use keys::{KeyBatches, MemberClocks};
use kunci_api::wire::{Code, Problem};
use kunci_compat::redis::Subscribers;
use kunci_process::fair::{self, Accounts};
use kunci_process::stall::StallClock;
use kunci_process::{MemoryBudget, sleep, sleep_until};
use kunci_replica::{Member, Position};
use kunci_types::ReplicationMode;
use link::LeaderLink;
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::SetOnce;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// How long a stopping node answers with `Connection: close` before it closes connections. So a busy client's connection isn't
/// closed while its next request is in transit.
const HEARD_WITHIN: Duration = Duration::from_millis(200);
/// How long after a stop an open call may still get its answer, before it is ended with an error.
const LAST_ANSWERS_WITHIN: Duration = Duration::from_millis(500);

/// The limits for forwarded calls. They equal those for the node's own HTTP clients.
pub(crate) struct RoutingLimits {
    pub(crate) proof: ProofSettings,
    pub(crate) body_within: Duration,
    pub(crate) drain_within: Duration,
    pub(crate) head_bytes_max: usize,
    pub(crate) body_bytes_max: usize,
    pub(crate) renew_many_bytes_max: usize,
    /// The most calls in progress on one link.
    pub(crate) calls_max: usize,
    pub(crate) trace_one_in: u64,
    pub(crate) client_bytes_max: usize,
}

/// A node's service and its links to other nodes. Clones share their state.
#[derive(Clone)]
pub(crate) struct Routing(Arc<RoutingParts>);

pub(crate) struct RoutingParts {
    limits: RoutingLimits,
    /// How this node is reached.
    pub(crate) me: Member,
    pub(crate) replication: ReplicationMode,
    /// Set once this node belongs to a cluster.
    pub(crate) service: SetOnce<Service>,
    /// The way to the leader, when that is another member.
    link: LeaderLink,
    /// The ways to the other cells of a federation.
    cell_links: CellLinks,
    /// The requests about keys that wait to be forwarded together.
    key_batches: KeyBatches,
    /// The subscribers of Redis channels at all members.
    subscribers: Arc<Subscribers>,
    /// The wall clocks of all members, for the time of day of jobs and of Redis clients.
    clocks: MemberClocks,
    /// The Redis, etcd and ZooKeeper clients that have come to this node, for imports.
    pub(crate) arrivals: Arc<Arrivals>,
    /// Since when the node is about to stop.
    draining: SetOnce<Instant>,
    /// Cancelled when the node stops, which ends waiting calls.
    pub(crate) stop: CancellationToken,
    /// Which requests are traced.
    pub(crate) traces: Traces,
    /// The callers' shares of this node's threads.
    pub(crate) accounts: Arc<Accounts>,
    /// The memory for the clients of all protocols.
    pub(crate) memory: Arc<MemoryBudget>,
    /// How long this node has stood still.
    pub(crate) stalls: StallClock,
    passed_on: AtomicU64,
}

impl Routing {
    pub(crate) fn new(limits: RoutingLimits, me: Member, replication: ReplicationMode) -> Self {
        Self(Arc::new(RoutingParts {
            me,
            replication,
            service: SetOnce::new(),
            link: LeaderLink::new(&limits),
            cell_links: CellLinks::default(),
            key_batches: KeyBatches::default(),
            subscribers: Arc::default(),
            clocks: MemberClocks::default(),
            arrivals: Arc::default(),
            draining: SetOnce::new(),
            stop: CancellationToken::new(),
            traces: Traces::new(limits.trace_one_in),
            accounts: Arc::default(),
            memory: MemoryBudget::new(limits.client_bytes_max),
            stalls: StallClock::with_delay_max(late::delay_max()),
            passed_on: AtomicU64::new(0),
            limits,
        }))
    }

    /// Charges the current task to the client's account.
    pub(crate) fn charge_to(&self, source: &CallSource) {
        if let Some(service) = self.service.get() {
            fair::charge_to(service.payer(source));
        }
    }

    /// Serves the links of other nodes until `stop`, and then waits a limited time for their last calls. Forwarded HTTP calls go
    /// to `public_routes`.
    pub(crate) async fn serve(&self, public_routes: Router, stop: CancellationToken) {
        let of_cells = cells::link_routes(self.clone()).merge(public_routes.clone());
        let routes =
            LinkRoutes { of_members: keys::link_routes(self.clone()).merge(of_cells.clone()), of_cells };
        kunci_process::spawn(
            self.stop.clone().run_until_cancelled_owned(cells::work_as_cell(self.clone(), public_routes)),
        );
        let routing = self.clone();
        kunci_process::spawn(self.stop.clone().run_until_cancelled_owned(async move {
            routing.service.wait().await.keep_time_of_day().await;
        }));
        let links = kunci_process::spawn(incoming::run(self.clone(), routes));
        stop.cancelled().await;
        self.end().await;
        drop(links.await);
    }

    /// Gives up this node's links to others, once their last calls have their answers.
    pub(crate) async fn close_links(&self) {
        self.link.close().await;
        self.cell_links.close();
    }

    /// The route to the leader for the requests of Redis, etcd and ZooKeeper clients.
    pub(crate) fn key_route(&self) -> KeyRoute {
        KeyRoute(self.clone())
    }

    pub(crate) fn enter(&self, service: Service) {
        // The routing owns the service, so the service must not own the routing.
        let routing = Arc::downgrade(&self.0);
        service.take_time_of_day_from(Box::new(move |known| {
            let route = routing.upgrade().map(|routing| KeyRoute(Self(routing)));
            Box::pin(async move {
                route
                    .ok_or_else(|| Problem::new(Code::NoLeader, "this node is stopping"))?
                    .time_of_day(known)
                    .await
            })
        }));
        if self.service.set(service).is_err() {
            tracing::error!("routing has its service already; the second one isn't served");
        }
    }

    /// Says from now on that the node is about to stop.
    pub(crate) fn drain(&self) {
        // Only the first call has an effect.
        self.draining.set(kunci_process::now()).ok();
    }

    /// Gives busy clients time to learn that the node is about to stop, and then cancels `stop`.
    async fn end(&self) {
        self.drain();
        sleep_until(*self.draining.wait().await + HEARD_WITHIN).await;
        self.stop.cancel();
    }

    /// Waits until waiting calls must end because the node stops. That is a moment after the stop, so that quick calls, such as
    /// an acquire that doesn't wait, still get their answer.
    pub(crate) async fn waits_end(&self) {
        self.stop.cancelled().await;
        sleep(LAST_ANSWERS_WITHIN).await;
    }

    /// Whether this node stops, or is about to.
    pub(crate) fn is_ending(&self) -> bool {
        self.draining.initialized()
    }

    /// The position in the replicated log that this node's state has reached.
    pub(crate) fn position(&self) -> Position {
        self.service.get().map(Service::position).unwrap_or_default()
    }

    /// The response for an error that this node found without a log entry.
    pub(crate) fn refuse(&self, problem: impl Into<Problem>) -> HttpRefusal {
        let problem = problem.into();
        match self.service.get() {
            Some(service) => service.refuse(problem).into(),
            None => Refused::without_state(problem).into(),
        }
    }

    /// The error of a node that belongs to no cluster.
    pub(crate) fn refuse_without_cluster(&self) -> HttpRefusal {
        // The node can't know whether others have a cluster, so it mustn't advise to form one.
        let detail = "this node belongs to no cluster yet, so nothing was proposed; ask a member, and start the members if they \
                      are down; `kunci cluster status` with all nodes in --endpoints says what else to do";
        self.refuse(Problem::new(Code::NoLeader, detail))
    }

    fn count_passed_on(&self) {
        self.passed_on.fetch_add(1, Ordering::Relaxed);
    }

    /// How many calls this node has forwarded.
    pub(crate) fn passed_on(&self) -> u64 {
        self.passed_on.load(Ordering::Relaxed)
    }
}

impl Deref for Routing {
    type Target = RoutingParts;

    fn deref(&self) -> &RoutingParts {
        &self.0
    }
}
