//! Running the binary against the scripted server.

pub(crate) use kunci_harness::processes::{
    Ran, Supervised, deaf_pair, finish, is_alive, pids, run, signal, until,
};

use kunci_harness::fake::Fake;
use kunci_harness::processes;
use std::process::Command;

/// The binary with these arguments, split at spaces, for the scripted server.
pub(crate) fn kunci(fake: &Fake, words: &str) -> Command {
    processes::kunci(Some(&fake.url()), words)
}

/// `kunci exec` with these options on the resource `r`, running a shell script.
pub(crate) fn exec(fake: &Fake, options: &str, script: &str) -> Command {
    let mut command = kunci(fake, &format!("exec {options} r -- sh -c"));
    command.arg(script);
    command
}
