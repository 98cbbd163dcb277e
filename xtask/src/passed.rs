//! Records which long checks have passed for the commit's content, so that a run can be resumed and a release can require them.

use crate::failed::{CheckEvent, Failures};
use crate::repo::Repo;
use crate::run;
use crate::steps::Interrupted;
use anyhow::{Context, ensure};
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};

/// The beginnings of the variables that change what tests do.
const TEST_VARIABLES: [&str; 4] = ["KEEP_RELEASE", "KUNCI_", "PROPTEST_", "SHUTTLE_"];
/// The first names a server to test with, and cargo sets the second.
const HARMLESS_VARIABLES: [&str; 2] = ["KUNCI_MYSQL_BIN", "PROPTEST_RNG_SEED"];

/// The record of a checkout: a file with the id of a git tree, and then a line for each check that has passed for it.
///
/// It has one tree only, because a check may use what an earlier one has left in `target`. [`Failures`] are kept for all trees.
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

    /// Whether the last run of this check was for the present content and passed, and no run for that content has failed.
    pub(crate) fn has(&self, check: &str) -> anyhow::Result<bool> {
        let failures = self.failures()?;
        Ok(self.tree()?.is_some_and(|tree| self.read(&tree).contains(check) && !failures.has(&tree, check)))
    }

    /// Takes back the last pass of a check that is about to run. Its name is the shell command that runs it.
    pub(crate) fn begin<'a>(&'a self, check: &'a str) -> anyhow::Result<BegunCheck<'a>> {
        let content = self.content()?;
        self.update(&content, |checks| checks.remove(check))?;
        Ok(BegunCheck { passed: self, check, content })
    }

    /// The same, for a command that has a random seed in it. Until it has passed, `cargo xtask soak` replays it first.
    pub(crate) fn begin_seeded<'a>(&'a self, command: &'a str) -> anyhow::Result<BegunCheck<'a>> {
        let begun = self.begin(command)?;
        Failures::note(&self.checkout, CheckEvent::Seeded, &begun.content, command)?;
        Ok(begun)
    }

    /// Records `result` if it is a failure. An interruption is none.
    pub(crate) fn note_failure(
        &self,
        content: &str,
        check: &str,
        result: &anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        match result {
            Err(error) if !error.is::<Interrupted>() => {
                // An untracked file may be a new source, or only a log that is removed before the release.
                let without_untracked = self.tree_after(&format!(
                    "git read-tree {content} && (unset GIT_INDEX_FILE; git ls-files -z --others --exclude-standard) | \
                     git update-index -z --force-remove --stdin"
                ))?;
                let trees = BTreeSet::from([content, &without_untracked]);
                trees
                    .into_iter()
                    .try_for_each(|tree| Failures::note(&self.checkout, CheckEvent::Failed, tree, check))
            }
            _ => Ok(()),
        }
    }

    pub(crate) fn failures(&self) -> anyhow::Result<Failures> {
        Failures::read(&self.checkout)
    }

    /// Fails if a check has failed for the present content, or a failed seed hasn't passed since.
    pub(crate) fn require_no_failure(&self) -> anyhow::Result<()> {
        let failed = self.failures()?.against(&self.content()?);
        ensure!(
            failed.is_empty(),
            "these checks have failed; commit a fix, and let `cargo xtask ci --full` and `cargo xtask soak` \
             replay them:\n{}",
            failed.join("\n")
        );
        Ok(())
    }

    /// The id of the tree that a commit of all files would have.
    pub(crate) fn content(&self) -> anyhow::Result<String> {
        self.tree()?.map_or_else(|| self.tree_after("git read-tree HEAD && git add --all"), Ok)
    }

    /// The id of the tree that these shell commands stage. An index of its own leaves alone what the user has staged.
    fn tree_after(&self, commands: &str) -> anyhow::Result<String> {
        let script = format!(
            r#"export GIT_INDEX_FILE="$1.index.$$"; trap 'rm -f "$GIT_INDEX_FILE"' EXIT; {commands} && git write-tree"#
        );
        run::line_in(&self.checkout, &["sh", "-c", &script, "sh", &self.file.to_string_lossy()])
    }

    /// Fails unless all these checks of `cargo xtask TASK` have passed.
    pub(crate) fn require<'check>(
        &self,
        task: &str,
        checks: impl IntoIterator<Item = &'check str>,
    ) -> anyhow::Result<()> {
        self.require_no_failure()?;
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
        let is_clean = run::uncommitted_changes(&self.checkout)?.is_empty();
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

/// Fails if a variable such as `KUNCI_BIN` or `KUNCI_BLESS` would change what the checks for a release test.
pub(crate) fn require_plain_environment(names: impl Iterator<Item = OsString>) -> anyhow::Result<()> {
    let names = names.filter_map(|name| name.into_string().ok());
    let set: Vec<_> = names
        .filter(|name| {
            TEST_VARIABLES.iter().any(|start| name.starts_with(start))
                && !HARMLESS_VARIABLES.contains(&name.as_str())
        })
        .collect();
    ensure!(
        set.is_empty(),
        "this run counts for a release, so no variable may change what it tests: run `unset {}` first",
        set.join(" ")
    );
    Ok(())
}

/// A check that is running. If it is dropped or the process ends, the check has neither passed nor failed.
pub(crate) struct BegunCheck<'a> {
    passed: &'a Passed,
    check: &'a str,
    content: String,
}

