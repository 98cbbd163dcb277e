//! Lists the steps of CI, and says which of them run at the same time.

use crate::passed::{Passed, require_plain_environment};
use crate::repo::Repo;
use crate::steps::{self, EndedStep};
use crate::{resume, sim, system};

/// These steps take seconds, and a failure of one ends the run. A failure of a later step doesn't, so that one run shows all that
/// is wrong.
const FIRST: &[&str] = &["cargo xtask fmt --check", "cargo xtask tidy", "cargo xtask layers"];

/// The steps that build in the `dev` profile.
const DEV: &[&str] = &[
    system::CARGO_TEST,
    "cargo xtask examples",
    "cargo xtask system tools",
    "cargo xtask upgrade --build-only",
];

/// The build in the `sim` profile. It uses the processor time that [`DEV`] leaves.
const SIM_BUILD: &[&str] = &["cargo xtask sim --build-only"];

/// The steps that mostly wait for leases and elections. None may build in the `dev` profile, whose directory the linters lock.
const WAITING: &[&str] = &[
    "cargo xtask system",
    "cargo xtask system faults",
    "cargo xtask upgrade --rolling",
    resume::SDK,
    "cargo xtask compatibility",
    "cargo xtask conformance",
    "cargo xtask conformance table --quick",
    "cargo xtask conformance search --sample 12 --only first --jobs 8",
    "cargo xtask foreign kazoo-lock import-quick",
];

/// The steps that have no timeouts, and so can use the processor time that [`WAITING`] leaves.
const SIMULATED: &[&str] = &[system::SHORT_MODEL, "cargo xtask sim"];

/// These have no timeouts either. They run beside [`SIMULATED`], since both lists often use only one core.
const LINTERS: &[&str] = &[
    "python3 tests/programs/foreign/harness/lint.py",
    "cargo xtask packages --lint",
    resume::SITE,
    "cargo xtask deny",
    "cargo xtask clippy",
    "cargo xtask macos",
    "cargo xtask docs --links",
];

/// The steps that load the nodes as much as they can, and so run alone.
const LAST: &[&str] = &["cargo xtask fairness --check"];

/// What `--full` adds. The steps above test a build with assertions, and those with `shipped` the program that users get.
const FULL_STEPS: &[&str] = &[
    "cargo xtask docs",
    "cargo xtask diagrams",
    "cargo xtask semver",
    "cargo xtask sdk rust",
    "cargo xtask ui",
    "cargo xtask macos --all",
    "cargo test --locked --no-fail-fast --features kunci-cli/portable",
    "cargo xtask system model every_history_within",
    sim::MORE_SEEDS,
    "cargo xtask sim --cells --seeds 10..150",
    "cargo xtask shipped system",
    "cargo xtask shipped system faults",
    "cargo xtask shipped system long-faults",
    "cargo xtask shipped upgrade",
    // The first release, and a later build that also calls itself 0.1.0.
    "cargo xtask shipped upgrade 16a69469",
    "cargo xtask shipped upgrade 1f8f2c38",
    "cargo xtask zombie --without-fence --expect-loss",
    "cargo xtask conformance worker",
    "cargo xtask conformance --sessions",
    "cargo xtask long-run --control",
    "cargo xtask long-run --duration 600s --seed 1",
    "cargo xtask integrations",
    // These four preload a library into `kunci`, which the shipped program would ignore.
    "cargo xtask system faults a_node_forgives_a_jumping_clock",
    "cargo xtask conformance table --only clock",
    "cargo xtask conformance search",
    "cargo xtask foreign redis-clock",
    "cargo xtask shipped conformance table --except clock",
    "cargo xtask shipped foreign",
    // It builds and tests both the shipped program and a source install.
    "cargo xtask fairness",
    "cargo xtask openapi",
    "cargo xtask recipes",
    "cargo xtask packages",
    "cargo xtask packages --from-clone",
    "cargo xtask fuzz",
    "cargo xtask growth",
    "cargo xtask bench-peers --check",
];

/// Runs what every commit has to pass. Earlier runs don't change its result, but its failures count against a release.
pub(crate) fn run(repo: &Repo) -> anyhow::Result<()> {
    let passed = Passed::of(repo);
    after(repo, &passed, FIRST, || {
        let groups = [(DEV, &[SIM_BUILD][..]), (WAITING, &[SIMULATED, LINTERS]), (LAST, &[])];
        Ok(groups
            .into_iter()
            .flat_map(|(list, background)| recorded(repo, &passed, list, background))
            .collect())
    })
}

