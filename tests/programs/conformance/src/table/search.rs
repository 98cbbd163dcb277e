//! Searches for faults of the wrappers: records their system calls, and makes each one fail or take longer than the lease,
//! under the table's judge. `tests/root/holders/README.md` explains it.

mod calls;
mod steps;
mod tracer;

pub(super) use tracer::WrapperTracer;

use super::TableRun;
use super::disturbance::{self, Disturbance};
use super::holder::HolderKind;
use super::judge::{self, BrokenPromise, HolderPromise};
use super::limits::StatedLimit;
use super::selection::CaseSelection;
use super::trial::HolderTrial;
use crate::log::SharedLog;
use crate::nodes::{ClusterOptions, NodeProcesses};
use anyhow::{Context, ensure};
use calls::{CallFault, TracedCall};
use clap::Args;
use futures::future::try_join_all;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroUsize;
use std::path::Path;
use tracer::{CallInjection, ProcessRole, ThreadTrace};

const WRAPPERS: [&str; 4] = ["exec/lease", "guard", "elect", "elect-hooks"];
/// How often a run is tried that has tested nothing: its fault missed the call, or the machine's load cost a recording its lease.
const ATTEMPTS_MAX: usize = 3;

#[derive(Args)]
pub(crate) struct SearchArguments {
    /// Search only this holder. May be repeated.
    #[arg(long, value_name = "NAME", value_parser = WRAPPERS, default_values = WRAPPERS)]
    holder: Vec<String>,
    /// Run only the scenarios with this text in their name.
    #[arg(long, value_name = "TEXT", default_value = "")]
    scenario: String,
    /// Try only the faults with this text in their name. May be repeated.
    #[arg(long, value_name = "TEXT", default_value = "")]
    only: Vec<String>,
    #[command(flatten)]
    selection: CaseSelection,
    /// Print the faults, and try none.
    #[arg(long)]
    list: bool,
    /// How many faults are tried at a time.
    #[arg(long, value_name = "N", default_value = "12")]
    jobs: NonZeroUsize,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum SearchVerdict {
    Passed,
    PassedElsewhere,
    NotInjected,
    Limit,
    Convicted,
    Failed,
}

impl SearchVerdict {
    fn meaning(self) -> &'static str {
        match self {
            Self::Passed => "injected, and passed",
            Self::PassedElsewhere => "injected into a call with other arguments than recorded, and passed",
            Self::NotInjected => "not injected, because the call didn't come again",
            Self::Limit => "stated limits",
            Self::Convicted => "controls were convicted",
            Self::Failed => "failed",
        }
    }
}

/// One wrapper in one scenario.
struct SearchCase<'a> {
    table: &'a TableRun,
    holder: &'a HolderKind,
    scenario: &'a Disturbance,
    is_holders_first: bool,
    /// The failures that limits have excused, each with the title of its fault.
    excused: RefCell<Vec<(String, BrokenPromise)>>,
}

