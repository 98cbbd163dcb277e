//! Runs commands as the reader of a page does: in bash, with the `kunci` under test first on the path.

use kunci_harness::console::{Step, is_as_shown};
use kunci_harness::node::tolerate_slowness;
use kunci_harness::{HANG, program};
use std::path::Path;
use std::process::{Command, Stdio};

/// The value of `PATH`.
pub(crate) fn search_path() -> String {
    format!("{}:{}", Path::new(program()).parent().unwrap().display(), std::env::var("PATH").unwrap())
}

/// A script that ends by itself. If it hangs, `timeout` ends its whole process group.
pub(crate) fn script(text: &str) -> Command {
    let mut command = Command::new("timeout");
    command.args([&HANG.as_secs().to_string(), "bash", "-c", text]);
    command.env("PATH", search_path()).stdin(Stdio::null());
    command
}

/// A program that runs until its test ends it. It replaces the shell, and a node gets the fixtures' timeouts.
pub(crate) fn service(line: &str) -> Command {
    let mut command = Command::new("bash");
    command.args(["-c", &format!("exec {line}")]).env("PATH", search_path());
    tolerate_slowness(&mut command);
    command
}

/// Runs the commands in one shell, which `prepare` gives a directory and variables. Returns the output of each.
pub(crate) fn outputs(steps: &[Step<'_>], prepare: impl FnOnce(&mut Command) -> &mut Command) -> Vec<String> {
    let text: String = steps.iter().map(|step| format!("{}\nprintf '\\036'\n", step.command)).collect();
    let output = prepare(&mut script(&format!("exec 2>&1\n{text}"))).output().unwrap();
    let said = String::from_utf8(output.stdout).unwrap();
    assert_eq!(said.matches('\u{1e}').count(), steps.len(), "not all commands have run:\n{said}");
    said.split('\u{1e}').take(steps.len()).map(|output| output.trim_end().to_owned()).collect()
}

/// Fails unless a command has said what its page shows.
#[track_caller]
pub(crate) fn assert_as_shown(step: &Step<'_>, said: &str) {
    let (shown, Step { line, command, .. }) = (step.shown.join("\n"), step);
    assert!(
        is_as_shown(shown.trim_end(), said.trim_end()),
        "line {line}: `{command}` shows\n{shown}\nbut says\n{said}"
    );
}

/// Runs at least `least` commands in one shell, and checks the output of each.
#[track_caller]
pub(crate) fn check(steps: &[Step<'_>], least: usize, prepare: impl FnOnce(&mut Command) -> &mut Command) {
    assert!(steps.len() >= least, "only {} commands were found", steps.len());
    steps.iter().zip(outputs(steps, prepare)).for_each(|(step, said)| assert_as_shown(step, &said));
}
