//! Lists the steps of a contributor's check, of CI and of the release check, and says which of them run at the same time.
//!
//! Each of these checks has a budget of time, which contributing/developing.md gives. A new step has to fit into it, or replace another.

use crate::platform::Platform;
use crate::repo::Repo;
use crate::steps::{self, Stage};
use crate::{dist, programs};
use anyhow::ensure;
use std::hash::{BuildHasher as _, RandomState};
use std::path::PathBuf;

const FORMAT: &str = "cargo fmt --all --check";
const TIDY: &str = "cargo xtask tidy";
/// With the feature `otlp`, so that its code is checked too.
const CLIPPY: &str =
    "cargo clippy --locked --keep-going --workspace --all-targets --features kunci-cli/otlp -- -D warnings";
/// As a user builds the published crates. In the whole workspace, other crates enable features that these two may lack.
const PUBLISHED: &str = "cargo check --locked --package kunci-client --package kunci-fence";
const CARGO_TEST: &str = "cargo test --locked --no-fail-fast";
const SYSTEM: &str = "cargo xtask system";
const FAULTS: &str = "cargo xtask system faults";
/// Its last word is a part of the name of the largest search, which a nightly job runs.
const SHORT_MODEL: &str = "cargo xtask system model --skip every_history_within";

/// Cargo builds one thing at a time. `cargo test` is first, and clippy then runs while the tests wait.
const CHECK: &[Stage] = &[Stage { lists: &[&[CARGO_TEST]], background: &[&[FORMAT, TIDY, CLIPPY]] }];

const CI: &[Stage] = &[
    // All builds, beside the tests that need only that of `cargo test`.
    Stage {
        lists: &[&[CARGO_TEST, "KUNCI_BIN=target/debug/kunci cargo xtask sdk"]],
        background: &[
            &[
                FORMAT,
                TIDY,
                "cargo xtask sim --build-only",
                "cargo xtask upgrade --build-only",
                CLIPPY,
                PUBLISHED,
                "cargo xtask system tools",
            ],
            &["cargo xtask lint links dependencies packaging"],
        ],
    },
    // The tests of real nodes mostly wait. A step that builds would keep them all waiting for cargo's lock.
    Stage {
        lists: &[
            &[SYSTEM, "cargo xtask system examples", "cargo xtask foreign kazoo-lock import-quick"],
            &[FAULTS, "cargo xtask upgrade --rolling", "cargo xtask fairness --check"],
        ],
        background: &[&[SHORT_MODEL]],
    },
    // These raise their own priority, since a starved client loses its lease. So only steps without timeouts run beside them.
    Stage {
        lists: &[&[
            "cargo xtask conformance",
            "cargo xtask conformance table --quick",
            "cargo xtask conformance search --sample 150 --seed 0 --only first --jobs 8",
        ]],
        background: &[&["cargo xtask sim"], &["cargo xtask lint sources"]],
    },
];

/// Every kind of safety check, against the shipped program. The simulator and the models have the product's code built in.
const RELEASE: &[Stage] = &[
    // Most of the shipped build uses one core, and the other builds take the second.
    Stage {
        lists: &[&["{dist}"]],
        background: &[
            &[
                "cargo xtask sim --build-only",
                "cargo xtask upgrade --build-only",
                "cargo xtask system checkers",
            ],
            &["cargo xtask sdk --build-only", "cargo xtask sdk --build-only --integrations"],
        ],
    },
    Stage {
        lists: &[
            &[
                "{shipped} cargo xtask system",
                "{shipped} KUNCI_FAULTS_SEED={seed} cargo xtask system faults",
                "{shipped} KUNCI_FAULTS_SEED={seed} cargo xtask system long-faults",
                "{shipped} cargo xtask upgrade",
                "{shipped} cargo xtask foreign cut-over cut-over-ways cut-over-secured hold-both",
            ],
            &[
                "{shipped} cargo xtask long-run --control",
                "{shipped} cargo xtask long-run --duration 20m --seed {seed}",
            ],
        ],
        background: &[&[
            "cargo xtask sim --check-injected-bugs",
            "cargo xtask sim --seeds {seed}000..{seed}100",
            "cargo xtask sim --cells --seeds {seed}000..{seed}005",
        ]],
    },
    Stage {
        lists: &[
            &[
                "{shipped} cargo xtask conformance",
                "{shipped} cargo xtask conformance table --except clock --sample 8 --seed {seed}",
            ],
            &[
                // These two preload a library, which the shipped program would ignore.
                "cargo xtask conformance table --only clock --sample 8 --seed {seed}",
                "cargo xtask conformance search --sample 8 --seed {seed}",
                "{shipped} cargo xtask fairness --check",
                "cargo xtask packages --built {built} debian services containers",
                "{shipped} cargo xtask docs site",
            ],
        ],
        background: &[],
    },
];

