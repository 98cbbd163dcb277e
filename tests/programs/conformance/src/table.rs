//! Runs every holder under every disturbance. `tests/root/holders/README.md` explains it.

mod cell;
mod comparison;
mod disturbance;
mod exhaustion;
mod hearing;
mod holder;
mod judge;
mod limits;
mod original;
mod processes;
mod program;
mod reports;
mod results;
pub(crate) mod search;
mod selection;
mod stalls;
mod steps;
mod surroundings;
mod trial;
pub(crate) mod turns;

use anyhow::{Context, ensure};
use cell::{CellVerdict, TableCell};
use clap::Args;
use futures::future::join_all;
use holder::HolderKind;
use kunci_harness::root;
use rustix::process::{Resource, Rlimit, geteuid, setrlimit};
use selection::CaseSelection;
use stalls::StallWitness;
use std::fs;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use tokio::sync::Semaphore;

#[derive(Args)]
pub(crate) struct TableArguments {
    /// Run only the cells of every CI run, on one node unless the disturbance asks for more.
    #[arg(long)]
    quick: bool,
    /// Run only the holders with this text in their name. May be repeated.
    #[arg(long, value_name = "TEXT")]
    holder: Vec<String>,
    /// Run only the disturbances with this text in their name. May be repeated.
    #[arg(long, value_name = "TEXT")]
    only: Vec<String>,
    /// Leave out the disturbances with this text in their name. May be repeated.
    #[arg(long, value_name = "TEXT")]
    except: Vec<String>,
    /// Run only the holders with this way or trait, or with `!` without it. May be repeated.
    #[arg(long, value_name = "WORD")]
    with: Vec<String>,
    /// Run only the cells that have stated limits.
    #[arg(long)]
    limits: bool,
    #[command(flatten)]
    selection: CaseSelection,
    /// Print the chosen cells and their counts, and run none.
    #[arg(long)]
    list: bool,
    /// How often a cell is run at most, to show that its limit is needed or that the library's own server fails alike.
    #[arg(long, value_name = "N", default_value = "20")]
    runs: NonZeroUsize,
    /// How many cells are run at a time: 12 with `--quick`, unless given. A cell with nine nodes counts as three.
    #[arg(long, value_name = "N", default_value = "8", default_value_if("quick", "true", "12"))]
    jobs: NonZeroUsize,
    /// The directory with the libraries' built drivers.
    #[arg(long, value_name = "DIR", default_value = "target/sdk")]
    sdk: PathBuf,
}

impl TableArguments {
    fn chooses(&self, cell: &TableCell<'_>) -> bool {
        let is_named =
            |texts: &[String], name: &str| texts.is_empty() || texts.iter().any(|text| name.contains(text));
        is_named(&self.holder, &cell.holder.name)
            && is_named(&self.only, &cell.row.name)
            && !self.except.iter().any(|text| cell.row.name.contains(text))
            && cell.holder.has_all(&self.with)
            && (!self.quick || (cell.holder.has("!slow") && cell.row.is_quick_for(cell.holder)))
            && (!self.limits || cell.limits().next().is_some())
            && self.selection.has(&cell.title())
    }
}

/// What all cells share.
struct TableRun {
    kunci: PathBuf,
    sdk: PathBuf,
    /// All holders, since a disturbance may start any of them.
    holders: Vec<HolderKind>,
    witness: StallWitness,
    /// A permit for each cell that may run.
    jobs: Semaphore,
    jobs_max: NonZeroUsize,
    preloads: tempfile::TempDir,
}

pub(crate) async fn run(kunci: &Path, arguments: &TableArguments) -> anyhow::Result<()> {
    let (table, rows) = (TableRun::new(kunci, &arguments.sdk, arguments.jobs)?, disturbance::read_all()?);
    let mut cells = Vec::new();
    for row in &rows {
        let cluster = if arguments.quick { row.cluster } else { row.cluster.replicated() };
        let holders = table.holders.iter().filter(|holder| row.applies_to(holder));
        cells.extend(holders.map(|holder| TableCell::new(row, holder, cluster)));
    }
    let total = cells.len();
    ensure!(cells.iter().any(|cell| arguments.chooses(cell)), "no cell was chosen; see tests/root/holders");
    cells
        .retain(|cell| arguments.chooses(cell) || (cell.row.is_control() && !arguments.selection.is_whole()));
    println!("{} of the table's {total} cells, with {}", cells.len(), arguments.selection);
    if arguments.list {
        cells.iter().for_each(|cell| println!("{}", cell.title()));
        println!("{}", results::coverage(&cells));
        return Ok(());
    }

    // A long sleep takes no job, so those cells begin first and sleep while the others run.
    cells.sort_by_key(|cell| !cell.row.steps.iter().any(|step| trial::is_long_sleep(step)));
    join_all(cells.iter_mut().map(|cell| cell.run(&table, arguments.runs.get()))).await;

    let failed = cells.iter().filter(|cell| cell.verdict == CellVerdict::Failed).count();
    println!("{}\n{} passed, {failed} failed", results::summary(&cells), cells.len() - failed);
    ensure!(failed == 0, "run one cell with `table --holder NAME --only 'a part of the disturbance'`");
    Ok(())
}

impl TableRun {
    fn new(kunci: &Path, sdk: &Path, jobs: NonZeroUsize) -> anyhow::Result<Self> {
        ensure!(
            geteuid().is_root(),
            "the table needs root, because some work gets its own user or namespace"
        );
        // Many of the signals would leave core dumps.
        setrlimit(Resource::Core, Rlimit { current: Some(0), maximum: Some(0) })?;
        Ok(Self {
            kunci: kunci.to_owned(),
            sdk: std::path::absolute(sdk)?,
            holders: holder::read_all()?,
            witness: StallWitness::start(),
            jobs: Semaphore::new(jobs.get()),
            jobs_max: jobs,
            preloads: surroundings::build_preloads()?,
        })
    }
}

/// Parses each file with this extension in a directory of the repository, in the order of their names. `parse` gets a file's
/// stem and its text.
fn parse_files<T>(
    directory: &str,
    extension: &str,
    parse: impl Fn(&str, &str) -> anyhow::Result<Vec<T>>,
) -> anyhow::Result<Vec<T>> {
    let files = fs::read_dir(root().join(directory))?.map(|file| Ok(file?.path()));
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
