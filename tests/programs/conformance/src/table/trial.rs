//! One run of a cell: a cluster, the programs of one holder, and the waits for their reports.

use super::TableRun;
use super::holder::HolderKind;
use super::judge::{BrokenPromise, HolderPromise};
use super::program::{HolderProgram, ProgramFields};
use super::reports::{ProgramEnd, ProgramReports, monotonic_now};
use super::search::WrapperTracer;
use crate::log::SharedLog;
use crate::nodes::{NodeProcesses, endpoints, random_host};
use crate::operator::TOKEN_FILE;
use crate::proxy::{LineProxy, LinkFaults};
use crate::wait::until_ok;
use anyhow::{Context, anyhow};
use kunci_harness::HANG;
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::SemaphorePermit;
use tokio::time::{Instant, sleep};

const READ_EVERY: Duration = Duration::from_millis(50);
/// How long a program works in its turn, so that other work beside it shows.
pub(super) const TURN: Duration = Duration::from_millis(400);
/// A cell that sleeps for longer lets another one run.
const LONG_SLEEP: Duration = Duration::from_secs(60);
const USUAL_FIELDS: [&str; 4] = ["key=r/job", "ttl=3000", "delay=0", "at_least=3600000"];

pub(super) struct HolderTrial<'a> {
    /// Declared before the nodes, so that the programs end before their directory is removed.
    pub(super) programs: BTreeMap<String, HolderProgram<'a>>,
    pub(super) nodes: NodeProcesses,
    pub(super) holder: &'a HolderKind,
    /// The fields and the network of the programs that start from now on.
    pub(super) fields: ProgramFields,
    pub(super) faults: LinkFaults,
    /// Further fields for the next program alone.
    pub(super) next_fields: ProgramFields,
    pub(super) tracer: Option<&'a WrapperTracer>,
    pub(super) table: &'a TableRun,
    pub(super) log: &'a SharedLog,
}

impl<'a> HolderTrial<'a> {
    pub(super) fn new(
        table: &'a TableRun,
        nodes: NodeProcesses,
        holder: &'a HolderKind,
        log: &'a SharedLog,
    ) -> anyhow::Result<Self> {
        let (programs, fields, faults, next_fields, tracer) = Default::default();
        let mut trial = Self { programs, nodes, holder, fields, faults, next_fields, tracer, table, log };
        set_fields(&mut trial.fields, &USUAL_FIELDS)?;
        Ok(trial)
    }

    /// Takes the steps, also after a wait has failed, and returns all broken promises. An error means that a step couldn't be
    /// taken, which nothing excuses. The log then has the promises that were broken until there.
    pub(super) async fn follow(
        &mut self,
        permit: &mut Option<SemaphorePermit<'_>>,
        steps: &[String],
    ) -> anyhow::Result<Vec<BrokenPromise>> {
        let mut broken = Vec::new();
        let taken = self.take_steps(permit, steps, &mut broken).await;
        for judged in self.judge().await? {
            self.log.note(&judged.to_string());
            broken.push(judged);
        }
        taken.map(|()| broken)
    }

    async fn take_steps(
        &mut self,
        permit: &mut Option<SemaphorePermit<'_>>,
        steps: &[String],
        broken: &mut Vec<BrokenPromise>,
    ) -> anyhow::Result<()> {
        if self.nodes.options.original.is_some() {
            self.original_leader().await?;
        }
        for step in steps {
            if is_long_sleep(step) {
                *permit = None;
            }
            self.log.note(step);
            if let Err(error) = self.step(&step.split(' ').collect::<Vec<_>>()).await {
                let failure: BrokenPromise = error.downcast().with_context(|| format!("`{step}`"))?;
                self.log.note(&failure.to_string());
                if !broken.iter().any(|earlier| earlier.is_like(&failure)) {
                    broken.push(failure);
                }
            }
        }
        self.read_lock_delays().await
    }

    pub(super) fn update(&mut self) -> anyhow::Result<()> {
        self.programs.values_mut().try_for_each(HolderProgram::update)
    }

