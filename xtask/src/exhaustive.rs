//! Lists the jobs of the exhaustive checks, which the workflow runs every night.
//!
//! A job builds what it needs, and takes nothing from another job. `ci::run_with_shipped` explains the placeholders.

use crate::ci::{self, ShippedArgs};
use crate::repo::Repo;
use crate::steps::Stage;
use anyhow::{Context, ensure};
use clap::builder::{PossibleValue, PossibleValuesParser};

const BUILD_LIBRARIES: &str = "{shipped} cargo xtask sdk --build-only";

pub(crate) struct Job {
    name: &'static str,
    about: &'static str,
    /// Into how many parts it is divided, so that each fits into the budget of a job.
    parts: u32,
    pub(crate) stages: &'static [Stage],
}

/// A stage whose steps run one after the other.
macro_rules! in_order {
    ($($step:expr),+ $(,)?) => { Stage { lists: &[&[$($step),+]], background: &[] } };
}

pub(crate) const JOBS: &[Job] = &[
    Job {
        name: "seeds",
        about: "New seeds of the simulator",
        parts: 1,
        stages: &[in_order![
            "cargo xtask sim --meta {seed}000..{seed}004",
            "cargo xtask sim --seeds {seed}000..{seed}999"
        ]],
    },
    Job {
        name: "cells",
        about: "New seeds of the simulator with cells",
        parts: 1,
        stages: &[in_order![
            "cargo xtask sim --cells --meta {seed}000..{seed}001",
            "cargo xtask sim --cells --seeds {seed}000..{seed}100",
        ]],
    },
    Job {
        name: "models",
        about: "All models with new cases, and the growth of each command's cost",
        parts: 1,
        stages: &[in_order![
            "PROPTEST_RNG_SEED={seed} cargo xtask system model --include-ignored",
            "cargo xtask bench growth",
        ]],
    },
    Job {
        name: "fuzz",
        about: "Each fuzz target",
        parts: 1,
        stages: &[in_order!["cargo xtask fuzz --seconds 120"]],
    },
    Job {
        name: "faults",
        about: "All fault tests with a new seed, and the comparisons with Redis and etcd",
        parts: 1,
        stages: &[in_order![
            "KUNCI_FAULTS_SEED={seed} cargo xtask system faults",
            "KUNCI_FAULTS_SEED={seed} cargo xtask system long-faults",
            "PROPTEST_RNG_SEED={seed} cargo xtask system system oracle",
        ]],
    },
    Job {
        name: "upgrade",
        about: "The upgrade from the last release, and a day's operations",
        parts: 1,
        stages: &[in_order!["{dist}", "{shipped} cargo xtask upgrade"]],
    },
    Job {
        name: "long-run",
        about: "The long run",
        parts: 1,
        stages: &[in_order![
            "{dist}",
            BUILD_LIBRARIES,
            "{shipped} cargo xtask long-run --duration 1h --seed {seed}"
        ]],
    },
    Job {
        name: "holders",
        about: "The table of holders, except for the false clocks",
        parts: 3,
        stages: &[in_order![
            "{dist}",
            BUILD_LIBRARIES,
            "{shipped} cargo xtask sdk --build-only --integrations",
            "{shipped} cargo xtask conformance table --except clock --part {part} --jobs 12",
        ]],
    },
    Job {
        name: "clocks",
        about: "The holders and the Redis clients under false clocks, which the shipped program would ignore",
        parts: 1,
        stages: &[in_order![
            "cargo xtask sdk --build-only",
            "cargo xtask sdk --build-only --integrations",
            "cargo xtask conformance table --only clock",
            "cargo xtask foreign redis-clock",
        ]],
    },
    Job {
        name: "search",
        about: "Each system call of the wrappers, failed and delayed",
        parts: 4,
        stages: &[in_order!["cargo xtask conformance search --part {part}"]],
    },
    Job {
        name: "foreign",
        about: "Other people's Redis, etcd and ZooKeeper clients",
        parts: 5,
        stages: &[in_order!["{dist}", "{shipped} cargo xtask foreign --part {part}"]],
    },
    Job {
        name: "fairness",
        about: "Every call beside another caller's renewals",
        parts: 1,
        stages: &[in_order!["{dist}", "{shipped} cargo xtask fairness"]],
    },
    Job {
        name: "memory",
        about: "Each kind of load at its limit, under a cap of 2 GiB",
        parts: 1,
        stages: &[in_order![
            "{dist}",
            "{shipped} cargo xtask memory",
            "{shipped} cargo xtask memory --tls --only mixture"
        ]],
    },
    Job {
        name: "libraries",
        about: "The libraries' tests, their scenarios with sessions, and their packages",
        parts: 1,
        stages: &[in_order![
            "{dist}",
            "{shipped} cargo xtask sdk python typescript go java rust",
            "{shipped} cargo xtask conformance loop",
            "{shipped} cargo xtask conformance --sessions",
            "{shipped} cargo xtask docs site",
            "cargo xtask packages --built {built} libraries python npm",
        ]],
    },
    Job {
        name: "integrations",
        about: "The libraries with frameworks, database drivers and Wine",
        parts: 1,
        stages: &[in_order!["{dist}", BUILD_LIBRARIES, "{shipped} cargo xtask sdk --integrations",]],
    },
    Job {
        name: "interfaces",
        about: "The dashboard, the OpenAPI document, the recipes, the packages from a clone and the diagrams",
        parts: 1,
        stages: &[in_order![
            "{dist}",
            "{shipped} cargo xtask ui",
            "cargo xtask openapi",
            "cargo xtask recipes",
            "KUNCI_BIN=target/debug/kunci cargo xtask packages --from-clone",
            "cargo xtask docs diagrams",
        ]],
    },
    Job {
        name: "crates",
        about: "The Rust crates' reference, and the build of the benchmark",
        parts: 1,
        stages: &[in_order!["cargo xtask docs api", "cargo xtask bench peers --check"]],
    },
    Job {
        name: "packages",
        about: "The packages for x86-64, under systemd, podman and Kubernetes",
        parts: 1,
        stages: &[in_order!["{dist}", "cargo xtask packages --built {built}"]],
    },
    Job {
        name: "arm",
        about: "The build and the packages for ARM Linux, under qemu",
        parts: 1,
        stages: &[in_order![
            "{dist}",
            "cargo xtask dist linux-aarch64",
            "{shipped} cargo xtask packages --built target/shipped arm files choice",
        ]],
    },
    Job {
        name: "macos",
        about: "The build and the packages for macOS",
        parts: 1,
        stages: &[in_order![
            "{dist}",
            "cargo xtask dist macos-aarch64",
            "{shipped} cargo xtask packages --built target/shipped files choice",
        ]],
    },
    Job {
        name: "portable",
        about: "The code for macOS: clippy, and `cargo test` on Linux with new cases",
        parts: 1,
        stages: &[in_order![
            "cargo xtask lint macos",
            "PROPTEST_RNG_SEED={seed} cargo test --locked --no-fail-fast --features kunci-cli/portable",
        ]],
    },
];

