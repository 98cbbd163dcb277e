//! Installs pinned programs from conda-forge and PyPI.

use crate::repo::Repo;
use crate::{programs, run};
use anyhow::{Context, bail, ensure};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// One version of a program.
pub(crate) struct Tool {
    /// The name of its file.
    pub(crate) program: &'static str,
    /// The package of conda-forge that has it.
    pub(crate) package: &'static str,
    pub(crate) version: &'static str,
    /// The crate to build it from where micromamba is missing, which takes minutes.
    pub(crate) fallback_crate: Option<&'static str>,
}

impl Tool {
    /// The path of the program, which is installed first when it isn't there.
    pub(crate) fn provide(&self, repo: &Repo) -> anyhow::Result<PathBuf> {
        self.provide_in(repo, "bin")
    }

    /// The same for a file that the package keeps in another of its directories.
    pub(crate) fn provide_in(&self, repo: &Repo, place: &str) -> anyhow::Result<PathBuf> {
        let directory = repo.target().join(format!("tools/{}-{}", self.package, self.version));
        let (program, mark) = (directory.join(place).join(self.program), directory.join("complete"));
        if mark.exists() && program.exists() {
            return Ok(program);
        }
        let installation = self.installation(repo, &directory)?;
        println!("{} {} isn't in {}: installing it", self.package, self.version, directory.display());
        // micromamba makes nothing in a directory that an interrupted installation has filled.
        drop(fs::remove_dir_all(&directory));
        run::shown(installation)?;
        ensure!(program.exists(), "the package {} has no program {}", self.package, self.program);
        fs::write(&mark, "").with_context(|| format!("write {}", mark.display()))?;
        Ok(program)
    }

    fn installation(&self, repo: &Repo, directory: &Path) -> anyhow::Result<Command> {
        let Self { package, version, .. } = self;
        if Command::new("micromamba").arg("--version").output().is_ok() {
            let mut command = Command::new("micromamba");
            command
                .args(["create", "--yes", "--quiet", "--channel", "conda-forge", "--prefix"])
                .arg(directory);
            command.arg(format!("{package}=={version}")).stdin(Stdio::null());
            return Ok(command);
        }
        let Some(name) = self.fallback_crate else {
            bail!(
                "{package} {version} comes from conda-forge: put micromamba on the PATH, and run this again"
            );
        };
        let mut command = run::cargo_command(repo);
        // Unoptimised and without debug information: built in a fraction of the time, and it runs for seconds.
        command.env("CARGO_PROFILE_DEV_DEBUG", "0");
        command.args(["install", "--locked", "--debug", "--quiet", "--version", version, "--root"]);
        command.arg(directory).arg(name);
        Ok(command)
    }
}

/// The directory of the Python programs, exactly those that `requirements.txt` pins.
pub(crate) fn python(config: &Path, work: &Path) -> anyhow::Result<PathBuf> {
    let (wanted, venv) = (config.join("requirements.txt"), work.join("python"));
    let (tools, installed) = (venv.join("bin"), venv.join("requirements.txt"));
    let pinned = fs::read(&wanted).with_context(|| format!("read {}", wanted.display()))?;
    if fs::read(&installed).is_ok_and(|installed| installed == pinned) {
        return Ok(tools);
    }
    programs::provide_all(&["/usr/lib/*/ensurepip"])?;
    let mut make = Command::new("python3");
    make.args(["-m", "venv", "--clear"]).arg(&venv);
    run::shown(make)?;
    let mut install = Command::new(tools.join("pip"));
    install
        .args(["install", "--quiet", "--disable-pip-version-check", "--no-deps", "--requirement"])
        .arg(&wanted)
        .stdin(Stdio::null());
    run::shown(install)?;
    fs::write(&installed, pinned).with_context(|| format!("write {}", installed.display()))?;
    Ok(tools)
}
