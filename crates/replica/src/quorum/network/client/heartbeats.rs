//! Repeats a heartbeat until it is answered.
//!
//! The library sends no heartbeat while one is unanswered. If only the answers are late, the followers would hear nothing, and
//! would depose a leader that is alive. The repeats only keep the followers waiting: their answers are passed over.

use super::pacing::PACE;
use super::{Appended, PeerClient, append_stream};
use crate::raft_types::TypeConfig;
use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt};
use kunci_process::{now, sleep_until};
use openraft::raft::AppendEntriesRequest;
use std::time::Duration;

/// Sends the only request of `input`, and again after each `interval`. Gives the first answer.
pub(super) fn run(
    client: &mut PeerClient,
    input: impl Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + 'static,
    interval: Duration,
) -> BoxStream<'_, Appended> {
    let repeated = input.flat_map(move |heartbeat| {
        let repeats = stream::repeat(heartbeat.clone()).then(move |repeat| async move {
            kunci_process::sleep(interval).await;
            repeat
        });
        stream::iter([heartbeat]).chain(repeats)
    });
    let answer = async move {
        let PeerClient { networks, to, heartbeat_due, .. } = &*client;
        if now() < *heartbeat_due && networks.quick_heartbeats.is_spare(&networks.dialer, *to) {
            sleep_until(*heartbeat_due).await;
        }
        client.heartbeat_due = now() + PACE;
        append_stream::first_answer(client, repeated.boxed()).await
    };
    stream::once(answer).flat_map(stream::iter).boxed()
}