/// Which job runs.
#[derive(clap::Args)]
pub(crate) struct ExhaustiveArgs {
    #[arg(value_parser = PossibleValuesParser::new(JOBS.iter().map(Job::described)))]
    job: String,
    /// The number of the part, for a job that has several.
    part: Option<u32>,
    #[command(flatten)]
    shipped: ShippedArgs,
}

impl Job {
    fn described(&self) -> PossibleValue {
        let parts = if self.parts > 1 { format!(", in {} parts", self.parts) } else { String::new() };
        PossibleValue::new(self.name).help(format!("{}{parts}", self.about))
    }
}

pub(crate) fn run(repo: &Repo, args: &ExhaustiveArgs) -> anyhow::Result<()> {
    let Job { name, parts, stages, .. } =
        JOBS.iter().find(|job| job.name == args.job).context("no such job")?;
    let part = args.part.or((*parts == 1).then_some(1)).unwrap_or_default();
    ensure!((1..=*parts).contains(&part), "expected the number of a part after `{name}`, from 1 to {parts}");
    ci::run_with_shipped(repo, stages, &args.shipped, &format!("{part}/{parts}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_workflow_runs_every_job() {
        let workflow = include_str!("../../.github/workflows/nightly.yml");
        let listed = workflow.split_once("        job:\n").unwrap().1.lines();

        let listed: Vec<_> = listed.map_while(|line| line.strip_prefix("          - ")).collect();

        let lines = |job: &Job| match job.parts {
            1 => vec![job.name.to_owned()],
            parts => (1..=parts).map(|part| format!("{} {part}", job.name)).collect(),
        };
        assert_eq!(listed, JOBS.iter().flat_map(lines).collect::<Vec<_>>());
    }
}