impl BegunCheck<'_> {
    /// Records the result, and returns it. A pass becomes an error if the check has failed before for this content. A pass counts
    /// if the checkout still has that content, and it is committed.
    pub(crate) fn end(self, result: anyhow::Result<()>) -> anyhow::Result<()> {
        let Self { passed, check, content } = self;
        passed.note_failure(&content, check, &result)?;
        result?;
        ensure!(
            !passed.failures()?.has(&content, check),
            "it passed now, but has failed before for the same content: find the cause, and commit a fix"
        );
        if passed.tree()?.as_ref() != Some(&content) {
            println!("not recorded as passed: the checkout has changes, or changed meanwhile");
            return Ok(());
        }
        Failures::note(&passed.checkout, CheckEvent::Passed, &content, check)?;
        passed.update(&content, |checks| checks.insert(check.to_owned()))
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    impl Passed {
        fn record(&self, check: &str, work: impl FnOnce() -> anyhow::Result<()>) -> anyhow::Result<()> {
            self.begin(check)?.end(work())
        }
    }

    /// A repository of one commit, and its record.
    pub(crate) fn checkout() -> (tempfile::TempDir, Passed) {
        let directory = tempfile::tempdir().unwrap();
        let passed = Passed::at(directory.path(), &directory.path().join(".git"));
        run::line_in(directory.path(), &["git", "init", "--quiet"]).unwrap();
        commit(&passed, "first");
        (directory, passed)
    }

    pub(crate) fn commit(passed: &Passed, content: &str) {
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
    fn no_later_pass_clears_a_failure_for_its_content() {
        let (directory, passed) = checkout();
        passed.record("one", || anyhow::bail!("failed")).unwrap_err();

        passed.record("one", || Ok(())).unwrap_err();
        fs::write(directory.path().join("file"), "changed").unwrap();
        passed.record("one", || Ok(())).unwrap();
        commit(&passed, "second");
        passed.record("one", || Ok(())).unwrap();
        passed.require("all", ["one"]).unwrap();
        commit(&passed, "first");
        passed.record("one", || Ok(())).unwrap_err();

        let error = passed.require("all", []).unwrap_err().to_string();
        assert!(error.contains("have failed") && error.ends_with(":\none"), "{error}");
    }

    #[test]
    fn a_failure_with_uncommitted_changes_counts_for_their_commit_only() {
        let (directory, passed) = checkout();
        fs::write(directory.path().join("file"), "second").unwrap();

        passed.record("one", || anyhow::bail!("failed")).unwrap_err();

        commit(&passed, "first");
        assert!(passed.require_no_failure().is_ok());
        commit(&passed, "second");
        assert!(passed.require_no_failure().is_err());
    }

    #[test]
    fn a_failure_counts_with_and_without_the_untracked_files() {
        let (directory, passed) = checkout();
        let log = directory.path().join("ci.log");
        fs::write(&log, "output").unwrap();

        passed.record("one", || anyhow::bail!("failed")).unwrap_err();

        assert!(passed.require_no_failure().is_err());
        fs::remove_file(log).unwrap();
        assert!(passed.require_no_failure().is_err());
    }

    #[test]
    fn another_program_is_not_tested_for_a_release() {
        let with = |name: &str| require_plain_environment(["PATH", name].map(OsString::from).into_iter());

        assert!(with("KUNCI_BIN").unwrap_err().to_string().contains("`unset KUNCI_BIN`"));
        with("PROPTEST_CASES").unwrap_err();
        with("KUNCI_MYSQL_BIN").unwrap();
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
