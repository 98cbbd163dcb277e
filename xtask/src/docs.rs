//! Builds the documentation: the manual as a web site, its diagrams, and the reference of the Rust crates.
//!
//! Generated files such as the OpenAPI document are compared by tests of the crate that generates them.

mod diagrams;
pub(crate) mod site;

use crate::repo::Repo;
use crate::run;

#[derive(clap::Subcommand)]
pub(crate) enum Documentation {
    /// Build the manual as a web site, into target/site, and follow every link and image in it.
    ///
    /// docs/SUMMARY.md lists the pages. The reference of the command line is the help of a freshly built `kunci`, or of
    /// the one that KUNCI_BIN names. The pinned mdBook is installed into target/tools: by micromamba, or else built.
    Site,
    /// Check that the pictures in docs/diagrams match their text sources, which dpic draws.
    Diagrams {
        /// Draw the pictures anew.
        #[arg(long)]
        write: bool,
    },
    /// Build the reference of the Rust crates; any warning fails.
    Api,
}

pub(crate) fn run(repo: &Repo, documentation: &Documentation) -> anyhow::Result<()> {
    match documentation {
        Documentation::Site => site::run(repo),
        Documentation::Diagrams { write } => diagrams::run(repo, *write),
        Documentation::Api => api(repo),
    }
}

fn api(repo: &Repo) -> anyhow::Result<()> {
    let mut command = run::cargo_command(repo);
    command.env("RUSTDOCFLAGS", "-D warnings");
    command.args(["doc", "--workspace", "--no-deps", "--locked", "--document-private-items"]);
    // These targets and this feature give the dependencies the same features as clippy does, so none is checked again.
    command.args(["--lib", "--bins", "--examples", "--features", "kunci-cli/otlp"]);
    run::shown(command)
}
