//! Acquires the lock for `kunci exec`. If the command doesn't start, no lease and no waiter remains on the server.

use super::args::ExecArgs;
use super::checks;
use crate::cluster::target::Target;
use crate::exit::Failure;
use crate::flags::WaitArguments;
use crate::output::Output;
use crate::waiting::Queueing;
use kunci_client::unstable::as_job;
use kunci_client::unstable::wire::Calls;
use kunci_client::{Error, HeldLock, LockRequest};
use kunci_supervision::grace::GraceSettings;
use kunci_supervision::release::UnusedLock;
use kunci_supervision::signals::AllSignals;
use kunci_types::{JobOptions, LockSet};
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
    (job, wait): (Option<JobOptions>, WaitArguments),
    target: &Target,
    settings: GraceSettings,
    signals: &AllSignals,
    output: &Output,
) -> Result<UnusedLock, NotTaken> {
    let client = args.lock.client(target).map_err(NotTaken::Refused)?;
    let acquiring = async {
        let calls = Calls::of(&client);
        let lock = as_job(args.lock.request(&client)?.ttl(settings.ttl()), job);
        checks::no_upgrade(&calls, locks).await?;
        let mut queueing = Queueing::new(calls, locks, wait, &args.job, output);
        // cron mails any output, and standing by is nothing to report.
        if args.job.is_job() && !output.reaches_terminal() {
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
