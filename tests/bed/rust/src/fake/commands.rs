//! Running the binary against the scripted server.

pub use crate::processes::{Ran, Supervised, deaf_pair, finish, is_alive, pids, run, signal, until};

use crate::fake::Fake;
use crate::processes;
use std::process::Command;

/// The binary with these arguments, split at spaces, for the scripted server.
pub fn kunci(fake: &Fake, words: &str) -> Command {
    processes::kunci(Some(&fake.url()), words)
}

/// `kunci exec` with these options on the resource `r`, running a shell script.
pub fn exec(fake: &Fake, options: &str, script: &str) -> Command {
    let mut command = kunci(fake, &format!("exec {options} r -- sh -c"));
    command.arg(script);
    command
}
