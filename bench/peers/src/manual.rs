//! Chooses the figures of docs/performance.md, and writes them into that page.
//!
//! Systems and workloads have the names that the printed report gives them.

use crate::chart::{self, Bar, Chart};
use crate::spread::Spread;
use anyhow::Context;
use std::fs;
use std::path::Path;

/// What one workload gave on one system in one round.
pub(crate) struct Sample {
    pub(crate) system: String,
    pub(crate) workload: String,
    pub(crate) per_second: Option<f64>,
    pub(crate) p50_ms: f64,
    pub(crate) p99_ms: Option<f64>,
    /// The processor time of all servers for one request.
    pub(crate) cpu_us: Option<f64>,
    /// The resident memory of the largest server.
    pub(crate) memory_mib: Option<f64>,
}

/// A system in a table.
#[derive(Clone, Copy)]
struct Column {
    head: &'static str,
    system: &'static str,
    /// The workloads that the system can't run, each with the reason that its cell shows.
    unable: &'static [(&'static str, &'static str)],
}

/// A figure of a workload in a table.
#[derive(Clone, Copy)]
struct Row {
    head: &'static str,
    workload: &'static str,
    figure: fn(&Sample) -> Option<f64>,
}

/// A table, and the name of its place in the page.
struct Table {
    place: &'static str,
    columns: &'static [Column],
    rows: &'static [Row],
}

const fn column(head: &'static str, system: &'static str) -> Column {
    Column { head, system, unable: &[] }
}

const fn row(head: &'static str, workload: &'static str, figure: fn(&Sample) -> Option<f64>) -> Row {
    Row { head, workload, figure }
}

const PERFORMANCE: &str = "docs/performance.md";
const PICTURE: &str = "docs/performance.svg";

const SOURCE: Column = column("kunci, source install", "kunci (source)");
const SHIPPED: Column = column("kunci, shipped build", "kunci (shipped)");
const ETCD: Column = column("etcd", "etcd");
const ZOOKEEPER: Column = column("ZooKeeper", "ZooKeeper");
const REDIS: Column = Column {
    unable: &[
        (HAND_OFFS.workload, "no queue"),
        (KILLED.workload, "no failover"),
        (SILENT.workload, "no failover"),
    ],
    ..column("one Redis", "Redis")
};
const REDIS_PROTOCOL: Column = Column {
    unable: &[
        (HAND_OFFS.workload, "no queue"),
        (KILLED.workload, "one address"),
        (SILENT.workload, "one address"),
    ],
    ..column("Redis client", "kunci's Redis protocol (source)")
};
const ETCD_PROTOCOL: Column = column("etcd client", "kunci's etcd protocol (source)");
const PRIORITY: Column = column("priority mode", "kunci by priority (source)");

const CYCLES_1: Row = row("cycles a second, 1 caller", "cycles-1", |run| run.per_second);
const CYCLES_64: Row = row("cycles a second, 64 callers", "cycles-64", |run| run.per_second);
const CYCLES_512: Row = row("cycles a second, 512 callers", "cycles-512", |run| run.per_second);
const HAND_OFFS: Row = row("hand-offs a second, 100 callers", "hand-off-100", |run| run.per_second);
const KILLED: Row =
    row("ms to a grant after the leader is killed", "leader-killed-200", |run| Some(run.p50_ms));
const SILENT: Row =
    row("ms to a grant after the leader goes silent", "leader-silent-200", |run| Some(run.p50_ms));
const P99_512: Row = row("p99 of acquires in ms, 512 callers", "cycles-512", |run| run.p99_ms);

const PEERS: Table = Table {
    place: "peers",
    columns: &[SOURCE, SHIPPED, ETCD, ZOOKEEPER, REDIS],
    rows: &[
        CYCLES_1,
        CYCLES_64,
        CYCLES_512,
        HAND_OFFS,
        row("median acquire in ms, 1 caller", "cycles-1", |run| Some(run.p50_ms)),
        row("p99 of acquires in ms, 1 caller", "cycles-1", |run| run.p99_ms),
        P99_512,
        KILLED,
        SILENT,
        row("CPU µs for a request, 1 caller", "cycles-1", |run| run.cpu_us),
        row("CPU µs for a request, 512 callers", "cycles-512", |run| run.cpu_us),
        row("MiB of the largest server after a short load, 1 caller", "cycles-1", |run| run.memory_mib),
        row("MiB of the largest server after a short load, 512 callers", "cycles-512", |run| run.memory_mib),
    ],
};

const TABLES: [Table; 2] = [
    PEERS,
    Table {
        place: "protocols",
        columns: &[REDIS_PROTOCOL, ETCD_PROTOCOL, PRIORITY],
        rows: &[CYCLES_1, CYCLES_64, HAND_OFFS, KILLED, SILENT],
    },
];

/// The place in docs/performance.md for the machine, the versions and the rounds.
const SETUP: &str = "setup";

