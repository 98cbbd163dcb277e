//! Finds every command that a message or a runbook advises, and checks that `advice.txt` gives it a test.
//!
//! A [`Site`](super::site::Site) fails its test unless that has followed all the advice that the list gives it.

use crate::commands::verbs;
use kunci_harness::root;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

const LIST: &str = include_str!("advice.txt");
const ON_CALL: &str = include_str!("../../../../docs/on-call.md");
/// The flags that advice may leave out: they name the cluster or choose the output, or the command asks for them.
const IMPLIED: &str =
    "--endpoints --ca --access-token-file --config --data --json --once --token --reason --lease-file --yes";
/// The files whose texts are help, and answer no problem.
const HELP: [&str; 5] =
    ["exec/help.rs", "command_line/overview.rs", "server/flags.rs", "setting/rows.rs", "http/backup.rs"];

/// Every command, such as `kunci cells move`, and every group of commands, such as `kunci cells`.
static COMMANDS: LazyLock<BTreeSet<String>> = LazyLock::new(|| {
    let with_groups = |verb: Vec<String>| (1..=verb.len()).map(move |words| verb[..words].join(" "));
    verbs(&[]).into_iter().flat_map(with_groups).map(|words| format!("kunci {words}")).collect()
});

/// The commands in a text, each as its subcommands and flags, without values.
pub(super) fn commands_in(text: &str) -> Vec<String> {
    let command = |(at, _)| {
        let line =
            text[at..].split(['`', '"', '\n', ';', '|']).next()?.split(". ").next()?.split(" -- ").next()?;
        let is_named = |name: &&String| format!("{line} ").starts_with(&format!("{name} "));
        let name = COMMANDS.iter().filter(is_named).max_by_key(|name| name.len())?;
        let is_needed = |word: &&str| word.starts_with("--") && !IMPLIED.split(' ').any(|flag| flag == *word);
        let flags: BTreeSet<_> = line.split([' ', '=']).filter(is_needed).collect();
        let is_noun = text[..at].ends_with(" a ");
        (!is_noun).then(|| flags.iter().fold(name.clone(), |command, flag| format!("{command} {flag}")))
    };
    text.match_indices("kunci ").filter_map(command).collect()
}

/// The text below a heading, up to the next one of its level.
pub(super) fn section<'a>(page: &'a str, heading: &str) -> &'a str {
    let level = heading.split_once(' ').unwrap().0;
    let rest = page.split_once(&format!("\n{heading}\n")).unwrap_or_else(|| panic!("no heading {heading}")).1;
    rest.split(&format!("\n{level} ")).next().unwrap()
}

pub(super) fn runbook(name: &str) -> &'static str {
    section(ON_CALL, &format!("### {name}"))
}

/// A source file below `crates`, without its comments, tests and pages of help.
pub(super) fn messages(file: impl AsRef<Path>) -> String {
    let text = std::fs::read_to_string(root().join("crates").join(file)).unwrap();
    let (mut kept, mut is_help) = (String::new(), false);
    for line in text.lines().map(str::trim).take_while(|line| !line.ends_with("mod tests {")) {
        if is_help {
            is_help = !line.replace("\\\"", "").contains('"');
        } else if line.ends_with("= \"\\") {
            is_help = true;
        } else if !line.starts_with("//") {
            kept += &line.strip_suffix('\\').map_or_else(|| format!("{line}\n"), str::to_owned);
        }
    }
    kept
}

/// The list's lines: test, command and places.
fn rows() -> impl Iterator<Item = [&'static str; 3]> {
    let lines = LIST.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.map(|line| line.split(" | ").map(str::trim).collect::<Vec<_>>().try_into().unwrap())
}

/// The commands that the test with this site has to follow.
pub(super) fn due_at(site: &str) -> BTreeSet<String> {
    rows().filter(|[test, ..]| *test == site).map(|[_, command, _]| command.to_owned()).collect()
}

fn rust_files(directory: &Path) -> Vec<PathBuf> {
    let paths = std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    let paths = paths.filter(|path| path.file_stem().is_some_and(|stem| stem != "tests"));
    let all = paths.flat_map(|path| if path.is_dir() { rust_files(&path) } else { vec![path] });
    all.filter(|path| path.extension().is_some_and(|end| end == "rs")).collect()
}

#[test]
fn every_advised_command_is_listed() {
    let crates = root().join("crates");
    let files = rust_files(&crates).into_iter().filter(|file| !HELP.iter().any(|help| file.ends_with(help)));
    let place = |file: &Path| file.strip_prefix(&crates).unwrap().to_str().unwrap().replace("/src", "");
    // The table of findings repeats the advice in the source.
    let runbooks = ("runbooks".to_owned(), ON_CALL.split_once("\n## Every finding").unwrap().0.to_owned());
    let mut counts = BTreeMap::<_, usize>::new();
    for (place, text) in files.map(|file| (place(&file), messages(file))).chain([runbooks]) {
        for command in commands_in(&text) {
            *counts.entry(format!("{command} | {place}")).or_default() += 1;
        }
    }
    let found: BTreeSet<_> = counts
        .into_iter()
        .map(|(advice, count)| if count > 1 { format!("{advice}*{count}") } else { advice })
        .collect();
    let listed: BTreeSet<_> = rows()
        .flat_map(|[_, command, places]| places.split(' ').map(move |place| format!("{command} | {place}")))
        .collect();

    let (new, gone): (Vec<_>, Vec<_>) =
        (found.difference(&listed).collect(), listed.difference(&found).collect());
    assert!(
        found == listed,
        "follow this advice in a test, and add it to advice.txt: {new:#?}\nremove: {gone:#?}"
    );
}

#[test]
fn every_listed_test_exists() {
    let here = root().join("tests/root/system");
    let code: String =
        rust_files(&here.join("secured")).iter().map(|file| std::fs::read_to_string(file).unwrap()).collect();
    for [test, command, _] in rows() {
        let has_site =
            ["formed", "started"].iter().any(|how| code.contains(&format!("Site::{how}(\"{test}\")")));
        let is_of_store = command.starts_with("kunci fence ") && here.join(test).is_file();
        assert!(has_site || is_of_store, "{command}: there is no test {test}");
    }
}
