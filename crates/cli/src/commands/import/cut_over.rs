//! The seven steps of an import. Those that can't be undone, raising the tokens and opening the names, come after all proofs.

use super::address::OldAddress;
use super::arrivals::{ASK_EVERY, ArrivalCheck, NewWay};
use super::cut_off::CutOffLocks;
use super::old_server::{LOOK_EVERY, OldActivity, OldServer, RenewedLock, shown, shown_names};
use super::quiet::{QuietCheck, QuietVerdict};
use super::read::read_old_server;
use super::report::{ImportOutcome, ImportReport, NOTHING_TO_COPY};
use super::risk::{ImportRisk, RiskFinding};
use super::shell::run_command;
use super::stage::ImportStage;
use super::{ImportRun, abort, repeat};
use crate::commands::token_floor::SAVE_BACKUP;
use crate::exit::Failure;
use crate::text::duration::as_ms;
use kunci_api::wire::Code;
use kunci_api::wire::import::{ImportBody, ImportMemo, ImportPhase, OldSystem};
use kunci_process::{now, since};
use std::collections::BTreeSet;
use std::io;
use std::thread::sleep;
use std::time::Duration;
use tokio::time::Instant;

/// The default wait for a moment at which no lock is held that the import would end.
const RELEASED_WITHIN: Duration = Duration::from_secs(10);
/// Few enough that the memo stays below a node's limit for a request.
const MEMO_HOLDERS_MAX: usize = 1_024;
const MAKE_LASTING: &str = "now remove the old server from the proxy's configuration, and block its address: a proxy that restarts \
                            would otherwise send programs back to it, and locks would get two holders";
const UNOBSERVED_SWITCH: &str = "an earlier attempt may have cut off holders, whose sessions may have expired since without their knowledge";
const UNEXPECTED_CLIENTS: &str = "clients have come to kunci although nobody used the names at --from during the watch: if --from isn't \
                                  the server that they used, their locks and counters weren't copied, so check that now";

/// An import whose old server has been read.
struct CutOver<'a> {
    run: &'a ImportRun<'a>,
    old: Box<dyn OldServer>,
    began: Instant,
    /// Whether an earlier attempt has closed the names.
    is_resumed: bool,
    /// Whether programs wait at kunci since then, so that there is no time for another watch.
    is_switched: bool,
    /// The prefixes that programs were seen to use.
    awaited: BTreeSet<String>,
    watched: Duration,
    /// Whether the switch has succeeded, after which the steps themselves read the old server.
    is_past_switch: bool,
    /// Since when holders may have been unable to renew.
    paused_at: Instant,
    /// What the nodes keep for the next attempt.
    memo: ImportMemo,
    cut_off: CutOffLocks,
}

