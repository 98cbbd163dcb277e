//! Reports the state of the command's lock to the supervisor, and releases the lock. The client library renews it.

use super::RELEASE_MAX;
use super::keeper::LockFacts;
use crate::exit::refusal;
use crate::names;
use crate::output::Output;
use kunci_client::unstable::problem;
use kunci_client::{Client, Error, ErrorKind, HeldLock, InDoubt, Loss, State, States};
use kunci_process::{Moment, boot_now};
use std::time::Duration;
use tokio::time::timeout;

/// A change in how renewals go, to be reported to the user.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RenewalNotice {
    /// Renewals begin to fail.
    Failing,
    /// Renewals work again.
    Safe,
}

/// A held lock and its last known state.
pub(super) struct ExecLock {
    pub(super) held: HeldLock,
    pub(super) client: Client,
    resources: String,
    states: States,
    was: State,
    deadline: Moment,
}

impl ExecLock {
    /// A lock that this client renews.
    pub(super) fn new(client: Client, held: HeldLock) -> Self {
        let deadline = boot_now().plus(held.remaining());
        let states = held.states();
        let resources = names::list(held.resources());
        Self { held, client, resources, states, was: State::Held, deadline }
    }

    /// The locked resources, for a message.
    pub(super) fn resources(&self) -> &str {
        &self.resources
    }

    /// Its state now.
    pub(super) fn facts(&mut self) -> LockFacts {
        // The clock is read before the lock's state: a deadline counted from here can only be too early.
        let now = boot_now();
        let mut ended = None;
        match self.held.check() {
            Err(InDoubt::Lost(Loss::Ended(ending))) => ended = Some(ending.to_string()),
            Err(InDoubt::Lost(_)) => self.deadline = self.deadline.min(now),
            Ok(()) | Err(InDoubt::Uncertain { .. }) => self.deadline = now.plus(self.held.remaining()),
        }
        LockFacts { deadline: self.deadline, is_final: self.held.is_final(), ended }
    }

    /// Returns when its state may have changed. May be dropped and called again.
    pub(super) async fn changed(&mut self) -> Option<RenewalNotice> {
        // After a loss the state doesn't change any more.
        let Some(state) = self.states.next().await else { return std::future::pending().await };
        let was = std::mem::replace(&mut self.was, state);
        match (was, state) {
            (State::Held, State::Uncertain) => Some(RenewalNotice::Failing),
            (State::Uncertain, State::Held) => Some(RenewalNotice::Safe),
            _ => None,
        }
    }

    /// Releases the lock, trying for up to `at_most`, and reports if that failed.
    pub(super) async fn give_back(self, at_most: Duration, output: &Output) {
        let Self { held, client, resources, .. } = self;
        let giving_back = async {
            let released = held.release().await;
            // After a loss, of which the user knows already, the client releases in the background.
            client.close().await;
            released.or_else(|error| match error.kind() {
                ErrorKind::Lost(_) => Ok(()),
                _ => Err(words(&error)),
            })
        };
        let released = timeout(at_most, giving_back).await;
        if let Err(why) = released.unwrap_or_else(|_| Err(format!("no answer within {at_most:?}"))) {
            output.say(&format!("release {resources}: {why}; its lease ends by itself"));
        }
    }

    /// Releases the lock so that nobody else gets it until `at_least` after its grant, and reports if that failed.
    pub(super) async fn give_back_closed(self, at_least: Duration, output: &Output) {
        let why = match timeout(RELEASE_MAX, self.held.release_and_stay_closed(at_least)).await {
            Ok(Ok(())) => return,
            Ok(Err(error)) => words(&error),
            Err(_) => format!("no answer within {RELEASE_MAX:?}"),
        };
        output
            .say(&format!("keep {} closed: {why}; it may be free before --at-least is over", self.resources));
    }

    /// Doesn't release the lock, since a process of the command may still run. The lease ends by itself.
    pub(super) fn leave(self) {
        self.held.leave();
    }
}

/// The text of an error: the server's own, if it sent one.
fn words(error: &Error) -> String {
    problem(error).map_or_else(|| error.to_string(), refusal::text)
}
