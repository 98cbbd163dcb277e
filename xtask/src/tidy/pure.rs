//! Checks the purity rules of `types` and `core` that the compiler can't enforce.

use super::source::RustSource;
use super::{Finding, is_in_crate};
use crate::repo::TextFile;

const CRATES: [&str; 2] = ["types", "core"];

/// The attributes that the root file of each of these crates must have, and why.
const ATTRIBUTES: [(&str, &str); 2] = [
    ("#![no_std]", "it keeps out clocks, files, threads and sockets"),
    ("#![forbid(unsafe_code)]", "nothing here needs it"),
];

pub(super) fn findings(file: &TextFile, source: &RustSource) -> Vec<Finding> {
    let directory = file.path.split_once("/src/").map_or("", |(directory, _)| directory);
    if !is_in_crate(&file.path, &CRATES) || directory.is_empty() {
        return Vec::new();
    }
    let finding = |line: usize, text: String| Finding { path: file.path.clone(), line, text };
    let mut findings: Vec<_> = source
        .identifiers()
        .filter(|(_, word)| *word == "async")
        .map(|(line, _)| {
            finding(line, "`async` in a pure crate: data in, data out; whoever hosts it waits".to_owned())
        })
        .collect();
    if file.path == format!("{directory}/src/lib.rs") {
        let missing = ATTRIBUTES.iter().filter(|(attribute, _)| !source.code.contains(attribute));
        findings
            .extend(missing.map(|(attribute, why)| finding(1, format!("`{attribute}` is missing: {why}"))));
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::super::tests::check;

    #[test]
    fn async_in_the_core_is_found_and_elsewhere_passes() {
        let text = "//! Head.\nasync fn f() {}\n";

        assert_eq!(check("crates/core/src/a.rs", text).len(), 1);
        assert_eq!(check("crates/server/src/a.rs", text), [""; 0]);
    }

    #[test]
    fn the_root_of_a_pure_crate_says_no_std_and_forbids_unsafe() {
        let found = check("crates/types/src/lib.rs", "//! Head.\n#![no_std]\n");

        assert_eq!(found, ["1: `#![forbid(unsafe_code)]` is missing: nothing here needs it"]);
    }
}
