//! What a node is given at its start, from its settings or from the simulator.

use crate::audit::Audit;
use crate::certificates::Certificates;
use crate::http::HttpLimits;
use crate::native::NativeLimits;
use crate::protocols::ProtocolSettings;
use futures::stream::{BoxStream, Stream, StreamExt as _};
use kunci_process::Listener;
use kunci_replica::{PeerEndpoint, Replica, ReplicaConfig, StrayCall};
use std::path::Path;

/// The inputs of a node: its listeners and its settings.
pub struct NodeInputs {
    /// The listener for clients.
    pub listener: Listener,
    pub certificates: Certificates,
    /// Accepts connections from other nodes, and connects to them.
    pub peers: PeerEndpoint,
    /// The data directory, this node's addresses, and its timeouts.
    pub replica: ReplicaConfig,
    /// The audit log, if one is kept. It uses real files, also in a simulated process.
    pub audit: Option<Audit>,
    /// Which protocols clients may speak.
    pub protocols: ProtocolSettings,
    /// The limits of the HTTP server.
    pub http_limits: HttpLimits,
    /// The limits of the native protocol's server.
    pub native_limits: NativeLimits,
    /// What the node does without a cluster.
    pub founding: Founding,
}

/// What a node without a cluster does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Founding {
    /// It forms a cluster of its own. No other node can know its peer address.
    AtOnce,
    /// It forms a cluster of its own, unless another cluster calls it as a member.
    UnlessMissed,
    /// It waits to be given a cluster, because another cluster calls it as a member.
    WhenAskedSinceMissed(StrayCall),
    /// It waits to be given a cluster, because its settings say so.
    WhenAsked,
    /// It waits to be given a cluster, because other machines can reach it.
    WhenAskedSinceReachable,
}

impl Founding {
    /// Whether an empty node forms a cluster without being asked.
    pub(super) fn is_by_itself(self) -> bool {
        matches!(self, Self::AtOnce | Self::UnlessMissed)
    }

    /// Whether another quorum cluster may count this node's peer address as a member's.
    pub(super) fn may_be_missed(self, config: &ReplicaConfig) -> bool {
        self != Self::AtOnce && config.replication.peers().is_none()
    }

    /// Whether a node with this data directory must wait until it is given a cluster.
    pub(super) fn awaits_cluster(self, data: &Path) -> bool {
        !Replica::has_identity(data) && !self.is_by_itself()
    }
}

/// The source of signals that ask a node to stop.
pub struct StopSignals(BoxStream<'static, i32>);

impl StopSignals {
    /// Signals by their numbers. The end of the stream stops nothing.
    pub fn new(numbers: impl Stream<Item = i32> + Send + 'static) -> Self {
        Self(numbers.fuse().boxed())
    }

    /// The number of the next signal. May be dropped and called again.
    pub(super) async fn next(&mut self) -> i32 {
        match self.0.next().await {
            Some(signal) => signal,
            None => std::future::pending().await,
        }
    }

    /// Runs `work` until a signal comes. The error is that signal's number.
    pub(super) async fn or_else<T>(&mut self, work: impl Future<Output = T>) -> Result<T, i32> {
        tokio::select! {
            biased;
            signal = self.next() => Err(signal),
            done = work => Ok(done),
        }
    }
}
