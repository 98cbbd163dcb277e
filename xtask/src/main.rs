//! Every check and tool of this repository, for people and CI: `cargo xtask --help`.
//!
//! Every step of CI can also be run locally.
#![expect(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a tool for people: its output is its product"
)]

mod bench_peers;
mod ci;
mod compatibility;
mod deny;
mod diagrams;
mod dist;
mod docs;
mod examples;
mod failed;
mod fairness;
mod foreign;
mod fuzz;
mod growth;
mod layers;
mod links;
mod long_run;
mod macos;
mod native_package;
mod openapi;
mod packages;
mod passed;
mod pgo;
mod platform;
mod programs;
mod recipes;
mod release;
mod repo;
mod resume;
mod run;
mod sdk;
mod semver;
mod shipped;
mod sim;
mod site;
mod soak;
mod steps;
mod system;
mod tags;
mod tidy;
mod tools;
mod ui;
mod upgrade;
mod zombie;

use crate::platform::Platform;
use crate::repo::Repo;
use anyhow::Context as _;
use clap::{Parser, Subcommand};
use std::path::PathBuf;
use std::process::ExitCode;

/// Checks, tests and tools of this repository, each behind one command.
///
/// `cargo test` tests what ships. CI runs `cargo xtask ci`, which adds most of the other commands.
#[derive(Parser)]
#[command(bin_name = "cargo xtask", subcommand_required = true, arg_required_else_help = true)]
struct Cli {
    #[command(subcommand)]
    task: Task,
}

