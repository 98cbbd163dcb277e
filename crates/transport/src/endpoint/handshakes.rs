//! Accepts connections and limits the number of concurrent handshakes.
//!
//! At the limit a slow handshake is dropped for a new one. After a failed accept, as when file descriptors run out, the loop
//! pauses.

use super::handshake_server::HandshakeServer;
use super::throttled_log::ThrottledLog;
use crate::streams::{self, AcceptedStream};
use kunci_process::{Listener, sleep_until};
use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::task::{AbortHandle, Id, JoinError, JoinSet};
use tokio::time::Instant;

/// The most handshakes at a time.
pub(super) const SHAKING_MAX: usize = 32;
/// When the limit is reached, a connection that has sent nothing for this long is dropped for the next one. Members
/// send at once, so even a flood of silent connections doesn't keep a member waiting for long.
const SILENT_MAX: Duration = Duration::from_millis(50);
/// When the limit is reached, a connection that has sent something is dropped if its handshake has taken this long.
const SLOW_MAX: Duration = Duration::from_millis(250);
/// The pause after a failed accept. File descriptors become free again as connections end.
const AGAIN_AFTER: Duration = Duration::from_millis(100);

/// Accepts connections for ever. Dropping this ends those whose handshake isn't over.
pub(super) async fn run(listener: &mut Listener, handshake_server: Arc<HandshakeServer>) -> Infallible {
    let mut handshakes = Handshakes { handshake_server, tasks: JoinSet::new(), slots: Vec::new() };
    let mut again_at = kunci_process::now();
    loop {
        let gives_way_at = handshakes.gives_way_at();
        tokio::select! {
            biased;
            Some(ended) = handshakes.tasks.join_next_with_id() => handshakes.leave(ended),
            () = sleep_until(gives_way_at.unwrap_or(again_at)), if gives_way_at.is_some() => handshakes.make_room(),
            accepted = accept(listener, again_at), if handshakes.has_room() => match accepted {
                Ok(arrival) => handshakes.enter(arrival),
                Err(error) => {
                    handshakes.handshake_server.log.warn("accept", &ThrottledLog::NOBODY, &error);
                    if !is_of_one_peer(&error) {
                        again_at = kunci_process::now() + AGAIN_AFTER;
                    }
                }
            },
        }
    }
}

async fn accept(listener: &mut Listener, not_before: Instant) -> io::Result<AcceptedStream> {
    sleep_until(not_before).await;
    streams::accept(listener).await
}

/// The handshakes in progress.
struct Handshakes {
    handshake_server: Arc<HandshakeServer>,
    tasks: JoinSet<()>,
    /// One for each task.
    slots: Vec<OngoingHandshake>,
}

struct OngoingHandshake {
    task: Id,
    abort: AbortHandle,
    from: String,
    since: Instant,
    has_spoken: Arc<AtomicBool>,
    is_leaving: bool,
}

impl OngoingHandshake {
    fn gives_way_at(&self) -> Instant {
        self.since + if self.has_spoken.load(Ordering::Relaxed) { SLOW_MAX } else { SILENT_MAX }
    }
}

impl Handshakes {
    fn enter(&mut self, arrival: AcceptedStream) {
        let (from, has_spoken) = (arrival.from.clone(), Arc::new(AtomicBool::new(false)));
        let task = Arc::clone(&self.handshake_server).receive(arrival, Arc::clone(&has_spoken));
        let abort = kunci_process::spawn_into(&mut self.tasks, task);
        self.slots.push(OngoingHandshake {
            task: abort.id(),
            abort,
            from,
            since: kunci_process::now(),
            has_spoken,
            is_leaving: false,
        });
    }

    fn leave(&mut self, ended: Result<(Id, ()), JoinError>) {
        let task = match ended {
            Ok((task, ())) => task,
            Err(error) => {
                if error.is_panic() {
                    tracing::error!(%error, "a handshake with another node failed by a fault in this program");
                }
                error.id()
            }
        };
        self.slots.retain(|slot| slot.task != task);
    }

    fn has_room(&self) -> bool {
        self.slots.len() < SHAKING_MAX
    }

    /// When the next handshake can be dropped to make room.
    fn gives_way_at(&self) -> Option<Instant> {
        if self.has_room() || self.slots.iter().any(|slot| slot.is_leaving) {
            return None;
        }
        self.slots.iter().map(OngoingHandshake::gives_way_at).min()
    }

    /// Ends the handshake that is furthest past its time limit.
    fn make_room(&mut self) {
        let Some(slot) = self.slots.iter_mut().min_by_key(|slot| slot.gives_way_at()) else {
            return;
        };
        // The peer may have sent something since the deadline was computed, which gives it more time.
        if slot.gives_way_at() <= kunci_process::now() {
            slot.abort.abort();
            slot.is_leaving = true;
            let why = format_args!("it gives way to others: {SHAKING_MAX} connections are shaking hands");
            self.handshake_server.log.warn("gives_way", &slot.from, &why);
        }
    }
}

/// Whether an accept error affects only the connection that was being accepted.
fn is_of_one_peer(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::ConnectionAborted | io::ErrorKind::ConnectionReset | io::ErrorKind::ConnectionRefused
    )
}
