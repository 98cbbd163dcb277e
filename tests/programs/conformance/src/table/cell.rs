//! Runs one cell as often as its verdict needs, with kunci and with a foreign library's own server.

use super::TableRun;
use super::comparison::CellRuns;
use super::disturbance::Disturbance;
use super::holder::HolderKind;
use super::judge::BrokenPromise;
use super::limits::StatedLimit;
use super::original;
use super::trial::HolderTrial;
use crate::log::SharedLog;
use crate::nodes::{ClusterOptions, NODES, NodeProcesses};
use anyhow::{Context, bail, ensure};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::sync::SemaphorePermit;
use tokio::time::Instant;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CellVerdict {
    Passed,
    /// A promise was broken in the way that the holder's page states.
    Limit,
    /// A promise was broken, about as often and as long as with the library's own server.
    AsOriginal,
    /// A promise is broken only with the library's own server.
    BetterThanOriginal,
    /// The judge has found exactly the failures of a control.
    Convicted,
    Failed,
}

pub(super) struct TableCell<'a> {
    pub(super) row: &'a Disturbance,
    pub(super) holder: &'a HolderKind,
    pub(super) cluster: ClusterOptions,
    with_kunci: CellRuns,
    with_original: CellRuns,
    /// It is `Failed` until the cell has run.
    pub(super) verdict: CellVerdict,
    /// How long its runs took, without the wait for a job.
    took: Duration,
}

impl<'a> TableCell<'a> {
    pub(super) fn new(row: &'a Disturbance, holder: &'a HolderKind, cluster: ClusterOptions) -> Self {
        let (with_kunci, with_original, took) = Default::default();
        let cluster = ClusterOptions { has_all_protocols: true, ..cluster };
        Self { row, holder, cluster, with_kunci, with_original, verdict: CellVerdict::Failed, took }
    }

    pub(super) fn title(&self) -> String {
        format!("{}: {}", self.holder.name, self.row.name)
    }

    pub(super) fn limits(&self) -> impl Iterator<Item = &StatedLimit> {
        let name = &self.row.name;
        self.holder
            .limits
            .iter()
            .filter(|limit| limit.disturbances.contains(name) || limit.races.contains(name))
    }

    pub(super) async fn run(&mut self, table: &TableRun, runs_max: usize) {
        let outcome = self.repeat(table, runs_max).await;
        let (title, seconds) = (self.title(), self.took.as_secs_f64());
        match outcome {
            Ok(verdict) => {
                self.verdict = verdict;
                println!("ok     {seconds:5.1} s  {title}");
            }
            Err(error) => println!("FAILED {seconds:5.1} s  {title}: {error:#}"),
        }
        self.limits()
            .filter(|limit| self.has_shown(limit))
            .for_each(|limit| println!("limit  {title}: {}", limit.sentence));
        if !self.with_original.0.is_empty() && self.verdict != CellVerdict::Passed {
            println!(
                "{title}\n  with kunci, {}\n  with its own server, {}",
                self.with_kunci, self.with_original
            );
        }
    }

    /// A further run never undoes a failure. It can only show that a limit is needed, or that the original fails alike.
    async fn repeat(&mut self, table: &TableRun, runs_max: usize) -> anyhow::Result<CellVerdict> {
        let original = original::cluster(self.row, self.holder);
        let (mut permit, mut trace) = (None, None);
        loop {
            let (broken, log) = self.run_once(table, self.cluster, &mut permit).await?;
            if broken.iter().any(|one| !self.is_stated(one)) {
                trace = Some(log.clone());
            }
            self.with_kunci.0.push(broken);
            if let Some(cluster) = original {
                let run = self.run_once(table, cluster, &mut permit).await;
                self.with_original.0.push(run.context("with its own server")?.0);
            }
            let is_final = self.row.is_control() || (original.is_none() && trace.is_some());
            match self.decide() {
                Ok(verdict) => return Ok(verdict),
                Err(error) if is_final || self.with_kunci.0.len() >= runs_max => {
                    bail!("{error}\n{}", trace.unwrap_or(log));
                }
                Err(_) => {}
            }
        }
    }

