//! Tells the accept loop how to serve and how to refuse native connections.

use super::connection;
use super::connections::{NativeConnections, at};
use super::memory::CONNECTION_BYTES;
use crate::net::accept::{AcceptLoop, until_cut};
use crate::net::streams::ClientStream;
use kunci_api::wire::native::Answer;
use kunci_api::wire::{Code, Problem};
use kunci_process::fair::Accounts;
use std::sync::Arc;
use tokio::sync::mpsc;

/// Serves connections until their source ends, then waits for those that are open, for a bounded time.
pub(super) async fn run(
    streams: mpsc::Receiver<impl ClientStream>,
    shared: &NativeConnections,
    accounts: &Arc<Accounts>,
) {
    let accepting = AcceptLoop {
        name: "native",
        connections: &shared.connections,
        connection_bytes: CONNECTION_BYTES,
        measures: &shared.measures,
        accounts,
        drain_within: shared.limits.drain_within,
    };
    let serve = |stream, cut| {
        let shared = shared.clone();
        until_cut(async move { connection::serve(stream, &shared).await }, cut)
    };
    accepting.run(streams, serve, |detail| too_many(shared, detail)).await;
}

/// The response for a connection over the limit, sent before any line was read.
fn too_many(shared: &NativeConnections, detail: &str) -> Vec<u8> {
    let refused = shared.refuse(Problem::new(Code::Overloaded, detail));
    let answer =
        Answer { subject: None, at: at(refused.position), outcome: refused.problem.into(), tag: None };
    let mut line = Vec::new();
    answer.write(&mut line);
    line
}
