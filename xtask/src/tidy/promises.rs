//! Checks that each promise of contributing/evidence.md names a test, and that CI runs every test that the page names.
//!
//! The tests that contributing/tests-by-topic.md names only have to exist.

use super::{Finding, enabled};
use crate::ci;
use crate::repo::TextFile;

const GUARANTEES: &str = "docs/guarantees.md";
const EVIDENCE: &str = "contributing/evidence.md";

/// The pages, each with a number of tests that it exceeds. Fewer would mean that links have a form that isn't checked.
const PAGES: [(&str, usize); 2] = [(EVIDENCE, 70), ("contributing/tests-by-topic.md", 38)];

/// The promises that other pages and the code refer to.
const NUMBERED: &str = "S1 S2 S3 S4 S5 S6 S7 S8 S9 S10 S11 L1 L2 L3 L4";

/// The sections that promise nothing themselves. Every other section needs a test.
const WITHOUT_PROMISE: [&str; 6] =
    ["Guarantees", "Safety", "Liveness", "Time", "What isn't tested", "What has never run"];

/// The sections in which each item of the list is a promise.
const LISTS: [&str; 2] = ["Ways to hold a lock", "Other promises"];

const TRANSCRIPTS: &str = "crates/core/tests/transcripts/";
/// The test that replays every file in [`TRANSCRIPTS`], and its own file.
const TRANSCRIPT_RUNNER: (&str, &str) = ("transcripts_hold", "crates/core/tests/replay.rs");

/// The scenarios of the renewer, which every library plays.
const PLAYS: &str = "tests/vectors/renewer.txt";

const TASK: &str = "cargo xtask ";

pub(super) fn findings(files: &[TextFile]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (path, count_min) in PAGES {
        let Some(page) = files.iter().find(|file| file.path == path) else { continue };
        let mut found = bad_links(page, files);
        let count = named_tests(&page.text).count();
        if count <= count_min {
            found.push((1, format!("only {count} tests are named: link each as [`name`](../file.rs)")));
        }
        if path == EVIDENCE {
            found.extend(untested(&page.text));
            let promised =
                files.iter().filter(|file| file.path == GUARANTEES).flat_map(|file| file.text.lines());
            let lacking =
                promised.filter(|line| line.starts_with("##") && !page.text.lines().any(|own| own == *line));
            found.extend(lacking.map(|heading| (1, format!("add the section `{heading}` of {GUARANTEES}"))));
            let lacks = |id: &&str| page.text.matches(&format!("\n### {id} ")).count() != 1;
            found.extend(NUMBERED.split(' ').filter(lacks).map(|id| (1, format!("give {id} one section"))));
        }
        findings.extend(found.into_iter().map(|(line, text)| Finding { path: path.to_owned(), line, text }));
    }
    findings
}

/// The links to tests, each as its text and the path of its file from the root.
fn named_tests(text: &str) -> impl Iterator<Item = (&str, String)> {
    text.split('[').skip(1).filter_map(|link| {
        let (shown, rest) =
            link.split_once("](").filter(|(shown, _)| shown.starts_with('`') || shown.contains('_'))?;
        let (name, (file, _)) = (shown.trim_matches('`'), rest.split_once([')', '#'])?);
        let path = file.strip_prefix("../").map_or_else(|| format!("docs/{file}"), str::to_owned);
        let is_test = path.ends_with(".rs") || path.starts_with(TRANSCRIPTS) || path == PLAYS;
        (is_test || name.starts_with(TASK)).then_some((name, path))
    })
}

/// The promises that name no test, by their lines.
fn untested(page: &str) -> Vec<(usize, String)> {
    let mut promises = Vec::new();
    let mut section = "";
    for (number, line) in (1..).zip(page.lines()) {
        if line.starts_with('#') {
            section = line.trim_start_matches(['#', ' ']);
            promises.push((number, WITHOUT_PROMISE.contains(&section) || LISTS.contains(&section)));
        } else if LISTS.contains(&section) && ["- ", "* ", "+ "].iter().any(|mark| line.starts_with(mark)) {
            promises.push((number, false));
        }
        if let Some((_, is_tested)) = promises.last_mut() {
            *is_tested |= named_tests(line).next().is_some();
        }
    }
    let advice = "this promise names no test: link one that CI runs, as [`name`](../file.rs)";
    promises
        .into_iter()
        .filter(|(_, is_tested)| !is_tested)
        .map(|(line, _)| (line, advice.to_owned()))
        .collect()
}

