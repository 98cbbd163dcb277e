//! Finds top-level modules of a shipped crate that import each other in a circle.

use super::source::RustSource;
use super::{Finding, is_rust, is_test_file};
use crate::repo::TextFile;
use std::collections::{BTreeMap, BTreeSet};

/// The module with the simulator's deliberate bugs. It reaches into every layer, and no shipped build has it.
const INJECTED: &str = "injected";

/// A crate, and a module at its top.
type Module<'a> = (&'a str, &'a str);

/// Each import of one module from another, with its first place.
type Imports<'a> = BTreeMap<(Module<'a>, Module<'a>), (&'a str, usize)>;

/// For each crate and name at its root, the module that defines it.
type RootNames<'a> = BTreeMap<(&'a str, String), Module<'a>>;

pub(super) fn findings(files: &[TextFile]) -> Vec<Finding> {
    let imports = imports(files);
    let in_circle = imports.iter().filter(|((from, to), _)| reaches(&imports, *to, *from));
    let finding = |(((_, from), (_, to)), (path, line)): (&(Module<'_>, Module<'_>), &(&str, usize))| {
        Finding {
            path: (*path).to_owned(),
            line: *line,
            text: format!(
                "`{from}` imports `{to}`, which leads back to it: move what they share into a module below both"
            ),
        }
    };
    in_circle.map(finding).collect()
}

/// The module that a file belongs to, and how many `super`s lead from the file to the crate's root.
fn module_of(path: &str) -> Option<(Module<'_>, usize)> {
    let (krate, rest) = path.strip_prefix("crates/")?.split_once("/src/")?;
    Some(((krate, rest.split(['/', '.']).next()?), rest.trim_end_matches("/mod.rs").split('/').count()))
}

fn imports(files: &[TextFile]) -> Imports<'_> {
    let sources = files.iter().filter(|file| is_rust(file) && !is_test_file(&file.path));
    let sources: Vec<_> = sources.filter_map(|file| Some((file, module_of(&file.path)?))).collect();
    let mut names: RootNames<'_> =
        sources.iter().map(|(_, (module, _))| ((module.0, module.1.to_owned()), *module)).collect();
    for (file, ((krate, _), _)) in sources.iter().filter(|(_, (module, _))| module.1 == "lib") {
        add_exports(&mut names, krate, &RustSource::of(&file.text).code);
    }
    let mut imports = Imports::new();
    for (file, (from, depth)) in sources.into_iter().filter(|(_, (module, _))| module.1 != INJECTED) {
        let source = RustSource::of(&file.text);
        let (code, is_test, upwards) = (&source.code, source.test_lines(), "super::".repeat(depth));
        for (at, root) in code.match_indices("crate::").chain(code.match_indices(&upwards)) {
            let index = code[..at].matches('\n').count();
            let imported = first_names(&code[at + root.len()..])
                .into_iter()
                .filter_map(|name| names.get(&(from.0, name.to_owned())));
            for to in imported.filter(|to| **to != from && !is_test[index]) {
                imports.entry((from, *to)).or_insert((&file.path, index + 1));
            }
        }
    }
    imports
}

/// Adds the names that a crate's root takes from its modules, since `crate::Name` imports from them too.
fn add_exports<'a>(names: &mut RootNames<'a>, krate: &'a str, root: &str) {
    for statement in root.split(';') {
        let mut path = identifiers(statement)
            .skip_while(|word| *word != "use")
            .filter(|word| !matches!(*word, "use" | "crate" | "self"));
        let Some(&module) = path.next().and_then(|first| names.get(&(krate, first.to_owned()))) else {
            continue;
        };
        for name in path {
            names.entry((krate, name.to_owned())).or_insert(module);
        }
    }
}

/// The first name of the path that `code` begins with, or of each path in a group such as `{a::{b, c}, d}`.
fn first_names(code: &str) -> Vec<&str> {
    let Some(group) = code.strip_prefix('{') else { return identifiers(code).take(1).collect() };
    let (mut names, mut depth) = (Vec::new(), 1);
    for piece in group.split_inclusive([',', '{', '}']) {
        match depth {
            0 => break,
            1 => names.extend(identifiers(piece).next()),
            _ => {}
        }
        depth += i32::from(piece.ends_with('{')) - i32::from(piece.ends_with('}'));
    }
    names
}

fn identifiers(code: &str) -> impl Iterator<Item = &str> {
    code.split(|c: char| !c.is_alphanumeric() && c != '_').filter(|word| !word.is_empty())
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

    /// Whether this text of `b.rs` closes a circle with `a.rs`.
    fn closes_circle(text: &str) -> bool {
        let files = [("lib", "pub use a::{One, Two};"), ("a", "use crate::b::Item;"), ("b", text), ("c", "")];
        let files = files
            .map(|(name, text)| TextFile { path: format!("crates/k/src/{name}.rs"), text: text.to_owned() });
        !findings(&files).is_empty()
    }

    #[test]
    fn a_circle_of_files_is_found_however_the_import_is_written() {
        for text in [
            "use crate::a;",
            "use crate::{\nc::{X, Y},\na::One,\n};",
            "use super::a::One;",
            "fn f(_: crate::Two) {}",
        ] {
            assert!(closes_circle(text), "{text}");
        }
    }

    #[test]
    fn tests_comments_and_inner_modules_of_the_same_name_close_no_circle() {
        for text in [
            "#[cfg(test)]\nmod tests { use crate::a; }",
            "/// [`crate::a`]",
            "use crate::{c::{x, a}};\nfn f(x: X, a: X) {}",
        ] {
            assert!(!closes_circle(text), "{text}");
        }
    }
}
