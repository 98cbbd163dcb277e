//! Accepts HTTP connections, and refuses those above the limit.

use super::connections::HttpConnections;
use super::protocols::{HttpProtocols, by_protocol};
use super::replication::REPLICATION;
use super::routes::router;
use super::{calls, cells, connection, keys};
use crate::streams::{ClientStream, end};
use axum::middleware::from_fn_with_state;
use http::StatusCode;
use kunci_api::{Code, Problem};
use kunci_process::NoSlot;
use kunci_process::timeout;
use kunci_types::ClientAddress;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, mpsc};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// How many connections over the limit get an error response at a time. Further ones are just closed.
const REFUSALS_AT_A_TIME: usize = 64;
/// How long a refused peer has to read why.
const REFUSAL_WITHIN: Duration = Duration::from_secs(1);

/// Accepts connections until their source ends, then waits for those that are open, for a bounded time.
pub(super) async fn run<S: ClientStream>(mut streams: mpsc::Receiver<S>, protocols: HttpProtocols) {
    let shared = protocols.shared.clone();
    let tasks = TaskTracker::new();
    let cut = CancellationToken::new();
    let routes = router(shared.clone());
    let of_cells = cells::link_routes(shared.clone()).merge(routes.clone());
    let on_links =
        calls::LinkRoutes { of_members: keys::link_routes(shared.clone()).merge(of_cells.clone()), of_cells };
    kunci_process::spawn(
        shared.stop.clone().run_until_cancelled_owned(cells::exchange_reports(shared.clone())),
    );
    kunci_process::spawn(tasks.track_future(calls::run(shared.clone(), on_links, cut.clone())));
    let routes = routes.layer(from_fn_with_state(protocols, by_protocol));
    let refusals = Arc::new(Semaphore::new(REFUSALS_AT_A_TIME));
    let take = |stream: S| {
        let client = stream.peer_address().map(ClientAddress::from);
        let no_place = match shared.connections.take(client) {
            Ok(place) => {
                shared.measures.opened.count();
                let (served, cut) = (connection::serve(stream, shared.clone(), routes.clone()), cut.clone());
                kunci_process::spawn(tasks.track_future(async move {
                    let _place = place;
                    tokio::select! {
                        biased;
                        () = served => {}
                        () = cut.cancelled() => {}
                    }
                }));
                return;
            }
            Err(no_place) => no_place,
        };
        shared.measures.too_many.count();
        if let Ok(permit) = Arc::clone(&refusals).try_acquire_owned() {
            let text = too_many(&shared, no_place);
            kunci_process::spawn(tasks.track_future(async move {
                let _permit = permit;
                drop(timeout(REFUSAL_WITHIN, refuse(stream, &text)).await);
            }));
        }
    };
    while let Some(stream) = streams.recv().await {
        take(stream);
    }
    tasks.close();
    if timeout(shared.limits.drain_within, tasks.wait()).await.is_err() {
        tracing::info!(open = tasks.len(), "the stop doesn't wait longer for open HTTP connections");
        cut.cancel();
        tasks.wait().await;
    }
    shared.link.close().await;
    shared.cell_links.close();
}

/// The response for a connection over the limit, sent before any request was read.
fn too_many(shared: &HttpConnections, no_place: NoSlot) -> Vec<u8> {
    let detail =
        format!("{}; close some, or raise http_connections_max", no_place.detail("HTTP connections"));
    let refused = shared.refuse(Problem::new(Code::Overloaded, detail)).into_refused();
    let cluster = shared.service.get().map(|service| format!("kunci-cluster: {}\r\n", service.cluster_id()));
    let replication = shared.best_effort_mode().map(|word| format!("{REPLICATION}: {word}\r\n"));
    let of_node: String = cluster.into_iter().chain(replication).collect();
    let headers = format!("retry-after: 1\r\nkunci-position: {}\r\n{of_node}", refused.position);
    unread_refusal(&refused.problem, &headers)
}

/// The bytes that refuse a connection of which no request was read. Each of `headers` ends in a line break.
pub(crate) fn unread_refusal(problem: &Problem, headers: &str) -> Vec<u8> {
    let body = serde_json::to_string(problem).unwrap_or_default();
    let reason = StatusCode::from_u16(problem.status).ok().and_then(|status| status.canonical_reason());
    format!(
        "HTTP/1.1 {} {}\r\ncontent-type: application/problem+json\r\ncontent-length: {}\r\n{headers}\
         connection: close\r\n\r\n{body}",
        problem.status,
        reason.unwrap_or_default(),
        body.len(),
    )
    .into_bytes()
}

/// Sends the error, and discards the peer's input until it closes. Closing with unread input would reset the connection and lose
/// the error.
async fn refuse(stream: impl ClientStream, text: &[u8]) -> io::Result<()> {
    // An empty socket buffer accepts this much without blocking.
    stream.try_write(text)?;
    end(&stream).await
}
