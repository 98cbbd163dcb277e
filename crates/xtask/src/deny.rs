//! Dependencies against `deny.toml`.
//!
//! Owns: the version of cargo-deny, and where it is installed. Never: the rules; these are in `deny.toml`.

use crate::repo::Repo;
use crate::run;
use std::path::Path;
use std::process::{Command, Stdio};

/// Pinned, because a new version may find more than an old one.
const VERSION: &str = "0.19.0";

/// Checks bans, licences and sources; installs the pinned cargo-deny first when it isn't there.
///
/// `advisories` is left out: it fetches a database over the network, which CI doesn't have.
pub(crate) fn run(repo: &Repo) -> anyhow::Result<()> {
    let program = repo.target().join("tools/bin/cargo-deny");
    if !is_pinned(&program) {
        println!("cargo-deny {VERSION} isn't {}: installing it", program.display());
        // micromamba makes nothing in a folder that another version has filled.
        drop(std::fs::remove_dir_all(repo.target().join("tools")));
        run::shown(installation(repo))?;
    }
    let mut command = Command::new(program);
    command.current_dir(repo.root()).args(["--locked", "check"]);
    // An exception that is no longer needed is a hole.
    command.args(["-D", "unnecessary-skip", "-D", "unmatched-skip"]);
    command.args(["bans", "licenses", "sources"]);
    run::shown(command)
}

fn is_pinned(program: &Path) -> bool {
    let output = Command::new(program).arg("--version").output();
    output.is_ok_and(|output| output.stdout.trim_ascii() == format!("cargo-deny {VERSION}").as_bytes())
}

/// The command that installs it: conda-forge's build where micromamba is, since building it takes minutes.
fn installation(repo: &Repo) -> Command {
    let tools = repo.target().join("tools");
    if Command::new("micromamba").arg("--version").output().is_ok() {
        let mut command = Command::new("micromamba");
        command.args(["create", "--yes", "--quiet", "--channel", "conda-forge", "--prefix"]).arg(tools);
        command.arg(format!("cargo-deny={VERSION}")).stdin(Stdio::null());
        return command;
    }
    let mut command = run::cargo_command(repo);
    // Unoptimised and without debug information: built in a fraction of the time, and it runs for a second.
    command.env("CARGO_PROFILE_DEV_DEBUG", "0");
    command.args(["install", "--locked", "--debug", "--quiet", "--version", VERSION, "--root"]).arg(tools);
    command.arg("cargo-deny");
    command
}
