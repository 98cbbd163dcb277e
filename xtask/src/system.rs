//! Runs the tests that `cargo test` doesn't: those that need root, other servers or much time, and those of the test tools.

use crate::repo::Repo;
use crate::{dist, optimised, programs, run};
use anyhow::ensure;
use std::process::Command;

/// The test tools. With kunci-cli and kunci-fence among them, all crates have the features that they have in `cargo test`, and
/// aren't compiled again.
const TOOLS: [&str; 8] = [
    "kunci-cli",
    "kunci-conformance",
    "kunci-fence",
    "kunci-harness",
    "kunci-oracle",
    "kunci-sim",
    "kunci-threads",
    "xtask",
];

const SYSTEM_TARGETS: &str = "--test system --test zombie";
const FAULT_TARGETS: &str = "--test faults";
const MODEL_TARGETS: &str = "--test model";
const TOOL_TARGETS: &str = "--bin xtask --test threads";
const CHECKER_TARGETS: &str = "--lib --bin kunci-conformance --bin kunci-sim --test simulator";

/// The system and fault tests that preload a library, by the beginning of their names. The shipped program is linked statically,
/// and would ignore that library.
const PRELOADING_TESTS: [&str; 8] = [
    "a_backup_is_saved_and_restored_with_expect_data",
    "a_clock_that_is_far_ahead_uses_up",
    "a_lookup_of_five_seconds",
    "a_node_forgives_a_jumping_clock",
    "a_node_keeps_its_certificate_if",
    "a_renewal_keeps_names_and_locks",
    "a_wall_clock_step",
    "client_certificates_are_turned_on",
];

/// The fault tests that `cargo xtask upgrade` runs.
pub(crate) const UPGRADE_FAULTS: &str = "cases::day::";

/// A group of tests.
#[derive(Clone, Copy, clap::ValueEnum)]
pub(crate) enum Suite {
    /// tests/root/system and tests/root/zombie: the fence in real stores, proxies, full disks, the commands of the pages.
    System,
    /// The short tests of tests/root/faults: one or two for each kind of fault, and those of the guarantees.
    Faults,
    /// The tests of tests/root/faults that are marked as ignored, except for the upgrade and the long run.
    LongFaults,
    /// Every script in examples/. Needs no root.
    Examples,
    /// tests/standalone/model: model checking and long random histories of the lock table. Needs no root.
    Model,
    /// tests/standalone/threads, and the tests of xtask. Needs no root.
    Tools,
    /// The tests of the simulator, the oracle and the judge of holders themselves. Needs no root.
    Checkers,
}

/// Runs a suite. `arguments` go to the test runner.
pub(crate) fn run(repo: &Repo, suite: Suite, arguments: &[String]) -> anyhow::Result<()> {
    let tools = |targets| {
        let mut cargo = run::cargo_command(repo);
        cargo.args(["test", "--locked"]).args(TOOLS.map(|name| format!("--package={name}")));
        with_targets(cargo, targets)
    };
    let mut command = match suite {
        Suite::System => with_nodes(repo, SYSTEM_TARGETS)?,
        Suite::Faults | Suite::LongFaults => with_nodes(repo, FAULT_TARGETS)?,
        Suite::Examples => return examples(repo),
        Suite::Model => with_targets(optimised::cargo(repo, "test")?, MODEL_TARGETS),
        Suite::Tools => tools(TOOL_TARGETS),
        Suite::Checkers => tools(CHECKER_TARGETS),
    };
    if matches!(suite, Suite::Faults | Suite::LongFaults) {
        // Each has a cluster under load, so fewer run at once than of other tests.
        command.env("RUST_TEST_THREADS", "3");
    }
    if matches!(suite, Suite::LongFaults) {
        command.args(["--ignored", "--skip", UPGRADE_FAULTS, "--skip", "long_run::"]);
    }
    if dist::is_under_test()? {
        command.args(PRELOADING_TESTS.map(|name| format!("--skip={name}")));
    }
    command.args(arguments);
    run::shown(command)
}

/// The command that runs these targets against an optimised `kunci`. Builds that, and installs the programs that tests start.
pub(crate) fn with_nodes(repo: &Repo, targets: &str) -> anyhow::Result<Command> {
    programs::provide_for_system_tests()?;
    let mut command = with_targets(optimised::cargo(repo, "test")?, targets);
    command.env("KUNCI_BIN", optimised::kunci(repo)?);
    Ok(command)
}

/// Names the targets of a `cargo test`. Further arguments go to the test runner.
fn with_targets(mut cargo: Command, targets: &str) -> Command {
    cargo.arg("--no-fail-fast").args(targets.split(' ')).arg("--");
    cargo
}

/// Builds `kunci` and the examples in Rust, and runs every `examples/*.sh` with them first on the `PATH`.
fn examples(repo: &Repo) -> anyhow::Result<()> {
    run::build_kunci(repo)?;
    let scripts = run::line_in(repo.root(), &["git", "ls-files", ":(glob)examples/*.sh"])?;
    ensure!(!scripts.is_empty(), "git knows no script in examples/: expected at least one");
    // Run `kunci` as it is shipped, with its symbols in a separate file.
    let split = repo.target().join("examples");
    dist::split("objcopy", &optimised::kunci(repo)?, &split)?;
    let path = run::path_with([split, repo.target().join("debug/examples")])?;
    scripts.lines().try_for_each(|script| {
        println!("--> {script}");
        let mut command = run::limited_command(repo, "bash");
        command.arg(script).env("PATH", &path);
        run::shown(command)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::Value;

    #[test]
    fn each_test_that_is_left_out_by_its_name_exists() {
        let files = Repo::find().unwrap().text_files().unwrap();
        for start in PRELOADING_TESTS.map(|name| format!("fn {name}")) {
            assert!(files.iter().any(|file| file.text.contains(&start)), "{start}");
        }
    }

    /// Ensures that no new test program or workspace member is left out of the checks.
    #[test]
    fn every_test_program_is_run_by_cargo_test_or_by_a_suite() {
        let mut cargo = run::cargo_command(&Repo::find().unwrap());
        cargo.args(["metadata", "--no-deps", "--locked", "--offline", "--format-version", "1"]);
        let metadata: Value = serde_json::from_str(&run::captured(cargo).unwrap()).unwrap();
        let shipped = metadata["workspace_default_members"].as_array().unwrap();
        let all = metadata["packages"].as_array().unwrap().iter();
        let suites = [
            (&TOOLS[..], format!("{TOOL_TARGETS} {CHECKER_TARGETS} ")),
            (&optimised::PACKAGES[..], format!("{SYSTEM_TARGETS} {FAULT_TARGETS} {MODEL_TARGETS} ")),
        ];

        for package in all.filter(|package| !shipped.contains(&package["id"])) {
            for target in
                package["targets"].as_array().unwrap().iter().filter(|target| target["test"] == true)
            {
                let flag = match target["kind"][0].as_str().unwrap() {
                    "lib" => "--lib ".to_owned(),
                    kind => format!("--{kind} {} ", target["name"].as_str().unwrap()),
                };
                let name = package["name"].as_str().unwrap();
                let is_run =
                    suites.iter().any(|(packages, flags)| packages.contains(&name) && flags.contains(&flag));
                assert!(is_run, "nothing runs {flag}of {name}");
            }
        }
    }
}
