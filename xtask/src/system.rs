//! Runs the tests that `cargo test` doesn't: those that need root, other servers or much time, and those of the test tools.

use crate::repo::Repo;
use crate::{programs, run, shipped, sim};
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

const TOOL_TARGETS: &str =
    "--lib --bin kunci-conformance --bin kunci-sim --bin xtask --test simulator --test threads";

/// The fault tests of every CI run, by a part of their names: one or two for each kind of fault, and all that
/// docs/guarantees.md names.
const SHORT_FAULTS: &[&str] = &[
    "no_mixture_of_faults",
    "a_stopped_holder_that_writes_late",
    "a_leader_that_was_stopped",
    "a_wall_clock_step",
    "an_isolated_leader",
    "three_lonely_nodes",
    "a_failed_sync",
    "a_full_disk",
    "a_power_cut_for_all",
    "a_member_that_lost_its_disk",
    "after_a_partition",
    "waiters_keep_their_places_when_the_leader_dies",
    "a_node_that_is_killed_again_and_again",
    "cuts_are_one_way_or_both",
    "a_hundred_hand_overs",
    "a_minority_refuses",
    "the_newer_of_two_calls",
    "a_waiter_keeps_its_place",
    "a_waiter_that_hangs_up",
    "a_waiter_whose_host_vanishes",
    "many_leader_changes",
    "an_election_ends_no_live_lease",
    "a_killed_leader_is_followed",
    "a_partial_cut",
    "a_rolling_restart_is_noticed",
    "a_leader_whose_disk_hangs",
    "an_emptied_node_never_leads",
    "a_rolling_restart_by_priority",
    "the_first_living_node",
];

/// The tests of the long run's judge. The run itself is marked as ignored.
const LONG_RUN: &str = "long_run::";

/// The step that tests the crates that ship.
pub(crate) const CARGO_TEST: &str = "cargo test --locked --no-fail-fast";

/// The step that runs tests/standalone/model without its largest search. Its last word is a part of that test's name.
pub(crate) const SHORT_MODEL: &str = "cargo xtask system model --skip every_history_within";

/// The fault tests that `cargo xtask upgrade` runs.
pub(crate) const UPGRADE_FAULTS: &str = "cases::day::";

/// A group of tests.
#[derive(Clone, Copy, clap::ValueEnum)]
pub(crate) enum Suite {
    /// tests/root/system and tests/root/zombie: the fence in real stores, proxies, full disks, the commands of the pages.
    System,
    /// The short tests of tests/root/faults: one or two for each kind of fault, and those of the guarantees.
    Faults,
    /// The other tests of tests/root/faults.
    LongFaults,
    /// tests/standalone/model: model checking and long random histories of the lock table. They need no root.
    Model,
    /// The tests of threads, and those of the simulator, the oracle and xtask. They need no root.
    Tools,
}

/// Runs a suite. With `arguments`, which go to the test runner, those choose among all tests of its programs.
pub(crate) fn run(repo: &Repo, suite: Suite, arguments: &[String]) -> anyhow::Result<()> {
    let mut command = match suite {
        Suite::System => with_nodes(repo, "--test system --test zombie")?,
        Suite::Faults | Suite::LongFaults => with_nodes(repo, "--test faults")?,
        Suite::Model => with_targets(sim::cargo(repo, "test"), "--test model"),
        Suite::Tools => {
            let mut cargo = run::cargo_command(repo);
            cargo.args(["test", "--locked"]).args(TOOLS.iter().flat_map(|name| ["--package", name]));
            with_targets(cargo, TOOL_TARGETS)
        }
    };
    match (suite, arguments) {
        (Suite::Faults, []) => command.args(SHORT_FAULTS).arg(LONG_RUN),
        (Suite::LongFaults, []) => command
            .args(SHORT_FAULTS.iter().chain([&UPGRADE_FAULTS, &LONG_RUN]).flat_map(|name| ["--skip", name])),
        _ => command.args(arguments),
    };
    if shipped::is_under_test() {
        command.args(shipped::PRELOADING_TESTS.iter().flat_map(|name| ["--skip", name]));
    }
    run::shown(command)
}

/// The short step that runs the test `name` of this file, if there is one.
pub(crate) fn step_of(path: &str, name: &str) -> Option<&'static str> {
    match path.split('/').collect::<Vec<_>>()[..] {
        ["crates", _, "src" | "tests", ..] => Some(CARGO_TEST),
        ["tests", "root", "system" | "zombie", ..] => Some("cargo xtask system"),
        ["tests", "standalone", "model", ..] => {
            (!name.contains(SHORT_MODEL.rsplit(' ').next()?)).then_some(SHORT_MODEL)
        }
        ["tests", "root", "faults", "cases", ..] => {
            SHORT_FAULTS.iter().any(|part| name.contains(part)).then_some("cargo xtask system faults")
        }
        _ => None,
    }
}

/// The command that runs these targets against an optimised `kunci`. Builds that, and installs the programs that tests start.
pub(crate) fn with_nodes(repo: &Repo, targets: &str) -> anyhow::Result<Command> {
    programs::provide_for_system_tests()?;
    let mut command = with_targets(sim::cargo(repo, "test"), targets);
    command.env("KUNCI_BIN", sim::kunci(repo)?);
    Ok(command)
}

/// Names the targets of a `cargo test`. Further arguments go to the test runner.
fn with_targets(mut cargo: Command, targets: &str) -> Command {
    cargo.arg("--no-fail-fast").args(targets.split(' ')).arg("--");
    cargo
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::Value;

    /// A test that was renamed would leave CI unnoticed.
    #[test]
    fn each_test_that_is_chosen_by_its_name_exists() {
        let files = Repo::find().unwrap().text_files().unwrap();
        for (directory, names) in
            [("tests/root/faults/", SHORT_FAULTS), ("tests/", &shipped::PRELOADING_TESTS)]
        {
            for start in names.iter().map(|name| format!("fn {name}")) {
                let mut sources = files.iter().filter(|file| file.path.starts_with(directory));
                assert!(sources.any(|file| file.text.contains(&start)), "{start}");
            }
        }
    }

    /// Ensures that no new test program or workspace member is left out of CI.
    #[test]
    fn every_test_program_is_run_by_cargo_test_or_by_a_suite() {
        let mut cargo = run::cargo_command(&Repo::find().unwrap());
        cargo.args(["metadata", "--no-deps", "--locked", "--offline", "--format-version", "1"]);
        let metadata: Value = serde_json::from_str(&run::captured(cargo).unwrap()).unwrap();
        let shipped = metadata["workspace_default_members"].as_array().unwrap();
        let all = metadata["packages"].as_array().unwrap().iter();
        let suites = [
            (&TOOLS[..], format!("{TOOL_TARGETS} ")),
            (&sim::PACKAGES[..], "--test system --test zombie --test faults --test model ".to_owned()),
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
