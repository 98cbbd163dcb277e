//! Tells the accept loop how to serve and how to refuse HTTP connections.

use super::connection;
use super::connections::HttpConnections;
use crate::http_format::headers::REPLICATION;
use crate::http_format::response::unread_refusal;
use crate::net::accept::{AcceptLoop, until_cut};
use crate::net::streams::ClientStream;
use axum::Router;
use kunci_api::wire::{Code, Problem};
use tokio::sync::mpsc;

/// What an open connection takes, with its buffers and one small request.
const CONNECTION_BYTES: usize = 40 << 10;

/// Serves connections until their source ends, then waits for those that are open, for a bounded time.
pub(super) async fn run(
    streams: mpsc::Receiver<impl ClientStream>,
    shared: &HttpConnections,
    routes: Router,
) {
    let accepting = AcceptLoop {
        name: "HTTP",
        connections: &shared.connections,
        connection_bytes: CONNECTION_BYTES,
        measures: &shared.measures,
        accounts: &shared.accounts,
        drain_within: shared.limits.drain_within,
    };
    let serve = |stream, cut| until_cut(connection::serve(stream, shared.clone(), routes.clone()), cut);
    accepting.run(streams, serve, |detail| too_many(shared, detail)).await;
}

/// The response for a connection over the limit, sent before any request was read.
fn too_many(shared: &HttpConnections, detail: &str) -> Vec<u8> {
    let refused = shared.refuse(Problem::new(Code::Overloaded, detail)).into_refused();
    let cluster = shared.service.get().map(|service| format!("kunci-cluster: {}\r\n", service.cluster_id()));
    let replication = shared.best_effort_mode().map(|word| format!("{REPLICATION}: {word}\r\n"));
    let of_node: String = cluster.into_iter().chain(replication).collect();
    let headers = format!("retry-after: 1\r\nkunci-position: {}\r\n{of_node}", refused.position);
    unread_refusal(&refused.problem, &headers)
}