    async fn run_once<'t>(
        &mut self,
        table: &'t TableRun,
        cluster: ClusterOptions,
        permit: &mut Option<SemaphorePermit<'t>>,
    ) -> anyhow::Result<(Vec<BrokenPromise>, SharedLog)> {
        if permit.is_none() {
            // Idle nodes use the processor too, so a federation takes a permit for each of its cells.
            let weight = self.cluster.size().div_ceil(NODES).min(table.jobs_max.get());
            *permit = Some(table.jobs.acquire_many(weight.try_into()?).await?);
        }
        let began_at = Instant::now();
        let (log, nodes) = (SharedLog::new(), NodeProcesses::form(&table.kunci, cluster).await?);
        let outcome =
            HolderTrial::new(table, nodes, self.holder, &log)?.follow(permit, &self.row.steps).await;
        self.took += began_at.elapsed();
        match outcome {
            Ok(broken) => Ok((broken, log)),
            Err(error) => bail!("{error:#}\n{log}"),
        }
    }

    fn has_shown(&self, limit: &StatedLimit) -> bool {
        self.with_kunci.failures().any(|one| limit.excuses(one))
    }

    fn is_stated(&self, broken: &BrokenPromise) -> bool {
        self.limits().any(|limit| limit.excuses(broken))
    }

    /// The verdict on the runs so far, or all that is wrong with them.
    fn decide(&self) -> anyhow::Result<CellVerdict> {
        let failures = || self.with_kunci.failures();
        if self.row.is_control() {
            return self.row.check_control(failures()).map(|()| CellVerdict::Convicted);
        }
        let unexcused = failures().filter(|one| {
            !self.is_stated(one) && !self.with_kunci.is_no_worse_than(&self.with_original, one)
        });
        let obsolete = self
            .limits()
            .filter(|limit| limit.disturbances.contains(&self.row.name) && !self.has_shown(limit));
        let obsolete =
            obsolete.map(|limit| format!("no run showed the limit `{}`: correct or remove it", limit.breaks));
        let wrong: BTreeSet<_> = unexcused.map(ToString::to_string).chain(obsolete).collect();
        ensure!(wrong.is_empty(), "{}", Vec::from_iter(wrong).join("\n  and "));
        Ok(
            match (
                self.limits().find(|limit| self.has_shown(limit)),
                failures().next(),
                self.with_original.failures().next(),
            ) {
                (Some(_), ..) => CellVerdict::Limit,
                (None, Some(_), _) => CellVerdict::AsOriginal,
                (None, None, Some(_)) => CellVerdict::BetterThanOriginal,
                (None, None, None) => CellVerdict::Passed,
            },
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::judge::HolderPromise::{self, Alone, Turn};
    use crate::table::{disturbance, holder};

    const OVERLAP: (HolderPromise, &str) = (Alone, "a worked beside b");
    const EXIT: (HolderPromise, &str) = (Turn, "b exited with 77");

    fn verdict_of_exec(name: &str, failures: &[(HolderPromise, &str)]) -> Option<CellVerdict> {
        let row = disturbance::read_all().unwrap().into_iter().find(|row| row.name == name).unwrap();
        let holder = holder::read_all().unwrap().into_iter().find(|one| one.name == "exec/lease").unwrap();
        let mut cell = TableCell::new(&row, &holder, row.cluster);
        cell.with_kunci.0.push(
            failures.iter().map(|&(promise, how)| BrokenPromise::new(promise, how.to_owned())).collect(),
        );
        cell.decide().ok()
    }

    #[test]
    fn a_cell_with_a_limit_has_to_show_that_failure_and_no_other() {
        let name = "past the count leasesMax";
        assert_eq!(verdict_of_exec(name, &[EXIT]), Some(CellVerdict::Limit));
        assert_eq!(verdict_of_exec(name, &[]), None);
        assert_eq!(verdict_of_exec(name, &[EXIT, OVERLAP]), None);
    }

    #[test]
    fn a_control_has_to_show_its_failure_and_no_other() {
        let name = "control: works without the lock";
        assert_eq!(verdict_of_exec(name, &[OVERLAP]), Some(CellVerdict::Convicted));
        assert_eq!(verdict_of_exec(name, &[]), None);
        assert_eq!(verdict_of_exec(name, &[OVERLAP, EXIT]), None);
    }
}
