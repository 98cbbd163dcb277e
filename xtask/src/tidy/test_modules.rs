//! The integration tests of a crate are one program, so a file that its `main.rs` doesn't name would never run.

use super::Finding;
use crate::repo::TextFile;

pub(super) fn findings(files: &[TextFile]) -> Vec<Finding> {
    let roots = files
        .iter()
        .filter(|file| file.path.ends_with("/tests/main.rs") || file.path == "tests/root/system/main.rs");
    let mut findings = Vec::new();
    for root in roots {
        let directory = root.path.trim_end_matches("main.rs");
        for file in files.iter().filter(|file| file.path != root.path) {
            let Some(module) = module_in(directory, &file.path) else { continue };
            if !root.text.lines().any(|line| line == format!("mod {module};")) {
                let text = format!("its tests never run: add `mod {module};` to {}", root.path);
                findings.push(Finding { path: file.path.clone(), line: 1, text });
            }
        }
    }
    findings
}

/// The name of the module that this file is, if it is one directly in `directory`.
fn module_in<'a>(directory: &str, path: &'a str) -> Option<&'a str> {
    let name = path.strip_prefix(directory)?.strip_suffix(".rs")?;
    Some(name.strip_suffix("/mod").unwrap_or(name)).filter(|name| !name.contains('/'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_file_that_its_program_does_not_name_is_found() {
        let files = ["main.rs", "a.rs", "a/part.rs", "b.rs", "c/mod.rs"]
            .map(|name| TextFile { path: format!("crates/x/tests/{name}"), text: "mod a;\n".to_owned() });

        let found: Vec<_> = findings(&files).into_iter().map(|finding| finding.path).collect();

        assert_eq!(found, ["crates/x/tests/b.rs", "crates/x/tests/c/mod.rs"]);
    }
}
