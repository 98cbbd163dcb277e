//! Checks the client libraries in `sdk/` with their `check.sh`, and runs the conformance scenarios with all libraries.

use crate::repo::Repo;
use crate::tools::Tool;
use crate::{foreign, optimised, programs, run};
use anyhow::{Context, ensure};
use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The libraries whose source is in `sdk/`.
const LANGUAGES: [&str; 4] = ["python", "typescript", "go", "java"];

/// The directories of `sdk/`. That of Rust only checks the installation.
const CHECKED: [&str; 5] = ["python", "typescript", "go", "java", "rust"];

/// The conformance drivers that the `check.sh` scripts build. Each uses its library as installed from the built package.
pub(crate) const DRIVERS: [&str; 5] = [
    "target/sdk/python/driver",
    "target/sdk/python/driver-asyncio",
    "target/sdk/typescript/driver",
    "target/sdk/go/driver",
    "target/sdk/java/driver",
];

/// TypeScript with `renewOn: "loop"`, which isn't its default.
const LOOP_DRIVER: &str = "target/sdk/typescript/driver loop";

/// The tests of virtual threads need JDK 21 or later, which Debian 12 doesn't have.
const NEWER_JDK: Tool =
    Tool { program: "java", package: "openjdk", version: "21.0.10", fallback_crate: None };

/// What the libraries' tests with frameworks and databases start. pip builds mysqlclient from its source.
const INTEGRATION_PROGRAMS: [&str; 9] = [
    "ip",
    "unshare",
    "/usr/lib/postgresql/*/bin/postgres",
    "/usr/sbin/mariadbd",
    "mariadb",
    "redis-server",
    "/usr/bin/mariadb_config",
    "pkg-config",
    "/usr/include/*/Python.h",
];

/// Which libraries are checked, and how.
#[derive(clap::Args)]
pub(crate) struct SdkArgs {
    /// Only these. That of Rust checks only the installation, since `cargo test` has its tests.
    #[arg(value_name = "LANGUAGE", value_parser = CHECKED, default_values = LANGUAGES)]
    only: Vec<String>,
    /// Instead, test them with real schedulers, database drivers, client-go, OpenTelemetry and Wine. Build them first.
    #[arg(long)]
    integrations: bool,
    /// Run no test: only build the packages and the drivers, or with --integrations the holders of the frameworks.
    #[arg(long)]
    build_only: bool,
}

pub(crate) fn run(repo: &Repo, args: &SdkArgs) -> anyhow::Result<()> {
    if args.integrations {
        programs::provide_all(&INTEGRATION_PROGRAMS)?;
    }
    if args.integrations && !args.build_only {
        programs::provide_all(&["wine", "/usr/lib/wine/wine64"])?;
    }
    let kunci = optimised::kunci(repo)?;
    let name = if args.integrations { "integrations.sh" } else { "check.sh" };
    for language in &args.only {
        let mut command = script(repo, language, name, &kunci)?;
        command.envs(args.build_only.then_some(("BUILD_ONLY", "1")));
        run::shown(command)
            .with_context(|| format!("to run only this again, add `{language}` to the command"))?;
    }
    Ok(())
}

/// Checks every library against nodes of this program.
pub(crate) fn check_against(repo: &Repo, kunci: &Path) -> anyhow::Result<()> {
    CHECKED.iter().try_for_each(|language| run::shown(script(repo, language, "check.sh", kunci)?))
}

/// The command for a library's script. Even a build needs `kunci`: Java's drivers archive the classes that a real call loads.
fn script(repo: &Repo, language: &str, name: &str, kunci: &Path) -> anyhow::Result<Command> {
    programs::provide_all(&["/usr/lib/*/ensurepip", "javac", "mvn"])?;
    let script = format!("sdk/{language}/{name}");
    println!("--> {script}");
    let mut command = run::limited_command(repo, "bash");
    command.arg(&script).env("KUNCI_BIN", kunci);
    if script == "sdk/java/check.sh" && std::env::var_os("NEWER_JAVA_HOME").is_none() {
        command.env("NEWER_JAVA_HOME", newer_jdk(repo)?);
    }
    Ok(command)
}

/// Fails unless the libraries have been built.
pub(crate) fn require_drivers(repo: &Repo) -> anyhow::Result<()> {
    for driver in DRIVERS {
        ensure!(repo.root().join(driver).exists(), "{driver} is missing: run `cargo xtask sdk --build-only`");
    }
    Ok(())
}

/// The directory of a JDK with virtual threads: one of the machine's, or else [`NEWER_JDK`].
fn newer_jdk(repo: &Repo) -> anyhow::Result<PathBuf> {
    let installed = fs::read_dir("/usr/lib/jvm").into_iter().flatten().flatten().map(|entry| entry.path());
    if let Some(jdk) = installed.filter(|jdk| java_version(jdk) >= Some(21)).min() {
        return Ok(jdk);
    }
    let java = NEWER_JDK.provide(repo).context("install JDK 21, unless NEWER_JAVA_HOME names one")?;
    Ok(java.ancestors().nth(2).context("java is in no directory")?.to_owned())
}

fn java_version(jdk: &Path) -> Option<u32> {
    let release = fs::read_to_string(jdk.join("release")).ok()?;
    release.split_once("JAVA_VERSION=\"")?.1.split(['.', '"', '-']).next()?.parse().ok()
}

/// Builds the harness and runs it with `arguments`. With none, or only `--sessions`, it runs the scenarios with all libraries.
/// `loop` runs the scenarios with [`LOOP_DRIVER`].
pub(crate) fn conformance(repo: &Repo, arguments: &[String]) -> anyhow::Result<()> {
    let arguments: Vec<_> = arguments.iter().map(String::as_str).collect();
    let start = match arguments[..] {
        [] => vec!["scenarios"],
        ["loop"] => return harness(repo, &["scenarios", LOOP_DRIVER]),
        ["--sessions"] => vec!["scenarios", "--sessions", LOOP_DRIVER],
        [task @ ("table" | "search"), ..] => {
            programs::provide_all(&["cc", "faketime", "mount", "prlimit", "setpriv", "strace", "unshare"])?;
            optimised::build(repo, "rust-driver")?;
            if task == "table" && !arguments.contains(&"--quick") {
                foreign::install_holders(repo)?;
            }
            return harness(repo, &arguments);
        }
        _ => return harness(repo, &arguments),
    };
    require_drivers(repo)?;
    let rust = optimised::build(repo, "rust-driver")?;
    let rust = rust.strip_prefix(repo.root()).unwrap_or(&rust).to_string_lossy();
    harness(repo, &[&start[..], &[&*rust], &DRIVERS].concat())
}

fn harness(repo: &Repo, arguments: &[impl AsRef<OsStr>]) -> anyhow::Result<()> {
    let mut command = Command::new(optimised::build(repo, "kunci-conformance")?);
    // Three unoptimised nodes take a quarter of a core while they do nothing, and each scenario has its own.
    command.args(arguments).env("KUNCI_BIN", optimised::kunci(repo)?);
    command.current_dir(repo.root()).stdin(Stdio::null());
    run::shown(command)
}
