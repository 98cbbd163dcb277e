//! Prints the table and its counts, and writes the result of each cell to a file.

use super::cell::{CellVerdict, TableCell};
use super::holder::HolderKind;
use super::original;
use anyhow::Context;
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;

const MARKS: [(CellVerdict, char, &str); 6] = [
    (CellVerdict::Passed, '.', "passed"),
    (CellVerdict::BetterThanOriginal, '+', "passed, and failed with the library's own server"),
    (CellVerdict::AsOriginal, '=', "failed as with the library's own server"),
    (CellVerdict::Limit, 'L', "stated limits"),
    (CellVerdict::Convicted, 'C', "controls that the judge convicted"),
    (CellVerdict::Failed, 'F', "failed"),
];

fn mark(cell: &TableCell<'_>) -> char {
    MARKS.iter().find(|(verdict, ..)| *verdict == cell.verdict).map_or(' ', |(_, mark, _)| *mark)
}

/// The cells are in the order of their rows.
pub(super) fn print_table(holders: &[HolderKind], cells: &[TableCell<'_>]) {
    let names = holders.iter().map(|holder| &holder.name);
    let columns: Vec<_> = names.filter(|name| cells.iter().any(|cell| cell.holder.name == **name)).collect();
    for (column, name) in columns.iter().enumerate() {
        println!("{}{name}", "| ".repeat(column));
    }
    for row in cells.chunk_by(|one, next| one.row.name == next.row.name) {
        let of_holder =
            |name: &&String| [row.iter().find(|cell| cell.holder.name == **name).map_or(' ', mark), ' '];
        println!("{} {}", columns.iter().flat_map(of_holder).collect::<String>(), row[0].row.name);
    }
}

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

pub(super) fn summary(cells: &[TableCell<'_>], total: usize) -> String {
    let verdicts = MARKS.map(|(verdict, mark, meaning)| {
        format!("{mark} {:4} {meaning}", cells.iter().filter(|cell| cell.verdict == verdict).count())
    });
    format!("{} of the table's {total} cells ran\n{}\n{}", cells.len(), coverage(cells), verdicts.join("\n"))
}

pub(super) fn record(
    file: &Path,
    kunci: &Path,
    summary: &str,
    cells: &[TableCell<'_>],
) -> anyhow::Result<()> {
    let answer = |command: &mut Command| match command.output() {
        Ok(output) if output.status.success() => String::from_utf8_lossy(&output.stdout).trim().to_owned(),
        _ => "unknown".to_owned(),
    };
    let version = answer(Command::new(kunci).arg("--version"));
    let commit = answer(
        Command::new("git").args(["describe", "--always", "--dirty"]).current_dir(super::repository()),
    );
    let mut lines = vec![format!("program: {version}\ncommit of the tests: {commit}\n{summary}\n")];
    for cell in cells {
        let mut line =
            format!("{} {} | nodes: {} | {}", mark(cell), cell.title(), cell.cluster.size(), cell.with_kunci);
        if !cell.with_original.0.is_empty() {
            line += &format!(" | with its own server, {}", cell.with_original);
        }
        lines.push(line);
    }
    file.parent().map(fs::create_dir_all).transpose()?;
    fs::write(file, lines.join("\n") + "\n").with_context(|| format!("write {}", file.display()))
}