pub(crate) async fn run(kunci: &Path, arguments: &SearchArguments) -> anyhow::Result<()> {
    let table = &TableRun::new(kunci, Path::new("target/sdk"), arguments.jobs)?;
    let scenarios = disturbance::read_directory("tests/root/holders/search")?;
    let mut cases = Vec::new();
    for holder in table.holders.iter().filter(|holder| WRAPPERS.contains(&holder.name.as_str())) {
        let own = scenarios.iter().filter(|scenario| scenario.applies_to(holder)).enumerate();
        cases.extend(own.map(|(index, scenario)| SearchCase {
            table,
            holder,
            scenario,
            is_holders_first: index == 0,
            excused: RefCell::default(),
        }));
    }
    let (controls, mut cases): (Vec<_>, Vec<_>) =
        cases.into_iter().partition(|case| case.scenario.is_control());
    cases.retain(|case| {
        arguments.holder.contains(&case.holder.name) && case.scenario.name.contains(&arguments.scenario)
    });

    let mut faults = try_join_all(cases.iter().map(SearchCase::find_faults)).await?.concat();
    let total = faults.len();
    faults.retain(|(title, case, _)| {
        // The faults that one limit names are chosen together, so that one run can tell whether the limit is needed.
        let limit = case.holder.limits.iter().find(|limit| limit.names_fault(title));
        arguments.only.iter().any(|text| title.contains(text))
            && arguments.selection.has(limit.map_or(title, |limit| &limit.sentence))
    });
    ensure!(!faults.is_empty(), "no fault was chosen; `search --list` prints all");
    let count = faults.len();
    println!("{count} of {total} faults, with {}", arguments.selection);
    faults.splice(..0, controls.iter().map(|case| case.fault(CallInjection::hung_reaper())));
    if arguments.list {
        faults.iter().for_each(|(title, ..)| println!("{title}"));
        return Ok(());
    }

    let trials = stream::iter(&faults).map(|(title, case, injection)| case.inject(title, injection));
    let (mut trials, mut counts) = (trials.buffer_unordered(arguments.jobs.get()), BTreeMap::new());
    while let Some(verdict) = trials.try_next().await? {
        *counts.entry(verdict).or_insert(0) += 1;
        let tried: usize = counts.values().sum();
        if tried.is_multiple_of(100) || tried == faults.len() {
            println!("after {tried} faults:");
            counts.iter().for_each(|(verdict, count)| println!("{count:6} {}", verdict.meaning()));
        }
    }
    let [failed, missed] = [SearchVerdict::Failed, SearchVerdict::NotInjected]
        .map(|verdict| counts.get(&verdict).map_or(0, |n| *n));
    println!("{} passed, {failed} failed", faults.len() - failed - missed);
    ensure!(failed == 0, "each failure above has the command that repeats it");
    ensure!(missed < count, "no fault was injected; try fewer --jobs");
    let has_no_filter = arguments.scenario.is_empty() && arguments.only == [""];
    if has_no_filter { require_needed_limits(&cases, &arguments.selection) } else { Ok(()) }
}

