//! Checks the client libraries in `sdk/` with their `check.sh`, and runs the conformance scenarios with all libraries.

use crate::repo::Repo;
use crate::tools::Tool;
use crate::{foreign, programs, run, sim};
use anyhow::{Context, ensure};
use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The libraries whose source is in `sdk/`.
pub(crate) const LANGUAGES: [&str; 4] = ["python", "typescript", "go", "java"];

/// The directories of `sdk/`. That of Rust only checks the installation.
pub(crate) const CHECKED: [&str; 5] = ["python", "typescript", "go", "java", "rust"];

/// The conformance drivers that the `check.sh` scripts build. Each uses its library as installed from the built package.
pub(crate) const DRIVERS: [&str; 5] = [
    "target/sdk/python/driver",
    "target/sdk/python/driver-asyncio",
    "target/sdk/typescript/driver",
    "target/sdk/go/driver",
    "target/sdk/java/driver",
];

/// TypeScript with `renewOn: "worker"`. It stays out of the long run, where each of its clients would start a JavaScript engine.
const WORKER_DRIVER: &str = "target/sdk/typescript/driver worker";

/// A check that hangs must not take CI's whole time.
const SECONDS_MAX: &str = "600";

/// Compiling client-go alone takes five minutes of a processor.
const INTEGRATION_SECONDS_MAX: &str = "1200";

/// Ten scenarios run at once, since they mostly wait. `--room` loosens their time limits, for a machine that CI shares.
const SCENARIOS: [&str; 5] = ["scenarios", "--jobs", "10", "--room", "6"];

/// The tests of virtual threads need JDK 21 or later, which Debian 12 doesn't have.
const NEWER_JDK: Tool =
    Tool { program: "java", package: "openjdk", version: "21.0.10", fallback_crate: None };

/// Runs the checks of these languages, or of all when none is named.
pub(crate) fn check(repo: &Repo, only: &[String]) -> anyhow::Result<()> {
    check_against(repo, &sim::kunci(repo)?, only)
}

/// The same, with nodes of this program.
pub(crate) fn check_against(repo: &Repo, kunci: &Path, only: &[String]) -> anyhow::Result<()> {
    programs::provide_all(&["/usr/lib/*/ensurepip", "javac", "mvn"])?;
    run_scripts(repo, kunci, "check.sh", SECONDS_MAX, &CHECKED, only)
}

/// Runs the libraries' tests with frameworks and databases.
pub(crate) fn integrations(repo: &Repo, only: &[String]) -> anyhow::Result<()> {
    programs::provide_all(&[
        "/usr/lib/postgresql/*/bin/postgres",
        "/usr/sbin/mariadbd",
        "mariadb",
        "redis-server",
        // pip builds mysqlclient from its source.
        "/usr/bin/mariadb_config",
        "pkg-config",
        "/usr/include/*/Python.h",
        "wine",
        "/usr/lib/wine/wine64",
    ])?;
    run_scripts(repo, &sim::kunci(repo)?, "integrations.sh", INTEGRATION_SECONDS_MAX, &LANGUAGES, only)
}

fn run_scripts(
    repo: &Repo,
    kunci: &Path,
    name: &str,
    seconds_max: &str,
    all: &[&str],
    only: &[String],
) -> anyhow::Result<()> {
    for language in all.iter().filter(|language| only.is_empty() || only.iter().any(|one| one == *language)) {
        let script = format!("sdk/{language}/{name}");
        println!("--> {script}");
        let mut command = Command::new("timeout");
        command.args(["--kill-after=10", seconds_max, "bash", &script]);
        command.env("KUNCI_BIN", kunci).current_dir(repo.root()).stdin(Stdio::null());
        if script == "sdk/java/check.sh" && std::env::var_os("NEWER_JAVA_HOME").is_none() {
            command.env("NEWER_JAVA_HOME", newer_jdk(repo)?);
        }
        run::shown(command)
            .with_context(|| format!("to run only this again, add `{language}` to the command"))?;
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
/// `worker` runs the scenarios with [`WORKER_DRIVER`].
pub(crate) fn conformance(repo: &Repo, arguments: &[String]) -> anyhow::Result<()> {
    let arguments: Vec<_> = arguments.iter().map(String::as_str).collect();
    let start = match arguments[..] {
        [] => SCENARIOS.to_vec(),
        ["worker"] => return harness(repo, &[&SCENARIOS[..], &[WORKER_DRIVER]].concat()),
        ["--sessions"] => [&SCENARIOS[..], &arguments, &[WORKER_DRIVER]].concat(),
        [task @ ("table" | "search"), ..] => {
            programs::provide_all(&["cc", "faketime", "mount", "prlimit", "setpriv", "strace", "unshare"])?;
            sim::build(repo, "rust-driver")?;
            if task == "table" && !arguments.contains(&"--quick") {
                foreign::install_holders(repo)?;
            }
            return harness(repo, &arguments);
        }
        _ => return harness(repo, &arguments),
    };
    for driver in DRIVERS {
        ensure!(repo.root().join(driver).exists(), "{driver} is missing: `cargo xtask sdk` builds it");
    }
    let rust = sim::build(repo, "rust-driver")?;
    let rust = rust.strip_prefix(repo.root()).unwrap_or(&rust).to_string_lossy();
    harness(repo, &[&start[..], &[&*rust], &DRIVERS].concat())
}

fn harness(repo: &Repo, arguments: &[impl AsRef<OsStr>]) -> anyhow::Result<()> {
    let mut command = Command::new(sim::build(repo, "kunci-conformance")?);
    // Three unoptimised nodes take a quarter of a core while they do nothing, and each scenario has its own.
    command.args(arguments).env("KUNCI_BIN", sim::kunci(repo)?);
    command.current_dir(repo.root()).stdin(Stdio::null());
    run::shown(command)
}
