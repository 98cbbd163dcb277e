//! The committed lists of names, their history, and the rules by which they are compared with the product.

use super::Names;
use crate::run;
use anyhow::{Context, ensure};
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::Path;
use std::{fmt, fs};

/// Where the lists are, from the root of the repository.
pub(super) const DIRECTORY: &str = "tests/programs/compatibility";

/// One list as it is in the working tree.
pub(super) struct NameList(Names);

/// A name that breaks a rule.
#[derive(Debug, PartialEq)]
pub(super) enum NameFault<'a> {
    /// It is listed, and the product doesn't have it.
    Gone(&'a str),
    /// The product has it, and no list ever had.
    Unlisted(&'a str),
    /// An earlier commit listed it, and the working tree doesn't.
    Struck(&'a str),
}

impl fmt::Display for NameFault<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Gone(name) => write!(f, "`{name}` is gone: programs may use it, so keep it working"),
            Self::Unlisted(name) => write!(f, "`{name}` is new: run `cargo xtask compatibility --write`"),
            Self::Struck(name) => write!(f, "`{name}` was listed earlier: put it back, lists only grow"),
        }
    }
}

impl NameList {
    /// Reads a list. A missing file is an empty list.
    pub(super) fn read(path: &Path) -> anyhow::Result<Self> {
        match fs::read_to_string(path) {
            Ok(text) => Ok(Self(text.lines().filter(|line| !line.is_empty()).map(str::to_owned).collect())),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Self(Names::new())),
            Err(error) => Err(error).with_context(|| format!("read {}", path.display())),
        }
    }

    pub(super) fn add(&mut self, names: &Names) {
        self.0.extend(names.iter().cloned());
    }

    pub(super) fn write(&self, path: &Path) -> anyhow::Result<()> {
        let text: String = self.0.iter().flat_map(|name| [name, "\n"]).collect();
        fs::write(path, text).with_context(|| format!("write {}", path.display()))
    }

    /// Compares the list with the names that the product has, and with those that any commit has listed.
    pub(super) fn faults<'a>(&'a self, offered: &'a Names, committed: &'a Names) -> Vec<NameFault<'a>> {
        let gone = self.0.difference(offered).map(|name| NameFault::Gone(name));
        let struck = committed.difference(&self.0).map(|name| NameFault::Struck(name));
        let unlisted = offered.difference(&self.0).filter(|name| !committed.contains(*name));
        gone.chain(struck).chain(unlisted.map(|name| NameFault::Unlisted(name))).collect()
    }
}

/// Every line that `HEAD` or a commit before it had in a list, by the name of the list's file.
pub(super) fn ever_committed(root: &Path) -> anyhow::Result<BTreeMap<String, Names>> {
    let is_shallow = run::line_in(root, &["git", "rev-parse", "--is-shallow-repository"])? == "true";
    ensure!(!is_shallow, "a shallow clone lacks the earlier lists: run `git fetch --unshallow`");
    // Every version of every list, also on both sides of a merge.
    let log = ["git", "log", "--full-history", "-m", "--root", "--no-renames", "--diff-filter=d", "--raw"];
    let lists = format!("{DIRECTORY}/*.txt");
    let changes = run::line_in(root, &[&log[..], &["--no-abbrev", "--format=", "--", &lists]].concat())?;
    let mut all = BTreeMap::<String, Names>::new();
    for change in changes.lines().filter(|line| line.starts_with(':')) {
        // `:MODE MODE OLD NEW STATUS<tab>PATH`
        let (blob, file) = (change.split(' ').nth(3))
            .zip(change.rsplit('/').next())
            .with_context(|| format!("read the line `{change}` of git's log"))?;
        let text = run::line_in(root, &["git", "cat-file", "blob", blob])?;
        let names = text.lines().filter(|line| !line.is_empty()).map(str::to_owned);
        all.entry(file.to_owned()).or_default().extend(names);
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(words: &str) -> Names {
        words.split_whitespace().map(str::to_owned).collect()
    }

    #[test]
    fn a_list_that_has_grown_with_the_product_passes() {
        assert_eq!(NameList(names("a b")).faults(&names("a b"), &names("a")), []);
    }

    #[test]
    fn a_renamed_name_is_one_that_is_gone_and_one_that_is_new() {
        let (list, offered, committed) = (NameList(names("a")), names("b"), names("a"));

        assert_eq!(list.faults(&offered, &committed), [NameFault::Gone("a"), NameFault::Unlisted("b")]);
    }

    #[test]
    fn striking_a_name_from_the_list_does_not_excuse_its_removal() {
        assert_eq!(NameList(names("a")).faults(&names("a"), &names("a b")), [NameFault::Struck("b")]);
    }

    #[test]
    fn adding_the_new_names_does_not_excuse_a_removal() {
        let (mut list, offered) = (NameList(names("a")), names("b"));
        list.add(&offered);

        assert_eq!(list.faults(&offered, &names("a")), [NameFault::Gone("a")]);
    }

    #[test]
    fn history_remembers_a_struck_line_and_a_deleted_list() {
        let root = std::env::temp_dir().join(format!("kunci-lists-{}", std::process::id()));
        let directory = root.join(DIRECTORY);
        fs::create_dir_all(&directory).unwrap();
        let git = |words: &str| {
            let line = format!("git -c user.name=a -c user.email=a@a -c commit.gpgsign=false {words}");
            run::line_in(&root, &Vec::from_iter(line.split(' '))).unwrap();
        };
        git("init --quiet");
        for text in ["a\nb\n", "a\nc\n"] {
            fs::write(directory.join("flags.txt"), text).unwrap();
            git("add .");
            git("commit --quiet --message=list");
        }
        git("rm --quiet -r .");
        git("commit --quiet --message=none");

        let committed = ever_committed(&root).unwrap();

        fs::remove_dir_all(&root).unwrap();
        assert_eq!(committed, BTreeMap::from([("flags.txt".to_owned(), names("a b c"))]));
    }
}
