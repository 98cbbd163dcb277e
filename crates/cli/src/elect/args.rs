//! The command line of `kunci elect`.

use crate::cluster_target::BestEffortArgs;
use crate::duration::parse_positive;
use crate::flags::{EndpointsArgs, LeaseArgs};
use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use std::ffi::OsString;
use std::net::SocketAddr;
use std::time::Duration;

const AFTER_HELP: &str = "\
Examples:
  kunci elect scheduler --listen 127.0.0.1:7410
  kunci elect scheduler --on-gain 'systemctl start app' --on-loss 'systemctl stop app'

Of all candidates for a resource, the holder of its lock leads. A leader whose renewals don't get
through steps down by its own clock, a --grace before its lease can end, and campaigns again. At
TERM it steps down, runs --on-loss, and only then releases the lock. It does the same before any
other signal that can be caught ends or suspends it. HUP, USR1, USR2 and ALRM change nothing.

  GET /leader   200 {\"leader\":true,\"holder\":\"a\",\"fencingToken\":7,\"remainingMs\":21500}
                503 {\"leader\":false,\"holder\":\"b\",\"fencingToken\":9}, the holder if it is known
  GET /events   the same JSON as Server-Sent Events: gain or loss at first and at each change,
                and state at least once a second in between

Hooks run under /bin/sh, one at a time, with the variables of `kunci exec` and without your access
token. A sidecar that is paused or killed tells nobody and runs no hook: stop leading when
remainingMs is over or no answer comes, and hand the fencing token to whatever the leader writes to.
A hook that still runs dies with the sidecar. What a finished hook has started runs on.
For a program that can be started and ended with the lock, `kunci exec` is simpler.

Exit codes:
   0  stopped, as TERM, INT, QUIT or the end of its terminal asked
   1  refused for good, by policy or access, or without --best-effort; or the address of --listen can't be used
   2  usage: an argument can't be used as given
 128 + signal, when another signal ended it";

/// `kunci elect`.
#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct ElectArgs {
    /// The resource that all candidates name, such as scheduler.
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) resource: String,
    /// Answer GET /leader and GET /events at this address, such as 127.0.0.1:7410, to everybody who can reach it.
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) listen: Option<SocketAddr>,
    /// A shell command to run when this candidate begins to lead. If it fails, the candidate steps down.
    #[arg(long, value_name = "CMD")]
    pub(crate) on_gain: Option<OsString>,
    /// A shell command to run when this candidate has stepped down. An --on-gain that still runs is killed first.
    #[arg(long, value_name = "CMD")]
    pub(crate) on_loss: Option<OsString>,
    /// How long --on-gain may take before it is killed and counts as failed.
    #[arg(long, default_value = "30s", value_parser = parse_positive, value_name = "DURATION")]
    pub(crate) gain_timeout: Duration,
    /// How long the lease lasts without renewal: the longest time without a leader after one has died.
    #[arg(long, default_value = "30s", value_parser = parse_positive, value_name = "DURATION")]
    pub(crate) ttl: Duration,
    /// How long before the lease's end a leader steps down, and how long --on-loss may take before it is killed.
    /// Without it: a quarter of the TTL, at most 5s.
    #[arg(long, value_parser = parse_positive, value_name = "DURATION")]
    pub(crate) grace: Option<Duration>,
    #[command(flatten)]
    pub(crate) lease: LeaseArgs,
    #[command(flatten)]
    pub(crate) best_effort: BestEffortArgs,
    #[command(flatten)]
    pub(crate) cluster: EndpointsArgs,
}
