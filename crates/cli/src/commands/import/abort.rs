//! The way back: switches the address to the old server if that is safe, and opens the names once no client asks kunci for them.

use super::ImportRun;
use super::address::OldAddress;
use super::arrivals::{ASK_EVERY, ProbeEnd, probe_once};
use super::cut_off::CutOffLocks;
use super::old_server::{QUIET_FOR, shown};
use super::report::{ImportOutcome, ImportReport};
use super::risk::{ImportRisk, RiskFinding};
use super::shell::run_command;
use super::stage::ImportStage;
use crate::exit::Failure;
use crate::output::quoted;
use crate::text::duration::{as_ms, human};
use kunci_api::wire::Code;
use kunci_api::wire::import::{ArrivalsBody, ImportMemo, ImportPhase};
use kunci_process::{now, since};
use std::time::Duration;

/// The longest default of `--quiet-for`, for clients that connect for each call.
const QUIET_FOR_MAX: Duration = Duration::from_secs(15);
/// How long connections may take to close after the switch.
const CLOSED_WITHIN: Duration = Duration::from_secs(2);
const MAY_STILL_SWITCH: &str = "if the import was ended with kill -9, its command of --switch may still run: make sure that it has \
                                ended, or it will send programs to kunci after the names are open";

/// `--abort`.
pub(super) fn run(run: &ImportRun<'_>, address: OldAddress) -> Result<ImportReport, Failure> {
    let phase = match run.steps.check() {
        Ok(body) => body.phase,
        // These names couldn't begin an import, so they have none that is unfinished.
        Err(failure) if failure.code == Some(Code::UnsafeChange) => ImportPhase::Absent,
        // The protocol may have been switched off since the import began.
        Err(failure) if failure.code == Some(Code::NotEnabled) => {
            return open_when_unused(run).map(|()| ImportReport::empty(ImportOutcome::Aborted));
        }
        Err(failure) => return Err(failure),
    };
    match phase {
        ImportPhase::Running | ImportPhase::Deleting => {
            run.progress.enter(ImportStage::Closed);
            run.output.message(MAY_STILL_SWITCH);
            let check = CutOffLocks::take_from(&mut run.steps.survey_of_nodes()?.memo).check(run, address);
            take_way_back(run, check.lost.as_deref(), || ())?;
            let mut report = ImportReport::empty(ImportOutcome::Aborted);
            report.notes = check.notes();
            Ok(report)
        }
        ImportPhase::Finished => Err(too_late(run)),
        ImportPhase::Absent => match run.steps.survey_of_nodes()?.unfinished_import {
            None => Ok(ImportReport::empty(ImportOutcome::NothingToAbort)),
            Some(other) => Err(Failure::refused(format!(
                "there is nothing to abort for these names, but an import from {other} is unfinished: to abort that one, give its \
                 system, prefixes and databases"
            ))),
        },
    }
}

/// Runs the command of `--switch-back` if there is one, calls `switched_back`, and aborts the unfinished import. `lost` describes
/// the locks that have ended at the old server.
pub(super) fn take_way_back(
    run: &ImportRun<'_>,
    lost: Option<&str>,
    switched_back: impl FnOnce(),
) -> Result<(), Failure> {
    let earlier = note_earlier_import(run, run.steps.survey_of_nodes()?.earlier_prefix());
    if run.args.switch_back.is_some() {
        run.args.risks.judge(earlier.as_slice(), run.output)?;
        lost.map_or(Ok(()), |lost| check_clients_have_stopped(run, lost))?;
    }
    // A new run keeps another command from finishing the import after the address was switched back.
    if run.steps.take_over()?.phase == ImportPhase::Finished {
        return Err(too_late(run));
    }
    switch_back(run)?;
    switched_back();
    open_when_unused(run)
}

/// Refuses while clients wait at kunci, since some of them may believe in a lock that has ended.
fn check_clients_have_stopped(run: &ImportRun<'_>, lost: &str) -> Result<(), Failure> {
    if run.args.risks.has(ImportRisk::LostLocks) || run.args.risks.has(ImportRisk::NewClients) {
        return Ok(());
    }
    let Some(client) = clients_that_stay(run)?.into_iter().next() else { return Ok(()) };
    Err(Failure::refused(format!(
        "{lost}\n{client}\nthe address isn't switched back, because a client that returns to a lock which has ended may work beside the \
         next holder: stop the holders and waiters of those locks, and repeat this command; if only other clients are left at kunci, \
         add {}",
        ImportRisk::LostLocks.flag()
    )))
}