fn bad_links(page: &TextFile, files: &[TextFile]) -> Vec<(usize, String)> {
    let mut found = Vec::new();
    for (number, line) in (1..).zip(page.text.lines()) {
        for (name, path) in named_tests(line) {
            match check_run_by_ci(name, &path, files) {
                None => found.push((number, format!("{path} has no test `{name}`: correct the link"))),
                Some(Err(why)) if page.path == EVIDENCE => {
                    found.push((
                        number,
                        format!("CI doesn't run `{name}`, since {why}: change that, or name another test"),
                    ));
                }
                Some(_) => {}
            }
        }
    }
    found
}

/// `None` if there is no such test, and an error with the reason if CI doesn't run it.
fn check_run_by_ci(name: &str, path: &str, files: &[TextFile]) -> Option<Result<(), String>> {
    let by =
        |is_run: bool| is_run.then_some(()).ok_or_else(|| "no step of xtask/src/ci.rs has it".to_owned());
    if name.starts_with(TASK) {
        return Some(by(ci::has_step(name)));
    }
    let file = files.iter().find(|file| file.path == path)?;
    if path == PLAYS {
        return file.text.contains(&format!("\nplay {name}\n")).then_some(Ok(()));
    }
    if path.starts_with(TRANSCRIPTS) {
        let (runner, runner_path) = TRANSCRIPT_RUNNER;
        let has_entry = file.text.lines().any(|line| line.starts_with('@'));
        return check_run_by_ci(runner, runner_path, files).filter(|_| has_entry);
    }
    Some(enabled::check(file, name, files)?.and_then(|()| by(ci::runs_test(path, name))))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(path: &str, text: &str) -> TextFile {
        TextFile { path: path.to_owned(), text: text.to_owned() }
    }

    #[test]
    fn a_section_or_an_item_without_a_test_is_found() {
        let page = "## Safety\n### S1 A\n[`a`](../a.rs)\n### S12 B\n[`b`](b.md)\n\
                    ## Other promises\n* **C**\n- **D**\n  [d_e](../d.rs)\n";

        let lines: Vec<_> = untested(page).into_iter().map(|(line, _)| line).collect();

        assert_eq!(lines, [4, 7]);
    }

    #[test]
    fn only_a_test_that_a_step_of_ci_runs_may_be_named() {
        let tests = "#[test]\nfn a_full_disk() {}\nfn helper() {}\n\
                     #[ignore]\n#[test]\nfn a_failed_sync() {}\n";
        let (disks, stray) = ("tests/root/faults/cases/disks.rs", "tests/root/faults/cases/stray.rs");
        let files = [
            file("tests/root/system/Cargo.toml", "[[test]]\npath = \"../faults/main.rs\"\n"),
            file("tests/root/faults/main.rs", "mod cases;\n"),
            file("tests/root/faults/cases.rs", "mod disks;\n"),
            file(disks, tests),
            file(stray, tests),
        ];

        for (name, path, expected) in [
            ("a_full_disk", disks, None),
            ("a_full_disk", stray, Some("CI doesn't run")),
            ("a_failed_sync", disks, Some("CI doesn't run")),
            ("helper", disks, Some("has no test")),
            ("gone", disks, Some("has no test")),
            ("cargo xtask sim", "README.md", None),
            ("cargo xtask fuzz", "README.md", Some("CI doesn't run")),
        ] {
            let found = bad_links(&file(EVIDENCE, &format!("[`{name}`](../{path})")), &files);
            assert_eq!(found.is_empty(), expected.is_none(), "{name}: {found:?}");
            assert!(found.iter().all(|(_, text)| text.contains(expected.unwrap())), "{name}: {found:?}");
        }
    }
}
