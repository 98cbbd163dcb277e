//! Flags, variables, metrics and kinds of events that the pages name exist.

#![expect(clippy::unwrap_used, reason = "a test that can't go on should fail on the spot")]

use kunci_harness::root;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

/// This page names flags and variables of cargo and of the benchmarks.
const BENCHMARKS: &str = "benchmarks.md";
/// Names on the pages that don't belong to the program: variables of the build and of fixtures, errors of scripts in
/// Redis, an example's flag, flags of xtask, rustc, timeout and installers.
const OF_OTHERS: [&str; 16] = [
    "KUNCI_BIN",
    "KUNCI_BLESS",
    "KUNCI_BROKEN",
    "KUNCI_INVALID",
    "KUNCI_REJECTED",
    "--force-replace",
    "--namespace",
    "--program",
    "--set",
    "--without-lock",
    "--write",
    "--cfg",
    "--foreground",
    "--format",
    "--no-deps",
    "--omit",
];

fn files_below(directory: &Path, extension: &str) -> Vec<PathBuf> {
    let items = std::fs::read_dir(directory).unwrap().map(|item| item.unwrap().path());
    items
        .flat_map(|path| match path.is_dir() {
            true => files_below(&path, extension),
            false => vec![path],
        })
        .filter(|path| path.extension().is_some_and(|found| found == extension))
        .collect()
}

/// Each page that names flags and variables of the program, with its name.
fn pages() -> Vec<(String, String)> {
    let mut files = files_below(&root().join("docs"), "md");
    files.extend([root().join("README.md"), root().join("deploy/README.md")]);
    files.extend(["design.md", "releasing.md"].map(|page| root().join("contributing").join(page)));
    let name = |path: &Path| path.file_name().unwrap().to_string_lossy().into_owned();
    let files = files.iter().filter(|path| name(path) != BENCHMARKS);
    files.map(|path| (name(path), std::fs::read_to_string(path).unwrap())).collect()
}

/// The text of all manual pages.
fn manual() -> String {
    let directory = kunci_harness::tempdir();
    let made = Command::new(env!("CARGO_BIN_EXE_kunci")).arg("man").arg(directory.path()).output().unwrap();
    assert!(made.status.success(), "{made:?}");
    let pages = std::fs::read_dir(directory.path()).unwrap().map(|item| item.unwrap().path());
    let text: String = pages.map(|path| std::fs::read_to_string(path).unwrap()).collect();
    // The markup of manual pages for a change of font, and for a hyphen.
    ["\\fR", "\\fB", "\\fI"].iter().fold(text, |text, font| text.replace(font, " ")).replace('\\', "")
}

/// The words of a text that begin with `begin` and continue with letters that `goes_on` accepts.
fn words<'text>(text: &'text str, begin: &str, goes_on: impl Fn(char) -> bool) -> BTreeSet<&'text str> {
    let starts = text.match_indices(begin).map(|(at, _)| at);
    let starts = starts.filter(|at| !text[..*at].ends_with(|before: char| goes_on(before)));
    starts
        .map(|at| {
            let rest = &text[at..];
            let end = rest[begin.len()..].find(|letter| !goes_on(letter));
            rest[..end.map_or(rest.len(), |end| begin.len() + end)].trim_end_matches(['-', '_'])
        })
        .collect()
}

#[test]
fn flags_and_variables_that_pages_name_are_there() {
    let manual = manual();
    let is_of_flag = |letter: char| letter.is_ascii_lowercase() || letter.is_ascii_digit() || letter == '-';
    let is_of_variable = |letter: char| letter.is_ascii_uppercase() || letter == '_';
    let (flags, variables) = (words(&manual, "--", is_of_flag), words(&manual, "KUNCI_", is_of_variable));
    assert!(flags.len() > 60 && variables.len() > 35, "{} flags, {variables:?}", flags.len());
    let mut unknown = Vec::new();
    for (page, text) in pages() {
        // In a block of commands, flags may be other programs'.
        let quoted: Vec<&str> =
            text.split('`').skip(1).step_by(2).filter(|text| text.starts_with("--")).collect();
        let quoted = quoted.join(" ");
        for flag in words(&quoted, "--", is_of_flag).difference(&flags) {
            unknown.push(format!("{page}: {flag}"));
        }
        for variable in words(&text, "KUNCI_", is_of_variable).difference(&variables) {
            unknown.push(format!("{page}: {variable}"));
        }
    }
    unknown.retain(|named| !OF_OTHERS.iter().any(|other| named.ends_with(other)));
    assert!(unknown.is_empty(), "no manual page has:\n{}", unknown.join("\n"));
}

/// Only the operator's pages are checked: on other pages, names with `kunci_` are also those of crates, functions and columns.
#[test]
fn metrics_that_the_pages_for_operators_name_exist() {
    let is_of_name = |letter: char| letter.is_ascii_lowercase() || letter.is_ascii_digit() || letter == '_';
    let metrics = std::fs::read_to_string(root().join("docs/metrics.md")).unwrap();
    let there = words(&metrics, "kunci_", is_of_name);
    let text = ["docs/operations.md", "docs/on-call.md", "docs/lost-quorum.md"]
        .map(|page| std::fs::read_to_string(root().join(page)).unwrap())
        .concat();
    let mut named = words(&text, "kunci_", is_of_name);
    named.retain(|name| !there.iter().any(|found| found.starts_with(name)));
    assert!(named.is_empty(), "docs/metrics.md doesn't have {named:?}");
}

#[test]
fn events_have_the_same_kinds_on_both_pages() {
    let http = std::fs::read_to_string(root().join("docs/http.md")).unwrap();
    let metrics = std::fs::read_to_string(root().join("docs/metrics.md")).unwrap();
    let row = metrics.lines().find(|line| line.starts_with("| `kunci_events_total`")).unwrap();
    let counted: BTreeSet<_> =
        row.split_once("by kind as in").unwrap().1.split('`').skip(3).step_by(2).collect();
    let at = http.find("\n| `queued` | ").unwrap();
    let table = http[at + 1..].lines().take_while(|line| line.starts_with("| "));
    let documented: BTreeSet<_> =
        table.flat_map(|line| line.split(" | ").next().unwrap().split('`').skip(1).step_by(2)).collect();
    assert_eq!(counted, documented);
}
