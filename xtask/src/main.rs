//! Every check and tool of this repository, for people and CI: `cargo xtask --help`.
//!
//! Every step of CI can also be run locally.
#![expect(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a tool for people: its output is its product"
)]

mod bench;
mod ci;
mod dist;
mod docs;
mod exhaustive;
mod fairness;
mod foreign;
mod fuzz;
mod links;
mod lint;
mod long_run;
mod memory;
mod native_package;
mod openapi;
mod optimised;
mod packages;
mod pgo;
mod platform;
mod profile;
mod programs;
mod recipes;
mod release;
mod repo;
mod run;
mod sdk;
mod sim;
mod steps;
mod system;
mod tidy;
mod tools;
mod ui;
mod upgrade;

use crate::platform::Platform;
use crate::repo::Repo;
use clap::{Parser, Subcommand};
use std::path::PathBuf;
use std::process::ExitCode;

/// Checks, tests and tools of this repository, each behind one command.
///
/// Run `cargo xtask check` before you commit. With KUNCI_BIN, a task tests that program in place of its own build.
#[derive(Parser)]
#[command(bin_name = "cargo xtask", subcommand_required = true, arg_required_else_help = true)]
struct Cli {
    #[command(subcommand)]
    task: Task,
}

#[derive(Subcommand)]
enum Task {
    /// Check the format, and run tidy, clippy and `cargo test`. Needs only Rust, and no root.
    Check,
    /// Run the steps of CI. Prints the time of each, and how to run a failed one alone. Needs root on Debian 12.
    #[command(mut_arg("seed", |seed| seed.requires("full")), mut_arg("built", |built| built.requires("full")))]
    Ci {
        /// Instead, run the release check: every kind of safety check, against the shipped program.
        #[arg(long)]
        full: bool,
        #[command(flatten)]
        shipped: ci::ShippedArgs,
    },
    /// Run one job of the exhaustive checks, as the workflow does every night. Needs root on Debian 12.
    Exhaustive(exhaustive::ExhaustiveArgs),
    /// Check the rules that rustfmt and clippy don't: file sizes, headers, which crate depends on which, the purity
    /// of the core, and a test in CI for each guarantee.
    ///
    /// Each finding is one line, `file:line: what was found and what to do`. Files over 400 lines (without their tests) are
    /// listed, and those over 600 fail. Clippy limits functions to 70 lines: see clippy.toml.
    Tidy,
    /// Run the linters that need more than Rust. The pinned ones are installed into target/tools, with micromamba.
    Lint {
        /// What to lint.
        #[arg(value_enum, default_values = ["links", "dependencies", "packaging", "sources"])]
        lints: Vec<lint::Lint>,
    },
    /// Build the web site, the diagrams or the reference of the Rust crates.
    #[command(subcommand)]
    Docs(docs::Documentation),
    /// Run tests that `cargo test` doesn't, because they need root, other servers or much time.
    ///
    /// For example `cargo xtask system faults a_killed_leader --nocapture`. On Debian or Ubuntu the programs that they start
    /// are installed first. The nodes are an optimised build, or what KUNCI_BIN names.
    System {
        /// Which tests.
        #[arg(value_enum, default_value = "system")]
        suite: system::Suite,
        /// For the test runner: parts of the tests' names, for example.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Run the fuzz targets in fuzz/ on their corpus, and then on new inputs for a while.
    ///
    /// New inputs are kept in target/fuzz/found. A failing input is kept in target/fuzz/faults, and the message says how to
    /// replay it.
    Fuzz {
        /// For how long to run each target, after its corpus.
        #[arg(long, value_name = "SECONDS", default_value_t = 10)]
        seconds: u32,
    },
    /// Run the simulator. Without arguments, run what CI runs. `cargo xtask sim --help` lists its options.
    #[command(disable_help_flag = true)]
    Sim {
        /// Arguments for the simulator, such as a seed. `--build-only` builds it and the system tests, and runs nothing.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Run three secured cells of the shipped program under faults and operations, and judge what their clients saw.
    ///
    /// Needs root, and the drivers that `cargo xtask sdk --build-only` builds. See contributing/testing.md.
    LongRun(long_run::LongRunArgs),
    /// Upgrade real nodes under load from an earlier release to this build, and run a day's operations on them.
    ///
    /// Builds that release first, into target/before. The clone must have its commit.
    Upgrade(upgrade::UpgradeArgs),
    /// Measure kunci beside other systems, or how the cost of a command grows with the table.
    #[command(subcommand)]
    Bench(bench::Benchmark),
    /// Make some thousands of calls to a running node, and check each answer against docs/openapi.json.
    ///
    /// Also generates TypeScript types from the document, and compiles them against those answers. Pinned tools from PyPI and
    /// npm are installed under target/. Exceptions, with their reasons, are in tests/programs/openapi/schemathesis.toml.
    Openapi,
    /// Run the recipes of docs/how-to with Terraform, OpenTofu and local runners of GitHub and GitLab, against three nodes.
    ///
    /// The programs come from conda-forge, PyPI and npm, and are installed under target/, pinned. It needs root, PostgreSQL and sudo.
    Recipes {
        /// Only these tests, such as OpenTofu or Pipelines.
        names: Vec<String>,
    },
    /// Build the dashboard anew, compare it with ui/dist, and test it in Chromium against clusters of three.
    ///
    /// Screenshots are kept in target/ui-screenshots. Building `kunci` needs no Node: what the node embeds is committed.
    Ui {
        /// Write what was built to ui/dist.
        #[arg(long)]
        write: bool,
        /// Instead, take the screenshots in docs/screens anew, with a fresh build of `kunci` or with KUNCI_BIN.
        #[arg(long, conflicts_with = "write")]
        screens: bool,
    },
    /// Check the libraries in sdk/: lints, types, tests, reference docs, and the README against the installed package.
    ///
    /// Needs Python 3.11, Node 20, Go 1.22, and JDK 17 with Maven. Packages and reference docs are left in target/sdk.
    Sdk(sdk::SdkArgs),
    /// Test client libraries against real nodes under faults.
    ///
    /// Without arguments, runs the scenarios with all five libraries; `table` runs
    /// every holder under every disturbance. `search` makes each system call of the wrappers fail.
    /// `cargo xtask conformance --help` lists the options, and contributing/conformance.md explains the tests.
    #[command(disable_help_flag = true)]
    Conformance {
        /// Arguments for the harness: `scenarios --only suspend target/sdk/go/driver`, for example.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Run other people's Redis, etcd and ZooKeeper lock clients, unchanged, against clusters of three.
    ///
    /// `cargo xtask foreign --help` lists the options, and tests/programs/foreign/README.md explains the tests.
    #[command(disable_help_flag = true)]
    Foreign {
        /// Arguments for the harness: `--originals redis-py`, for example.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Check that no call causes an election or costs another caller its lease. `--benchmark` measures the shipped program's latency.
    #[command(disable_help_flag = true)]
    Fairness {
        /// Arguments for tests/programs/fairness/run.py: `--costly`, for example.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Check that no load within the default limits takes a node beyond 2 GiB of memory.
    #[command(disable_help_flag = true)]
    Memory {
        /// Arguments for tests/programs/memory/run.py: `--only waiters`, for example.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Build `kunci` as it is shipped, into target/shipped/PLATFORM.
    ///
    /// For Linux it is static, and a backtrace has names and lines only where kunci.debug is beside it.
    Dist {
        /// What to build for.
        #[arg(value_name = "PLATFORM", default_value = "linux-x86_64")]
        platforms: Vec<Platform>,
    },
    /// Record the profile by which the compiler optimises the shipped program for x86-64, into packaging/pgo.
    Pgo {
        /// An instrumented build of this checkout, to take instead of building one.
        #[arg(long, value_name = "FILE")]
        instrumented: Option<PathBuf>,
    },
    /// Make one package for this machine, into target/packaged. Needs Python 3.11, and no root, key or cross compiler.
    ///
    /// The program is built as by `cargo install`. docs/install.md says how to install each package.
    Package {
        /// Which package.
        kind: native_package::PackageKind,
        /// Pack this program, such as ~/.cargo/bin/kunci, and build none.
        #[arg(long, value_name = "FILE")]
        program: Option<PathBuf>,
    },
    /// Build and pack `kunci` for all platforms, install each package, and run the commands of the pages with it.
    ///
    /// Needs root, for namespaces in which it boots systemd and runs the containers. The machine itself isn't changed. The parts
    /// `libraries`, `python` and `npm` run only when they are named, and after `cargo xtask sdk` and `cargo xtask docs site`.
    Packages {
        /// Take this result of `cargo xtask dist`, and build no program.
        #[arg(long, value_name = "DIRECTORY")]
        built: Option<PathBuf>,
        /// Instead, check `package`, `release address` and the signing, with a build for this machine or with KUNCI_BIN.
        #[arg(long, conflicts_with = "built")]
        from_clone: bool,
        /// Only these checks, which tests/root/packages/check lists.
        #[arg(value_name = "PART")]
        parts: Vec<String>,
    },
    /// Build, check and sign all that goes out with a release, into target/releases. Nothing is published.
    ///
    /// contributing/releasing.md says what to do before and after.
    Release(release::ReleaseArgs),
}

fn main() -> ExitCode {
    let cli = Cli::parse();
    match perform(&cli.task) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error}");
            error.chain().skip(1).for_each(|cause| eprintln!("  {cause}"));
            ExitCode::FAILURE
        }
    }
}

fn perform(task: &Task) -> anyhow::Result<()> {
    let repo = Repo::find()?;
    match task {
        Task::Check => ci::check(&repo),
        Task::Ci { full: false, .. } => ci::run(&repo),
        Task::Ci { full: true, shipped } => ci::run_full(&repo, shipped),
        Task::Exhaustive(args) => exhaustive::run(&repo, args),
        Task::Tidy => tidy::run(&repo),
        Task::Lint { lints } => lint::run(&repo, lints),
        Task::Docs(documentation) => docs::run(&repo, documentation),
        Task::System { suite, arguments } => system::run(&repo, *suite, arguments),
        Task::Fuzz { seconds } => fuzz::run(&repo, *seconds),
        Task::Sim { arguments } => sim::run(&repo, arguments),
        Task::LongRun(args) => long_run::run(&repo, args),
        Task::Upgrade(args) => upgrade::run(&repo, args),
        Task::Bench(benchmark) => bench::run(&repo, benchmark),
        Task::Openapi => openapi::run(&repo),
        Task::Recipes { names } => recipes::run(&repo, names),
        Task::Ui { screens: true, .. } => ui::screens(&repo),
        Task::Ui { write: false, .. } => ui::run(&repo),
        Task::Ui { write: true, .. } => ui::write(&repo),
        Task::Sdk(args) => sdk::run(&repo, args),
        Task::Conformance { arguments } => sdk::conformance(&repo, arguments),
        Task::Foreign { arguments } => foreign::run(&repo, arguments),
        Task::Fairness { arguments } => fairness::run(&repo, arguments),
        Task::Memory { arguments } => memory::run(&repo, arguments),
        Task::Dist { platforms } => dist::run(&repo, platforms),
        Task::Pgo { instrumented } => pgo::record(&repo, instrumented.as_deref()),
        Task::Package { kind, program } => native_package::run(&repo, *kind, program.as_deref()),
        Task::Packages { from_clone: true, parts, .. } => packages::check_from_clone(&repo, parts),
        Task::Packages { built, parts, .. } => packages::run(&repo, built.as_deref(), parts),
        Task::Release(args) => release::run(&repo, args),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    #[test]
    fn what_follows_a_suite_goes_to_the_test_runner_whole() {
        let cli = Cli::parse_from(["xtask", "system", "faults", "a_killed", "--nocapture"]);
        let Task::System { arguments, .. } = cli.task else { panic!("expected the task `system`") };
        assert_eq!(arguments, ["a_killed", "--nocapture"]);
    }

    #[test]
    fn the_command_line_is_well_formed() {
        Cli::command().debug_assert();
    }
}
