//! Finds machine-specific paths and marks of unfinished work in any text file.

use super::Finding;
use super::source::RustSource;
use crate::repo::TextFile;

/// Directories that only one machine has. Split in two, so that this file passes its own rule.
const MACHINE_DIRECTORIES: [&str; 3] = [concat!("/", "work/"), concat!("/", "root/"), concat!("/", "home/")];

/// Marks of unfinished work.
const MARKS: [&str; 3] = [concat!("TO", "DO"), concat!("FIX", "ME"), concat!("X", "XX")];

pub(super) fn findings(file: &TextFile) -> Vec<Finding> {
    let finding = |line: usize, text: String| Finding { path: file.path.clone(), line, text };
    let mut findings = Vec::new();
    for (index, line) in file.text.lines().enumerate() {
        if let Some(directory) = MACHINE_DIRECTORIES.iter().find(|directory| has_path(line, directory)) {
            findings.push(finding(
                index + 1,
                format!("a path under {directory} is one machine's: make it relative"),
            ));
        }
    }
    if file.path.ends_with(".md") {
        return findings; // Prose may speak of the marks.
    }
    let is_rust = file.path.ends_with(".rs");
    let marked = if is_rust { RustSource::of(&file.text).comments } else { file.text.clone() };
    for (index, line) in marked.lines().enumerate() {
        if let Some(mark) = MARKS.iter().find(|mark| has_word(line, mark)) {
            findings.push(finding(
                index + 1,
                format!("{mark} marks unfinished work: finish it, or file an issue and remove the mark"),
            ));
        }
    }
    findings
}

/// Whether an absolute path begins with `directory` in this line.
fn has_path(line: &str, directory: &str) -> bool {
    line.match_indices(directory).any(|(at, _)| {
        let before = line[..at].chars().next_back();
        before.is_none_or(|c| !(c.is_alphanumeric() || "._-/})*~".contains(c)))
    })
}

/// Whether `mark` is a whole word in this line.
fn has_word(line: &str, mark: &str) -> bool {
    line.match_indices(mark).any(|(at, _)| {
        let (before, after) = (&line[..at], &line[at + mark.len()..]);
        let is_word_char = |c: char| c.is_alphanumeric() || c == '_';
        !before.ends_with(is_word_char) && !after.starts_with(is_word_char)
    })
}

#[cfg(test)]
mod tests {
    use super::super::tests::check;
    use super::*;

    #[test]
    fn a_path_of_one_machine_is_found_in_any_file() {
        let line = format!("see `{}main/x`", MACHINE_DIRECTORIES[0]);

        assert_eq!(check("docs/a.md", &line).len(), 1);
        assert_eq!(check("a.toml", &format!("x = \"{}y\"", MACHINE_DIRECTORIES[1])).len(), 1);
    }

    #[test]
    fn the_same_words_inside_another_path_pass() {
        let line = format!("docs{0}a.md https://example.org{0}x ${{dir}}{0}y", MACHINE_DIRECTORIES[0]);

        assert_eq!(check("docs/a.md", &line), [""; 0]);
    }

    #[test]
    fn a_mark_of_unfinished_work_is_found_even_with_an_issue_number() {
        let mark = MARKS[0];
        assert!(check("a.toml", &format!("# {mark}: later"))[0].contains("unfinished work"));
        assert!(check("a.toml", &format!("# {mark}(#12): later"))[0].contains("unfinished work"));
        assert_eq!(
            check("crates/api/src/a.rs", &format!("//! Head.\nconst A: &str = \"{mark}\";\n")),
            [""; 0]
        );
    }
}
