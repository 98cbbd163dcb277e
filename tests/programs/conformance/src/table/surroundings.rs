//! What a program can get for itself alone: a user, a `/proc`, process ids, and the libraries of `tests/root/holders/preload`.

use super::program::ProgramFields;
use anyhow::{Context, ensure};
use std::ops::Range;
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};
use tempfile::TempDir;

/// User ids that accounts rarely have, and that exist in a container with 65,536 ids too.
const OWN_USERS: Range<u32> = 30_000..60_000;
const HIDE_PROCESSES: &str = r#"mount -t proc -o hidepid=2 proc /proc && exec "$@""#;
/// The shell stays outside the namespace, and passes on the exit code. `sleep` is process 1, so the namespace outlives the wrapper.
const OWN_PROCESS_IDS: &str =
    r#"trap : TERM; env --ignore-signal=CHLD sleep 3600 & unshare --mount-proc "$@"; exit $?"#;

/// The shell for a holder's script.
pub(super) fn shell(fields: &ProgramFields, user: Option<u32>) -> Command {
    let mut command = Command::new("env");
    if fields.contains_key("own_pids") {
        command.args(["unshare", "--pid", "sh", "-c", OWN_PROCESS_IDS, "sh"]);
    }
    if fields.contains_key("hidden") {
        command.args(["unshare", "--mount", "sh", "-c", HIDE_PROCESSES, "sh"]);
    }
    if let Some(user) = user {
        // The capability lets the program read its own files, wherever the repository is.
        command.args(["setpriv", "--inh-caps=+dac_override", "--ambient-caps=+dac_override"]);
        command.args([&format!("--reuid={user}"), &format!("--regid={user}"), "--clear-groups"]);
    }
    command.arg("sh");
    command
}

/// The limit on threads counts all processes of a user, so no two programs of a run share one.
pub(super) fn next_user() -> u32 {
    static COUNT: AtomicU32 = AtomicU32::new(0);
    let number = std::process::id() * 101 + COUNT.fetch_add(1, Ordering::Relaxed);
    OWN_USERS.start + number % (OWN_USERS.end - OWN_USERS.start)
}

/// Returns a directory with `NAME.so` for each value of the field `preload`.
pub(super) fn build_preloads() -> anyhow::Result<TempDir> {
    let directory = tempfile::tempdir()?;
    for name in ["clocks", "gate"] {
        let source = kunci_harness::root().join(format!("tests/root/holders/preload/{name}.c"));
        let mut command = Command::new("cc");
        command.args(["-shared", "-fPIC", "-Wall", "-Wl,-z,now", "-o", &format!("{name}.so")]);
        let status =
            command.arg(&source).current_dir(&directory).status().context("start cc: install gcc")?;
        ensure!(status.success(), "cc can't compile {}", source.display());
    }
    Ok(directory)
}
