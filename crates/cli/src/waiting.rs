//! Telling the user who holds the lock that they wait for.
//!
//! Owns: asking for the holder during a wait, when the user is told, and the text, which is the same for each verb.
//! Never: waits for the lock itself.

use crate::args::WaitArguments;
use crate::duration::human;
use crate::exit::Failure;
use crate::output::{Output, quoted};
use crate::refusal::with_fix;
use crate::trouble::patiently;
use kunci_api::Code;
use kunci_client::unstable::Calls;
use kunci_types::ResourceName;
use std::convert::Infallible;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// The variable that lists the locks under which a command runs, with those of nested `kunci exec`: a fencing token, a
/// space and a resource on each line.
pub(crate) const HELD: &str = "KUNCI_HELD";

/// How long a wait lasts before the user is told of the holder.
const SAID_AFTER: Duration = Duration::from_millis(500);
/// The longest pause between two questions. Each pause is twice the one before, since many may wait for hours.
const LOOK_EVERY_MAX: Duration = Duration::from_secs(30);
/// How long one question may take.
const LOOK_MAX: Duration = Duration::from_secs(2);

/// Why the resource isn't free.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Obstacle {
    /// A lease.
    Holder { owner: String, token: u64 },
    /// The lock-delay after a lease that wasn't given back.
    LockDelay,
}

/// A wait for one resource, and what the user was told about it.
pub(crate) struct Queueing<'a> {
    calls: Calls,
    resource: &'a ResourceName,
    wait: WaitArguments,
    output: &'a Output,
    /// Whether the cluster has refused to tell this caller who holds the lock.
    is_status_forbidden: bool,
    /// The best place so far. Nobody jumps the queue, so a worse one is an old answer.
    place_at_most: u64,
}

impl<'a> Queueing<'a> {
    /// Says nothing yet.
    pub(crate) fn new(
        calls: Calls,
        resource: &'a ResourceName,
        wait: WaitArguments,
        output: &'a Output,
    ) -> Self {
        Self { calls, resource, wait, output, is_status_forbidden: false, place_at_most: u64::MAX }
    }

    /// Tells the user who holds the lock while `acquiring` runs: once after a moment, then at each change. Also tells
    /// the reason if the cluster doesn't answer.
    pub(crate) async fn during<T>(
        &mut self,
        patience: Duration,
        acquiring: impl Future<Output = Result<T, kunci_client::Error>>,
    ) -> Result<T, Failure> {
        let (calls, output) = (self.calls.clone(), self.output);
        let acquired = tokio::select! {
            biased;
            acquired = patiently(&calls, patience, output, acquiring) => acquired,
            never = self.talk() => match never {},
        };
        match acquired {
            Ok(acquired) => Ok(acquired),
            Err(error) => Err(self.explain(error.into()).await),
        }
    }

    /// Adds the holder to the message if the lock was refused because it is held.
    async fn explain(&mut self, failure: Failure) -> Failure {
        let (code, begin) = match failure.code {
            Some(Code::Held) => (Code::Held, String::new()),
            Some(Code::TimedOut) => match self.place() {
                Some(place) => (Code::TimedOut, format!("the wait is over ({place}), and it is ")),
                None => (Code::TimedOut, "the wait is over, and it is ".to_owned()),
            },
            _ => return failure,
        };
        let Some((_, words)) = self.look().await else { return failure };
        Failure { text: with_fix(code, &format!("{begin}{words}")), ..failure }
    }

    async fn talk(&mut self) -> Infallible {
        let (mut pause, mut said) = (SAID_AFTER, None);
        let resource = quoted(self.resource.as_str());
        let limit = match self.wait {
            WaitArguments::NoLimit => "; the wait has no limit, --wait sets one",
            WaitArguments::Try | WaitArguments::UpTo(_) => "",
        };
        while !self.is_status_forbidden {
            sleep(pause).await;
            pause = (pause * 2).min(LOOK_EVERY_MAX);
            let Some((obstacle, words)) = self.look().await else { continue };
            let found = Some((obstacle, self.place_at_most));
            if said != found {
                let place = self.place().unwrap_or_default();
                self.output.say(&format!("waiting for {resource} ({place}): {words}{limit}"));
                said = found;
            }
        }
        if self.wait != WaitArguments::Try {
            self.output.say(&format!("waiting for {resource}: you may not read who holds it{limit}"));
        }
        std::future::pending().await
    }

    /// The place in the queue, if it is known.
    fn place(&self) -> Option<String> {
        match self.place_at_most {
            u64::MAX => None,
            0 | 1 => Some("first in the queue".to_owned()),
            place => Some(format!("at most number {place} in the queue")),
        }
    }

    /// Asks why the resource isn't free, and returns the text for it; `None` if the answer fails or the resource is
    /// free.
    async fn look(&mut self) -> Option<(Obstacle, String)> {
        let looked = timeout(LOOK_MAX, self.calls.status(self.resource.clone())).await;
        let looked = looked.ok()?.map_err(|error| Failure::from(error).code);
        self.is_status_forbidden = matches!(looked, Err(Some(Code::Forbidden)));
        let status = looked.ok()?.status;
        self.place_at_most = self.place_at_most.min(status.queue_length);
        if let Some(ms) = status.lock_delay_ms {
            return Some((Obstacle::LockDelay, format!("closed by a lock-delay for another {}", human(ms))));
        }
        let (owner, token) = (status.holder?, status.fencing_token?);
        let since = status.held_ms.map(|ms| format!(", for {} so far", human(ms))).unwrap_or_default();
        let own = match is_own(std::env::var(HELD).ok().as_deref(), token, self.resource.as_str()) {
            true => {
                ": this command runs under that very lock, so it waits for itself; leave the inner `kunci` out"
            }
            false => "",
        };
        let words = format!("held by {} under fencing token {token}{since}{own}", quoted(&owner));
        Some((Obstacle::Holder { owner, token }, words))
    }
}

/// Whether this token belongs to a lock under which we run ourselves.
fn is_own(held: Option<&str>, token: u64, resource: &str) -> bool {
    held.is_some_and(|held| held.lines().any(|line| line == line_of(token, resource)))
}

/// The line of [`HELD`] for one lock.
pub(crate) fn line_of(token: u64, resource: &str) -> String {
    format!("{token} {resource}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lock_is_ones_own_by_token_and_resource_at_any_depth() {
        let held = Some("5 orders/42\n7 with a space");
        assert!(is_own(held, 5, "orders/42") && is_own(held, 7, "with a space"));
        assert!(
            !is_own(held, 7, "orders/42") && !is_own(held, 8, "orders/42") && !is_own(None, 5, "orders/42")
        );
    }
}