pub(super) fn run(run: &ImportRun<'_>, address: OldAddress) -> Result<ImportReport, Failure> {
    let ImportRun { args, steps, progress, output } = run;
    let checked = steps.check()?;
    if checked.phase == ImportPhase::Finished {
        return repeat::run(run, address);
    }
    let (is_resumed, mut history) = (checked.phase != ImportPhase::Absent, steps.survey_of_nodes()?);
    let earlier_prefix = history.earlier_prefix();
    // After an import from the same server, the address is almost certainly the same too.
    let same = history.earlier_imports.iter().find(|earlier| earlier.old_server == address.authority);
    let undoes_earlier =
        abort::note_earlier_import(run, same.map(|same| same.prefix.clone()).or(earlier_prefix.clone()))
            .filter(|_| same.is_some() && args.switch_back.is_some() && !is_resumed);
    progress.enter(if is_resumed { ImportStage::Closed } else { ImportStage::NotSwitched });
    if is_resumed {
        output.message("an earlier import of these names is unfinished, so they are closed");
    }
    // The earlier copy is deleted first, or it would count against the limits.
    let room = if is_resumed && !args.dry_run { steps.begin()?.room } else { checked.room };
    output.message(&format!("1/7 reading {address}"));
    let (began, has_old_tls) = (now(), address.tls.is_some());
    let is_recalled = is_resumed && history.memo.old_server == address.authority;
    let memo = ImportMemo { old_server: address.authority.clone(), earlier_prefix, ..ImportMemo::default() };
    let (mut old, is_switched) = (read_old_server(args, address)?, is_recalled && history.has_clients);
    let cut_off = Some(CutOffLocks::take_from(&mut history.memo)).filter(|_| is_switched).unwrap_or_default();
    if is_recalled {
        old.recall(&history.memo, is_switched);
    }
    let report = ImportReport::of(&old.contents(now()), &room);
    if report.is_refused() && !args.dry_run {
        return Ok(report);
    }
    let (awaited, watched) = Default::default();
    let mut cut_over = CutOver {
        run,
        old,
        began,
        is_resumed,
        is_switched,
        awaited,
        watched,
        is_past_switch: false,
        paused_at: began,
        memo,
        cut_off,
    };
    let findings = cut_over.examine(has_old_tls, undoes_earlier)?;
    let mut report =
        ImportReport::of(&cut_over.old.contents(now()), &room).with_risks(&findings, &args.risks);
    report.notes.retain(|note| note != NOTHING_TO_COPY || cut_over.awaited.is_empty());
    if args.dry_run || report.is_refused() {
        return Ok(report);
    }
    report.notes.iter().for_each(|note| output.message(note));
    args.risks.judge(&findings, output)?;
    Ok(cut_over.carry_out()?.with_risks(&findings, &args.risks))
}

