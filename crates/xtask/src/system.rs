//! Runs the tests that `cargo test` doesn't: those that need root, other servers or much time, and those of the test tools.

use crate::repo::Repo;
use crate::{programs, run, sim};
use std::process::Command;

/// The members that don't ship. With the first two, all dependencies get the features that they have in `cargo test`, and
/// aren't compiled again.
const PACKAGES: [&str; 10] = [
    "kunci-cli",
    "kunci-fence",
    "kunci-conformance",
    "kunci-harness",
    "kunci-model",
    "kunci-oracle",
    "kunci-sim",
    "kunci-system-tests",
    "kunci-threads",
    "xtask",
];

const TOOLS: &str =
    "--lib --bin kunci-conformance --bin kunci-sim --bin xtask --test model --test simulator --test threads";

/// The fault tests that CI leaves to `--full`, by the beginnings of their names.
const LONG_FAULTS: [&str; 1] = ["cases::soak::a_thousand"];

/// The fault tests that `cargo xtask upgrade` runs.
pub(crate) const UPGRADE_FAULTS: &str = "cases::day::";

/// A group of tests.
#[derive(Clone, Copy, clap::ValueEnum)]
pub(crate) enum Suite {
    /// tests/system and tests/zombie: the fence in real stores, proxies, full disks, the commands of the pages.
    System,
    /// The short tests of tests/faults: one or two for each kind of fault.
    Faults,
    /// The other tests of tests/faults.
    LongFaults,
    /// Model checking, the tests of threads, and the tests of the simulator, the oracle and xtask. They need no root.
    Tools,
}

/// Runs a suite. With `arguments`, which go to the test runner, those choose among all tests of its programs.
pub(crate) fn run(repo: &Repo, suite: Suite, arguments: &[String]) -> anyhow::Result<()> {
    let mut command = match suite {
        Suite::System => with_nodes(repo, "--test system --test zombie")?,
        Suite::Faults | Suite::LongFaults => with_nodes(repo, "--test faults")?,
        Suite::Tools => cargo_test(repo, TOOLS),
    };
    match (suite, arguments) {
        (Suite::Faults, []) => {
            command.args(LONG_FAULTS.iter().chain([&UPGRADE_FAULTS]).flat_map(|name| ["--skip", name]))
        }
        (Suite::LongFaults, []) => command.args(LONG_FAULTS),
        _ => command.args(arguments),
    };
    run::shown(command)
}

/// The command that runs these targets against an optimised `kunci`. Builds that, and installs the programs that tests start.
pub(crate) fn with_nodes(repo: &Repo, targets: &str) -> anyhow::Result<Command> {
    programs::provide_for_system_tests()?;
    let mut command = cargo_test(repo, targets);
    command.env("KUNCI_BIN", sim::kunci(repo)?);
    Ok(command)
}

/// The command that runs these targets. Further arguments go to the test runner.
fn cargo_test(repo: &Repo, targets: &str) -> Command {
    let mut command = run::cargo_command(repo);
    command
        .args(["test", "--locked", "--no-fail-fast"])
        .args(PACKAGES.iter().flat_map(|name| ["--package", name]));
    command.args(targets.split(' ')).arg("--");
    command
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::Value;

    /// So a new test program or member can't be forgotten.
    #[test]
    fn every_test_program_is_run_by_cargo_test_or_by_a_suite() {
        let mut cargo = run::cargo_command(&Repo::find().unwrap());
        cargo.args(["metadata", "--no-deps", "--locked", "--offline", "--format-version", "1"]);
        let metadata: Value = serde_json::from_str(&run::captured(cargo).unwrap()).unwrap();
        let shipped = metadata["workspace_default_members"].as_array().unwrap();
        let all = metadata["packages"].as_array().unwrap().iter();
        let suites = format!("{TOOLS} --test system --test zombie --test faults ");

        for package in all.filter(|package| !shipped.contains(&package["id"])) {
            for target in
                package["targets"].as_array().unwrap().iter().filter(|target| target["test"] == true)
            {
                let flag = match target["kind"][0].as_str().unwrap() {
                    "lib" => "--lib ".to_owned(),
                    kind => format!("--{kind} {} ", target["name"].as_str().unwrap()),
                };
                let name = package["name"].as_str().unwrap();
                assert!(PACKAGES.contains(&name) && suites.contains(&flag), "nothing runs {flag}of {name}");
            }
        }
    }
}
