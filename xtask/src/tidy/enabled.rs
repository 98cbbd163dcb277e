//! Finds out from the sources whether `cargo test` on Linux compiles and runs a test function.
//!
//! It follows the modules from the test's file up to its program. A condition that it doesn't know counts as false.

use super::source::RustSource;
use crate::repo::TextFile;

/// The conditions that hold in CI.
const TRUE_CONDITIONS: [&str; 3] = ["cfg(test)", "cfg(unix)", "cfg(target_os = \"linux\")"];
/// The attributes that may keep a test from running, or from failing, also inside a `cfg_attr`.
const DISABLING: [&str; 4] = ["cfg", "ignore", "path", "should_panic"];

/// `None` if the file has no such test, and an error with the reason if the test may not run.
pub(super) fn check(file: &TextFile, name: &str, files: &[TextFile]) -> Option<Result<(), String>> {
    let attributes = attributes_of(file, &format!("fn {name}("))?;
    let is_test = attributes
        .iter()
        .any(|one| one == "test" || one.starts_with("tokio::test") || one.ends_with("virtual_time::test"));
    is_test.then(|| check_attributes(file, &attributes).and_then(|()| check_module(file, files)))
}

fn check_attributes(file: &TextFile, attributes: &[String]) -> Result<(), String> {
    let disables = |one: &&String| {
        one.split(['(', ')', ',', '=']).any(|word| DISABLING.contains(&word.trim()))
            && !TRUE_CONDITIONS.contains(&one.as_str())
    };
    attributes.iter().find(disables).map_or(Ok(()), |one| Err(format!("{} has `#[{one}]`", file.path)))
}

fn check_module(file: &TextFile, files: &[TextFile]) -> Result<(), String> {
    let module = file.path.trim_end_matches(".rs").trim_end_matches("/mod");
    let (directory, name) = module.rsplit_once('/').unwrap_or_default();
    if matches!(name, "main" | "lib") {
        return check_program(&file.path, files);
    }
    let is_parent = |other: &&TextFile| {
        matches!(other.path.strip_prefix(directory), Some(".rs" | "/mod.rs" | "/main.rs" | "/lib.rs"))
    };
    let declaration = format!("mod {name};");
    let declared =
        files.iter().filter(is_parent).find_map(|one| Some((one, attributes_of(one, &declaration)?)));
    let (parent, attributes) =
        declared.ok_or_else(|| format!("no `{declaration}` declares {}", file.path))?;
    check_attributes(parent, &attributes).and_then(|()| check_module(parent, files))
}

/// Checks that a manifest lets cargo run the tests of the program with this root file.
fn check_program(root: &str, files: &[TextFile]) -> Result<(), String> {
    for manifest in files {
        let Some(package) = manifest.path.strip_suffix("Cargo.toml") else { continue };
        let is_library = root.strip_prefix(package) == Some("src/lib.rs");
        let names_root = |line: &str| {
            let path = line.strip_prefix("path = \"").and_then(|rest| rest.strip_suffix('"'));
            path.is_some_and(|path| joined(package, path) == root)
        };
        let is_target =
            |table: &&str| (is_library && table.starts_with("lib]")) || table.lines().any(names_root);
        let Some(target) = manifest.text.split("\n[").find(is_target).or(is_library.then_some("")) else {
            continue;
        };
        let disables =
            |line: &&str| ["test", "harness", "required-features"].iter().any(|key| line.starts_with(key));
        return target
            .lines()
            .find(disables)
            .map_or(Ok(()), |line| Err(format!("{} has `{line}`", manifest.path)));
    }
    Err(format!("no Cargo.toml has a target for {root}"))
}

/// A path in a manifest, from the root of the repository. `package` ends with a slash.
fn joined(package: &str, path: &str) -> String {
    match path.strip_prefix("../") {
        Some(rest) => joined(package.trim_end_matches('/').trim_end_matches(|c| c != '/'), rest),
        None => format!("{package}{path}"),
    }
}

/// The attributes of the item whose head has this text, with those of its file and of the items around it.
fn attributes_of(file: &TextFile, head: &str) -> Option<Vec<String>> {
    let code = RustSource::of(&file.text).code;
    let mut characters = code.split_once(head)?.0.chars().zip(file.text.chars());
    // Each attribute with the depth at which a `;` or a `}` ends its item.
    let (mut attributes, mut depth) = (Vec::new(), 1);
    while let Some((character, _)) = characters.next() {
        match character {
            '#' => {
                let text: String =
                    characters.by_ref().take_while(|(own, _)| *own != ']').map(|(_, raw)| raw).collect();
                attributes.push((
                    depth - i32::from(text.starts_with('!')),
                    text.trim_start_matches(['!', '[']).to_owned(),
                ));
            }
            '{' => depth += 1,
            '}' | ';' => {
                depth -= i32::from(character == '}');
                attributes.retain(|(own, _)| *own < depth);
            }
            _ => {}
        }
    }
    Some(attributes.into_iter().map(|(_, text)| text).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The verdict about a test, after one replacement in the files of its crate.
    fn after(old: &str, new: &str) -> Option<bool> {
        let files = [
            (
                "c/tests/a/b.rs",
                "//! B.\n#[ignore]\n#[test]\nfn other() {}\n#[cfg(test)]\nmod m {\n#[test]\nfn named() {}\n}",
            ),
            ("c/tests/a.rs", "#[cfg(windows)]\nmod other;\nmod b;"),
            ("c/tests/main.rs", "//! Main.\nmod a;"),
            ("c/Cargo.toml", "[package]\n[[test]]\npath = \"tests/main.rs\"\n[[bin]]\ntest = false"),
        ];
        let files =
            files.map(|(path, text)| TextFile { path: path.to_owned(), text: text.replace(old, new) });
        check(&files[0], "named", &files).map(|verdict| verdict.is_ok())
    }

    #[test]
    fn a_test_runs_only_if_nothing_on_the_way_to_its_program_turns_it_off() {
        assert_eq!(after("mod b;", "#[cfg(target_os = \"linux\")]\nmod b;"), Some(true));
        assert_eq!(after("#[test]\nfn named() {}", "/*\n#[test]\nfn named() {}\n*/"), None);
        assert_eq!(after("#[test]\nfn named", "fn named"), None);
        for (old, new) in [
            ("fn named", "#[should_panic]\nfn named"),
            ("fn named", "#[cfg_attr(unix, ignore)]\nfn named"),
            ("cfg(test)", "cfg(all(test, target_os = \"macos\"))"),
            ("//! B.", "#![cfg(not(debug_assertions))]"),
            ("//! Main.", "#![cfg(windows)]\nuse x;"),
            ("mod a;", "#[cfg(windows)]\npub mod a;"),
            ("mod a;", "/* mod a; */"),
            ("[[test]]", "[[test]]\ntest = false"),
            ("path =", "# path ="),
        ] {
            assert_eq!(after(old, new), Some(false), "{new}");
        }
    }
}