/// The options of the checks that test the shipped program.
#[derive(clap::Args)]
pub(crate) struct ShippedArgs {
    /// The seed of all random choices. By default a new one is drawn, and printed.
    #[arg(long, value_name = "N")]
    seed: Option<u32>,
    /// Take this result of `cargo xtask dist`, such as target/shipped, and build no shipped program.
    #[arg(long, value_name = "DIRECTORY")]
    built: Option<PathBuf>,
}

/// Runs what needs nothing but Rust.
pub(crate) fn check(repo: &Repo) -> anyhow::Result<()> {
    steps::run(repo, CHECK, &[])
}

/// Runs what every commit has to pass.
pub(crate) fn run(repo: &Repo) -> anyhow::Result<()> {
    programs::provide_for_ci()?;
    steps::run(repo, CI, &[])
}

/// Runs what a release has to pass after CI.
pub(crate) fn run_full(repo: &Repo, args: &ShippedArgs) -> anyhow::Result<()> {
    run_with_shipped(repo, RELEASE, args, "1/1")
}

/// Runs steps that may have these placeholders:
///
/// - `{dist}` is the step that builds the shipped program, and `{built}` is the directory of its result.
/// - `{shipped}` stands before a step that tests that program.
/// - `{seed}` is a number. `{seed}000..{seed}100` is a range of seeds that no other number has.
/// - `{part}` says which part of a large table runs, such as `2/4`.
pub(crate) fn run_with_shipped(
    repo: &Repo,
    stages: &[Stage],
    args: &ShippedArgs,
    part: &str,
) -> anyhow::Result<()> {
    programs::provide_for_ci()?;
    // Short enough to be typed.
    let seed = args.seed.map_or_else(|| 1 + RandomState::new().hash_one(()) % 999_999, u64::from);
    let built = args.built.as_ref().map_or_else(|| Ok(repo.target().join("shipped")), std::path::absolute)?;
    let program = dist::program(&built, Platform::LinuxX86);
    ensure!(
        args.built.is_none() || program.is_file(),
        "found no {}: give --built the directory that `cargo xtask dist` has made",
        program.display()
    );
    let quoted = |path: &PathBuf| format!("'{}'", path.display().to_string().replace('\'', r"'\''"));
    let dist = if args.built.is_some() {
        format!("{} --version", quoted(&program))
    } else {
        "cargo xtask dist".into()
    };
    let values = [
        ("{seed}", seed.to_string()),
        ("{part}", part.to_owned()),
        ("{dist}", dist),
        ("{built}", quoted(&built)),
        ("{shipped}", format!("KUNCI_BIN={}", quoted(&program))),
    ];
    println!("==> the seed is {seed}: `--seed {seed}` makes the same random choices again");
    steps::run(repo, stages, &values)
}

/// Whether every run of CI has exactly this step.
pub(crate) fn has_step(command: &str) -> bool {
    CI.iter().flat_map(Stage::steps).any(|step| step == command)
}

/// Whether CI runs the test `name` of this file, provided that no attribute turns it off.
pub(crate) fn runs_test(path: &str, name: &str) -> bool {
    match path.split('/').collect::<Vec<_>>()[..] {
        ["crates", _, "src" | "tests", ..] => has_step(CARGO_TEST),
        ["tests", "root", "system" | "zombie", ..] => has_step(SYSTEM),
        ["tests", "root", "faults", ..] => has_step(FAULTS),
        ["tests", "standalone", "model", ..] => {
            has_step(SHORT_MODEL) && SHORT_MODEL.rsplit(' ').next().is_some_and(|part| !name.contains(part))
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::exhaustive::JOBS;
    use clap::{CommandFactory as _, Parser as _};

    /// Tasks that check nothing, or that run other tasks.
    const NO_STEPS: [&str; 6] = ["check", "ci", "exhaustive", "package", "pgo", "release"];

    #[test]
    fn every_step_is_a_command_and_every_check_is_a_step() {
        let stages = [CHECK, CI, RELEASE].into_iter().chain(JOBS.iter().map(|job| job.stages)).flatten();
        let tasks: Vec<_> = stages
            .flat_map(Stage::steps)
            .filter_map(|step| Some(step.split_once("cargo xtask ")?.1))
            .collect();
        for task in &tasks {
            let words = format!("xtask {}", task.replace("{seed}", "7"));
            assert!(crate::Cli::try_parse_from(words.split(' ')).is_ok(), "{task}");
        }
        for task in crate::Cli::command().get_subcommands().map(clap::Command::get_name) {
            let is_step = tasks.iter().any(|step| step.split(' ').next() == Some(task));
            assert!(is_step != NO_STEPS.contains(&task), "{task}");
        }
    }

    #[test]
    fn ci_has_every_step_of_a_contributors_check() {
        assert!(CHECK.iter().flat_map(Stage::steps).all(has_step));
    }
}
