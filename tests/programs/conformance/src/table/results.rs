//! Counts the cells of a run by their clusters and by their verdicts.

use super::cell::{CellVerdict, TableCell};
use super::original;
use std::collections::BTreeMap;

/// Counts the cells by their clusters, and the foreign ones by whether they meet their own server.
pub(super) fn coverage(cells: &[TableCell<'_>]) -> String {
    let mut counts = BTreeMap::new();
    for cell in cells {
        let cluster = if cell.cluster.is_replicated() { "a replicated cluster" } else { "single nodes" };
        let foreign = cell.holder.has("foreign").then(|| match original::obstacle(cell.row, cell.holder) {
            Some(reason) => format!("foreign cells without their own server: {reason}"),
            None => "foreign cells with their own server".to_owned(),
        });
        for kind in foreign.into_iter().chain([format!("cells on {cluster}")]) {
            *counts.entry(kind).or_insert(0) += 1;
        }
    }
    counts.iter().map(|(kind, count)| format!("{count:6} {kind}")).collect::<Vec<_>>().join("\n")
}

pub(super) fn summary(cells: &[TableCell<'_>]) -> String {
    let verdicts = [
        (CellVerdict::Passed, "kept every promise"),
        (CellVerdict::BetterThanOriginal, "kept every promise, but not with the library's own server"),
        (CellVerdict::AsOriginal, "broke a promise as with the library's own server"),
        (CellVerdict::Limit, "showed a stated limit"),
        (CellVerdict::Convicted, "controls were convicted"),
    ];
    let counts = verdicts.map(|(verdict, meaning)| {
        format!("{:6} {meaning}", cells.iter().filter(|cell| cell.verdict == verdict).count())
    });
    format!("{}\n{}", coverage(cells), counts.join("\n"))
}
