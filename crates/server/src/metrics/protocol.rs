//! The measurements of one protocol.

use super::requests::Requests;
use kunci_process::SharedSlots;
use kunci_replica::measures::Counter;
use std::sync::Arc;

/// The measurements of one protocol since the node's start.
#[derive(Debug)]
pub(crate) struct ProtocolMeasures {
    pub(crate) requests: Requests,
    /// Connections that were accepted.
    pub(crate) opened: Counter,
    /// Connections that were refused because of the limit.
    pub(crate) too_many: Counter,
    /// Bytes that clients sent.
    pub(crate) received: Counter,
    /// Bytes that clients were sent.
    pub(crate) sent: Counter,
    /// Connections that were cut since their peer didn't read its answers.
    pub(crate) unread: Counter,
    /// Connections that were closed because they sent too many malformed lines.
    pub(crate) bad_lines: Counter,
    connections: Arc<SharedSlots>,
}

/// The measurements of the Redis, etcd and ZooKeeper protocols; `None` for one that is off.
#[derive(Debug)]
pub(crate) struct ForeignMeasures {
    pub(crate) redis: Option<Arc<ProtocolMeasures>>,
    pub(crate) etcd: Option<Arc<ProtocolMeasures>>,
    pub(crate) zookeeper: Option<Arc<ProtocolMeasures>>,
    /// One for each open watch of keys or znodes.
    pub(crate) watches: Arc<SharedSlots>,
}

impl ProtocolMeasures {
    /// The measurements of a protocol whose connections use these slots.
    pub(crate) fn new(connections: &Arc<SharedSlots>) -> Arc<Self> {
        Arc::new(Self {
            requests: Requests::default(),
            opened: Counter::default(),
            too_many: Counter::default(),
            received: Counter::default(),
            sent: Counter::default(),
            unread: Counter::default(),
            bad_lines: Counter::default(),
            connections: Arc::clone(connections),
        })
    }

    /// How many connections are open.
    pub(crate) fn connections(&self) -> usize {
        self.connections.taken()
    }

    /// How many connections may be open.
    pub(crate) fn connections_max(&self) -> usize {
        self.connections.max()
    }
}
