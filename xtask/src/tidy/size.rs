//! Limits the length of source files, without their tests, and of the README.

use super::source::RustSource;
use super::{Finding, is_test_file};
use crate::repo::TextFile;

/// Over this, splitting is advised.
const LINES_ADVISED: usize = 400;
/// Over this, it is a fault.
const LINES_MAX: usize = 600;
/// The front page leads to the other pages, and doesn't repeat them.
const README_LINES_MAX: usize = 150;

/// The finding for a README.md that is too long.
pub(super) fn of_readme(file: &TextFile) -> Option<Finding> {
    let lines = (file.path == "README.md").then(|| file.text.lines().count())?;
    let text = format!("{lines} lines, expected at most {README_LINES_MAX}: move a part into docs/");
    (lines > README_LINES_MAX).then(|| Finding { path: file.path.clone(), line: 1, text })
}

/// The finding for a file that is too long.
pub(super) fn findings(file: &TextFile) -> Option<Finding> {
    let lines = lines_without_tests(file);
    (lines > LINES_MAX).then(|| finding(file, lines, LINES_MAX))
}

/// What to say of a file that is getting long.
pub(super) fn advice(file: &TextFile) -> Option<Finding> {
    let lines = lines_without_tests(file);
    (lines > LINES_ADVISED && lines <= LINES_MAX).then(|| finding(file, lines, LINES_ADVISED))
}

fn finding(file: &TextFile, lines: usize, most: usize) -> Finding {
    let text = format!("{lines} lines without tests, expected at most {most}: split it by responsibility");
    Finding { path: file.path.clone(), line: 1, text }
}

fn lines_without_tests(file: &TextFile) -> usize {
    if is_test_file(&file.path) {
        return 0;
    }
    RustSource::of(&file.text).test_lines().iter().filter(|is_test| !**is_test).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(path: &str, lines: usize, test_lines: usize) -> TextFile {
        let tests = format!("#[cfg(test)]\nmod tests {{\n{}}}\n", "// t\n".repeat(test_lines));
        TextFile { path: path.to_owned(), text: "// c\n".repeat(lines) + &tests }
    }

    #[test]
    fn only_lines_without_tests_count() {
        let long = file("crates/a/src/b.rs", 601, 900);
        assert!(findings(&long).is_some_and(|finding| finding.text.starts_with("601 lines")));
        assert!(advice(&long).is_none());

        let getting_long = file("crates/a/src/b.rs", 600, 900);
        assert!(findings(&getting_long).is_none());
        assert!(advice(&getting_long).is_some());
    }

    #[test]
    fn only_the_front_page_is_held_to_150_lines() {
        let check = |path, lines| super::super::tests::check(path, &"text\n".repeat(lines));
        assert_eq!(check("README.md", 151), ["1: 151 lines, expected at most 150: move a part into docs/"]);
        assert_eq!(check("README.md", 150), [""; 0]);
        assert_eq!(check("sdk/go/README.md", 151), [""; 0]);
    }

    #[test]
    fn files_of_tests_may_be_long() {
        for path in ["crates/a/tests/b.rs", "crates/a/src/tests.rs", "crates/a/src/tests/b.rs"] {
            assert!(findings(&file(path, 700, 0)).is_none(), "{path}");
        }
    }
}
