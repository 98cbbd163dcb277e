//! Judges programs that another test has run, and that have taken one lock many times. Each `started` begins a turn.

use super::judge::{HeldMode, JudgedProgram, check, list};
use super::reports::ProgramReports;
use super::stalls::MachineStalls;
use anyhow::{Context as _, ensure};
use std::path::PathBuf;
use std::time::Duration;

/// Neither a pause nor the notice of a loss excuses work here.
pub(crate) fn judge(files: &[PathBuf]) -> anyhow::Result<()> {
    let mut turns = Vec::new();
    for file in files {
        let text = std::fs::read_to_string(file).with_context(|| format!("read {}", file.display()))?;
        for (number, line) in (1..).zip(text.lines()) {
            if number == 1 || line.starts_with("started ") {
                turns.push((format!("{}:{number}", file.display()), ProgramReports::default()));
            }
            turns.last_mut().into_iter().for_each(|(_, reports)| reports.add(line));
        }
    }
    let stalls = MachineStalls::default();
    let programs = turns.iter().map(|(name, reports)| JudgedProgram {
        name,
        reports,
        pauses: &[],
        stalls: &stalls,
        lock_delay: Duration::ZERO,
        closed_for: None,
        ends_work: true,
        runs_once: false,
        is_job: false,
        mode: HeldMode::Exclusive,
    });
    let broken = check(&programs.collect::<Vec<_>>());
    ensure!(broken.is_empty(), "{}", list(&broken));
    Ok(())
}
