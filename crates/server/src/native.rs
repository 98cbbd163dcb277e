//! The native protocol's server: lines of text over TCP, with many requests in flight on one connection, as `docs/protocol.md`
//! describes.
//!
//! It hands the lines of one read to the [`Service`] as a batch. It doesn't forward calls within a cluster: a node that doesn't lead answers with the leader's
//! address. A slow client must not delay another one.

mod accept;
mod batch;
mod calls;
mod connection;
mod connections;
mod ends;
mod lines;
mod measured;
mod members;
mod memory;
mod order;
mod output;
mod proof;
mod relayed;
mod waiters;

use crate::credentials::ProofSettings;
use crate::metrics::ProtocolMeasures;
use crate::net::streams::ClientStream;
use crate::service::Service;
use connections::NativeConnections;
use kunci_process::fair::Accounts;
use kunci_replica::Member;
use kunci_types::ReplicationMode;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

/// The server's limits for a peer. They aren't policy: they protect one node.
#[derive(Clone, Debug)]
pub struct NativeLimits {
    /// The most unanswered requests of one connection. At the limit the connection isn't read.
    pub in_flight_max: usize,
    /// The most bytes of responses that a peer hasn't read; above that it is disconnected. A connection with the most requests in
    /// flight, and responses of usual length, needs a quarter of this.
    pub unread_bytes_max: usize,
    /// A connection is closed once it has sent this many malformed lines.
    pub bad_lines_max: u32,
    /// The time limit for receiving a whole line, from its first byte.
    pub line_within: Duration,
    /// How long a connection may have no request in progress before it is closed. TCP keepalive finds dead peers much earlier.
    pub idle_within: Duration,
    /// How long a peer may read nothing of what is sent to it before it is disconnected.
    pub write_within: Duration,
    /// How long a stop waits for answers that are in progress.
    pub drain_within: Duration,
    /// Open connections.
    pub connections_max: usize,
    /// One of this many acquires, releases and cancels is traced through logs and spans; 0 traces none.
    pub trace_one_in: u64,
    /// How the node authenticates its clients.
    pub proof: ProofSettings,
}

impl Default for NativeLimits {
    fn default() -> Self {
        Self {
            in_flight_max: 4_096,
            unread_bytes_max: 2 << 20,
            bad_lines_max: 8,
            line_within: Duration::from_secs(30),
            idle_within: Duration::from_secs(10 * 60),
            write_within: Duration::from_secs(10),
            drain_within: Duration::from_secs(5),
            connections_max: 20_000,
            trace_one_in: 0,
            proof: ProofSettings::default(),
        }
    }
}

/// One node's server for the native protocol, for as long as its process lives. Clones share their state.
///
/// It needs no cluster to open: until [`NativeServer::enter`], every request about a lock gets the error that there is no leader.
#[derive(Clone)]
pub struct NativeServer {
    shared: NativeConnections,
}

impl NativeServer {
    /// A server that isn't running yet. The answer to a hello shows `me`, which says how this node is reached, and the
    /// replication mode.
    pub fn new(limits: NativeLimits, me: Member, replication: ReplicationMode) -> Self {
        Self { shared: NativeConnections::new(limits, me, replication) }
    }

    /// Starts serving the service's cluster, including to clients with open connections. Only the first call has an effect.
    pub fn enter(&self, service: Service) {
        self.shared.enter(service);
    }

    /// The measurements of this protocol.
    pub(crate) fn measures(&self) -> Arc<ProtocolMeasures> {
        Arc::clone(&self.shared.measures)
    }

    /// How many connections it may have.
    pub(crate) fn connections_max(&self) -> usize {
        self.shared.connections.max()
    }

    /// Serves the connections from `streams` until it ends; waiting calls are ended at `stop`. Then it sends the responses that
    /// are in progress. See [`crate::clients::serve`].
    pub(crate) async fn serve(
        self,
        streams: mpsc::Receiver<impl ClientStream>,
        accounts: &Arc<Accounts>,
        stop: CancellationToken,
    ) {
        let shared = self.shared.clone();
        let stopped = async {
            stop.cancelled().await;
            shared.stop.cancel();
        };
        tokio::join!(accept::run(streams, &self.shared, accounts), stopped);
    }
}
