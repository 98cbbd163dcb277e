//! The options of the commands that ask for a lock.

use crate::cluster::target::{BestEffortArgs, Target};
use crate::exit::Failure;
use crate::text::duration::{parse, parse_wait};
use crate::text::names;
use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use kunci_client::{Client, LockRequest};
use kunci_types::{InvalidLockSet, LockMode, LockSet, Metadata, Owner, Permits, ResourceName};
use std::time::Duration;

const RETRY_TIMEOUT_DEFAULT: Duration = Duration::from_secs(10);

/// Waiting for a lock. Without either option: as long as it takes.
#[derive(Debug, Args)]
pub(crate) struct Waiting {
    /// Wait for the lock at most this long, such as 500ms, 30s or 1m. Without --wait and --try, the wait has no limit.
    #[arg(long, value_parser = parse_wait, value_name = "DURATION", conflicts_with = "once")]
    wait: Option<Duration>,
    /// Don't wait if the lock isn't available.
    #[arg(long = "try")]
    once: bool,
}

/// What to do when a lock isn't free.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WaitArguments {
    /// Be refused.
    Try,
    /// Queue for this long.
    UpTo(Duration),
    /// Queue as long as it takes.
    NoLimit,
}

impl Waiting {
    /// What the options mean together.
    pub(crate) fn wait(&self) -> WaitArguments {
        match (self.once, self.wait) {
            (true, _) => WaitArguments::Try,
            (false, Some(wait)) => WaitArguments::UpTo(wait),
            (false, None) => WaitArguments::NoLimit,
        }
    }
}

/// Who else may hold the resource. Without either option: nobody.
#[derive(Debug, Args)]
pub(crate) struct ModeArgs {
    /// Take a shared (read) lock, which several clients can hold together. An exclusive request waits for all shared
    /// holders, and later shared requests queue behind the exclusive request.
    #[arg(long, conflicts_with = "permits")]
    shared: bool,
    /// Use the resource as a semaphore, and take K of its N permits. For example, with 1/10, ten clients can hold it at
    /// a time. All clients must give the same N.
    #[arg(long, value_name = "K/N", value_parser = Permits::parse)]
    permits: Option<Permits>,
}

impl ModeArgs {
    /// What the options mean together.
    pub(crate) fn mode(&self) -> LockMode {
        match (self.shared, self.permits) {
            (true, _) => LockMode::Shared,
            (false, Some(permits)) => LockMode::Permits(permits),
            (false, None) => LockMode::Exclusive,
        }
    }
}

/// What a lease may carry.
#[derive(Debug, Args)]
pub(crate) struct LeaseArgs {
    /// The holder's name, for people to read; it proves nothing. Default: host name and process id.
    #[arg(long, value_name = "OWNER", allow_hyphen_values = true)]
    owner: Option<String>,
    /// How long nobody gets the lock after the lease has expired or was ended by an operator.
    #[arg(long, value_parser = parse, value_name = "DURATION")]
    lock_delay: Option<Duration>,
    /// A note for people who look at the lock; at most 1 KiB.
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    metadata: Option<String>,
}

impl LeaseArgs {
    /// Sets these options in a request.
    pub(crate) fn add_to(&self, lock: LockRequest) -> Result<LockRequest, Failure> {
        let mut lock = lock.lock_delay(self.lock_delay.unwrap_or_default());
        if let Some(owner) = &self.owner {
            lock = lock.owner(names::read("clientId", Owner::parse(owner))?.as_str());
        }
        if let Some(metadata) = &self.metadata {
            lock = lock.metadata(names::read("metadata", Metadata::parse(metadata))?.as_str());
        }
        Ok(lock)
    }
}

/// The lock that `acquire` and `exec` ask for.
#[derive(Debug, Args)]
pub(crate) struct LockArgs {
    /// The resource to lock, such as orders/42. Several resources are locked exclusively, with one lease and one token: all
    /// of up to 16 at once, or with --any some of them.
    #[arg(required = true, value_name = "RESOURCE", value_parser = NonEmptyStringValueParser::new())]
    resources: Vec<String>,
    /// Take any COUNT of up to 256 resources, which are a pool. KUNCI_HELD lists those taken, with their tokens.
    #[arg(long, value_name = "COUNT", conflicts_with_all = ["shared", "permits"])]
    any: Option<u64>,
    #[command(flatten)]
    mode: ModeArgs,
    #[command(flatten)]
    lease: LeaseArgs,
    #[command(flatten)]
    pub(crate) best_effort: BestEffortArgs,
    /// How long to retry while no node or no quorum is reachable; a retried request is applied only once. Default: 10s, but a
    /// request that is in the queue stays until its wait is over.
    #[arg(long, value_parser = parse, value_name = "DURATION")]
    retry_timeout: Option<Duration>,
}

impl LockArgs {
    /// How long a request is repeated that isn't in a queue.
    pub(crate) fn retry_timeout(&self) -> Duration {
        self.retry_timeout.unwrap_or(RETRY_TIMEOUT_DEFAULT)
    }

    /// The client that asks for the lock. Only a `--retry-timeout` that the user gave cuts a wait in the queue short.
    pub(crate) fn client(&self, target: &Target) -> Result<Client, Failure> {
        let mut builder = target.builder()?;
        if let Some(retry_timeout) = self.retry_timeout {
            builder = builder.through_outages(retry_timeout);
        }
        target.client_from(builder, self.retry_timeout())
    }

    /// Of the resources that a lease holds, the one that was named first.
    pub(crate) fn first_of(&self, held: &[ResourceName]) -> &str {
        let mut names = self.resources.iter().map(String::as_str);
        names.find(|name| held.iter().any(|held| held.as_str() == *name)).unwrap_or_default()
    }

    /// The resources and their mode, or an error if that combination isn't allowed.
    pub(crate) fn locks(&self) -> Result<LockSet, Failure> {
        let resources = self.resources.iter().map(|name| names::resource(name)).collect::<Result<_, _>>()?;
        LockSet::asked(resources, self.mode.mode(), self.any).map_err(|invalid| match invalid {
            InvalidLockSet::Any { any, count } => Failure::usage(format!(
                "--any is {any}, expected 1 to {count}, the number of resources that you named"
            )),
            InvalidLockSet::Count { .. } => {
                Failure::usage(format!("{invalid}; --any takes some or all of up to {}", LockSet::POOL_MAX))
            }
            invalid => Failure::usage(invalid.to_string()),
        })
    }

    /// The request for them.
    pub(crate) fn request(&self, client: &Client) -> Result<LockRequest, Failure> {
        let lock = client.locks(&self.resources).mode(self.mode.mode());
        self.lease.add_to(self.any.into_iter().fold(lock, LockRequest::any))
    }
}