/// The rows that the picture shows, and the colours of the columns of [`PEERS`].
const CHARTS: [Row; 6] = [CYCLES_1, CYCLES_512, HAND_OFFS, P99_512, KILLED, SILENT];
const COLOURS: [&str; 5] = ["#58a6ff", "#2f7de1", "#8c959f", "#8c959f", "#8c959f"];

/// Whether a table has a figure of this workload on this system.
pub(crate) fn shows(system: &str, workload: &str) -> bool {
    TABLES.iter().any(|table| {
        table.columns.iter().any(|column| column.system == system)
            && table.rows.iter().any(|row| row.workload == workload)
    })
}

/// Fails if a system or a place in the page is missing, so that no run is measured in vain.
pub(crate) fn check(root: &Path, systems: &[String]) -> anyhow::Result<()> {
    for table in &TABLES {
        with_block(root, table.place, "")?;
        if let Some(column) =
            table.columns.iter().find(|column| !systems.iter().any(|name| name == column.system))
        {
            anyhow::bail!(
                "{PERFORMANCE} needs {}, but there are only: {}",
                column.system,
                systems.join(", ")
            );
        }
    }
    with_block(root, SETUP, "").map(drop)
}

/// Writes the tables, the picture and the text `setup` into the checkout at `root`.
pub(crate) fn write(root: &Path, setup: &str, samples: &[Sample]) -> anyhow::Result<()> {
    let save =
        |file: &str, text: String| fs::write(root.join(file), text).with_context(|| format!("write {file}"));
    let tables = TABLES.iter().map(|table| markdown(table, samples)).collect::<anyhow::Result<Vec<_>>>()?;
    for (table, text) in TABLES.iter().zip(tables) {
        save(PERFORMANCE, with_block(root, table.place, &text)?)?;
    }
    save(PERFORMANCE, with_block(root, SETUP, setup)?)?;
    save(PICTURE, picture(samples)?)
}

/// The figures of a cell, or the reason why the system can't have any. Fails if there is neither.
fn cell(column: &Column, row: &Row, samples: &[Sample]) -> anyhow::Result<Result<Spread, &'static str>> {
    let rounds =
        samples.iter().filter(|sample| sample.system == column.system && sample.workload == row.workload);
    let figures = Spread::of(rounds.filter_map(row.figure).collect()).map(Ok);
    let reason =
        column.unable.iter().find(|(workload, _)| *workload == row.workload).map(|(_, why)| Err(*why));
    figures.or(reason).with_context(|| format!("{} has no figure for \"{}\"", column.system, row.head))
}

/// A table of medians. The last column has the largest deviation of a round in each row.
fn markdown(table: &Table, samples: &[Sample]) -> anyhow::Result<String> {
    let heads: Vec<_> = table.columns.iter().map(|column| column.head).chain(["spread"]).collect();
    let mut lines = vec![
        format!("| measure | {} |", heads.join(" | ")),
        format!("| --- |{}", " ---: |".repeat(heads.len())),
    ];
    for row in table.rows {
        let cells = table
            .columns
            .iter()
            .map(|column| cell(column, row, samples))
            .collect::<anyhow::Result<Vec<_>>>()?;
        let deviation = cells.iter().flatten().map(|spread| spread.deviation_percent()).fold(0.0, f64::max);
        let texts =
            cells.iter().map(|cell| cell.map_or_else(|reason| format!("*{reason}*"), Spread::median_text));
        let texts: Vec<_> = texts.chain([format!("{deviation:.0} %")]).collect();
        lines.push(format!("| {} | {} |", row.head, texts.join(" | ")));
    }
    Ok(lines.join("\n"))
}

fn picture(samples: &[Sample]) -> anyhow::Result<String> {
    let mut charts = Vec::new();
    for row in &CHARTS {
        let bars = PEERS.columns.iter().zip(COLOURS).map(|(column, colour)| {
            Ok(Bar { label: column.head, colour, figures: cell(column, row, samples)? })
        });
        charts.push(Chart { title: row.head, bars: bars.collect::<anyhow::Result<_>>()? });
    }
    Ok(chart::draw(&charts))
}

/// Reads the page, and returns it with `block` between the two comments that mark `place`.
fn with_block(root: &Path, place: &str, block: &str) -> anyhow::Result<String> {
    let (begin, end) =
        (format!("<!-- cargo xtask bench peers: {place} -->"), format!("<!-- end of {place} -->"));
    let text = fs::read_to_string(root.join(PERFORMANCE)).with_context(|| format!("read {PERFORMANCE}"))?;
    let (before, rest) =
        text.split_once(&begin).with_context(|| format!("{PERFORMANCE} lacks the line {begin}"))?;
    let (_, after) = rest.split_once(&end).with_context(|| format!("{PERFORMANCE} lacks the line {end}"))?;
    Ok(format!("{before}{begin}\n\n{block}\n\n{end}{after}"))
}
