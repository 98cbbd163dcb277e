//! Runs all tests, and counts them.
//!
//! Owns: how `cargo test` is called and its closing line. Never: a test.

use crate::repo::Repo;
use crate::{programs, run, sim};
use anyhow::{Context, bail};
use serde_json::Value;
use std::collections::BTreeSet;
use std::fmt;
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

/// The sum of the closing lines of all test binaries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Tally {
    passed: u64,
    failed: u64,
    skipped: u64,
}

impl Tally {
    /// Adds one line of output, if it is the closing line of a test binary.
    fn add(&mut self, line: &str) {
        let Some(counts) = line.strip_prefix("test result: ") else { return };
        let counts = counts.split_once(". ").map_or("", |(_, counts)| counts);
        for count in counts.split("; ") {
            let Some((number, what)) = count.split_once(' ') else { continue };
            let number = number.parse().unwrap_or(0);
            match what {
                "passed" => self.passed += number,
                "failed" => self.failed += number,
                "ignored" => self.skipped += number,
                _ => {}
            }
        }
    }
}

impl Tally {
    /// Runs `cargo test` with these arguments, shows what it says, and adds up the closing lines. Calls
    /// `once_running` at the first line of a test.
    fn run(&mut self, repo: &Repo, arguments: &[String], once_running: impl FnOnce()) -> anyhow::Result<()> {
        let mut command = run::cargo_command(repo);
        command.args(["test", "--locked", "--no-fail-fast"]).args(arguments);
        let mut command = with_default_signals(&command);
        if runs_faults(arguments) {
            command.env("KUNCI_BIN", sim::build(repo, "kunci")?);
        }
        let mut child = command.spawn().with_context(|| format!("start {}", run::words(&command)))?;
        let stdout = child.stdout.take().context("read the output of cargo test: it has none")?;
        let mut lines = BufReader::new(stdout).split(b'\n').peekable();
        lines.peek();
        once_running();
        for line in lines {
            let line = line.context("read the output of cargo test")?;
            let line = String::from_utf8_lossy(&line);
            println!("{line}");
            self.add(&line);
        }
        let status = child.wait().context("wait for cargo test")?;
        if !status.success() {
            bail!("{} ended with {status}", run::words(&command));
        }
        Ok(())
    }

    /// Says it all in one line, and fails where something did or nothing ran.
    fn close(self, done: anyhow::Result<()>) -> anyhow::Result<()> {
        println!("{self}");
        done?;
        if self.passed == 0 {
            bail!("no test ran: expected at least one");
        }
        Ok(())
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "tests: {} passed, {} failed, {} skipped", self.passed, self.failed, self.skipped)
    }
}

/// Whether these arguments of `cargo test` choose the tests under faults, whose nodes are optimised.
fn runs_faults(arguments: &[String]) -> bool {
    arguments == ["--workspace"] || arguments.iter().any(|argument| argument == "faults")
}

/// The same command where signals do what they do by default. A shell ignores some for what it runs in the background, and
/// kunci leaves ignored ones so: a test that interrupts it would wait for ever.
fn with_default_signals(command: &Command) -> Command {
    let mut env = Command::new("env");
    env.arg("--default-signal=HUP,INT,QUIT,TERM").arg(command.get_program()).args(command.get_args());
    env.stdin(Stdio::null()).stdout(Stdio::piped());
    if let Some(folder) = command.get_current_dir() {
        env.current_dir(folder);
    }
    env
}

/// Builds the whole suite and installs what it starts, but for the optimised `kunci` of the tests under faults.
pub(crate) fn build(repo: &Repo) -> anyhow::Result<()> {
    programs::require_root()?;
    programs::provide_for_tests()?;
    run::cargo(repo, &["test", "--locked", "--workspace", "--no-run"])
}

/// Runs the whole suite, or what `arguments` choose, and closes with one line that adds it up. Installs the programs that
/// tests start, where it can. Calls `once_running` when cargo has built all and holds no lock any more.
pub(crate) fn run(repo: &Repo, arguments: &[String], once_running: impl FnOnce()) -> anyhow::Result<()> {
    if arguments.is_empty() {
        programs::require_root()?;
    }
    programs::provide_for_tests()?;
    let mut tally = Tally::default();
    let done = match arguments {
        [] => tally.run(repo, &["--workspace".to_owned()], once_running),
        _ => tally.run(repo, arguments, once_running),
    };
    tally.close(done)
}

/// Runs every test that needs no program or right which is missing here, and says what was left out.
pub(crate) fn run_here(repo: &Repo) -> anyhow::Result<()> {
    let lacking = programs::tests_that_lack_something();
    let mut chosen = ["--workspace", "--lib", "--bins"].map(str::to_owned).to_vec();
    for target in targets(repo)?.iter().filter(|target| lacking.iter().all(|(test, _)| test != target)) {
        chosen.extend(["--test".to_owned(), target.clone()]);
    }
    let skipped = programs::single_tests_that_lack_something();
    chosen.push("--".to_owned());
    chosen.extend(skipped.iter().flat_map(|(test, _)| ["--skip", test]).map(str::to_owned));
    let mut tally = Tally::default();
    let of_docs = ["--workspace", "--doc"].map(str::to_owned);
    let done = tally.run(repo, &chosen, || ()).and_then(|()| tally.run(repo, &of_docs, || ()));
    for (test, lacks) in lacking.into_iter().chain(skipped) {
        println!("left out: {test}, for want of {lacks}");
    }
    tally.close(done)
}

/// The names of all test targets.
fn targets(repo: &Repo) -> anyhow::Result<BTreeSet<String>> {
    let mut command = run::cargo_command(repo);
    command.args(["metadata", "--no-deps", "--format-version", "1", "--locked"]);
    let metadata: Value =
        serde_json::from_str(&run::captured(command)?).context("parse the output of cargo metadata")?;
    let packages = metadata["packages"].as_array().context("cargo metadata has no `packages`")?;
    let targets = packages.iter().filter_map(|package| package["targets"].as_array()).flatten();
    let tests = targets.filter(|target| target["kind"][0] == "test");
    Ok(tests.filter_map(|target| target["name"].as_str()).map(str::to_owned).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn closing_lines_of_all_binaries_are_added_up() {
        let output = "
running 2 tests
test a_waiter_is_served ... ok
test result: ok. 2 passed; 0 failed; 1 ignored; 0 measured; 0 filtered out; finished in 0.01s
test result: FAILED. 5 passed; 1 failed; 0 ignored; 0 measured; 3 filtered out; finished in 1.20s
";
        let mut tally = Tally::default();
        output.lines().for_each(|line| tally.add(line));

        assert_eq!(tally.to_string(), "tests: 7 passed, 1 failed, 1 skipped");
    }
}
