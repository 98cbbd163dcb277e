//! The flag that limits how long a call is retried.

use crate::text::duration::parse;
use clap::Args;
use std::time::Duration;

/// How long a call is repeated while no node or no quorum answers.
#[derive(Debug, Args)]
pub(crate) struct RetryArgs {
    /// How long to retry while no node or no quorum is reachable; a retried request is applied only once.
    #[arg(
        long = "retry-timeout", default_value = "5s",
        value_parser = parse, value_name = "DURATION"
    )]
    pub(crate) retry_timeout: Duration,
}
