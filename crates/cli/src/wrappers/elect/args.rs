//! The command line of `kunci elect`.

use super::help::AFTER_HELP;
use crate::cluster::target::BestEffortArgs;
use crate::flags::{AccessTokenArgs, EndpointsArgs, LeaseArgs};
use crate::text::duration::parse_positive;
use clap::Args;
use clap::builder::{NonEmptyStringValueParser, TypedValueParser as _};
use kunci_supervision::elect::HealthSettings;
use std::ffi::OsString;
use std::net::SocketAddr;
use std::time::Duration;

/// `kunci elect`.
#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct ElectArgs {
    /// The resource that all candidates name, such as scheduler.
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) resource: String,
    /// Serve GET /leader and GET /events at this address, such as 127.0.0.1:7410, without authentication.
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) listen: Option<SocketAddr>,
    /// A shell command to run when this candidate begins to lead. If it fails, the candidate steps down. It needs --on-loss
    /// or --listen, so that its work ends when another candidate leads.
    #[arg(long, value_name = "CMD")]
    pub(crate) on_gain: Option<OsString>,
    /// A shell command that stops the leader's work, and exits with 0 only when the work has stopped. It runs when this
    /// candidate has stepped down. An --on-gain that still runs is killed first.
    #[arg(long, value_name = "CMD")]
    pub(crate) on_loss: Option<OsString>,
    /// By default --on-loss runs once before the first campaign, in case an earlier sidecar has died and left the work running,
    /// and a failure of that run is only reported. With --stop-first, such a failure ends the sidecar with 76. With
    /// --stop-first=false, that run is left out.
    #[arg(long, requires = "on_loss", num_args = 0..=1, require_equals = true, default_missing_value = "true", value_name = "BOOL", hide_possible_values = true)]
    pub(crate) stop_first: Option<bool>,
    /// How long --on-gain may take before it is killed and counts as failed.
    #[arg(long, default_value = "30s", value_parser = parse_positive, value_name = "DURATION")]
    pub(crate) gain_timeout: Duration,
    /// How long the lease lasts without renewal. If the leader dies, the next candidate waits up to this long, plus any
    /// --lock-delay.
    #[arg(long, default_value = "30s", value_parser = parse_positive, value_name = "DURATION")]
    pub(crate) ttl: Duration,
    /// How long before the lease's end a leader steps down if its renewals fail. Make it longer than --on-loss takes.
    /// Default: a quarter of the TTL, at most 5s.
    #[arg(long, value_parser = parse_positive, value_name = "DURATION")]
    pub(crate) grace: Option<Duration>,
    #[command(flatten)]
    pub(crate) health: HealthArgs,
    #[command(flatten)]
    pub(crate) access_token: AccessTokenArgs,
    #[command(flatten)]
    pub(crate) lease: LeaseArgs,
    #[command(flatten)]
    pub(crate) best_effort: BestEffortArgs,
    #[command(flatten)]
    pub(crate) cluster: EndpointsArgs,
}

/// The options of the health check.
#[derive(Debug, Args)]
pub(crate) struct HealthArgs {
    /// A shell command that exits with 0 while the service is able to lead. This candidate campaigns only while the
    /// check succeeds.
    #[arg(long, value_parser = NonEmptyStringValueParser::new().map(OsString::from), value_name = "CMD")]
    pub(crate) health_check: Option<OsString>,
    /// The pause between two health checks.
    #[arg(long, default_value = "2s", value_parser = parse_positive, value_name = "DURATION", requires = "health_check")]
    health_interval: Duration,
    /// How long a health check may take. A slower check is killed, and a leader then steps down at once.
    #[arg(long, default_value = "10s", value_parser = parse_positive, value_name = "DURATION", requires = "health_check")]
    health_timeout: Duration,
    /// After how many failed health checks in a row a leader steps down.
    #[arg(long, default_value = "3", value_parser = clap::value_parser!(u32).range(1..), value_name = "COUNT", requires = "health_check")]
    health_failures: u32,
}

impl HealthArgs {
    pub(super) fn settings(&self) -> HealthSettings {
        HealthSettings {
            script: self.health_check.clone(),
            interval: self.health_interval,
            timeout: self.health_timeout,
            failures_max: self.health_failures,
        }
    }
}
