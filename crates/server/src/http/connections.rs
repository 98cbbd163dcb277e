//! The limits, counters and routing that all HTTP connections share.

use super::HttpLimits;
use super::form_request::FormRequest;
use crate::certificates::Certificates;
use crate::metrics::{ForeignMeasures, HttpNumbers, ProtocolMeasures, RecentSamples, Sources, sample, text};
use crate::routing::Routing;
use kunci_api::wire::RecentBody;
use kunci_process::SharedSlots;
use kunci_replica::Member;
use kunci_types::ReplicationMode;
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::{SetOnce, mpsc};

/// The most requests to form a cluster that may wait at a time.
const FORMING_MAX: usize = 16;
/// The most concurrent searches of the audit log: each keeps a thread and a disk busy.
const SEARCHES_MAX: usize = 4;

/// What all connections of this protocol share. Clones share their state.
#[derive(Clone)]
pub(super) struct HttpConnections(Arc<HttpParts>);

pub(super) struct HttpParts {
    pub(super) limits: HttpLimits,
    pub(super) routing: Routing,
    /// Sends requests to form a cluster to the node.
    pub(super) forming: mpsc::Sender<FormRequest>,
    /// One for each open connection.
    pub(super) connections: Arc<SharedSlots>,
    /// One for each open stream of events.
    pub(super) streams: Arc<SharedSlots>,
    /// One for each search in the audit log.
    pub(super) searches: Arc<SharedSlots>,
    /// The measurements of this protocol.
    pub(super) measures: Arc<ProtocolMeasures>,
    /// The measurements of the native protocol, if it is served.
    pub(super) native: SetOnce<Arc<ProtocolMeasures>>,
    /// The measurements of the Redis and etcd protocols.
    pub(super) foreign: SetOnce<ForeignMeasures>,
    /// The node's certificates, if the server runs as part of a whole node.
    pub(super) certificates: SetOnce<Certificates>,
    pub(super) samples: RecentSamples,
    answers: [AtomicU64; 5],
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
            routing: Routing::new(limits.of_routing(), me, replication),
            forming,
            measures: ProtocolMeasures::new(&connections),
            native: SetOnce::new(),
            foreign: SetOnce::new(),
            certificates: SetOnce::new(),
            connections,
            streams: SharedSlots::new(limits.streams_max),
            searches: SharedSlots::new(SEARCHES_MAX),
            limits,
            samples: RecentSamples::default(),
            answers: Default::default(),
            streams_too_many: AtomicU64::new(0),
        };
        (Self(Arc::new(parts)), asked)
    }

    pub(super) fn count_answer(&self, status: http::StatusCode) {
        let class = usize::from(status.as_u16() / 100);
        if let Some(count) = class.checked_sub(1).and_then(|class| self.answers.get(class)) {
            count.fetch_add(1, Ordering::Relaxed);
        }
    }

    pub(super) fn count_stream_too_many(&self) {
        self.streams_too_many.fetch_add(1, Ordering::Relaxed);
    }

    /// The current totals for [`RecentSamples`]; `None` while the node belongs to no cluster.
    pub(super) fn sample(&self) -> Option<RecentBody> {
        let foreign = self.foreign.get().into_iter().flat_map(|all| [&all.redis, &all.etcd, &all.zookeeper]);
        let protocols = foreign.flatten().chain(self.native.get()).chain([&self.measures]);
        Some(sample(self.service.get()?, protocols.map(Arc::as_ref)))
    }

    /// This node's metrics, in Prometheus' text format.
    pub(super) fn metrics(&self) -> String {
        let answers = (1..).zip(&self.answers);
        let more = HttpNumbers {
            answers: answers.map(|(class, count)| (class, count.load(Ordering::Relaxed))).collect(),
            passed_on: self.passed_on(),
            streams: self.streams.taken(),
            memory: Arc::clone(&self.memory),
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

impl Deref for HttpParts {
    type Target = Routing;

    fn deref(&self) -> &Routing {
        &self.routing
    }
}
