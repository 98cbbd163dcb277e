//! Checks that the table of findings in docs/on-call.md matches the code. `KUNCI_BLESS=1` rewrites the table.

use crate::commands::doctor::cells::{CELL_CONDITIONS, NAMES_CLOSED};
use crate::commands::doctor::conditions::{CONDITIONS, ConditionSeverity};
use crate::commands::doctor::{cluster, nodes, observe};
use std::path::Path;

/// The line before the generated table, which ends at the next empty line.
const MARK: &str = "<!-- Generated: KUNCI_BLESS=1 cargo test -p kunci-cli doctor:: -->\n\n";

fn row(kind: &str, class: &str, when: &str) -> String {
    format!("| `{kind}` | {class} | {when} |")
}

fn table() -> String {
    let mut lines = vec!["| finding | class | reported when |\n| --- | --- | --- |".to_owned()];
    for one in CONDITIONS {
        let class = match one.severity {
            ConditionSeverity::Alert(name) => format!("[{name}](#{})", name.to_lowercase()),
            ConditionSeverity::Fault => "fault".to_owned(),
            ConditionSeverity::Risk => "risk".to_owned(),
        };
        lines.push(row(one.kind, &class, one.when));
    }
    lines.extend(CELL_CONDITIONS.iter().map(|one| row(one.kind, "cells", one.when)));
    for when in [
        "A cell was replaced without a backup, so all its names are closed.",
        "A cell keeps some names closed, because it lacks their history.",
    ] {
        lines.push(row(NAMES_CLOSED, "cells", when));
    }
    let unread = "The list of cells, or a cell's nodes, closed names or last backup can't be read.";
    lines.push(row("not_checked", "cells", unread));
    lines.join("\n")
}

#[test]
fn the_on_call_page_has_every_finding() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/on-call.md");
    let text = std::fs::read_to_string(&path).unwrap();
    let (before, rest) = text.split_once(MARK).unwrap();
    let (found, after) = rest.split_once("\n\n").unwrap();
    if std::env::var_os("KUNCI_BLESS").is_some() {
        std::fs::write(path, format!("{before}{MARK}{}\n\n{after}", table())).unwrap();
    } else {
        assert!(found == table(), "docs/on-call.md differs from the code: write it with KUNCI_BLESS=1");
    }
}

#[test]
fn the_described_thresholds_are_those_of_the_checks() {
    for (kind, threshold) in [
        ("disk_filling", format!("than {} times the reserve free", nodes::FREE_RESERVES_MIN)),
        ("disk_filling", format!("Or it has less than {} times", nodes::FREE_RESERVES_AMPLE)),
        ("disk", format!("1 in {} of", nodes::SYNCS_PER_SLOW_ONE)),
        ("disk", format!("above {} ms, after at least {} syncs", nodes::SYNC_MS_MAX, nodes::SYNCS_MIN)),
        ("certificate", format!("than {} days", nodes::CERTIFICATE_SECONDS_MIN / 86_400.0)),
        ("clock", format!("than {} minutes", nodes::CLOCKS_DISAGREE_SECONDS_MAX / 60.0)),
        ("wall_clock", format!("than {} s", cluster::WALL_CLOCKS_APART_SECONDS_MAX)),
        ("open_files", format!("plus {}.", nodes::OWN_FILES)),
        ("leader_changes", format!("than {} times", cluster::LEADER_CHANGES_MAX)),
        ("renewals_failing", format!("1 in {} renewals", cluster::RENEWALS_PER_FAILURE)),
        ("queue_growing", format!("than {} requests", cluster::WAITERS_MAX)),
        ("queue_growing", format!("by more than {} in", cluster::WAITERS_ADDED_MAX)),
        ("apply_lag", format!("than {} log entries", cluster::ENTRIES_UNAPPLIED_MAX)),
        ("apply_lag", format!("than {} entries behind", cluster::ENTRIES_BEHIND_MAX)),
        ("backup", format!("for {} hours", cluster::BACKUP_SECONDS_MAX / 3_600.0)),
        ("short_ttl", format!("1 in {} renewals", cluster::RENEWALS_PER_FAILURE)),
        ("short_ttl", format!("least {} renewals", cluster::SAMPLES_MIN)),
        ("long_ttl", format!("first {} listed", observe::LEASES_MAX)),
        ("long_ttl", format!("above {} s", cluster::TTL_MS_SAFE / 1_000)),
        ("long_ttl", format!("above {} times", cluster::TTL_TO_HOLD_MAX)),
        ("long_ttl", format!("least {} releases", cluster::SAMPLES_MIN)),
        ("hot_resource", format!("least {} requests", cluster::QUEUE_LONG)),
        ("hot_resource", format!("The {} longest", observe::QUEUES_MAX)),
    ] {
        let is_described = CONDITIONS.iter().any(|one| one.kind == kind && one.when.contains(&threshold));
        assert!(is_described, "no row {kind} says {threshold:?}");
    }
}