impl CutOver<'_> {
    /// Makes all checks that are possible before the switch.
    fn examine(
        &mut self,
        has_old_tls: bool,
        known: Option<RiskFinding>,
    ) -> Result<Vec<RiskFinding>, Failure> {
        let ImportRun { args, steps, output, .. } = self.run;
        output.message(match self.is_switched {
            true => "2/7 using the earlier attempt's watch, since programs wait at kunci",
            false => "2/7 watching who uses the old server",
        });
        let began = now();
        let used = self.old.watch(self.is_switched.then_some(Duration::ZERO).or(args.watch), output)?;
        (self.awaited, self.watched) = (used.prefixes, since(began));
        let mut findings = used.findings;
        findings.extend(self.other_use()?.into_iter().chain(known));
        if self.is_resumed {
            let memos: Vec<_> = steps.arrivals()?.nodes.into_iter().map(|node| node.memo).collect();
            let is_unobserved = memos.iter().any(|memo| memo.keeps_sessions);
            if is_unobserved && args.system == OldSystem::ZooKeeper {
                findings.push(ImportRisk::LostLocks.seen(UNOBSERVED_SWITCH));
            }
            self.awaited.extend(memos.into_iter().flat_map(|memo| memo.awaited_prefixes));
        }
        findings
            .extend(NewWay { awaited: &self.awaited, has_old_tls, began: self.began }.findings(self.run)?);
        // This comes last, so that the switch follows at once.
        let (began, may_go_on) = (now(), findings.iter().all(|finding| args.risks.has(finding.risk)));
        let wait_max = args.watch.unwrap_or(RELEASED_WITHIN.max(self.old.safe_moment_within()));
        let quiet_for = args.quiet_for.unwrap_or(self.old.quiet_for());
        self.old.look()?;
        while may_go_on
            && !self.is_switched
            && !self.held_locks(quiet_for).is_empty()
            && !args.risks.has(ImportRisk::LostLocks)
            && since(began) < wait_max
        {
            sleep(LOOK_EVERY);
            self.old.look()?;
        }
        findings.extend(self.held_locks(quiet_for));
        Ok(findings)
    }

    fn other_use(&mut self) -> Result<Vec<RiskFinding>, Failure> {
        Ok(self.old.other_use()?.into_iter().map(|seen| ImportRisk::OtherUse.seen(seen)).collect())
    }

    fn held_locks(&self, quiet_for: Duration) -> Vec<RiskFinding> {
        self.old
            .endangered_holders(quiet_for)
            .into_iter()
            .map(|seen| ImportRisk::LostLocks.seen(seen))
            .collect()
    }

    /// Leaves what is known of the old server for the next attempt.
    fn remember(&mut self) -> Result<(), Failure> {
        (self.memo.holders, self.memo.quiet_for_ms) = (self.old.holders(), as_ms(self.old.quiet_for()));
        self.send_memo()
    }

    /// Sends the memo with the locks of the last reading, which only `--abort` needs.
    fn send_memo(&self) -> Result<(), Failure> {
        let mut memo = self.memo.clone();
        memo.holders.extend(self.cut_off.entries(&*self.old, self.paused_at));
        memo.holders.truncate(MEMO_HOLDERS_MAX);
        self.run.steps.remember(memo)
    }

    /// Brings the memo's locks up to date when the names stay closed, since clients have come and gone until the switch.
    fn remember_locks(&mut self) {
        self.cut_off.before_reading(&*self.old, self.paused_at);
        // After a failed reading the memo keeps the earlier locks.
        if self.is_past_switch || self.old.look().is_ok() {
            drop(self.send_memo());
        }
    }

    fn carry_out(&mut self) -> Result<ImportReport, Failure> {
        let ImportRun { steps, progress, output, .. } = self.run;
        output.message("3/7 closing the names at kunci");
        progress.enter(ImportStage::Closed);
        let begun = steps.begin().inspect_err(|failure| {
            // The cluster has refused it, so nothing is closed.
            if !self.is_resumed && failure.exit == crate::exit::Exit::Refused {
                progress.enter(ImportStage::NotSwitched);
            }
        })?;
        if begun.phase == ImportPhase::Finished {
            return Ok(ImportReport::empty(ImportOutcome::ImportedBefore));
        }
        if !self.is_resumed {
            self.paused_at = now();
        }
        let paused_at = self.paused_at;
        let report = self
            .prove_and_copy(&begun, paused_at)
            .map_err(|failure| self.stop(failure, begun.run, paused_at))?;
        output.message(&format!("7/7 opening the names, after {}", shown(since(paused_at))));
        progress.enter(ImportStage::MaybeFinished);
        steps.finish(begun.run).inspect_err(|failure| {
            if failure.code == Some(Code::ChangeInProgress) {
                self.find_stage(begun.run);
            }
        })?;
        progress.enter(ImportStage::Finished);
        output.message(MAKE_LASTING);
        output.message(if report.token_floor > 0 {
            SAVE_BACKUP
        } else {
            "save a new backup: an older one lacks these names"
        });
        Ok(report)
    }

    fn prove_and_copy(&mut self, begun: &ImportBody, paused_at: Instant) -> Result<ImportReport, Failure> {
        let ImportRun { args, steps, output, .. } = self.run;
        let keeps_sessions = args.system == OldSystem::ZooKeeper && !args.risks.has(ImportRisk::LostLocks);
        self.memo.keeps_sessions = keeps_sessions;
        self.memo.awaited_prefixes = Vec::from_iter(self.awaited.iter().cloned());
        self.remember()?;
        self.switch(paused_at)?;
        self.is_past_switch = true;

        output.message("5/7 checking that the old server is quiet, and that clients arrive at kunci");
        let mut arrivals = ArrivalCheck::new(self.run, &self.awaited, paused_at, self.watched);
        self.cut_off.before_reading(&*self.old, paused_at);
        self.old.resume_after_switch()?;
        self.send_memo()?;
        let quiet_for = args.quiet_for.unwrap_or(self.old.quiet_for());
        if !args.risks.has(ImportRisk::OtherUse) {
            args.risks.judge(&self.other_use()?, output)?;
        }
        let is_quiet = self.wait_for_proofs(&mut arrivals, quiet_for, paused_at)?;

        let contents = self.old.contents(paused_at);
        let mut report = ImportReport::of(&contents, &begun.room);
        if report.is_refused() {
            return Err(Failure::refused(format!("since the first read: {}", report.refused.join("; "))));
        }
        output.message("6/7 copying");
        steps.copy(&contents, begun, output)?;
        while !self.has_arrived(&mut arrivals)? {
            sleep(ASK_EVERY);
        }
        if is_quiet && let OldActivity::Used(how) = self.old.look()? {
            self.judge_use(&how)?;
        }
        self.check_holders()?;
        report.notes.extend(arrivals.untried_note());
        if self.awaited.is_empty() && args.probe.is_none() && arrivals.has_seen_client() {
            report.notes.push(UNEXPECTED_CLIENTS.to_owned());
        }
        Ok(report.finished(arrivals.has_seen_client()))
    }

    fn switch(&mut self, paused_at: Instant) -> Result<(), Failure> {
        let ImportRun { args, progress, output, .. } = self.run;
        progress.set_renewed_locks(self.renewed_locks(paused_at));
        let mut follow = || {
            self.old.follow_switch();
            progress.set_renewed_locks(self.renewed_locks(paused_at));
        };
        let Some(command) = &args.switch else {
            output.message(
                "4/7 switch the programs' address to kunci, close their old connections, and press Enter",
            );
            let enter = std::thread::spawn(|| io::stdin().read_line(&mut String::new()));
            while !enter.is_finished() {
                follow();
                sleep(LOOK_EVERY);
            }
            return match enter.join() {
                Ok(Ok(1..)) => Ok(()),
                _ => Err(Failure::refused(
                    "standard input has ended: once you have switched, use --switch true",
                )),
            };
        };
        output.message("4/7 switching the programs' address");
        run_command("--switch", command, progress, follow)
    }

    /// The renewed locks that were held during the pause.
    fn renewed_locks(&self, paused_at: Instant) -> Vec<RenewedLock> {
        self.old.renewed_locks().into_iter().filter(|lock| lock.end > paused_at).collect()
    }

    fn expired_locks(&self, paused_at: Instant) -> Vec<RenewedLock> {
        self.renewed_locks(paused_at).into_iter().filter(|lock| lock.end <= now()).collect()
    }

    /// Stops at the last moment at which `--switch-back` is safe. Once a lock has expired, only going on keeps it.
    fn check_way_back(&self, paused_at: Instant) -> Result<(), Failure> {
        let (args, locks) = (self.run.args, self.renewed_locks(paused_at));
        let is_ending = |lock: &&RenewedLock| lock.end <= now() + lock.margin;
        let ending = shown_names(locks.iter().filter(is_ending).map(|lock| &lock.name));
        let has_expired = locks.iter().any(|lock| lock.end <= now());
        self.run.progress.set_renewed_locks(locks);
        if ending.is_empty()
            || has_expired
            || args.switch_back.is_none()
            || args.risks.has(ImportRisk::LostLocks)
        {
            return Ok(());
        }
        Err(Failure::refused(format!(
            "the checks haven't ended, and {ending} will soon expire at the old server, after which switching back could give a \
             lock two holders\nimport while no such lock is held, or give it a longer TTL; or add --allow-lost-locks to wait \
             longer, in which case the lock is still copied, but the address isn't switched back once it has expired"
        )))
    }

    /// Returns whether the old server is quiet, which it needn't be if the operator accepts that.
    fn wait_for_proofs(
        &mut self,
        arrivals: &mut ArrivalCheck<'_>,
        quiet_for: Duration,
        paused_at: Instant,
    ) -> Result<bool, Failure> {
        let (switched_at, mut quiet, mut is_used) = (now(), QuietCheck::new(quiet_for), false);
        loop {
            let (began, activity) = (now(), self.old.look()?);
            self.check_holders()?;
            let verdict = quiet.record(began, activity, self.run.output);
            if let QuietVerdict::Used(how) = &verdict
                && !std::mem::replace(&mut is_used, true)
            {
                self.judge_use(how)?;
            }
            if self.has_arrived(arrivals)? && (is_used || matches!(verdict, QuietVerdict::Quiet)) {
                return Ok(!is_used);
            }
            self.check_way_back(paused_at)?;
            sleep(LOOK_EVERY.max(since(switched_at) / 50));
        }
    }

    /// Stops if a holder would lose its lock. Otherwise ZooKeeper's clients may now begin sessions at kunci.
    fn check_holders(&mut self) -> Result<(), Failure> {
        let ImportRun { args, output, .. } = self.run;
        if args.risks.has(ImportRisk::LostLocks) {
            return Ok(());
        }
        let held = self.held_locks(Duration::ZERO);
        let keeps_sessions = args.system == OldSystem::ZooKeeper && !held.is_empty();
        if std::mem::replace(&mut self.memo.keeps_sessions, keeps_sessions) != keeps_sessions {
            self.remember()?;
        }
        if let Some(first) = held.first()
            && let Some(how) = self.old.remaining_clients()
        {
            self.judge_use(&format!("{how}; {}", first.seen))?;
        }
        args.risks.judge(&held, output).map_err(|failure| {
            failure.and("holders that the switch has cut off keep their locks if you switch back before their session or lease ends")
        })
    }

    fn has_arrived(&self, arrivals: &mut ArrivalCheck<'_>) -> Result<bool, Failure> {
        let Some(findings) = arrivals.look()? else { return Ok(false) };
        self.run.args.risks.judge(&findings, self.run.output).map(|()| true)
    }

    fn judge_use(&mut self, how: &str) -> Result<(), Failure> {
        let finding = ImportRisk::OldClients.seen(format!("the old server isn't quiet: {how}"));
        self.run.args.risks.judge(&[finding], self.run.output).inspect_err(|_| {
            // The programs that were seen may be those that stayed behind, so the next attempt doesn't wait for them.
            self.memo.awaited_prefixes.clear();
            drop(self.remember());
        })
    }

    /// Asks the cluster what has become of the import. Returns whether the run is still this command's, as far as is known.
    fn find_stage(&self, own_run: u64) -> bool {
        let stage = match self.run.steps.state() {
            Ok(body) if body.run == own_run => ImportStage::Closed,
            Ok(body) => match body.phase {
                ImportPhase::Absent => ImportStage::Aborted,
                ImportPhase::Running | ImportPhase::Deleting => ImportStage::TakenOver,
                ImportPhase::Finished => ImportStage::Finished,
            },
            // Only names without an unfinished import can be in use.
            Err(failure) if failure.code == Some(Code::UnsafeChange) => ImportStage::Aborted,
            // The way back begins with taking the import over, so it is safe to try.
            Err(_) => return true,
        };
        self.run.progress.enter(stage);
        stage == ImportStage::Closed
    }

    /// Takes the way back, if the operator has given its command and no other command has the import now.
    fn stop(&mut self, failure: Failure, own_run: u64, paused_at: Instant) -> Failure {
        if failure.code == Some(Code::ChangeInProgress) {
            self.run.progress.enter(ImportStage::TakenOver);
        }
        self.run.progress.set_renewed_locks(self.renewed_locks(paused_at));
        if !self.find_stage(own_run) {
            return failure;
        }
        if self.run.args.switch_back.is_none() {
            self.remember_locks();
            return failure;
        }
        let expired = self.expired_locks(paused_at);
        if !expired.is_empty() {
            self.remember_locks();
            let names = shown_names(expired.iter().map(|lock| &lock.name));
            let text = format!(
                "{}\nthe address isn't switched back, because {names} expired at the old server during the pause, and would get a \
                 second holder there; a repeat can't copy an expired lock, so stop its holder before you take either way",
                failure.text
            );
            return Failure { text, ..failure };
        }
        match abort::take_way_back(self.run, None, || {
            self.run.progress.set_renewed_locks(self.expired_locks(paused_at));
        }) {
            Ok(()) => failure,
            Err(second) => Failure {
                text: format!("{}\nthe way back has stopped too: {second}", failure.text),
                ..failure
            },
        }
    }
}
