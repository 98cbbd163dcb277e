//! Accepts connections of the native protocol, and refuses those above the limit.

use super::connection;
use super::connections::{NativeConnections, at};
use crate::streams::{ClientStream, end};
use kunci_api::native::Answer;
use kunci_api::{Code, Problem};
use kunci_process::NoSlot;
use kunci_process::timeout;
use kunci_types::ClientAddress;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, mpsc};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// How many connections over the limit get an error response at a time. Further ones are just closed.
const REFUSALS_AT_A_TIME: usize = 64;
/// How long a peer has to read the final message.
const LAST_WORD_WITHIN: Duration = Duration::from_secs(1);

/// Accepts connections until their source ends, then waits for those that are open, for a bounded time.
pub(super) async fn run<S: ClientStream>(mut streams: mpsc::Receiver<S>, shared: NativeConnections) {
    let tasks = TaskTracker::new();
    let cut = CancellationToken::new();
    let refusals = Arc::new(Semaphore::new(REFUSALS_AT_A_TIME));
    let take = |stream: S| {
        let client = stream.peer_address().map(ClientAddress::from);
        let no_place = match shared.connections.take(client) {
            Ok(place) => {
                shared.measures.opened.count();
                let (shared, cut) = (shared.clone(), cut.clone());
                kunci_process::spawn(tasks.track_future(async move {
                    let _place = place;
                    tokio::select! {
                        biased;
                        () = connection::serve(stream, &shared) => {}
                        () = cut.cancelled() => {}
                    }
                }));
                return;
            }
            Err(no_place) => no_place,
        };
        shared.measures.too_many.count();
        if let Ok(permit) = Arc::clone(&refusals).try_acquire_owned() {
            let line = too_many(&shared, no_place);
            kunci_process::spawn(tasks.track_future(async move {
                let _permit = permit;
                // An empty socket buffer accepts this much without blocking.
                if stream.try_write(&line).is_ok() {
                    last_word(stream).await;
                }
            }));
        }
    };
    while let Some(stream) = streams.recv().await {
        take(stream);
    }
    tasks.close();
    if timeout(shared.limits.drain_within, tasks.wait()).await.is_err() {
        tracing::info!(open = tasks.len(), "the stop doesn't wait longer for open native connections");
        cut.cancel();
        tasks.wait().await;
    }
}

/// The response for a connection over the limit, sent before any line was read.
fn too_many(shared: &NativeConnections, no_place: NoSlot) -> Vec<u8> {
    let detail =
        format!("{}; close some, or raise native_connections_max", no_place.detail("native connections"));
    let refused = shared.refuse(Problem::new(Code::Overloaded, detail));
    let answer =
        Answer { subject: None, at: at(refused.position), outcome: refused.problem.into(), tag: None };
    let mut line = Vec::new();
    answer.write(&mut line);
    line
}

/// Ends a connection from this side, once its peer has read the final message or has had time to.
pub(super) async fn last_word(stream: impl ClientStream) {
    drop(timeout(LAST_WORD_WITHIN, end(&stream)).await);
}
