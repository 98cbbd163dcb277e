//! `kunci acquire`.

use crate::exit::{Exit, Failure};
use crate::flags::{AskArgs, JobArgs, LockArgs, WaitArguments, Waiting};
use crate::output::{Output, card};
use crate::text::duration::{human, parse_positive};
use crate::text::names;
use crate::waiting::Queueing;
use clap::Args;
use kunci_api::wire::{GrantBody, Proof, parse_lease_id};
use kunci_client::unstable::as_job;
use kunci_client::unstable::wire::Calls;
use kunci_client::{Error, LockRequest};
use kunci_supervision::signals::Signals;
use kunci_types::{RequestId, ResourceName};
use std::time::Duration;

/// `kunci acquire`.
#[derive(Debug, Args)]
pub(crate) struct AcquireArgs {
    /// How long the lease lasts without renewal. Default: the policy's ttlMsDefault, which is 30s in a new cluster.
    #[arg(long, value_parser = parse_positive, value_name = "DURATION")]
    pub(crate) ttl: Option<Duration>,
    #[command(flatten)]
    pub(crate) waiting: Waiting,
    #[command(flatten)]
    pub(crate) job: JobArgs,
    #[command(flatten)]
    pub(crate) lock: LockArgs,
    /// An id that makes a retry safe: an acquire that is repeated with the same id gets no second lease. Use a new id
    /// for each new acquire. Default: 128 random bits.
    #[arg(long, value_name = "ID", allow_hyphen_values = true)]
    pub(crate) request_id: Option<String>,
    #[command(flatten)]
    pub(crate) ask: AskArgs,
}

/// Acquires the lock. When interrupted, it leaves neither a lease nor a waiter behind.
pub(crate) async fn run(args: &AcquireArgs, output: &Output) -> Result<Exit, Failure> {
    let locks = args.lock.locks()?;
    let job = args.job.options(&locks)?;
    let client = args.lock.client(&args.ask.target()?.for_locks(args.lock.best_effort))?;
    let mut lock = as_job(args.lock.request(&client)?, job);
    if let Some(request_id) = &args.request_id {
        names::read("requestId", RequestId::parse(request_id))?;
        lock = lock.request_id(request_id);
    }
    if let Some(ttl) = args.ttl {
        lock = lock.ttl(ttl);
    }
    let mut signals = Signals::catch_ending().map_err(|error| {
        Failure::new(Exit::Unavailable, format!("catch signals: {error}; nothing was asked"))
    })?;
    let calls = Calls::of(&client);
    let mut queueing = Queueing::new(calls.clone(), &locks, args.waiting.wait(), &args.job, output);
    let granting = grant(&calls, lock, args.waiting.wait());
    let granted = tokio::select! {
        biased;
        signal = signals.next_ending() => Err(signal),
        granted = queueing.during(args.lock.retry_timeout(), granting) => Ok(granted),
    };
    match granted {
        Ok(Ok(grant)) => {
            let held = match locks.pool() {
                Some(_) => grant.resources.clone(),
                None => locks.resources().iter().map(ToString::to_string).collect(),
            };
            let title = format!("{} {} yours", held.join(", "), if held.len() > 1 { "are" } else { "is" });
            match output.needing_reader().answer(&grant, |grant| grant_card(&title, grant)) {
                Ok(()) => Ok(Exit::Done),
                Err(failure) => {
                    let resource = names::resource(held.first().map_or("", String::as_str))?;
                    Err(give_back(&calls, resource, &grant, failure).await)
                }
            }
        }
        Ok(Err(failure)) => Err(failure),
        Err(signal) => {
            // Closing cancels the request on the server, and releases the lock if it was granted before.
            client.close().await;
            Ok(Exit::Signal(signal.as_raw()))
        }
    }
}

async fn grant(calls: &Calls, lock: LockRequest, wait: WaitArguments) -> Result<GrantBody, Error> {
    match wait {
        WaitArguments::Try => calls.try_grant(lock).await,
        WaitArguments::UpTo(wait) => calls.grant(lock.wait(wait)).await,
        WaitArguments::NoLimit => calls.grant(lock).await,
    }
}

/// Formats a grant as text for people.
pub(super) fn grant_card(title: &str, grant: &GrantBody) -> String {
    let fields = [
        ("lease", Some(grant.lease_id.clone())),
        ("token", Some(grant.fencing_token.to_string())),
        ("mode", grant.mode.clone()),
        ("epoch", grant.fence_epoch.map(|epoch| format!("{epoch} (show this to a fence)"))),
        ("scheduled", grant.scheduled_at.clone()),
        ("ends in", Some(human(grant.remaining_ms))),
        ("ends at", grant.expires_at.clone()),
        ("request", Some(grant.request_id.clone())),
    ];
    card(title, &fields)
}

/// Releases a lease whose id couldn't be printed: nobody could release it, and it would block the resource until its
/// end.
async fn give_back(calls: &Calls, resource: ResourceName, grant: &GrantBody, unwritten: Failure) -> Failure {
    let released = match parse_lease_id(&grant.lease_id) {
        Ok(lease_id) => {
            calls.release(resource, Proof::LeaseId(lease_id)).await.map_err(|error| error.to_string())
        }
        Err(error) => Err(error.to_string()),
    };
    let then = match released {
        Ok(_) => "so the lock was given back".to_owned(),
        Err(error) => format!("and the lock couldn't be given back ({error}): it ends by itself"),
    };
    unwritten.with_loss(&format!("nobody has read the lease id, {then}"))
}
