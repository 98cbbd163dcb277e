//! Finds out which programs of `programs.txt` are missing, and installs them or says how.

use crate::run;
use anyhow::{bail, ensure};
use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// One line for each program; `.ci/run` reads it too.
const LIST: &str = include_str!("../programs.txt");

/// A program that something here starts.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Program {
    /// Its name or path.
    name: &'static str,
    /// The Debian package that has it.
    package: &'static str,
    /// What needs it: `system`, `ci` or `full`.
    needed_by: &'static str,
}

/// Ensures that the programs of the system tests are there. Fails without root, before minutes of building.
pub(crate) fn provide_for_system_tests() -> anyhow::Result<()> {
    ensure!(is_root(), "the system tests mount disks and make networks: run them as root");
    provide(&list().filter(|program| program.needed_by == "system").collect::<Vec<_>>())
}

/// Ensures that all programs are there that CI starts.
pub(crate) fn provide_for_ci() -> anyhow::Result<()> {
    ensure!(
        is_root(),
        "these checks mount disks and make networks: run them as root, or run `cargo xtask check`"
    );
    provide(&list().filter(|program| program.needed_by != "full").collect::<Vec<_>>())
}

/// Ensures that these programs are there.
pub(crate) fn provide_all(names: &[&str]) -> anyhow::Result<()> {
    provide(&list().filter(|program| names.contains(&program.name)).collect::<Vec<_>>())
}

/// Fails if one of these programs is missing. It installs nothing, and so suits the tasks that users run.
pub(crate) fn require(names: &[&str]) -> anyhow::Result<()> {
    match list().find(|program| names.contains(&program.name) && !program.is_there()) {
        Some(Program { name, package, .. }) => {
            bail!("{name} isn't on the PATH: on Debian or Ubuntu, run `sudo apt-get install {package}`")
        }
        None => Ok(()),
    }
}

/// Fails unless `python3` can run the scripts in `packaging/`.
pub(crate) fn require_python() -> anyhow::Result<()> {
    let status =
        Command::new("python3").args(["-c", "import sys; sys.exit(sys.version_info < (3, 11))"]).status();
    ensure!(
        status.is_ok_and(|status| status.success()),
        "python3 is missing or too old: put Python 3.11 or later first on the PATH"
    );
    Ok(())
}

fn list() -> impl Iterator<Item = Program> {
    LIST.lines().filter(|line| !line.starts_with('#')).filter_map(|line| {
        let mut words = line.split_ascii_whitespace();
        let (name, package, _version) = (words.next()?, words.next()?, words.next()?);
        Some(Program { name, package, needed_by: words.next()? })
    })
}

/// Installs what is missing, or prints the command that does.
fn provide(programs: &[Program]) -> anyhow::Result<()> {
    let missing: BTreeSet<_> =
        programs.iter().filter(|program| !program.is_there()).map(|program| program.package).collect();
    if missing.is_empty() {
        return Ok(());
    }
    let packages: Vec<_> = missing.into_iter().collect();
    if !is_root() || find("apt-get").is_none() {
        bail!("programs are missing: run `sudo apt-get install {}`", packages.join(" "));
    }
    println!("==> apt-get install {}: tests start them", packages.join(" "));
    let apt = |arguments: &[&str]| {
        let mut command = Command::new("apt-get");
        command.args(arguments).args(["--yes", "--quiet"]).stdin(Stdio::null());
        command.env("DEBIAN_FRONTEND", "noninteractive");
        run::shown(command)
    };
    apt(&["update"])?;
    apt(&[&["install", "--no-install-recommends"], &packages[..]].concat())
}

impl Program {
    fn is_there(&self) -> bool {
        match self.name.split_once("/*/") {
            Some((directory, rest)) => {
                let below = std::fs::read_dir(directory).into_iter().flatten().flatten();
                below.into_iter().any(|entry| entry.path().join(rest).exists())
            }
            None if self.name.starts_with('/') => Path::new(self.name).exists(),
            None => find(self.name).is_some(),
        }
    }
}

fn find(program: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH")?;
    std::env::split_paths(&path).map(|directory| directory.join(program)).find(|path| path.is_file())
}

/// Whether this program has the rights of root.
pub(crate) fn is_root() -> bool {
    std::fs::metadata("/proc/self").is_ok_and(|own| own.uid() == 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_line_of_the_list_names_a_program_its_package_and_a_version() {
        let lines = LIST.lines().filter(|line| !line.starts_with('#')).count();
        assert_eq!(list().count(), lines);
        let strace = list().find(|program| program.name == "strace").unwrap();
        assert_eq!((strace.package, strace.needed_by), ("strace", "system"));
        assert!(list().all(|program| ["system", "ci", "full"].contains(&program.needed_by)));
    }

    #[test]
    fn a_path_may_leave_one_directory_open() {
        let program = |name| Program { name, package: "p", needed_by: "ci" };
        assert!(program("/proc/*/status").is_there());
        assert!(!program("/proc/*/no-such-file").is_there());
    }
}
