//! Runs every holder under every disturbance, and prints the table. `tests/holders/README.md` explains it.

mod disturbance;
mod holder;
mod judge;
mod program;
mod reports;
mod steps;
mod trial;

use crate::log::SharedLog;
use anyhow::{Context, ensure};
use clap::Args;
use disturbance::Disturbance;
use futures::future::join_all;
use holder::HolderKind;
use judge::BrokenPromise;
use rustix::process::{Resource, Rlimit, geteuid, setrlimit};
use std::fs;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use tokio::sync::Semaphore;
use tokio::time::Instant;
use trial::HolderTrial;

#[derive(Args)]
pub(crate) struct TableArguments {
    /// Run only the cells of every CI run.
    #[arg(long)]
    quick: bool,
    /// Run only the holders with this text in their name. May be repeated.
    #[arg(long, value_name = "TEXT")]
    holder: Vec<String>,
    /// Run only the disturbances with this text in their name. May be repeated.
    #[arg(long, value_name = "TEXT")]
    only: Vec<String>,
    /// How many cells are run at a time.
    #[arg(long, value_name = "N", default_value = "12")]
    jobs: NonZeroUsize,
    /// The directory with the libraries' built drivers.
    #[arg(long, value_name = "DIR", default_value = "target/sdk")]
    sdk: PathBuf,
}

/// The result of one cell.
#[derive(Clone, Copy, PartialEq, Eq)]
enum CellVerdict {
    Passed,
    /// A promise was broken in a way that the holder's page states.
    Limit,
    Failed,
    /// The disturbance needs something that the holder doesn't have.
    NotRun,
}

/// What all cells share.
struct TableRun {
    kunci: PathBuf,
    sdk: PathBuf,
    /// A permit for each cell that may run.
    jobs: Semaphore,
}

pub(crate) async fn run(kunci: &Path, arguments: &TableArguments) -> anyhow::Result<()> {
    ensure!(geteuid().is_root(), "the table needs root, because some work changes its user");
    // Many of the signals would leave core dumps.
    setrlimit(Resource::Core, Rlimit { current: Some(0), maximum: Some(0) })?;
    let is_chosen =
        |texts: &[String], name: &str| texts.is_empty() || texts.iter().any(|text| name.contains(text));
    let (mut holders, mut rows) = (holder::read_all()?, disturbance::read_all()?);
    holders.retain(|holder| {
        is_chosen(&arguments.holder, &holder.name) && !(arguments.quick && holder.has("slow"))
    });
    let applies = |row: &Disturbance, holder: &HolderKind| {
        row.applies_to(holder) && (!arguments.quick || row.is_quick_for(holder))
    };
    rows.retain(|row| {
        is_chosen(&arguments.only, &row.name) && holders.iter().any(|holder| applies(row, holder))
    });
    ensure!(!rows.is_empty(), "no cell has these names; see tests/holders");

    let (sdk, jobs) = (std::path::absolute(&arguments.sdk)?, Semaphore::new(arguments.jobs.get()));
    let table = TableRun { kunci: kunci.to_owned(), sdk, jobs };
    let cells = rows.iter().flat_map(|row| holders.iter().map(move |holder| (row, holder)));
    let verdicts = join_all(cells.map(async |(row, holder)| {
        if applies(row, holder) { table.run_cell(row, holder).await } else { CellVerdict::NotRun }
    }))
    .await;

    print_table(&rows, &holders, &verdicts);
    let count = |wanted| verdicts.iter().filter(|verdict| **verdict == wanted).count();
    let [passed, limits, failed] = [CellVerdict::Passed, CellVerdict::Limit, CellVerdict::Failed].map(count);
    println!("holders: {passed} passed (.), {limits} stated limits (L), {failed} failed (F)");
    ensure!(failed == 0, "run one cell with `table --holder NAME --only 'a part of the disturbance'`");
    Ok(())
}

impl TableRun {
    async fn run_cell(&self, row: &Disturbance, holder: &HolderKind) -> CellVerdict {
        let permit = self.jobs.acquire().await.ok();
        let (began_at, log) = (Instant::now(), SharedLog::new());
        let outcome = HolderTrial::run(self, permit, row, holder, &log).await;
        let title = format!("{:5.1} s  {}: {}", began_at.elapsed().as_secs_f64(), holder.name, row.name);
        let Err(error) = outcome else { return CellVerdict::Passed };
        match error.downcast_ref::<BrokenPromise>().and_then(|broken| holder.limit(&row.name, broken.promise))
        {
            Some(sentence) => {
                println!("limit  {title}: {sentence}");
                CellVerdict::Limit
            }
            None => {
                println!("FAILED {title}: {error:#}\n{log}");
                CellVerdict::Failed
            }
        }
    }
}

fn print_table(rows: &[Disturbance], holders: &[HolderKind], verdicts: &[CellVerdict]) {
    for (column, holder) in holders.iter().enumerate() {
        println!("{}{}", "| ".repeat(column), holder.name);
    }
    let mark = |verdict: &CellVerdict| match verdict {
        CellVerdict::Passed => ". ",
        CellVerdict::Limit => "L ",
        CellVerdict::Failed => "F ",
        CellVerdict::NotRun => "  ",
    };
    for (row, verdicts) in rows.iter().zip(verdicts.chunks(holders.len())) {
        println!("{} {}", verdicts.iter().map(mark).collect::<String>(), row.name);
    }
}

fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// Parses each file with this extension in a directory of the repository, in the order of their names. `parse` gets a file's
/// stem and its text.
fn parse_files<T>(
    directory: &str,
    extension: &str,
    parse: impl Fn(&str, &str) -> anyhow::Result<Vec<T>>,
) -> anyhow::Result<Vec<T>> {
    let files = fs::read_dir(repository().join(directory))?.map(|file| Ok(file?.path()));
    let mut files = files.collect::<anyhow::Result<Vec<_>>>()?;
    files.retain(|file| file.extension().is_some_and(|found| found == extension));
    files.sort();
    let mut all = Vec::new();
    for file in files {
        let stem = file.file_stem().unwrap_or_default().to_string_lossy();
        let parsed = parse(&stem, &fs::read_to_string(&file)?);
        all.extend(parsed.with_context(|| format!("{directory}/{stem}.{extension}"))?);
    }
    Ok(all)
}
