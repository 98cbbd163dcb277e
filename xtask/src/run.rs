//! Starts other programs, and reports their failures.

use crate::repo::Repo;
use anyhow::{Context, bail};
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// Only there to end a check that hangs, and far longer than any takes on a busy machine.
const HANG_LIMIT: &str = "45m";

/// The cargo that started us, so that the toolchain is the same.
pub(crate) fn cargo_command(repo: &Repo) -> Command {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| OsString::from("cargo"));
    let mut command = Command::new(cargo);
    command.current_dir(repo.root()).stdin(Stdio::null());
    command
}

/// The Python script at this path from the root. It reads and writes UTF-8 in every locale, and leaves no cache in the checkout.
pub(crate) fn python_command(repo: &Repo, script: &str) -> Command {
    let mut command = Command::new("python3");
    command.args(["-B", script]).env("PYTHONUTF8", "1").current_dir(repo.root()).stdin(Stdio::null());
    command
}

/// A command in the root of the repository that is stopped if it hangs.
pub(crate) fn limited_command(repo: &Repo, program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new("timeout");
    command.args(["--kill-after=10", HANG_LIMIT]).arg(program).current_dir(repo.root()).stdin(Stdio::null());
    command
}

/// The `PATH` with these directories at its beginning.
pub(crate) fn path_with(directories: impl IntoIterator<Item = PathBuf>) -> anyhow::Result<OsString> {
    let own = std::env::var_os("PATH").unwrap_or_default();
    std::env::join_paths(directories.into_iter().chain(std::env::split_paths(&own)))
        .context("extend the PATH")
}

/// Runs cargo with its output shown.
pub(crate) fn cargo(repo: &Repo, arguments: &[&str]) -> anyhow::Result<()> {
    let mut command = cargo_command(repo);
    command.args(arguments);
    shown(command)
}

/// The program that `KUNCI_BIN` names, which every task tests in place of its own build.
pub(crate) fn given_kunci() -> anyhow::Result<Option<PathBuf>> {
    std::env::var_os("KUNCI_BIN")
        .map(std::path::absolute)
        .transpose()
        .context("find the program of KUNCI_BIN")
}

/// Builds `kunci` and all examples as `cargo test` has them. With examples among the targets, cargo takes the features that
/// tests ask for, so that nothing is compiled a second time.
pub(crate) fn build_kunci(repo: &Repo) -> anyhow::Result<()> {
    cargo(repo, &["build", "--locked", "--examples", "--bin", "kunci"])
}

/// Runs a command with its output shown, and fails unless it succeeds.
pub(crate) fn shown(mut command: Command) -> anyhow::Result<()> {
    let status = command.status().with_context(|| format!("start {}", words(&command)))?;
    if !status.success() {
        bail!("{} ended with {status}", words(&command));
    }
    Ok(())
}

/// Runs a command and gives what it wrote to stdout; its stderr is shown.
pub(crate) fn captured(mut command: Command) -> anyhow::Result<String> {
    let words = words(&command);
    let output = command.stderr(Stdio::inherit()).output().with_context(|| format!("start {words}"))?;
    if !output.status.success() {
        bail!("{words} ended with {}", output.status);
    }
    String::from_utf8(output.stdout).with_context(|| format!("read the output of {words}"))
}

/// Runs a program with its arguments in a directory, and gives what it wrote without the last newline.
pub(crate) fn line_in(directory: &Path, words: &[&str]) -> anyhow::Result<String> {
    let (program, arguments) = words.split_first().context("a command names a program")?;
    let mut command = Command::new(program);
    command.args(arguments).current_dir(directory).stdin(Stdio::null());
    Ok(captured(command)?.trim_end().to_owned())
}

/// A line for each changed or untracked file of a checkout, whatever git's settings are.
pub(crate) fn uncommitted_changes(checkout: &Path) -> anyhow::Result<String> {
    line_in(checkout, &["git", "status", "--porcelain", "--untracked-files=normal"])
}

/// The full id of a commit or a tag.
pub(crate) fn commit_id(checkout: &Path, commit: &str) -> anyhow::Result<String> {
    let name = format!("{commit}^{{commit}}");
    match line_in(checkout, &["git", "rev-parse", "--quiet", "--verify", "--end-of-options", &name]) {
        Ok(id) => Ok(id),
        Err(_) if line_in(checkout, &["git", "rev-parse", "--is-shallow-repository"])? == "true" => {
            bail!("this clone is shallow, and doesn't have the commit {commit}: run `git fetch --unshallow`")
        }
        Err(_) => bail!("this clone has no commit or tag {commit}: CHANGELOG.md lists the releases"),
    }
}

/// Makes `directory` a checkout of a commit of this repository. Files that stay the same keep their times, so cargo compiles only
/// what has changed since the last one.
pub(crate) fn check_out(repo: &Repo, commit: &str, directory: &Path) -> anyhow::Result<()> {
    let id = commit_id(repo.root(), commit)?;
    std::fs::create_dir_all(directory).with_context(|| format!("make {}", directory.display()))?;
    line_in(directory, &["git", "init", "--quiet"])?;
    line_in(directory, &["git", "fetch", "--quiet", &repo.root().to_string_lossy(), &id])?;
    line_in(directory, &["git", "checkout", "--quiet", "--force", "--detach", "FETCH_HEAD"]).map(drop)
}

/// The command as a person would type it.
pub(crate) fn words(command: &Command) -> String {
    let program = Path::new(command.get_program());
    let name = program.file_name().unwrap_or(program.as_os_str());
    let arguments = command.get_args().map(|argument| argument.to_string_lossy());
    let words: Vec<_> = std::iter::once(name.to_string_lossy()).chain(arguments).collect();
    format!("`{}`", words.join(" "))
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn git(checkout: &Path, arguments: &str) -> String {
        line_in(checkout, &["git"].into_iter().chain(arguments.split(' ')).collect::<Vec<_>>()).unwrap()
    }

    /// A new repository with one commit.
    pub(crate) fn checkout() -> tempfile::TempDir {
        let directory = tempfile::tempdir().unwrap();
        git(directory.path(), "init --quiet");
        for setting in
            ["user.name test", "user.email test@example.com", "commit.gpgSign false", "tag.gpgSign false"]
        {
            git(directory.path(), &format!("config {setting}"));
        }
        git(directory.path(), "commit --quiet --allow-empty --message first");
        directory
    }

    #[test]
    fn a_shallow_clone_is_told_how_to_get_an_earlier_commit() {
        let directory = checkout();
        let first = commit_id(directory.path(), "HEAD").unwrap();
        git(directory.path(), "commit --quiet --allow-empty --message second");
        git(directory.path(), "clone --quiet --no-local --depth=1 . clone");

        let error = commit_id(&directory.path().join("clone"), &first).unwrap_err().to_string();

        assert!(error.ends_with("run `git fetch --unshallow`"), "{error}");
    }
}