fn require_needed_limits(cases: &[SearchCase<'_>], selection: &CaseSelection) -> anyhow::Result<()> {
    let was_tried = |limit: &&StatedLimit| limit.is_of_search() && selection.has(&limit.sentence);
    for own in cases.chunk_by(|one, next| one.holder.name == next.holder.name) {
        let excused: Vec<_> = own.iter().flat_map(|case| case.excused.take()).collect();
        for limit in own[0].holder.limits.iter().filter(was_tried) {
            ensure!(
                excused.iter().any(|(title, broken)| limit.names_fault(title) && limit.excuses(broken)),
                "no fault showed the limit `{}` of {}: correct or remove it",
                limit.breaks,
                own[0].holder.name
            );
        }
    }
    Ok(())
}

impl SearchCase<'_> {
    fn title(&self) -> String {
        format!("{}: {}", self.holder.name, self.scenario.name)
    }

    /// A fault with its title.
    fn fault(&self, injection: CallInjection) -> (String, &Self, CallInjection) {
        (format!("{}: {injection}", self.title()), self, injection)
    }

    async fn run(&self, tracer: &WrapperTracer, log: &SharedLog) -> anyhow::Result<Vec<BrokenPromise>> {
        let mut permit = self.table.jobs.acquire().await.ok();
        let options = ClusterOptions { is_single: true, ..Default::default() };
        let nodes = NodeProcesses::form(&self.table.kunci, options).await?;
        let mut trial = HolderTrial::new(self.table, nodes, self.holder, log)?;
        trial.tracer = Some(tracer);
        tokio::select! {
            outcome = trial.follow(&mut permit, &self.scenario.steps) => outcome,
            failure = tracer.admit() => failure.map(|()| Vec::new()),
        }
    }

    /// Runs the scenario without a fault.
    async fn record(&self) -> anyhow::Result<Vec<ThreadTrace>> {
        let mut attempts = 1;
        loop {
            let (tracer, log) = (WrapperTracer::new(None)?, SharedLog::new());
            let outcome = self.run(&tracer, &log).await;
            let title = || format!("{}, without a fault:\n{log}", self.title());
            let broken = outcome.with_context(title)?;
            if broken.is_empty() {
                return Ok(tracer.traces());
            }
            let may_be_load =
                broken.iter().all(|one| matches!(one.promise, HolderPromise::Keep | HolderPromise::Turn));
            ensure!(may_be_load && attempts < ATTEMPTS_MAX, "{}{}", title(), judge::list(&broken));
            attempts += 1;
        }
    }

    async fn find_faults(&self) -> anyhow::Result<Vec<(String, &Self, CallInjection)>> {
        let (mut injections, mut names) = (Vec::new(), BTreeSet::new());
        for ThreadTrace { span, is_main, calls } in self.record().await? {
            let first = if is_main && span.role == ProcessRole::Wrapper && !span.is_after_mark {
                calls
                    .iter()
                    .position(TracedCall::begins_holding)
                    .context("the wrapper's trace has no grant")?
            } else {
                // Before a reaper names itself, only the gate, the allocator and Rust's runtime make calls.
                calls.iter().position(|call| call.line.contains("PR_SET_NAME, \"lock-reaper")).unwrap_or(0)
            };
            for (call, place, fault) in calls::faults(&calls[first..]) {
                injections.push(CallInjection {
                    span,
                    is_in_main_thread: is_main,
                    call: call.clone(),
                    place,
                    fault,
                });
            }
        }
        ensure!(
            !injections.is_empty(),
            "strace has recorded no call: it needs ptrace, and a dynamically linked kunci"
        );
        injections.retain(|injection| self.is_worth_trying(injection) && names.insert(injection.to_string()));
        Ok(injections.into_iter().map(|injection| self.fault(injection)).collect())
    }

    fn is_worth_trying(&self, injection: &CallInjection) -> bool {
        let kills = self.scenario.steps.iter().any(|step| step.ends_with(" KILL"));
        match (injection.fault, injection.span.is_after_mark) {
            (CallFault::Delayed, false) => self.is_holders_first,
            // With a dead wrapper and a paused reaper, no process is left that could keep a promise.
            (CallFault::Delayed, true) => !kills,
            (_, true) if injection.span.role == ProcessRole::Wrapper => !kills,
            (CallFault::Fails(_) | CallFault::KeepsFailing(_) | CallFault::Hangs, _) => true,
        }
    }

    async fn inject(&self, title: &str, injection: &CallInjection) -> anyhow::Result<SearchVerdict> {
        let mut best = SearchVerdict::NotInjected;
        for _ in 0..ATTEMPTS_MAX {
            match self.inject_once(title, injection).await? {
                SearchVerdict::NotInjected => {}
                SearchVerdict::PassedElsewhere => best = SearchVerdict::PassedElsewhere,
                verdict => return Ok(verdict),
            }
        }
        println!("missed {title}");
        Ok(best)
    }

    async fn inject_once(&self, title: &str, injection: &CallInjection) -> anyhow::Result<SearchVerdict> {
        let (tracer, log) = (WrapperTracer::new(Some(injection.clone()))?, SharedLog::new());
        let outcome = self.run(&tracer, &log).await;
        let injected = tracer.injected();
        let limit = |broken: &BrokenPromise| {
            self.holder.limits.iter().find(|limit| limit.names_fault(title) && limit.excuses(broken))
        };
        let failure = match outcome {
            Ok(broken) if self.scenario.is_control() => match self.scenario.check_control(broken.iter()) {
                Ok(()) => return Ok(SearchVerdict::Convicted),
                Err(error) => error.to_string(),
            },
            // The recording has passed without a fault, so a missed turn means a busy machine. An overlap is never excused in this way.
            Ok(broken)
                if injected.is_empty() && broken.iter().all(|one| one.promise == HolderPromise::Turn) =>
            {
                return Ok(SearchVerdict::NotInjected);
            }
            Ok(broken) if broken.is_empty() => {
                let is_exact = injected.iter().any(|call| call.subject == injection.call.subject);
                return Ok(if is_exact { SearchVerdict::Passed } else { SearchVerdict::PassedElsewhere });
            }
            Ok(broken) if !injected.is_empty() && broken.iter().all(|one| limit(one).is_some()) => {
                broken
                    .iter()
                    .filter_map(limit)
                    .for_each(|limit| println!("limit  {title} {}", limit.sentence));
                self.excused.borrow_mut().extend(broken.into_iter().map(|one| (title.to_owned(), one)));
                return Ok(SearchVerdict::Limit);
            }
            Ok(broken) => judge::list(&broken),
            Err(error) => format!("{error:#}"),
        };
        injected.iter().for_each(|call| log.of("strace").note(&call.line));
        let (holder, scenario) = (&self.holder.name, &self.scenario.name);
        println!("FAILED {title} {failure}");
        println!("  search --holder {holder} --scenario '{scenario}' --only '{injection}'\n{log}");
        Ok(SearchVerdict::Failed)
    }
}
