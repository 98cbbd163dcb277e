//! Dispatches each connection that another member opens to a task, by the connection's purpose.

use crate::endpoint::Incoming;
use crate::handshake::Purpose;
use kunci_process::BoxedStream;
use kunci_types::NodeId;
use std::fmt;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// A connection that another member made to forward its clients' calls. It is HTTP/2 from the first byte.
pub struct CallsFrom {
    /// The member; `None` for a node of another cell.
    pub node_id: Option<NodeId>,
    /// The connection.
    pub stream: BoxedStream,
}

impl fmt::Debug for CallsFrom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "calls from node {:?}", self.node_id)
    }
}

/// The connections that other members have opened, and where they go.
pub struct IncomingConnections {
    /// Each one, once its handshake is over.
    pub members: mpsc::Receiver<Incoming>,
    /// Takes those that carry calls of clients.
    pub calls: mpsc::Sender<CallsFrom>,
    /// Stops the dispatch and its tasks.
    pub stop: CancellationToken,
}

impl IncomingConnections {
    /// Sends the connections for forwarded calls to `calls`, and starts a task with `serve` for each of the others, until the
    /// stop.
    pub async fn dispatch<F>(mut self, serve: impl Fn(Incoming) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let mut served = JoinSet::new();
        loop {
            let incoming = tokio::select! {
                biased;
                () = self.stop.cancelled() => return,
                _ = served.join_next(), if !served.is_empty() => continue,
                incoming = self.members.recv() => incoming,
            };
            match incoming {
                Some(Incoming { from, purpose: purpose @ (Purpose::Calls | Purpose::Cell), connection }) => {
                    let node_id = (purpose == Purpose::Calls).then_some(from);
                    // If calls aren't taken here, or too many connections wait, this one is closed.
                    drop(self.calls.try_send(CallsFrom { node_id, stream: connection.into_stream() }));
                }
                Some(incoming) => drop(kunci_process::spawn_into(&mut served, serve(incoming))),
                None => return,
            }
        }
    }
}