/// Keeps the command from advising a switch back that may undo a finished import, and returns that risk.
pub(super) fn note_earlier_import(run: &ImportRun<'_>, prefix: Option<String>) -> Option<RiskFinding> {
    let prefix = quoted(&prefix?);
    if !run.args.risks.has(ImportRisk::SwitchBack) {
        run.progress.forbid_switch_back();
    }
    Some(
        ImportRisk::SwitchBack
            .seen(format!("an import of {prefix} has finished, and --switch-back may undo its switch")),
    )
}

fn too_late(run: &ImportRun<'_>) -> Failure {
    run.progress.enter(ImportStage::Finished);
    Failure::refused("the import has finished, and programs may hold its locks: it can't be aborted")
}

fn switch_back(run: &ImportRun<'_>) -> Result<(), Failure> {
    let Some(command) = &run.args.switch_back else { return Ok(()) };
    run.output.message("switching the programs' address back");
    run_command("--switch-back", command, &run.progress, || ())
}

fn open_when_unused(run: &ImportRun<'_>) -> Result<(), Failure> {
    run.output.message("checking that no client asks kunci for the names");
    let mut seen = Vec::new();
    match probe_once(run)? {
        Some(ProbeEnd::Arrived) => {
            seen.push("a request for the names has come to kunci while the probe ran".to_owned());
        }
        Some(ProbeEnd::Failed(how)) => {
            seen.push(format!("{how}, so the address may not lead to the old server"));
        }
        Some(ProbeEnd::Succeeded) | None => {}
    }
    if seen.is_empty() {
        seen = clients_that_stay(run)?;
    }
    let findings: Vec<_> = seen.into_iter().map(|seen| ImportRisk::NewClients.seen(seen)).collect();
    run.args.risks.judge(&findings, run.output)?;
    run.steps.remember(ImportMemo::default())?;
    open(run)
}

/// Gives the clients of the names some time to leave kunci, and describes those that haven't.
fn clients_that_stay(run: &ImportRun<'_>) -> Result<Vec<String>, Failure> {
    let began = now();
    loop {
        let body = run.steps.arrivals()?;
        let longest_pause = body.nodes.iter().map(|node| node.longest_pause_ms).max().unwrap_or(0);
        let by_rhythm = Duration::from_millis(2 * longest_pause).clamp(QUIET_FOR, QUIET_FOR_MAX);
        let quiet_for = run.args.quiet_for.unwrap_or(by_rhythm);
        let clients = remaining_clients(&body, quiet_for);
        let is_late = since(began) > quiet_for + CLOSED_WITHIN;
        if clients.is_empty() || is_late || run.args.risks.has(ImportRisk::NewClients) {
            return Ok(clients);
        }
        std::thread::sleep(ASK_EVERY);
    }
}

fn remaining_clients(body: &ArrivalsBody, quiet_for: Duration) -> Vec<String> {
    let mut seen = Vec::new();
    for node in &body.nodes {
        let id = node.node_id;
        seen.extend(node.accepted.iter().filter(|one| one.ms_ago < as_ms(quiet_for)).map(|one| {
            let (client, prefix, ago) = (&one.client, quoted(&one.prefix), human(one.ms_ago));
            format!(
                "the client {client} asked node {id} for {prefix} {ago} ago: expected no request for {}",
                shown(quiet_for)
            )
        }));
        seen.extend(
            node.connected
                .iter()
                .map(|client| format!("the client {client} is still connected to node {id}")),
        );
    }
    let silent = |id| format!("node {id} doesn't answer, so its clients aren't known");
    seen.extend(body.silent_nodes.iter().map(silent));
    seen
}

fn open(run: &ImportRun<'_>) -> Result<(), Failure> {
    if run.steps.abort()?.phase == ImportPhase::Finished {
        return Err(too_late(run));
    }
    run.progress.enter(ImportStage::SwitchedBack);
    Ok(())
}
