//! Serves kunci's znodes to the lock clients of ZooKeeper, as `docs/zookeeper.md` describes.
//!
//! `wire` reads a frame, `request` parses it, `connection` has its `session` send it to the leader, and `response` writes the
//! result. The rules about znodes are in `kunci_core::key::tree`. Watches aren't replicated: each node keeps those of its clients.

mod connection;
mod credentials;
mod fault;
mod four_letters;
#[cfg(any(fuzzing, test))]
pub mod fuzzing;
mod handshake;
pub(crate) mod import;
mod jute;
mod listing;
pub mod reader;
mod request;
mod response;
mod session;
#[cfg(test)]
mod tests;
mod watchers;
mod watches;
mod wire;

pub use four_letters::may_begin;
pub use watchers::TreeWatchers;

use crate::{ProtocolClient, ProtocolNode};
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use kunci_core::key::tree::{ChildListing, TreeCall};
use kunci_process::{BoxedStream, LogThrottle};
use kunci_types::{ResourceName, Ttl};
use std::sync::Arc;
use tokio_util::sync::CancellationToken;

/// The node that serves a ZooKeeper client. It answers from its own state, and to anybody.
pub trait ZooKeeperNode: ProtocolNode {
    /// The timeout that a session would get; `None` without a cluster.
    fn session_timeout(&self, wanted: Ttl) -> Option<Ttl>;

    /// What the node tells probes; `None` while it can't serve sessions.
    fn serving(&self) -> Option<ServingNode>;

    /// The children of a znode.
    fn child_listing(&self, name: &ResourceName) -> Option<ChildListing>;

    /// What a client may read.
    fn read_rights(&self, client: &ProtocolClient, access_token: Option<&str>) -> ReadRights;

    /// Has an item after the access rules have changed.
    fn access_changes(&self) -> BoxStream<'static, ()>;
}

/// What a watch needs from the access rules.
#[derive(Clone, Copy, Debug)]
pub enum WatchNeed<'a> {
    /// The right to this read.
    Read(&'a TreeCall),
    /// The right to pass the ACL of this znode.
    PassAcl(&'a str),
}

/// Says whether the node's access rules now meet a need. No denial is counted or recorded.
pub type ReadRights = Box<dyn Fn(WatchNeed<'_>) -> bool + Send + Sync>;

/// A node that knows its leader.
#[derive(Clone, Copy, Debug)]
pub struct ServingNode {
    /// Whether it is the leader.
    pub is_leader: bool,
    /// How many znodes clients have created.
    pub znode_count: u64,
    /// Its open connections of this protocol.
    pub connections: usize,
}

/// Serves ZooKeeper's protocol for one node. Clones share their state.
#[derive(Clone)]
pub struct ZooKeeperServer {
    node: Arc<dyn ZooKeeperNode>,
    watchers: Arc<TreeWatchers>,
    log: Arc<LogThrottle>,
    has_local_reads: bool,
}

impl ZooKeeperServer {
    /// Creates the server for the znodes of `node`. The caller must pass the node's events to `watchers`.
    pub fn new(node: Arc<dyn ZooKeeperNode>, watchers: Arc<TreeWatchers>) -> Self {
        Self { node, watchers, log: Arc::default(), has_local_reads: false }
    }

    /// Sets whether reads are answered from the node's own state, in ZooKeeper's order. Otherwise they are linearizable.
    #[must_use]
    pub fn with_local_reads(self, has_local_reads: bool) -> Self {
        Self { has_local_reads, ..self }
    }

    /// Serves one connection, from its first byte, until it ends. Once `stop` is cancelled, the requests that are being
    /// decided get their responses and the connection is closed.
    pub fn serve(
        &self,
        stream: BoxedStream,
        client: ProtocolClient,
        stop: CancellationToken,
    ) -> BoxFuture<'static, ()> {
        Box::pin(connection::serve(self.clone(), stream, client, stop))
    }
}
