//! Acquires the lock for `kunci exec`. If the command doesn't start, no lease and no waiter remains on the server.

use super::args::ExecArgs;
use super::checks;
use crate::cluster::target::Target;
use crate::exit::Failure;
use crate::flags::WaitArguments;
use crate::output::Output;
use crate::waiting::Queueing;
use kunci_client::unstable::wire::Calls;
use kunci_client::unstable::with_schedule;
use kunci_client::{Error, HeldLock, LockRequest};
use kunci_supervision::grace::GraceSettings;
use kunci_supervision::release::UnusedLock;
use kunci_supervision::signals::AllSignals;
use kunci_types::{LockSet, Schedule};
use rustix::process::Signal;

/// Why the lock wasn't acquired. Neither a lease nor a waiter stays on the server.
pub(super) enum NotTaken {
    /// A signal asked this process to end.
    Interrupted(Signal),
    /// The server refused.
    Refused(Failure),
}

/// Acquires the lock, or leaves nothing behind on the server.
pub(super) async fn take(
    args: &ExecArgs,
    locks: &LockSet,
    schedule: Option<Schedule>,
    target: &Target,
    settings: GraceSettings,
    signals: &AllSignals,
    output: &Output,
) -> Result<UnusedLock, NotTaken> {
    let client = args.lock.client(target).map_err(NotTaken::Refused)?;
    let acquiring = async {
        let (calls, wait) = (Calls::of(&client), args.wait());
        let lock = with_schedule(args.lock.request(&client)?.ttl(settings.ttl()), schedule);
        checks::no_upgrade(&calls, locks).await?;
        let mut queueing = Queueing::new(calls, locks, wait, schedule, output);
        // cron mails any output, and standing by is nothing to report.
        if schedule.is_some() && !output.reaches_terminal() {
            queueing.silently(acquire(lock, wait)).await
        } else {
            queueing.during(args.lock.retry_timeout(), acquire(lock, wait)).await
        }
    };
    let acquired = tokio::select! {
        biased;
        signal = signals.next_ending() => Err(NotTaken::Interrupted(signal)),
        acquired = acquiring => acquired.map_err(NotTaken::Refused),
    };
    if acquired.is_err() {
        // Closing cancels the request on the server, and releases the lock if it was granted before.
        client.close().await;
    }
    Ok(UnusedLock::new(client, acquired?))
}

/// Waits for the lock as long as the options say.
async fn acquire(lock: LockRequest, wait: WaitArguments) -> Result<HeldLock, Error> {
    match wait {
        WaitArguments::Try => lock.try_acquire().await,
        WaitArguments::UpTo(wait) => lock.wait(wait).acquire().await,
        WaitArguments::NoLimit => lock.acquire().await,
    }
}
