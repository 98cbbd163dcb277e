//! Records at which commit a long run has passed, so that a release can require it.

use crate::repo::Repo;
use crate::run;
use anyhow::{Context, ensure};
use std::fs;
use std::path::{Path, PathBuf};

/// The runs that a release requires, as the arguments of `cargo xtask`.
pub(crate) const FULL: &str = "ci --full";
pub(crate) const SOAK: &str = "soak";

/// Does `work`. If it passes and the checkout is the same commit, without changes, before and after, records that.
pub(crate) fn record(
    repo: &Repo,
    name: &str,
    work: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    record_in(&repo.target(), name, || commit(repo), work)
}

/// Fails unless both runs have passed at this commit.
pub(crate) fn require_all(repo: &Repo) -> anyhow::Result<()> {
    let commit = commit(repo)?.context("the checkout has changes: commit them")?;
    [FULL, SOAK].into_iter().try_for_each(|name| require_in(&repo.target(), name, &commit))
}

fn record_in(
    target: &Path,
    name: &str,
    commit: impl Fn() -> anyhow::Result<Option<String>>,
    work: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let (file, before) = (file(target, name), commit()?);
    drop(fs::remove_file(&file));
    work()?;
    match commit()? {
        Some(after) if before.as_ref() == Some(&after) => {
            fs::write(&file, after).with_context(|| format!("write {}", file.display()))?;
        }
        _ => println!("this run doesn't count for a release: the checkout has changes, or changed meanwhile"),
    }
    Ok(())
}

fn require_in(target: &Path, name: &str, commit: &str) -> anyhow::Result<()> {
    let passed_at = fs::read_to_string(file(target, name)).unwrap_or_default();
    ensure!(passed_at == commit, "`cargo xtask {name}` hasn't passed here at {commit}: run it first");
    Ok(())
}

fn file(target: &Path, name: &str) -> PathBuf {
    target.join(format!("passed-{}", name.replace(" --", "-")))
}

/// The id of the commit, unless the checkout differs from it.
fn commit(repo: &Repo) -> anyhow::Result<Option<String>> {
    let is_clean = run::line_in(repo.root(), &["git", "status", "--porcelain"])?.is_empty();
    is_clean.then(|| run::line_in(repo.root(), &["git", "rev-parse", "HEAD"])).transpose()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_run_counts_and_only_if_it_passed_at_this_commit_without_changes() {
        let target = tempfile::tempdir().unwrap();
        let has_passed_at = |commit| require_in(target.path(), FULL, commit).is_ok();
        let run = |commit: Option<&str>, result| {
            record_in(target.path(), FULL, || Ok(commit.map(str::to_owned)), || result)
        };
        assert!(!has_passed_at("a"));

        run(Some("a"), Ok(())).unwrap();
        assert!(has_passed_at("a") && !has_passed_at("b"));
        assert!(require_in(target.path(), SOAK, "a").is_err());

        run(Some("a"), Err(anyhow::anyhow!("a step failed"))).unwrap_err();
        assert!(!has_passed_at("a"));

        run(None, Ok(())).unwrap();
        assert!(!has_passed_at("a"));
    }
}