    pub(super) fn program(&self, name: &str) -> anyhow::Result<&HolderProgram<'a>> {
        self.programs.get(name).with_context(|| format!("no program {name} was started"))
    }

    pub(super) fn program_mut(&mut self, name: &str) -> anyhow::Result<&mut HolderProgram<'a>> {
        self.programs.get_mut(name).with_context(|| format!("no program {name} was started"))
    }

    /// Starts a program with these further fields, and waits until it asks for the lock.
    pub(super) async fn start(&mut self, name: &str, own: &[&str]) -> anyhow::Result<()> {
        let proxy = LineProxy::start(self.nodes.addresses, None)?;
        proxy.change(|faults| faults.clone_from(&self.faults));
        let options = self.nodes.options;
        let directory = self.nodes.file(name);
        let driver = std::env::current_exe()?.with_file_name("rust-driver");
        let mut fields = self.fields.clone();
        fields.append(&mut self.next_fields);
        set_fields(&mut fields, own)?;
        let cell = fields.get("cell").map_or(Ok(0), |number| number.parse())?;
        let known: Vec<_> = options.nodes_of_cell(cell).map(|index| proxy.addresses()[index]).collect();
        let kind = fields.get("holder").unwrap_or(&self.holder.name);
        let holder = self
            .table
            .holders
            .iter()
            .find(|holder| holder.name == *kind)
            .context("no holder has that name")?;
        let mut given = vec![
            ("way", holder.way.clone()),
            ("owner", name.to_owned()),
            ("endpoints", endpoints(&known)),
            ("listen", format!("{}:17500", random_host())),
            ("finish", directory.join("finish").display().to_string()),
            ("kunci", self.table.kunci.display().to_string()),
            ("sdk", self.table.sdk.display().to_string()),
            ("driver", driver.display().to_string()),
        ];
        if options.requires_access && !fields.contains_key("token_file") {
            given.push(("token_file", self.nodes.file(TOKEN_FILE).display().to_string()));
        }
        if let Some(name) = fields.get("preload") {
            given.push(("LD_PRELOAD", format!("{}/{name}.so", self.table.preloads.path().display())));
        }
        if let Some(modes) = holder.modes.get(&holder.way) {
            given.push(("mode", modes[self.programs.len() % modes.len()].clone()));
        }
        fields.extend(given.into_iter().map(|(name, value)| (name.to_owned(), value)));
        if !holder.has("once") {
            fields.remove("at_least");
        }
        let program = HolderProgram::start(holder, fields, directory, proxy, self.log.of(name))?;
        self.programs.insert(name.to_owned(), program);
        let asked = self
            .expect(name, HolderPromise::Turn, |reports| reports.has_asked || reports.ended.is_some())
            .await;
        // Only the text is passed on, so that no limit and no other server excuses a program that never ran.
        asked.map_err(|error| anyhow!("{name} hasn't asked for its lock; try fewer --jobs: {error}"))
    }

    /// Waits until a program's reports meet a condition.
    pub(super) async fn expect(
        &mut self,
        name: &str,
        promise: HolderPromise,
        is_met: impl Fn(&ProgramReports) -> bool,
    ) -> anyhow::Result<()> {
        let deadline = Instant::now() + HANG;
        while !is_met(&self.program(name)?.reports) {
            if Instant::now() > deadline {
                let broken = BrokenPromise::new(promise, format!("{name} still waits"));
                return Err(broken.with_detail(format!("after {HANG:?}")).into());
            }
            self.sleep(READ_EVERY).await?;
        }
        Ok(())
    }

    /// The same, but fails as soon as the program has ended without meeting it.
    pub(super) async fn expect_by_end(
        &mut self,
        name: &str,
        promise: HolderPromise,
        is_met: impl Fn(&ProgramReports) -> bool,
    ) -> anyhow::Result<()> {
        self.expect(name, promise, |reports| is_met(reports) || reports.ended.is_some()).await?;
        let reports = &self.program(name)?.reports;
        match reports.outcome().filter(|_| !is_met(reports)) {
            Some(end) => Err(BrokenPromise::new(promise, format!("{name} {end}"))
                .with_detail(reports.message.clone())
                .into()),
            None => Ok(()),
        }
    }

    /// Waits for work that is done from now on.
    pub(super) async fn expect_work(&mut self, name: &str) -> anyhow::Result<()> {
        let has_started = self.program(name)?.reports.started.is_some();
        let (promise, now) =
            (if has_started { HolderPromise::Keep } else { HolderPromise::Turn }, monotonic_now());
        self.expect_by_end(name, promise, |reports| reports.has_worked_after(now)).await
    }

    /// Expects that a program works and finishes, or learns that its job is done.
    pub(super) async fn expect_turn(&mut self, name: &str) -> anyhow::Result<()> {
        if self.holder.has("silent_skip") && self.programs.values().any(|one| one.reports.finished.is_some())
        {
            // The judge notices if it starts.
            return self.sleep(5 * TURN).await;
        }
        let runs_once = self.holder.has("once");
        let is_done = |reports: &ProgramReports| runs_once && reports.outcome() == Some(&ProgramEnd::Done);
        self.expect_by_end(name, HolderPromise::Turn, |reports| {
            reports.started.is_some() || is_done(reports)
        })
        .await?;
        if is_done(&self.program(name)?.reports) {
            return Ok(());
        }
        self.sleep(TURN).await?;
        self.finish(name).await
    }

    /// Lets a program's work complete, and expects that it has released its lock.
    pub(super) async fn finish(&mut self, name: &str) -> anyhow::Result<()> {
        self.expect_work(name).await?;
        self.program(name)?.create("finish")?;
        let promise = HolderPromise::Release;
        self.expect_by_end(name, promise, |reports| reports.outcome() == Some(&ProgramEnd::Ok)).await?;
        if self.nodes.options.original.is_some() {
            return Ok(());
        }
        let program = self.program(name)?;
        let key = encoded_key(&program.fields);
        let status = until_ok(async || self.nodes.operator.status(&key).await).await?;
        let still_holds = match program.reports.token {
            // Holders that overlap have the same token.
            Some(_) if program.fields.contains_key("mode") => {
                status["owner"] == name
                    || status["holders"].as_array().into_iter().flatten().any(|one| one["owner"] == name)
            }
            Some(token) => status["fencingToken"] == token,
            None => status["held"] == true && self.programs.values().all(|one| one.reports.ended.is_some()),
        };
        match still_holds {
            true => Err(BrokenPromise::new(promise, format!("{name} has ended, and still holds")).into()),
            false => Ok(()),
        }
    }

    pub(super) async fn sleep(&mut self, time: Duration) -> anyhow::Result<()> {
        let end = Instant::now() + time;
        while Instant::now() < end {
            sleep(READ_EVERY).await;
            self.update()?;
        }
        Ok(())
    }
}

pub(super) fn is_long_sleep(step: &str) -> bool {
    step.strip_prefix("sleep ").and_then(|seconds| seconds.parse().ok()) > Some(LONG_SLEEP.as_secs())
}

/// Sets fields that are written as `name=value`, percent-encoded. An empty value removes its field.
pub(super) fn set_fields(fields: &mut ProgramFields, words: &[&str]) -> anyhow::Result<()> {
    for word in words {
        match word.split_once('=').with_context(|| format!("found `{word}`, expected name=value"))? {
            (name, "") => fields.remove(name),
            (name, value) => {
                fields.insert(name.to_owned(), percent_decode_str(value).decode_utf8()?.into_owned())
            }
        };
    }
    Ok(())
}

/// The resource, as an argument of an operator's command.
pub(super) fn encoded_key(fields: &ProgramFields) -> String {
    utf8_percent_encode(&fields["key"], NON_ALPHANUMERIC).to_string()
}
