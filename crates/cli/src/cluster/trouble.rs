//! Telling the user why an answer takes long.

use crate::output::Output;
use kunci_client::unstable::Trouble;
use kunci_client::unstable::wire::Calls;
use kunci_process::boot_now;
use std::convert::Infallible;
use std::time::Duration;
use tokio::sync::watch::Receiver;
use tokio::time::sleep;

/// The time before the delay is reported. A leader change takes less, even on a busy machine.
const REPORT_AFTER: Duration = Duration::from_secs(3);

/// What a command says while its request stays in the queue through an outage.
const WAITING: &str = "waiting for the cluster";

/// Waits for an answer. If the cluster hasn't answered after 3 s, this tells the user the reason once. `retry_timeout` is
/// how long the call is repeated, unless it is an acquire that keeps its place in the queue.
pub(crate) async fn explain_delay<T>(
    calls: &Calls,
    retry_timeout: Duration,
    output: &Output,
    asking: impl Future<Output = T>,
) -> T {
    tokio::select! {
        biased;
        answered = asking => answered,
        never = report_outages(calls, Some(retry_timeout), output) => match never {},
    }
}

/// Reports each outage once. `retry_timeout` is `None` for a command that never gives up.
pub(crate) async fn report_outages(
    calls: &Calls,
    retry_timeout: Option<Duration>,
    output: &Output,
) -> Infallible {
    let mut troubles = calls.trouble();
    while let Some((trouble, keeps_waiting)) = until_lasting(&mut troubles).await {
        let then = match retry_timeout.filter(|_| !keeps_waiting) {
            Some(retry_timeout) => format!("trying again for {retry_timeout:?}"),
            None => WAITING.to_owned(),
        };
        output.message(&format!("{} ({then})", trouble.why));
        let is_over = |now: &Option<Trouble>| now.as_ref().is_none_or(|now| now.since != trouble.since);
        if troubles.wait_for(is_over).await.is_err() {
            break;
        }
    }
    std::future::pending().await
}

/// The next trouble that has lasted long enough to be reported, and whether an acquire waits through it.
async fn until_lasting(troubles: &mut Receiver<Option<Trouble>>) -> Option<(Trouble, bool)> {
    // The questions about the holder fail between the tries of the acquire, so the latest failure doesn't show its wait.
    let mut waits_since = None;
    loop {
        let mut pause = None;
        if let Some(trouble) = troubles.borrow_and_update().clone() {
            waits_since = trouble.keeps_waiting.then_some(trouble.since).or(waits_since);
            let keeps_waiting = waits_since == Some(trouble.since);
            // A waiter that is back in the queue gets no answer, so only further failures show that its outage goes on.
            let until = if keeps_waiting { trouble.last } else { boot_now() };
            let left = REPORT_AFTER.saturating_sub(until.since(trouble.since));
            if left.is_zero() {
                return Some((trouble, keeps_waiting));
            }
            pause = Some(left).filter(|_| !keeps_waiting);
        }
        tokio::select! {
            changed = troubles.changed() => changed.ok()?,
            () = sleep(pause.unwrap_or_default()), if pause.is_some() => {}
        }
    }
}
