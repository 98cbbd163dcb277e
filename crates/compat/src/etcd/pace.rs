//! Delays an error that a client gets again and again, so that a retry loop without a pause can't keep the node busy.

use kunci_types::ClientAddress;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// How often in a second the same error is sent at once.
pub(super) const PROMPT_PER_SECOND: u32 = 32;
const DELAY: Duration = Duration::from_millis(100);
/// Errors are counted by a hash, so that the memory is fixed. Two with the same hash are only delayed sooner.
const COUNTERS: usize = 32;

/// Counts the errors of one gRPC connection, or of the whole gateway, in the current second.
#[derive(Default)]
pub(crate) struct ErrorPace(Mutex<Option<(Instant, [u32; COUNTERS])>>);

impl ErrorPace {
    /// Counts an error, and waits until it may be sent.
    pub(super) async fn wait(&self, client: Option<ClientAddress>, text: &str) {
        if self.count(client, text) > PROMPT_PER_SECOND {
            kunci_process::sleep(DELAY).await;
        }
    }

    fn count(&self, client: Option<ClientAddress>, text: &str) -> u32 {
        let mut hasher = DefaultHasher::new();
        // What follows a digit may be a time that differs at each attempt.
        (client.map(ClientAddress::ip), text.split(char::is_numeric).next()).hash(&mut hasher);
        let mut second = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        second.take_if(|(began, _)| kunci_process::since(*began) >= Duration::from_secs(1));
        let (_, counts) = second.get_or_insert_with(|| (kunci_process::now(), [0; COUNTERS]));
        let count = &mut counts[hasher.finish() as usize % COUNTERS];
        *count += 1;
        *count
    }
}
