//! Builds the dashboard from `ui/`, checks that `ui/dist` matches the result, and tests it in a browser.
//!
//! This is separate from `cargo build`, which needs no Node.

use crate::repo::Repo;
use crate::{optimised, programs, run};
use anyhow::{Context, bail};
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

/// Type-checks the page, builds it again, compares that with `ui/dist`, and tests it against real clusters.
pub(crate) fn run(repo: &Repo) -> anyhow::Result<()> {
    install(repo)?;
    npm(repo, &["run", "check"])?;
    let built = repo.target().join("ui-dist");
    let directory = built.to_string_lossy().into_owned();
    npm(repo, &["run", "build", "--", "--outDir", &directory, "--emptyOutDir"])?;
    compare(&read(&built)?, &read(&repo.root().join("ui/dist"))?)?;
    test(repo)
}

/// Writes `ui/dist`, and tests it.
pub(crate) fn write(repo: &Repo) -> anyhow::Result<()> {
    install(repo)?;
    npm(repo, &["run", "check"])?;
    npm(repo, &["run", "build"])?;
    test(repo)?;
    println!("ui: wrote ui/dist; commit it, and run `cargo xtask ui --screens` if the page looks different");
    Ok(())
}

/// Takes the screenshots of the documentation, of the dashboard that `kunci` embeds.
pub(crate) fn screens(repo: &Repo) -> anyhow::Result<()> {
    install(repo)?;
    let mut command = playwright(repo)?;
    command.args(["--", "--config", "tests/screens"]);
    run::shown(command)?;
    println!("ui: wrote docs/screens; look at each picture, and commit them");
    Ok(())
}

/// Exactly what the lock file says; no script of a package runs.
fn install(repo: &Repo) -> anyhow::Result<()> {
    programs::provide_all(&["node", "npm", "/usr/bin/chromium", "/usr/sbin/haproxy"])?;
    npm(repo, &["ci", "--no-audit", "--no-fund", "--ignore-scripts", "--prefer-offline"])
}

fn playwright(repo: &Repo) -> anyhow::Result<Command> {
    let mut command = run::limited_command(repo, "npm");
    command.args(["--silent", "test"]);
    command.env("KUNCI_BIN", optimised::kunci(repo)?);
    in_ui(repo, &mut command);
    Ok(command)
}

fn test(repo: &Repo) -> anyhow::Result<()> {
    run::shown(playwright(repo)?).with_context(|| {
        let failed = failed_tests(&repo.target().join("ui-tests")).join(", ");
        format!("screenshots are in target/ui-screenshots, and in target/ui-tests is how these tests ended: {failed}")
    })
}

/// Each failed test leaves a directory. The end of a run names them, since CI may show no more than that.
fn failed_tests(results: &Path) -> Vec<String> {
    let directories =
        fs::read_dir(results).into_iter().flatten().flatten().filter(|item| item.path().is_dir());
    directories.map(|directory| directory.file_name().to_string_lossy().into_owned()).collect()
}

fn npm(repo: &Repo, arguments: &[&str]) -> anyhow::Result<()> {
    let mut command = Command::new("npm");
    command.args(arguments).env("PLAYWRIGHT_SKIP_BROWSER_DOWNLOAD", "1");
    in_ui(repo, &mut command);
    run::shown(command)
}

fn in_ui(repo: &Repo, command: &mut Command) {
    command.current_dir(repo.root().join("ui")).stdin(Stdio::null());
}

/// Each file's bytes, by its path in the directory.
type Files = BTreeMap<String, Vec<u8>>;

fn read(directory: &Path) -> anyhow::Result<Files> {
    let mut files = Files::new();
    let mut directories = vec![directory.to_owned()];
    while let Some(next) = directories.pop() {
        for entry in fs::read_dir(&next).with_context(|| format!("read directory {}", next.display()))? {
            let path = entry?.path();
            if path.is_dir() {
                directories.push(path);
            } else {
                let bytes = fs::read(&path).with_context(|| format!("read {}", path.display()))?;
                files.insert(path.strip_prefix(directory)?.to_string_lossy().into_owned(), bytes);
            }
        }
    }
    Ok(files)
}

/// Fails when what was built isn't what is committed, and names what differs.
fn compare(built: &Files, committed: &Files) -> anyhow::Result<()> {
    let names = built.keys().chain(committed.keys());
    let mut differing: Vec<&str> =
        names.filter(|name| built.get(*name) != committed.get(*name)).map(String::as_str).collect();
    differing.sort_unstable();
    differing.dedup();
    if differing.is_empty() {
        println!("ui: the {} files of ui/dist are what its sources give", committed.len());
        return Ok(());
    }
    bail!(
        "ui/dist isn't what its sources give, by {}: run `cargo xtask ui --write` and commit it",
        differing.join(", ")
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    fn files(of: &[(&str, &str)]) -> Files {
        of.iter().map(|(name, text)| ((*name).to_owned(), text.as_bytes().to_vec())).collect()
    }

    #[test]
    fn a_built_page_that_isnt_the_committed_one_is_told_by_its_files() {
        let built = files(&[("index.html", "a"), ("ui/app.js", "1"), ("ui/new.js", "")]);
        let committed = files(&[("index.html", "a"), ("ui/app.js", "2"), ("ui/old.js", "")]);
        assert!(compare(&built, &built).is_ok());
        let fault = compare(&built, &committed).unwrap_err().to_string();
        assert!(fault.contains("by ui/app.js, ui/new.js, ui/old.js: run"), "{fault}");
    }
}
