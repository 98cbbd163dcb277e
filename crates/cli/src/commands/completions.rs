//! `kunci completions`.

use crate::exit::{Exit, Failure};
use crate::output::Output;
use clap::Args;

/// `kunci completions`.
#[derive(Debug, Args)]
pub(crate) struct CompletionsArgs {
    /// The shell.
    pub(crate) shell: clap_complete::Shell,
}

/// Writes the script to standard output.
pub(crate) fn run(args: &CompletionsArgs, mut root: clap::Command, output: &Output) -> Result<Exit, Failure> {
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut root, "kunci", &mut script);
    output.bytes(&script)?;
    Ok(Exit::Done)
}
