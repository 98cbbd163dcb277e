//! The limits, counters and service that all HTTP connections share. The service exists once the node belongs to a cluster.

use super::HttpLimits;
use super::answer::HttpRefusal;
use super::cells::CellLinks;
use super::init::FormRequest;
use super::keys::{KeyBatches, MemberClocks};
use super::link::LeaderLink;
use crate::certificates::Certificates;
use crate::metrics::{ForeignMeasures, HttpNumbers, ProtocolMeasures, Sources, text};
use crate::service::{Refused, Service};
use crate::trace::Traces;
use kunci_api::{Code, Problem};
use kunci_compat::redis::Subscribers;
use kunci_process::SharedSlots;
use kunci_process::{sleep, sleep_until};
use kunci_replica::{Member, Position};
use kunci_types::ReplicationMode;
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::{SetOnce, mpsc};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// The most requests to form a cluster that may wait at a time.
const FORMING_MAX: usize = 16;
/// The most concurrent searches of the audit log: each keeps a thread and a disk busy.
const SEARCHES_MAX: usize = 4;

/// How long a stopping node answers with `Connection: close` before it closes connections. So a busy client's connection isn't
/// closed while its next request is in transit.
const HEARD_WITHIN: Duration = Duration::from_millis(200);
/// How long after a stop an open call may still get its answer, before it is ended with an error.
const LAST_ANSWERS_WITHIN: Duration = Duration::from_millis(500);

/// What all connections of this protocol share. Clones share their state.
#[derive(Clone)]
pub(super) struct HttpConnections(Arc<HttpParts>);

pub(super) struct HttpParts {
    pub(super) limits: HttpLimits,
    /// How this node is reached.
    pub(super) me: Member,
    /// The replication mode.
    pub(super) replication: ReplicationMode,
    /// Set once this node belongs to a cluster.
    pub(super) service: SetOnce<Service>,
    /// Sends requests to form a cluster to the node.
    pub(super) forming: mpsc::Sender<FormRequest>,
    /// The way to the leader, when that is another member.
    pub(super) link: LeaderLink,
    /// The ways to the other cells of a federation.
    pub(super) cell_links: CellLinks,
    /// The requests about keys that wait to be forwarded together.
    pub(super) key_batches: KeyBatches,
    /// The subscribers of Redis channels at all members.
    pub(super) subscribers: Arc<Subscribers>,
    /// The wall clocks of all members, for the time of day of Redis clients.
    pub(super) clocks: MemberClocks,
    /// Since when the node is about to stop.
    draining: SetOnce<Instant>,
    /// Cancelled when the node stops, which ends waiting calls.
    pub(super) stop: CancellationToken,
    /// One for each open connection.
    pub(super) connections: Arc<SharedSlots>,
    /// One for each open stream of events.
    pub(super) streams: Arc<SharedSlots>,
    /// One for each search in the audit log.
    pub(super) searches: Arc<SharedSlots>,
    /// The measurements of this protocol.
    pub(super) measures: Arc<ProtocolMeasures>,
    /// Which requests are traced.
    pub(super) traces: Traces,
    /// The measurements of the native protocol, if it is served.
    pub(super) native: SetOnce<Arc<ProtocolMeasures>>,
    /// The measurements of the Redis and etcd protocols.
    pub(super) foreign: SetOnce<ForeignMeasures>,
    /// The node's certificates, if the server runs as part of a whole node.
    pub(super) certificates: SetOnce<Certificates>,
    answers: [AtomicU64; 5],
    passed_on: AtomicU64,
    streams_too_many: AtomicU64,
}

