//! Checks the dependencies against `deny.toml`, with a pinned cargo-deny.

use crate::repo::Repo;
use crate::run;
use crate::tools::Tool;
use std::process::Command;

/// Pinned, because a new version may find more than an old one.
const CARGO_DENY: Tool = Tool {
    program: "cargo-deny",
    package: "cargo-deny",
    version: "0.19.0",
    fallback_crate: Some("cargo-deny"),
};

/// Checks bans, licences and sources; installs the pinned cargo-deny first when it isn't there.
///
/// `advisories` is left out: it fetches a database over the network, which CI doesn't have.
pub(crate) fn run(repo: &Repo) -> anyhow::Result<()> {
    let mut command = Command::new(CARGO_DENY.provide(repo)?);
    command.current_dir(repo.root()).args(["--locked", "check"]);
    // An exception that is no longer needed could let a new violation pass.
    command.args(["-D", "unnecessary-skip", "-D", "unmatched-skip"]);
    command.args(["bans", "licenses", "sources"]);
    run::shown(command)
}
