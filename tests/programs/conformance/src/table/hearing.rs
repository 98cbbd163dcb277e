//! Collects the evidence at the end of a trial, and gives it to the judge.

use super::judge::{self, BrokenPromise, HeldMode, JudgedProgram};
use super::program::HolderProgram;
use super::trial::{HolderTrial, TURN, encoded_key};
use anyhow::Context;
use std::collections::BTreeMap;
use std::time::Duration;

impl HolderTrial<'_> {
    /// Watches an overlap for as long as it grows, so that its length doesn't depend on when the steps were over.
    pub(super) async fn judge(&mut self) -> anyhow::Result<Vec<BrokenPromise>> {
        let mut watched = Duration::ZERO;
        loop {
            self.update()?;
            let broken = self.judge_so_far()?;
            let overlap = broken.iter().map(|one| one.overlap).sum();
            if overlap <= watched || self.tracer.is_some() {
                return Ok(broken);
            }
            watched = overlap;
            self.sleep(TURN).await?;
        }
    }

    fn judge_so_far(&self) -> anyhow::Result<Vec<BrokenPromise>> {
        let (stalls, mut by_resource) = (self.table.witness.stalls(), BTreeMap::<_, Vec<_>>::new());
        for (name, program) in &self.programs {
            by_resource.entry(&program.fields["key"]).or_default().push(JudgedProgram {
                name,
                reports: &program.reports,
                pauses: &program.pauses,
                stalls: &stalls,
                lock_delay: lock_delay(program)?,
                closed_for: program.closed_for,
                ends_work: program.holder.has("ends_work"),
                runs_once: program.holder.has("once"),
                is_job: program.holder.has("job"),
                mode: program.fields.get("mode").map_or(Ok(HeldMode::Exclusive), |mode| mode.parse())?,
            });
        }
        Ok(by_resource.values().flat_map(|programs| judge::check(programs)).collect())
    }

    /// Reads from the history how long each lost lease kept its resource closed. Both events bear the cluster's time, so
    /// the machine's load can't shorten the result.
    pub(super) async fn read_lock_delays(&mut self) -> anyhow::Result<()> {
        let newest = self.programs.values().filter_map(|program| program.reports.token).max();
        for program in self.programs.values_mut() {
            let Some(token) = program.reports.token else { continue };
            if Some(token) == newest || lock_delay(program)?.is_zero() {
                continue;
            }
            let history =
                self.nodes.operator.insist(&format!("history {}", encoded_key(&program.fields))).await?;
            let mut events = history["events"].as_array().context("the history has no events")?.iter();
            let loss = events.find(|event| {
                event["fencingToken"] == token && (event["kind"] == "expired" || event["kind"] == "forced")
            });
            if let Some((loss, grant)) = loss.zip(events.find(|event| event["kind"] == "granted")) {
                let [from, to] = [loss, grant]
                    .map(|event| event["clusterTimeMs"].as_u64().context("an event has no time"));
                program.closed_for = Some(Duration::from_millis(to?.saturating_sub(from?)));
            }
        }
        Ok(())
    }
}

fn lock_delay(program: &HolderProgram<'_>) -> anyhow::Result<Duration> {
    Ok(Duration::from_millis(if program.holder.has("delay") { program.fields["delay"].parse()? } else { 0 }))
}
