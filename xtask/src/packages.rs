//! Packs a program as deb, image and archive, and checks those by running them.
//!
//! The packages are defined in `packaging/`, and the checks in `tests/packages/`.

use crate::repo::Repo;
use crate::tools::Tool;
use crate::{dist, openapi, programs, run};
use anyhow::{Context, ensure};
use std::ffi::OsString;
use std::path::Path;
use std::process::{Command, Stdio};

/// The key name that makes `packaging/seal` generate a temporary key, and delete it afterwards.
pub(crate) const THROWAWAY_KEY: &str = "throwaway";

const PROGRAMS: [&str; 13] = [
    "/usr/lib/*/ensurepip",
    "/usr/sbin/adduser",
    "buildah",
    "gpg",
    "gpg-agent",
    "gpgv",
    "ip",
    "lintian",
    "mount",
    "musl-gcc",
    "nsenter",
    "socat",
    "systemd-analyze",
];

const TOOLS: [Tool; 2] = [
    Tool { program: "kustomize", package: "kustomize", version: "5.8.1", fallback_crate: None },
    Tool { program: "docker-compose", package: "docker-compose", version: "5.5.1", fallback_crate: None },
];

/// The step of `ci --full`: packs `program`, or else the `kunci` of the tests, and runs these parts of the checks, or else all.
pub(crate) fn run(repo: &Repo, program: Option<&Path>, parts: &[String]) -> anyhow::Result<()> {
    let scripts = Scripts::provide(repo)?;
    let program = match program {
        Some(program) => program.canonicalize().with_context(|| format!("find {}", program.display()))?,
        None => run::build_kunci(repo).map(|()| repo.target().join("debug/kunci"))?,
    };
    let work = repo.target().join("packages");
    let (stripped, packed) = (work.join("program"), work.join("packed"));
    dist::strip(&program, &stripped)?;
    drop(std::fs::remove_dir_all(&packed));
    run::shown(scripts.command("packaging/pack", &[&stripped, &packed, Path::new("--quick")]))?;
    scripts.seal(&packed, THROWAWAY_KEY)?;
    let mut check = scripts.check(&packed);
    check.args(parts);
    run::shown(check)
        .context("`cargo xtask packages PART` runs one part again; the logs are in target/packages/checks")
}

/// The scripts that pack and check, with all that they need.
pub(crate) struct Scripts<'repo> {
    repo: &'repo Repo,
    path: OsString,
}

impl<'repo> Scripts<'repo> {
    /// Installs what is missing.
    pub(crate) fn provide(repo: &'repo Repo) -> anyhow::Result<Self> {
        ensure!(programs::is_root(), "packages are checked in namespaces of their own: run this as root");
        programs::provide_all(&PROGRAMS)?;
        let (tests, work) = (repo.root().join("tests/packages"), repo.target().join("packages"));
        // The Python directory must be first on the `PATH`, where `tests/packages/machine.sh` looks for it.
        let mut directories = vec![openapi::python(&tests, &work)?];
        for tool in TOOLS {
            directories.extend(tool.provide(repo)?.parent().map(Path::to_owned));
        }
        directories.extend(std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default()));
        directories.extend(["/usr/sbin".into(), "/sbin".into()]);
        Ok(Self { repo, path: std::env::join_paths(directories).context("put the tools on the PATH")? })
    }

    /// The script at this path from the root, ready to run.
    pub(crate) fn command(&self, script: &str, arguments: &[&Path]) -> Command {
        let mut command = Command::new(self.repo.root().join(script));
        command.args(arguments).env("PATH", &self.path).current_dir(self.repo.root()).stdin(Stdio::null());
        command
    }

    /// Writes and signs the checksums of a directory.
    pub(crate) fn seal(&self, directory: &Path, key: &str) -> anyhow::Result<()> {
        run::shown(self.command("packaging/seal", &[directory, Path::new(key)]))
    }

    /// The command that checks a sealed directory.
    pub(crate) fn check(&self, directory: &Path) -> Command {
        self.command("tests/packages/check", &[directory, &self.repo.target().join("packages/checks")])
    }
}
