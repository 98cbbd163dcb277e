//! Records which long checks have passed for the commit's content, so that a run can be resumed and a release can require them.

use crate::repo::Repo;
use crate::run;
use anyhow::{Context, ensure};
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

/// The record of a checkout: a file with the id of a git tree, and then a line for each check that has passed for it.
///
/// It has one tree only, because a check may use what an earlier one has left in `target`.
pub(crate) struct Passed {
    checkout: PathBuf,
    file: PathBuf,
}

impl Passed {
    pub(crate) fn of(repo: &Repo) -> Self {
        Self::at(repo.root(), &repo.target())
    }

    fn at(checkout: &Path, target: &Path) -> Self {
        Self { checkout: checkout.to_owned(), file: target.join("passed.txt") }
    }

    /// Whether the last run of this check was for the present content, and passed.
    pub(crate) fn has(&self, check: &str) -> anyhow::Result<bool> {
        Ok(self.tree()?.is_some_and(|tree| self.read(&tree).contains(check)))
    }

    /// Runs a check. It counts if it passes, and the checkout has the same committed content before and after.
    pub(crate) fn record(
        &self,
        check: &str,
        work: impl FnOnce() -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let before = self.tree()?;
        self.update(before.as_deref().unwrap_or_default(), |checks| checks.remove(check))?;
        work()?;
        match self.tree()? {
            Some(after) if before.as_ref() == Some(&after) => {
                self.update(&after, |checks| checks.insert(check.to_owned()))?;
            }
            _ => println!("not recorded as passed: the checkout has changes, or changed meanwhile"),
        }
        Ok(())
    }

    /// Fails unless all these checks of `cargo xtask TASK` have passed.
    pub(crate) fn require<'check>(
        &self,
        task: &str,
        checks: impl IntoIterator<Item = &'check str>,
    ) -> anyhow::Result<()> {
        let passed = self.read(&self.tree()?.context("the checkout has changes: commit them")?);
        let missing: Vec<_> = checks.into_iter().filter(|check| !passed.contains(*check)).collect();
        ensure!(
            missing.is_empty(),
            "run `cargo xtask {task}` first, since this hasn't passed here for the commit's content:\n{}",
            missing.join("\n")
        );
        Ok(())
    }

    /// The id of the commit's tree, unless the checkout differs from it.
    fn tree(&self) -> anyhow::Result<Option<String>> {
        let is_clean = run::line_in(&self.checkout, &["git", "status", "--porcelain"])?.is_empty();
        is_clean.then(|| run::line_in(&self.checkout, &["git", "rev-parse", "HEAD^{tree}"])).transpose()
    }

    fn read(&self, tree: &str) -> BTreeSet<String> {
        let text = fs::read_to_string(&self.file).unwrap_or_default();
        let mut lines = text.lines();
        if lines.next() == Some(tree) { lines.map(str::to_owned).collect() } else { BTreeSet::new() }
    }

    fn update(&self, tree: &str, change: impl FnOnce(&mut BTreeSet<String>) -> bool) -> anyhow::Result<()> {
        let mut checks = self.read(tree);
        change(&mut checks);
        let text = checks.iter().fold(format!("{tree}\n"), |text, check| text + check + "\n");
        // A run that is killed here must not lose hours of results.
        let new = self.file.with_extension("new");
        fs::write(&new, text)
            .and_then(|()| fs::rename(&new, &self.file))
            .with_context(|| format!("write {}", self.file.display()))
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// A repository of one commit, and its record.
    pub(crate) fn checkout() -> (tempfile::TempDir, Passed) {
        let directory = tempfile::tempdir().unwrap();
        let passed = Passed::at(directory.path(), &directory.path().join(".git"));
        run::line_in(directory.path(), &["git", "init", "--quiet"]).unwrap();
        commit(&passed, "first");
        (directory, passed)
    }

    fn commit(passed: &Passed, content: &str) {
        fs::write(passed.checkout.join("file"), content).unwrap();
        let script = "git add file && git -c user.name=test -c user.email=test@example.com commit --quiet \
                      --allow-empty --no-gpg-sign --message test";
        run::line_in(&passed.checkout, &["sh", "-c", script]).unwrap();
    }

    #[test]
    fn a_pass_counts_for_every_commit_with_the_same_content() {
        let (_directory, passed) = checkout();
        passed.record("one", || Ok(())).unwrap();

        commit(&passed, "first");
        assert!(passed.require("all", ["one"]).is_ok());
        assert!(passed.require("all", ["one", "two"]).unwrap_err().to_string().ends_with(":\ntwo"));

        commit(&passed, "second");
        assert!(!passed.has("one").unwrap());
    }

    #[test]
    fn a_failure_takes_back_the_pass_of_that_check_only() {
        let (_directory, passed) = checkout();
        passed.record("one", || Ok(())).unwrap();
        passed.record("two", || Ok(())).unwrap();

        passed.record("one", || anyhow::bail!("failed")).unwrap_err();

        assert!(!passed.has("one").unwrap() && passed.has("two").unwrap());
    }

    #[test]
    fn a_pass_does_not_count_if_the_content_changed_meanwhile() {
        let (_directory, passed) = checkout();
        let change = || {
            commit(&passed, "second");
            Ok(())
        };

        passed.record("one", change).unwrap();

        assert!(!passed.has("one").unwrap());
        commit(&passed, "first");
        assert!(!passed.has("one").unwrap());
    }

    #[test]
    fn a_run_with_uncommitted_changes_takes_back_every_pass() {
        let (directory, passed) = checkout();
        passed.record("one", || Ok(())).unwrap();

        fs::write(directory.path().join("file"), "changed").unwrap();
        assert!(!passed.has("one").unwrap());
        passed.record("two", || Ok(())).unwrap();

        commit(&passed, "first");
        assert!(!passed.has("one").unwrap() && !passed.has("two").unwrap());
    }
}
