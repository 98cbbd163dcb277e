//! Runs the simulator on seeds that nobody ran before, and keeps the ledger of these runs.
//!
//! Owns: the ledger in docs/testing.md, which gets a row for each soak, also for one that failed. Never: commits it.

use crate::repo::Repo;
use crate::{run, sim};
use anyhow::Context;
use serde_json::Value;
use std::fs;

const LEDGER_FILE: &str = "docs/testing.md";
const LEDGER_HEAD: &str = "| date | commit | seeds | hours | failures |";

/// Simulates so many hours, and adds the row.
pub(crate) fn run(repo: &Repo, hours: f64) -> anyhow::Result<()> {
    let ask = |words: &[&str]| run::line_in(repo.root(), words);
    let commit = ask(&["git", "rev-parse", "--short", "HEAD"])?;
    let changes = ask(&["git", "status", "--porcelain", "--", ".", &format!(":!{LEDGER_FILE}")])?;
    let commit = if changes.is_empty() { commit } else { format!("{commit} with changes") };
    let result_file = repo.target().join("soak.json");
    // That of an earlier soak may be there.
    drop(fs::remove_file(&result_file));
    let arguments = ["--hours", &hours.to_string(), "--result-file", &result_file.to_string_lossy()];
    let ran = sim::run(repo, &arguments.map(str::to_owned));
    let Ok(result) = fs::read(&result_file) else {
        return ran.and(Err(anyhow::anyhow!("the simulator left no {}", result_file.display())));
    };
    let result = serde_json::from_slice(&result).context("read the result of the soak")?;
    let row = row(&ask(&["date", "-u", "+%F"])?, &commit, &result).context("read the result of the soak")?;
    let path = repo.root().join(LEDGER_FILE);
    let text = fs::read_to_string(&path).with_context(|| format!("read {LEDGER_FILE}"))?;
    let text = with_row(&text, &row).with_context(|| format!("{LEDGER_FILE} has no line {LEDGER_HEAD}"))?;
    fs::write(&path, text).with_context(|| format!("write {LEDGER_FILE}"))?;
    println!("added to {LEDGER_FILE}: {row}");
    ran
}

fn row(date: &str, commit: &str, result: &Value) -> Option<String> {
    let (seeds, hours) = (result["seeds"].as_str()?, result["hours"].as_f64()?);
    let failed = result["failed"].as_object()?.iter();
    let failed = failed.map(|(seed, property)| Some(format!("{seed} (`{}`)", property.as_str()?)));
    let failed: Vec<String> = failed.collect::<Option<_>>()?;
    let failures = if failed.is_empty() { "none".to_owned() } else { failed.join(", ") };
    Some(format!("| {date} | {commit} | {seeds} | {hours:.1} | {failures} |"))
}

/// The text with one more row at the end of the ledger.
fn with_row(text: &str, row: &str) -> Option<String> {
    let mut lines: Vec<&str> = text.lines().collect();
    let head = lines.iter().position(|line| *line == LEDGER_HEAD)?;
    let rows = lines.iter().skip(head).take_while(|line| line.starts_with('|')).count();
    lines.insert(head + rows, row);
    Some(lines.join("\n") + "\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_soak_becomes_the_last_row_of_the_ledger_with_its_failures() {
        let result = json!({ "seeds": "7..9", "hours": 1.26, "failed": { "8": "s4_quorum" } });
        let row = row("2026-01-02", "abc", &result).unwrap();
        let before = format!("| other |\n\n{LEDGER_HEAD}\n| --- |\n| old |\n");

        let text = with_row(&format!("{before}\nText.\n"), &row).unwrap();

        assert_eq!(text, format!("{before}| 2026-01-02 | abc | 7..9 | 1.3 | 8 (`s4_quorum`) |\n\nText.\n"));
    }

    #[test]
    fn the_documentation_has_the_ledger() {
        assert!(with_row(include_str!("../../../docs/testing.md"), "| row |").is_some());
    }
}
