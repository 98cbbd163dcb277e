//! The options of `kunci exec`.

use crate::flags::{AccessTokenArgs, EndpointsArgs, LockArgs, Waiting};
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
    pub(crate) waiting: Waiting,
    /// The time between TERM and KILL when exec has to end a process. Default: a quarter of the TTL, at most 5s.
    #[arg(long, value_parser = parse, value_name = "DURATION")]
    pub(crate) grace: Option<Duration>,
    /// Which processes get TERM first: parents, all, or command. With command, other signals go to the command alone too.
    #[arg(long, value_enum, default_value = "parents", value_name = "WHOM", hide_possible_values = true)]
    pub(crate) signal_to: SignalTo,
    /// If the command succeeds, keep the resource closed until this long after the grant.
    /// With --try --skip-ok a short job then runs only once, even if every machine starts it.
    #[arg(long, value_parser = parse_positive, value_name = "DURATION")]
    pub(crate) at_least: Option<Duration>,
    /// Exit with 0 instead of 75 if another client has the lock, or the resource is closed.
    #[arg(long)]
    pub(crate) skip_ok: bool,
    /// With --try --skip-ok: skip with exit code 0 only if an earlier run succeeded and its --at-least isn't over. Exit
    /// with 75 if the lock is held, perhaps by a dead process, or is closed for another reason. A scheduler can then
    /// try again.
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