impl HttpConnections {
    pub(super) fn new(
        limits: HttpLimits,
        me: Member,
        replication: ReplicationMode,
    ) -> (Self, mpsc::Receiver<FormRequest>) {
        let (forming, asked) = mpsc::channel(FORMING_MAX);
        let connections = SharedSlots::new(limits.connections_max);
        let parts = HttpParts {
            me,
            replication,
            service: SetOnce::new(),
            forming,
            link: LeaderLink::new(&limits),
            cell_links: CellLinks::default(),
            key_batches: KeyBatches::default(),
            subscribers: Arc::default(),
            clocks: MemberClocks::default(),
            draining: SetOnce::new(),
            stop: CancellationToken::new(),
            measures: ProtocolMeasures::new(&connections),
            native: SetOnce::new(),
            foreign: SetOnce::new(),
            certificates: SetOnce::new(),
            traces: Traces::new(limits.trace_one_in),
            connections,
            streams: SharedSlots::new(limits.streams_max),
            searches: SharedSlots::new(SEARCHES_MAX),
            limits,
            answers: Default::default(),
            passed_on: AtomicU64::new(0),
            streams_too_many: AtomicU64::new(0),
        };
        (Self(Arc::new(parts)), asked)
    }

    pub(super) fn enter(&self, service: Service) {
        if self.service.set(service).is_err() {
            tracing::error!("HTTP has its service already; the second one isn't served");
        }
    }

    /// Says from now on that the node is about to stop.
    pub(super) fn drain(&self) {
        // Only the first call has an effect.
        self.draining.set(kunci_process::now()).ok();
    }

    /// Gives busy clients time to learn that the node is about to stop, and then cancels `stop`.
    pub(super) async fn end(&self) {
        self.drain();
        sleep_until(*self.draining.wait().await + HEARD_WITHIN).await;
        self.stop.cancel();
    }

    /// Waits until waiting calls must end because the node stops. That is a moment after the stop, so that quick calls, such as
    /// an acquire that doesn't wait, still get their answer.
    pub(super) async fn waits_end(&self) {
        self.stop.cancelled().await;
        sleep(LAST_ANSWERS_WITHIN).await;
    }

    /// Whether this node stops, or is about to.
    pub(super) fn is_ending(&self) -> bool {
        self.draining.initialized()
    }

    /// The position in the replicated log that this node's state has reached.
    pub(super) fn position(&self) -> Position {
        self.service.get().map(Service::position).unwrap_or_default()
    }

    /// The response for an error that this node found without a log entry.
    pub(super) fn refuse(&self, problem: impl Into<Problem>) -> HttpRefusal {
        let problem = problem.into();
        match self.service.get() {
            Some(service) => service.refuse(problem).into(),
            None => Refused::without_state(problem).into(),
        }
    }

    /// The error of a node that belongs to no cluster.
    pub(super) fn refuse_without_cluster(&self) -> HttpRefusal {
        let who = match self.replication {
            ReplicationMode::Quorum => "`kunci cluster add`",
            ReplicationMode::Priority => "the leader among its peers",
        };
        let detail = format!(
            "this node belongs to no cluster yet: `kunci cluster init` forms one with it, and {who} takes it into one that \
             there is; nothing was proposed"
        );
        self.refuse(Problem::new(Code::NoLeader, detail))
    }

    pub(super) fn count_answer(&self, status: http::StatusCode) {
        let class = usize::from(status.as_u16() / 100);
        if let Some(count) = class.checked_sub(1).and_then(|class| self.answers.get(class)) {
            count.fetch_add(1, Ordering::Relaxed);
        }
    }

    pub(super) fn count_passed_on(&self) {
        self.passed_on.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn count_stream_too_many(&self) {
        self.streams_too_many.fetch_add(1, Ordering::Relaxed);
    }

    /// This node's metrics, in Prometheus' text format.
    pub(super) fn metrics(&self) -> String {
        let answers = (1..).zip(&self.answers);
        let more = HttpNumbers {
            answers: answers.map(|(class, count)| (class, count.load(Ordering::Relaxed))).collect(),
            passed_on: self.passed_on.load(Ordering::Relaxed),
            streams: self.streams.taken(),
            streams_too_many: self.streams_too_many.load(Ordering::Relaxed),
        };
        let native = self.native.get().map(|native| &**native);
        text(&Sources::new(
            &self.measures,
            more,
            native,
            self.foreign.get(),
            self.certificates.get(),
            self.service.get(),
            self.replication,
        ))
    }
}

impl Deref for HttpConnections {
    type Target = HttpParts;

    fn deref(&self) -> &HttpParts {
        &self.0
    }
}