/// Runs steps, and records each failure at once.
fn recorded(repo: &Repo, passed: &Passed, list: &[&str], background: &[&[&str]]) -> Vec<EndedStep> {
    steps::run_beside(repo, list, background, &|command, step| {
        let (content, mut ended) = (passed.content(), step());
        if ended.result.is_err() {
            ended.result = content
                .and_then(|content| passed.note_failure(&content, command, &ended.result))
                .and(ended.result);
        }
        ended
    })
}

/// Runs every step alone, with the tests' bounds on latency checked. Skips those that have passed for this content.
pub(crate) fn run_full(repo: &Repo) -> anyhow::Result<()> {
    require_plain_environment(std::env::vars_os().map(|(name, _)| name))?;
    let passed = Passed::of(repo);
    after(repo, &passed, FIRST, || resume::fixed(repo, &passed, &full_steps()))
}

/// Fails unless every step of `ci --full` has passed for this content.
pub(crate) fn require_full(repo: &Repo) -> anyhow::Result<()> {
    Passed::of(repo).require("ci --full", full_steps())
}

/// Whether every run of CI has exactly this step.
pub(crate) fn has_step(command: &str) -> bool {
    FIRST.contains(&command) || short_steps().contains(&command)
}

fn short_steps() -> Vec<&'static str> {
    [DEV, SIM_BUILD, SIMULATED, LINTERS, WAITING, LAST].concat()
}

fn full_steps() -> Vec<&'static str> {
    [&short_steps(), FULL_STEPS].concat()
}

/// Runs `first`, and `rest` if they pass. Then prints the times.
fn after(
    repo: &Repo,
    passed: &Passed,
    first: &[&str],
    rest: impl FnOnce() -> anyhow::Result<Vec<EndedStep>>,
) -> anyhow::Result<()> {
    let mut all = recorded(repo, passed, first, &[]);
    if all.iter().all(|step| step.result.is_ok()) {
        all.extend(rest()?);
    }
    steps::close(&all)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::passed::tests::checkout;
    use clap::{CommandFactory as _, Parser as _};

    /// Tasks that check nothing, or that run other tasks.
    const NO_STEPS: [&str; 10] =
        ["address", "ci", "dist", "package", "pgo", "release", "sign", "soak", "tag", "test"];

    #[test]
    fn every_step_is_a_command_and_every_check_is_a_step() {
        let all = FIRST.iter().copied().chain(full_steps());
        let tasks: Vec<_> = all.filter_map(|step| step.strip_prefix("cargo xtask ")).collect();
        for task in tasks.iter().map(|task| task.trim_start_matches("shipped ")) {
            assert!(
                crate::Cli::try_parse_from(["xtask"].into_iter().chain(task.split(' '))).is_ok(),
                "{task}"
            );
        }
        for task in crate::Cli::command().get_subcommands().map(clap::Command::get_name) {
            let is_step = tasks.iter().any(|step| {
                [step, step.trim_start_matches("shipped ")]
                    .iter()
                    .any(|words| words.split(' ').next() == Some(task))
            });
            assert!(is_step != NO_STEPS.contains(&task), "{task}");
        }
    }

    #[test]
    fn a_failure_of_the_first_steps_ends_the_run() {
        let (_directory, passed) = checkout();

        let error =
            after(&Repo::find().unwrap(), &passed, &["false"], || panic!("the rest runs")).unwrap_err();

        assert!(error.to_string().ends_with(":\nfalse"), "{error}");
        passed.require_no_failure().unwrap_err();
    }

    #[test]
    fn a_failure_is_recorded_before_the_next_step_and_for_the_content_of_its_own() {
        let (directory, passed) = checkout();
        std::fs::write(directory.path().join("file"), "changed").unwrap();
        let there = |command: &str| format!("cd {} && {command}", directory.path().display());
        let list = [&there("git checkout --quiet file"), "false", &there("test -s .git/kunci-failures.txt")];

        let ended = recorded(&Repo::find().unwrap(), &passed, &list, &[]);

        assert!(ended[2].result.is_ok());
        assert!(passed.require_no_failure().unwrap_err().to_string().ends_with(":\nfalse"));
    }
}
