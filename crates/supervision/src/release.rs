//! Decides whether a lock is released. Every release needs a [`WorkEnded`], and the functions that make one list all accepted proofs.

use crate::messages::Messages;
use crate::signals::AllSignals;
use crate::tree::{CommandEnd, ProcessesEnded, Tree};
use kunci_client::unstable::wire::Calls;
use kunci_client::unstable::{release_as_done, release_as_failed, renewal_failure};
use kunci_client::{Client, Error, ErrorKind, HeldLock};
use kunci_process::{Alarm, Moment, boot_now};
use kunci_types::{ResourceName, SessionSecret};
use std::mem::ManuallyDrop;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// How long a release may take. The client tries for 5 s and then knows what went wrong.
const RELEASE_MAX: Duration = Duration::from_millis(5_500);
/// How long a release may take after the lock was lost. It lets the next holder in early, and isn't worth a longer wait.
const RELEASE_AFTER_LOSS: Duration = Duration::from_secs(1);

/// Proof that the work under a lock has ended.
pub struct WorkEnded(());

impl WorkEnded {
    /// The kernel has shown that the work's processes are gone.
    pub(crate) fn by_exit(_: &ProcessesEnded) -> Self {
        Self(())
    }

    /// The hook that stops the work has exited with 0.
    pub(crate) fn by_hook(on_loss: &Tree) -> Option<Self> {
        (on_loss.ended() == Some(CommandEnd::Code(0))).then_some(Self(()))
    }

    /// Waits until the time is over for which the work was allowed to run.
    pub(crate) async fn by_time(allowed_until: Moment, alarm: &mut Alarm) -> Self {
        alarm.ring_at(allowed_until).await;
        Self(())
    }

    /// The user has stated it, with `guard --end` or an empty `--on-loss`.
    pub(crate) fn by_statement() -> Self {
        Self(())
    }
}

/// Why the work may go on, as the beginning of a message.
pub(crate) struct WorkMayRun(pub(crate) String);

/// How a lock is released once its work has ended.
#[derive(Clone, Copy)]
pub(crate) enum ReleaseKind<'a> {
    Plain,
    /// The run of a job has failed for this cause.
    JobFailed(&'a str),
    /// The user knows already that the lock is lost.
    AfterLoss,
    /// The hold limit has ended the work. The lease is left to expire, which is seconds away, so that the history names the limit.
    AtHoldLimit,
}

/// A lock under which no work has begun.
pub struct UnusedLock(LockInUse);

impl UnusedLock {
    /// A lock that this client renews.
    pub fn new(client: Client, held: HeldLock) -> Self {
        let resources = held.resources().iter().map(ResourceName::as_str).collect::<Vec<_>>().join(", ");
        Self(LockInUse { held: ManuallyDrop::new(held), client, resources })
    }

    /// The lock, which can't be released through this reference.
    pub fn held(&self) -> &HeldLock {
        self.0.held()
    }

    /// Releases the lock, and reports if that failed.
    pub(crate) async fn give_back(self, output: &dyn Messages) {
        self.0.settle(Ok(WorkEnded(())), ReleaseKind::Plain, output).await;
    }

    /// Releases the lock of a job whose command can't be started, which is a failed run.
    pub async fn give_back_as_failed(self, cause: &str, output: &dyn Messages) {
        self.0.settle(Ok(WorkEnded(())), ReleaseKind::JobFailed(cause), output).await;
    }

    /// From now on a release needs proof. Call it before any work starts.
    pub(crate) fn begin_work(self) -> LockInUse {
        self.0
    }
}

/// A lock under which work may run. Dropping it, as a panic does, releases nothing.
pub struct LockInUse {
    held: ManuallyDrop<HeldLock>,
    client: Client,
    resources: String,
}

impl LockInUse {
    /// The lock, which can't be released through this reference.
    pub(crate) fn held(&self) -> &HeldLock {
        &self.held
    }

    /// The locked resources, for a message.
    pub(crate) fn resources(&self) -> &str {
        &self.resources
    }

    /// When the lock counts as lost unless it is renewed. The clock is read first, so the result can only be too early.
    pub(crate) fn deadline(&self) -> Moment {
        boot_now().plus(self.held.remaining())
    }

    /// Why the renewals fail, to end a message with; empty if that isn't known.
    pub(crate) fn renewal_clause(&self) -> String {
        renewal_failure(&self.client).map(|why| format!(" ({why})")).unwrap_or_default()
    }

    /// Releases the lock if its work has ended. Otherwise the lease is left to expire, with its lock-delay. The user is told
    /// whenever the lock stays taken.
    pub(crate) async fn settle(
        self,
        work: Result<WorkEnded, WorkMayRun>,
        kind: ReleaseKind<'_>,
        output: &dyn Messages,
    ) {
        let (held, resources) = (ManuallyDrop::into_inner(self.held), self.resources);
        if let Err(WorkMayRun(why)) = work {
            held.leave();
            output.write(&format!(
                "{why}, so the lock on {resources} isn't given back; its lease ends by itself"
            ));
            return;
        }
        if matches!(kind, ReleaseKind::AtHoldLimit) {
            return held.leave();
        }
        let at_most = if matches!(kind, ReleaseKind::AfterLoss) { RELEASE_AFTER_LOSS } else { RELEASE_MAX };
        let why = match timeout(at_most, release(held, kind, &self.client)).await {
            Ok(Ok(())) => return,
            Ok(Err(error)) => output.describe(&error),
            Err(_) => format!("no answer within {at_most:?}"),
        };
        output.write(&format!("release {resources}: {why}; its lease ends by itself"));
    }

    /// Releases the lock of a job that has succeeded, and repeats that until the lease ends. The error is the message for the user.
    pub(crate) async fn report_success(self, _: &WorkEnded, signals: &AllSignals) -> Result<(), String> {
        let held = ManuallyDrop::into_inner(self.held);
        // A signal that came with the job's end must not cost its success. But a lease can last for an hour.
        let interrupted = async {
            sleep(RELEASE_MAX).await;
            signals.next_ending().await
        };
        tokio::select! {
            biased;
            released = release_as_done(held) => released.map_err(|error| error.to_string()),
            _ = interrupted => Err(format!(
                "the job {} has succeeded, but a signal came before the cluster had recorded that, so it may run again",
                self.resources
            )),
        }
    }
}

async fn release(held: HeldLock, kind: ReleaseKind<'_>, client: &Client) -> Result<(), Error> {
    let released = match kind {
        ReleaseKind::JobFailed(cause) => release_as_failed(held, cause).await,
        ReleaseKind::Plain | ReleaseKind::AfterLoss | ReleaseKind::AtHoldLimit => held.release().await,
    };
    if matches!(kind, ReleaseKind::AfterLoss) {
        // The client releases a lost lock in the background.
        client.close().await;
    }
    released.or_else(|error| if matches!(error.kind(), ErrorKind::Lost(_)) { Ok(()) } else { Err(error) })
}

/// Ends the sessions of a guarded program, which releases their locks. Returns how many there were.
pub async fn end_sessions(calls: &Calls, guard: &SessionSecret, _: &WorkEnded) -> Result<u64, Error> {
    Ok(calls.end_guarded(guard).await?.sessions)
}