#[derive(Subcommand)]
enum Task {
    /// Run the steps of CI. Prints the time of each, and how to run a failed one alone.
    Ci {
        /// Also run the long steps, and check the tests' bounds on latency. A release requires it.
        ///
        /// Skips each step that has passed for the commit's content. To run all again, delete target/passed.txt. A step that has
        /// failed runs first, and stays failed until the content changes.
        #[arg(long)]
        full: bool,
    },
    /// Run the tests of every crate that ships. They need neither root nor Debian.
    Test,
    /// Format the code.
    Fmt {
        /// Change nothing: fail when a file isn't formatted.
        #[arg(long)]
        check: bool,
    },
    /// Check the rules that rustfmt and clippy don't: names, file sizes, headers, the purity of the core, and a test in
    /// CI for each guarantee.
    ///
    /// Each finding is one line, `file:line: what was found and what to do`. Files over 400 lines (without their tests) are
    /// listed, and those over 600 fail. Clippy limits functions to 70 lines: see clippy.toml.
    Tidy,
    /// Check which crate depends on which, and that kunci-core depends on nothing but its allow-list.
    Layers,
    /// Run clippy over every target of every crate; any warning fails.
    Clippy,
    /// Run clippy over kunci-process as it is compiled for macOS.
    Macos {
        /// Over the whole program, with Zig as the C compiler.
        #[arg(long)]
        all: bool,
    },
    /// Build the API documentation with warnings denied, and follow every relative link in every Markdown file.
    Docs {
        /// Only follow the links, which takes a second.
        #[arg(long)]
        links: bool,
    },
    /// Build the documentation as a web site, into target/site, and follow every link and image in it.
    ///
    /// docs/SUMMARY.md lists the pages. The reference of the command line is the help of a freshly built `kunci`, or of
    /// the one that KUNCI_BIN names. The pinned mdBook is installed into target/tools: by micromamba, or else built.
    Site,
    /// Check that the pictures in docs/diagrams match their text sources, which dpic draws.
    Diagrams {
        /// Draw the pictures anew.
        #[arg(long)]
        write: bool,
    },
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
        /// For how long to run each target; ten seconds by default.
        #[arg(long, value_name = "SECONDS")]
        seconds: Option<u32>,
    },
    /// Run the simulator. Without arguments, run what CI runs. `cargo xtask sim --help` lists its options.
    #[command(disable_help_flag = true)]
    Sim {
        /// Arguments for the simulator, such as a seed. `--build-only` builds it and the system tests, and runs nothing.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Run the simulator and the other random tests with new seeds, and say how to replay what fails. A release requires it.
    ///
    /// First replays the seeds that have failed or were interrupted. Needs root, and the tools of `cargo xtask sdk`.
    Soak {
        /// About how many hours to simulate, all seeds together. Fewer than the default don't count for a release.
        #[arg(default_value_t = soak::HOURS)]
        hours: f64,
    },
    /// Run three secured cells of the shipped program under faults and operations, and judge what their clients saw.
    ///
    /// Needs root, and the tools of `cargo xtask sdk`. KUNCI_BIN names another program to test. See docs/testing.md.
    LongRun(long_run::LongRunArgs),
    /// Pause real holders until others have taken over their locks, then check that their late writes are refused.
    ///
    /// Runs twenty rounds each against PostgreSQL, MariaDB, Redis, a file and the HTTP proxy, with real servers and a cluster of three.
    Zombie {
        /// Write without the fence: shows which values are lost, and ends with exit code 1.
        #[arg(long)]
        without_fence: bool,
        /// Succeed if values are lost at every target, which shows that the test can fail.
        #[arg(long, requires = "without_fence", conflicts_with = "only")]
        expect_loss: bool,
        /// Against this target alone.
        #[arg(long, value_name = "TARGET", value_parser = zombie::TARGETS)]
        only: Option<String>,
    },
    /// Upgrade real nodes under load from an earlier release to this build, and run a day's operations on them.
    ///
    /// Builds that release first, into target/before. The clone must have its commit.
    Upgrade(upgrade::UpgradeArgs),
    /// Compare the cost of each command on tables of 1,000 and 1,000,000 resources, and fail if it more than doubles.
    ///
    /// Instructions are counted under valgrind, so a busy machine changes nothing. Takes about two minutes.
    Growth,
    /// Measure kunci beside etcd, ZooKeeper and Redis on this machine, and write one table. Takes a quarter of an hour.
    ///
    /// Let nothing else run. `cargo xtask bench-peers --help` lists its options. With `--check` alone it is only compiled.
    #[command(disable_help_flag = true)]
    BenchPeers {
        /// Arguments for the benchmark, such as `--rounds 5 --out docs/peers.md`.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Run every script in examples/ against a freshly built `kunci`.
    Examples,
    /// Make some thousands of calls to a running node, and check each answer against docs/openapi.json.
    ///
    /// Also generates TypeScript types from the document, and compiles them against those answers. Pinned tools from PyPI and
    /// npm are installed under target/. Exceptions, with their reasons, are in tests/programs/openapi/schemathesis.toml.
    Openapi,
    /// Run the recipes of docs/how-to with Terraform, OpenTofu and local runners of GitHub and GitLab, against three nodes.
    ///
    /// The programs come from conda-forge, PyPI and npm, and are installed under target/, pinned.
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
    Sdk {
        /// Only these.
        #[arg(value_name = "LANGUAGE", value_parser = sdk::CHECKED)]
        only: Vec<String>,
    },
    /// Test the libraries with real schedulers, database drivers, client-go and OpenTelemetry.
    ///
    /// Run `cargo xtask sdk` first.
    Integrations {
        /// Only these.
        #[arg(value_name = "LANGUAGE", value_parser = sdk::LANGUAGES)]
        only: Vec<String>,
    },
    /// Test client libraries against real nodes under faults.
    ///
    /// Without arguments, runs the scenarios with all five libraries; `table` runs
    /// every holder under every disturbance. `search` makes each system call of the wrappers fail.
    /// `cargo xtask conformance --help` lists the options, and docs/conformance.md explains the tests.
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
    /// Check that no call stalls another caller, with a source install and with `dist`, or with KUNCI_BIN.
    #[command(disable_help_flag = true)]
    Fairness {
        /// Arguments for tests/programs/fairness/run.py: `--costly`, for example.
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
    /// Build `kunci` as it is shipped, and run another task against it: `cargo xtask shipped system faults`, for example.
    ///
    /// The program is static, so the few system and fault tests that preload a library into it are left out.
    Shipped {
        /// The task and its arguments.
        #[arg(required = true, trailing_var_arg = true, allow_hyphen_values = true)]
        task: Vec<String>,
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
    /// Run `cargo xtask sdk` and `cargo xtask site` first. Needs root, for namespaces in which it boots systemd and runs the
    /// containers. The machine itself isn't changed.
    Packages {
        /// Take this result of `cargo xtask dist`, and build no program.
        #[arg(long, value_name = "DIRECTORY")]
        built: Option<PathBuf>,
        /// Only lint the scripts, the workflow and the chart, which takes seconds.
        #[arg(long, exclusive = true)]
        lint: bool,
        /// Instead, check the tasks `package`, `address` and `sign`, with a build for this machine or with KUNCI_BIN.
        #[arg(long, conflicts_with = "built")]
        from_clone: bool,
        /// Only these checks, which tests/root/packages/check lists.
        #[arg(value_name = "PART")]
        parts: Vec<String>,
    },
    /// Build, check and sign all that goes out with a release, into target/releases. Nothing is published.
    ///
    /// docs/releasing.md says what to do before and after.
    Release(release::ReleaseArgs),
    /// Set the project's public address in Cargo.toml, in the other manifests and in the paths of the Go modules.
    Address {
        /// The address of the repository on the web.
        url: String,
    },
    /// Tag the commit as a release, if `ci --full` and `soak` have passed for it. Nothing is pushed.
    Tag,
    /// Sign the release in target/releases again, with the exported secret gpg key in the variable RELEASE_KEY.
    Sign,
    /// Check with cargo-semver-checks that programs written against the released crates still compile.
    ///
    /// The pinned cargo-semver-checks is built into ~/.local/share/kunci when it isn't there, which takes some minutes.
    Semver,
    /// Check that no command, flag, setting, route, metric or public name of a library is gone: see tests/programs/compatibility.
    ///
    /// Run `cargo xtask sdk` first.
    Compatibility {
        /// Add new names to the lists.
        #[arg(long)]
        write: bool,
    },
    /// Check licences, banned crates, duplicate versions and sources of all dependencies with cargo-deny.
    ///
    /// The pinned cargo-deny is installed into target/tools when it isn't there: by micromamba, or else built.
    Deny,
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
        Task::Ci { full: false } => ci::run(&repo),
        Task::Ci { full: true } => ci::run_full(&repo),
        Task::Test => run::cargo(&repo, &["test", "--locked", "--no-fail-fast"]),
        Task::Fmt { check: false } => run::cargo(&repo, &["fmt", "--all"]),
        Task::Fmt { check: true } => run::cargo(&repo, &["fmt", "--all", "--", "--check"])
            .context("some files aren't formatted: run `cargo xtask fmt`"),
        Task::Tidy => tidy::run(&repo),
        Task::Layers => layers::run(&repo),
        Task::Clippy => {
            // Includes the feature `otlp`, so that its code is checked too.
            let all = ["--workspace", "--all-targets", "--features", "kunci-cli/otlp"];
            run::cargo(
                &repo,
                &[&["clippy", "--locked", "--keep-going"], &all[..], &["--", "-D", "warnings"]].concat(),
            )
        }
        Task::Macos { all } => macos::run(&repo, *all),
        Task::Site => site::run(&repo),
        Task::Diagrams { write } => diagrams::run(&repo, *write),
        Task::Docs { links: true } => docs::check_links(&repo),
        Task::Docs { links: false } => docs::run(&repo),
        Task::System { suite, arguments } => system::run(&repo, *suite, arguments),
        Task::Fuzz { seconds } => fuzz::run(&repo, *seconds),
        Task::Sim { arguments } => sim::run(&repo, arguments),
        Task::LongRun(args) => long_run::run(&repo, args),
        Task::Soak { hours } => soak::run(&repo, *hours),
        Task::Zombie { expect_loss: true, .. } => zombie::check(),
        Task::Zombie { without_fence: false, only, .. } => zombie::run(&repo, only.as_deref()),
        Task::Zombie { without_fence: true, only, .. } => zombie::run_without_fence(&repo, only.as_deref()),
        Task::Upgrade(args) => upgrade::run(&repo, args),
        Task::BenchPeers { arguments } => bench_peers::run(&repo, arguments),
        Task::Growth => growth::run(&repo),
        Task::Examples => examples::run(&repo),
        Task::Openapi => openapi::run(&repo),
        Task::Recipes { names } => recipes::run(&repo, names),
        Task::Ui { screens: true, .. } => ui::screens(&repo),
        Task::Ui { write: false, .. } => ui::run(&repo),
        Task::Ui { write: true, .. } => ui::write(&repo),
        Task::Sdk { only } => sdk::check(&repo, only),
        Task::Integrations { only } => sdk::integrations(&repo, only),
        Task::Conformance { arguments } => sdk::conformance(&repo, arguments),
        Task::Foreign { arguments } => foreign::run(&repo, arguments),
        Task::Fairness { arguments } => fairness::run(&repo, arguments),
        Task::Dist { platforms } => dist::run(&repo, platforms),
        Task::Pgo { instrumented } => pgo::record(&repo, instrumented.as_deref()),
        Task::Shipped { task } => shipped::run(&repo, task),
        Task::Package { kind, program } => native_package::run(&repo, *kind, program.as_deref()),
        Task::Packages { from_clone: true, parts, .. } => packages::check_from_clone(&repo, parts),
        Task::Packages { lint: true, .. } => packages::lint(&repo),
        Task::Packages { built, parts, .. } => packages::run(&repo, built.as_deref(), parts),
        Task::Release(args) => release::run(&repo, args),
        Task::Address { url } => release::set_address(&repo, url),
        Task::Tag => release::tag(&repo),
        Task::Sign => release::sign(&repo),
        Task::Semver => semver::run(&repo),
        Task::Compatibility { write } => compatibility::run(&repo, &sim::kunci(&repo)?, *write),
        Task::Deny => deny::run(&repo),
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
