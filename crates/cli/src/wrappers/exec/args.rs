//! The options of `kunci exec`.

use crate::flags::{AccessTokenArgs, EndpointsArgs, JobArgs, LockArgs, WaitArguments, Waiting};
use crate::text::duration::{parse, parse_positive};
use clap::Args;
use kunci_supervision::exec::SignalTo;
use std::ffi::OsString;
use std::time::Duration;

/// `kunci exec`.
#[derive(Debug, Args)]
#[command(after_help = super::AFTER_HELP)]
pub(crate) struct ExecArgs {
    /// How long the lease lasts without renewal. The lease is renewed after each third of this time.
    #[arg(long, default_value = "30s", value_parser = parse_positive, value_name = "DURATION")]
    pub(crate) ttl: Duration,
    #[command(flatten)]
    waiting: Waiting,
    /// The time between TERM and KILL when exec has to end a process. Default: a quarter of the TTL, at most 5s.
    #[arg(long, value_parser = parse, value_name = "DURATION")]
    pub(crate) grace: Option<Duration>,
    /// Who gets TERM first: parents, all, or command. With command, it alone gets the other signals too.
    #[arg(long, value_enum, default_value = "parents", value_name = "WHOM", hide_possible_values = true)]
    pub(crate) signal_to: SignalTo,
    #[command(flatten)]
    pub(crate) job: JobArgs,
    /// Exit with 0 instead of 75 if a lock that is no job is held or closed. For a job, it undoes --try.
    #[arg(long)]
    pub(crate) skip_ok: bool,
    /// With --try --skip-ok: don't wait, and fail unless the job is done.
    #[arg(long, requires_all = ["once", "skip_ok"])]
    pub(crate) fail_if_busy: bool,
    #[command(flatten)]
    pub(crate) access_token: AccessTokenArgs,
    /// Pass resource and token to the fence in PostgreSQL, through PGOPTIONS: see docs/fencing.md.
    #[arg(long)]
    pub(crate) fence_postgres: bool,
    #[command(flatten)]
    pub(crate) lock: LockArgs,
    #[command(flatten)]
    pub(crate) cluster: EndpointsArgs,
    /// The command and its arguments.
    #[arg(last = true, required = true, value_name = "CMD")]
    pub(crate) command: Vec<OsString>,
}

impl ExecArgs {
    /// How long the command waits. `--try --skip-ok` would leave a job to a run that may yet fail, so such a job stands by.
    pub(super) fn wait(&self) -> WaitArguments {
        match self.waiting.wait() {
            WaitArguments::Try if self.job.is_job() && self.skip_ok && !self.fail_if_busy => {
                WaitArguments::NoLimit
            }
            wait => wait,
        }
    }
}
