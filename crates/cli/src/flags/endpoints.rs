//! The option that names the cluster: the same for every command.

use crate::cluster::target::SecurityArgs;
use crate::cluster::target::{ENDPOINTS, Target};
use crate::exit::Failure;
use crate::output::Form;
use clap::Args;
use kunci_client::unstable::wire::Calls;
use std::time::Duration;

/// Which cluster.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct EndpointsArgs {
    /// The cluster's nodes, such as db1:7400,db2:7400. One address is enough, but with several the command works while
    /// a node is down. Write http://host:port or https://host:port to use only HTTP, for example through a reverse
    /// proxy. Environment: KUNCI_ENDPOINTS. Default: 127.0.0.1:7400.
    #[arg(long, value_name = "ADDRESSES")]
    endpoints: Option<String>,
    #[command(flatten)]
    security: SecurityArgs,
}

impl EndpointsArgs {
    /// Whether `--endpoints` was given.
    pub(crate) fn has_flag(&self) -> bool {
        self.endpoints.is_some()
    }

    /// Whether the environment names a cluster.
    pub(crate) fn has_variable() -> bool {
        std::env::var(ENDPOINTS).is_ok_and(|text| !text.trim().is_empty())
    }

    /// The cluster that the option or the environment names, or else the default.
    pub(crate) fn target(&self) -> Result<Target, Failure> {
        let found = Target::find(self.endpoints.as_deref(), std::env::var(ENDPOINTS).ok().as_deref())?;
        Ok(found.with(&self.security))
    }
}

/// Which cluster is asked, and whether its answer is printed as JSON.
#[derive(Debug, Args)]
pub(crate) struct AskArgs {
    #[command(flatten)]
    cluster: EndpointsArgs,
    /// Print the result as JSON, errors included.
    #[arg(long)]
    json: bool,
}

impl AskArgs {
    /// Whether `--json` was given.
    pub(crate) fn form(&self) -> Form {
        if self.json { Form::Json } else { Form::Human }
    }

    /// The calls of the cluster. They are repeated for up to `retry_timeout` while no node or no quorum answers.
    pub(crate) fn calls(&self, retry_timeout: Duration) -> Result<Calls, Failure> {
        self.cluster.target()?.calls(retry_timeout)
    }

    /// The calls of the cluster for reads. They aren't retried, since the user can ask again.
    pub(crate) fn reads(&self) -> Result<Calls, Failure> {
        self.calls(Duration::ZERO)
    }

    /// The cluster.
    pub(crate) fn target(&self) -> Result<Target, Failure> {
        self.cluster.target()
    }
}
