//! Finds hooks that couldn't stop a leader's work, before the first campaign.

use super::args::ElectArgs;
use crate::cluster::environment::HELD;
use crate::exit::Failure;
use crate::output::Output;
use crate::wrappers::warn_without_proc;
use kunci_client::unstable::guard;
use kunci_supervision::elect::SHELL;
use rustix::fs::{Access, access};
use std::ffi::OsStr;
use std::process::Command;

/// Refuses hooks that can't run, and warns of those that may not suffice.
pub(super) fn hooks(args: &ElectArgs, output: &Output) -> Result<(), Failure> {
    let [on_gain, on_loss, health_check] = [&args.on_gain, &args.on_loss, &args.health.health_check]
        .map(|script| script.as_deref().filter(|script| !script.is_empty()));
    if on_gain.or(on_loss).or(health_check).is_some()
        && let Err(error) = access(SHELL, Access::EXEC_OK)
    {
        return Err(Failure::usage(format!(
            "hooks and health checks need {SHELL}: {error}; run kunci in an image that has a shell, or use only --listen"
        )));
    }
    if let Some(error) = on_loss.and_then(syntax_error) {
        return Err(Failure::usage(format!("--on-loss isn't a valid command for {SHELL}: {error}")));
    }
    if args.stop_first == Some(true) && on_loss.is_none() {
        return Err(Failure::usage(
            "--on-loss is empty, and --stop-first needs a command that stops the work",
        ));
    }
    if on_gain.is_some() && args.on_loss.is_none() && args.listen.is_none() {
        return Err(Failure::usage(
            "nothing would stop the work of --on-gain when another candidate leads: add --on-loss with a command that \
             stops it, or --on-loss true if --on-gain starts no work",
        ));
    }
    if on_gain.or(health_check).is_some() {
        warn_without_proc(output);
    }
    if on_gain.is_some() && on_loss.is_none() && args.on_loss.is_some() {
        output.message("nothing stops the work of --on-gain when another candidate leads: add --on-loss");
    }
    if on_loss.is_some() && (guard::inherited().is_some() || std::env::var_os(HELD).is_some()) {
        output.message(
            "the `exec` or `guard` around this sidecar can kill --on-loss: run the sidecar without it",
        );
    }
    Ok(())
}

/// What the shell says of a script that it can't parse. It runs nothing.
fn syntax_error(script: &OsStr) -> Option<String> {
    let parsed = Command::new(SHELL).args(["-n", "-c"]).arg(script).output().ok()?;
    (parsed.status.code()? != 0).then(|| String::from_utf8_lossy(&parsed.stderr).trim().to_owned())
}
