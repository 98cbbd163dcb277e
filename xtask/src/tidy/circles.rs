//! Finds directories of a shipped crate that import each other in a circle.

use super::source::RustSource;
use super::{Finding, is_rust, is_test_file};
use crate::repo::TextFile;
use std::collections::{BTreeMap, BTreeSet};

/// A crate, and a module at its top.
type Module<'a> = (&'a str, &'a str);

/// Each import of one directory from another, with its first place.
type Imports<'a> = BTreeMap<(Module<'a>, Module<'a>), (&'a str, usize)>;

pub(super) fn findings(files: &[TextFile]) -> Vec<Finding> {
    let imports = imports(files);
    let in_circle = imports.iter().filter(|((from, to), _)| reaches(&imports, *to, *from));
    let finding =
        |(((_, from), (_, to)), (path, line)): (&(Module<'_>, Module<'_>), &(&str, usize))| Finding {
            path: (*path).to_owned(),
            line: *line,
            text: format!(
                "{from}/ imports {to}/, which leads back to it: move what they share into a module below both"
            ),
        };
    in_circle.map(finding).collect()
}

/// The module that a file belongs to, and whether the file is in that module's directory.
fn module_of(path: &str) -> Option<(Module<'_>, bool)> {
    let (krate, rest) = path.strip_prefix("crates/")?.split_once("/src/")?;
    Some(((krate, rest.split(['/', '.']).next()?), rest.contains('/')))
}

fn imports(files: &[TextFile]) -> Imports<'_> {
    let sources = files.iter().filter(|file| is_rust(file) && !is_test_file(&file.path));
    let sources: Vec<_> = sources.filter_map(|file| Some((file, module_of(&file.path)?))).collect();
    let directories: BTreeSet<_> =
        sources.iter().filter(|(_, (_, is_inside))| *is_inside).map(|(_, (module, _))| *module).collect();
    let mut imports = Imports::new();
    for (file, (from, _)) in sources.iter().filter(|(_, (module, _))| directories.contains(module)) {
        let source = RustSource::of(&file.text);
        let lines =
            source.code.lines().zip(source.test_lines()).enumerate().filter(|(_, (_, is_test))| !is_test);
        for (index, (line, _)) in lines {
            for path in line.split("crate::").skip(1) {
                let name = path.split(|c: char| !c.is_alphanumeric() && c != '_').next().unwrap_or_default();
                if let Some(to) = directories.iter().find(|to| **to == (from.0, name) && *to != from) {
                    imports.entry((*from, *to)).or_insert((&file.path, index + 1));
                }
            }
        }
    }
    imports
}

fn reaches<'a>(imports: &Imports<'a>, start: Module<'a>, goal: Module<'a>) -> bool {
    let (mut seen, mut next) = (BTreeSet::new(), vec![start]);
    while let Some(module) = next.pop() {
        if seen.insert(module) {
            next.extend(imports.keys().filter(|(from, _)| *from == module).map(|(_, to)| *to));
        }
    }
    seen.contains(&goal)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_import_of_a_circle_is_found_and_one_that_only_leads_into_it_is_not() {
        let files = [("a/x", "b"), ("b/x", "c"), ("c/x", "d"), ("c", "a"), ("d/x", "d"), ("e/x", "a")].map(
            |(file, imported)| TextFile {
                path: format!("crates/k/src/{file}.rs"),
                text: format!("use crate::{imported}::Item;\n"),
            },
        );

        let found: Vec<_> = findings(&files).into_iter().map(|finding| finding.path).collect();

        assert_eq!(found, ["a/x", "b/x", "c"].map(|file| format!("crates/k/src/{file}.rs")));
    }
}
