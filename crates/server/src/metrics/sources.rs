//! The sources from which a scrape reads the metrics.

use super::process::ProcessReadings;
use super::protocol::{ForeignMeasures, ProtocolMeasures};
use crate::certificates::Certificates;
use crate::service::Service;
use crate::wall_clock;
use kunci_api::wire::VerdictBody;
use kunci_process::MemoryBudget;
use kunci_replica::{NodeStatus, Readings};
use kunci_types::ReplicationMode;
use std::sync::Arc;

/// What a scrape reads from.
pub(crate) struct Sources<'a> {
    pub(super) http: &'a ProtocolMeasures,
    /// Numbers that only HTTP has.
    pub(super) more: HttpNumbers,
    pub(super) native: Option<&'a ProtocolMeasures>,
    pub(super) foreign: Option<&'a ForeignMeasures>,
    pub(super) certificates: Option<&'a Certificates>,
    pub(super) replication: ReplicationMode,
    /// None while the node belongs to no cluster.
    pub(super) member: Option<MemberSources<'a>>,
    /// Whether locks are granted. It has no warnings.
    pub(super) verdict: VerdictBody,
    /// `None` where the system doesn't provide the figures.
    pub(super) process: Option<ProcessReadings>,
    pub(super) wall_ms: u64,
}

/// Numbers that only HTTP has.
pub(crate) struct HttpNumbers {
    /// Answers by class of status, from 1xx.
    pub(crate) answers: Vec<(usize, u64)>,
    /// Calls that were forwarded.
    pub(crate) passed_on: u64,
    /// Open streams of events.
    pub(crate) streams: usize,
    /// Streams of events that were refused because of the limit.
    pub(crate) streams_too_many: u64,
    /// The memory for the clients of all protocols.
    pub(crate) memory: Arc<MemoryBudget>,
}

/// The sources that exist only while the node belongs to a cluster.
pub(super) struct MemberSources<'a> {
    pub(super) service: &'a Service,
    pub(super) status: NodeStatus,
    pub(super) readings: Readings,
}

impl<'a> Sources<'a> {
    /// Collects the current values of all sources.
    pub(crate) fn new(
        http: &'a ProtocolMeasures,
        more: HttpNumbers,
        native: Option<&'a ProtocolMeasures>,
        foreign: Option<&'a ForeignMeasures>,
        certificates: Option<&'a Certificates>,
        service: Option<&'a Service>,
        replication: ReplicationMode,
    ) -> Self {
        let member = service.map(|service| MemberSources {
            service,
            status: service.status_of_node(),
            readings: service.readings(),
        });
        let verdict = member.as_ref().map_or_else(VerdictBody::without_cluster, |member| {
            VerdictBody::new(member.service.reasons_not_granting(&member.status), Vec::new())
        });
        Self {
            http,
            more,
            native,
            foreign,
            certificates,
            replication,
            member,
            verdict,
            process: ProcessReadings::read(),
            wall_ms: wall_clock::now_ms(),
        }
    }

    /// Each protocol with its name.
    pub(super) fn protocols(&self) -> impl Iterator<Item = (&'static str, &'a ProtocolMeasures)> {
        let redis = self.foreign.and_then(|foreign| foreign.redis.as_deref());
        let etcd = self.foreign.and_then(|foreign| foreign.etcd.as_deref());
        let zookeeper = self.foreign.and_then(|foreign| foreign.zookeeper.as_deref());
        [
            ("http", Some(self.http)),
            ("native", self.native),
            ("redis", redis),
            ("etcd", etcd),
            ("zookeeper", zookeeper),
        ]
        .into_iter()
        .filter_map(|(name, measures)| measures.map(|measures| (name, measures)))
    }
}
