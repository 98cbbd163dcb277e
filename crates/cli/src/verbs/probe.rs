//! `kunci ready` and `kunci live`: the probes of one node, for supervisors and for images without curl.

use crate::args::AskArgs;
use crate::exit::{CODES, Exit, Failure};
use crate::output::Output;
use clap::Args;
use kunci_client::unstable::Calls;

/// `kunci ready` and `kunci live`.
#[derive(Debug, Args)]
#[command(after_help = CODES)]
pub(crate) struct ProbeArgs {
    #[command(flatten)]
    pub(crate) ask: AskArgs,
}

impl ProbeArgs {
    /// With several addresses any healthy node would answer for the one that is meant.
    fn node(&self) -> Result<Calls, Failure> {
        if let [_, _, ..] = self.ask.target()?.endpoints.addresses() {
            return Err(Failure::usage("a probe asks one node: name just that one with --endpoints"));
        }
        self.ask.reads()
    }
}

/// Succeeds while the node serves requests about locks.
pub(crate) async fn ready(args: &ProbeArgs, output: &Output) -> Result<Exit, Failure> {
    output.answer(&args.node()?.ready().await?, |_| "ready".to_owned())?;
    Ok(Exit::Done)
}

/// Succeeds while the node's process answers.
pub(crate) async fn live(args: &ProbeArgs, output: &Output) -> Result<Exit, Failure> {
    output.answer(&args.node()?.live().await?, |_| "live".to_owned())?;
    Ok(Exit::Done)
}
