//! The consensus library is named in one directory, so that it can be read, updated or exchanged there.

use super::source::RustSource;
use super::{Finding, is_test_file};
use crate::repo::TextFile;

/// The only module that may name the library. This prefix matches both the module's file and its directory.
const HOME: &str = "crates/replica/src/quorum";
/// The library's types under kunci's names, which the stores use too.
const TYPES: &str = "crates/replica/src/raft_types";

pub(super) fn findings(file: &TextFile, source: &RustSource) -> Vec<Finding> {
    if file.path.starts_with(HOME) || file.path.starts_with(TYPES) || is_test_file(&file.path) {
        return Vec::new();
    }
    let named = source.identifiers().filter(|(_, name)| *name == "openraft");
    let text =
        format!("openraft is named outside {HOME}: use the names of `raft_types`, or move the code there");
    named.map(|(line, _)| Finding { path: file.path.clone(), line, text: text.clone() }).collect()
}

#[cfg(test)]
mod tests {
    use super::super::tests::check;

    #[test]
    fn the_library_is_found_outside_its_directory() {
        let text = "//! Head.\nuse openraft::Raft;\n";
        assert_eq!(check("crates/replica/src/requests/batcher.rs", text).len(), 1);
        assert!(check("crates/replica/src/quorum/log.rs", text).is_empty());
    }
}
