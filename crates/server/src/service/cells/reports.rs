//! A leader's own work as a cell: it gives and takes reports and settings, and takes its moves forward.
//!
//! Every step follows from the replicated state. So one that fails is simply tried again, by this leader or the next.

use super::between::{CellQuestion, readable};
use crate::service::{Service, refusal};
use futures::future::{join_all, join4};
use kunci_api::wire::Problem;
use kunci_core::cell::{CellCommand, CellNumber, CellReport, Federation, Move, RootSettings};
use kunci_process::{now, since, sleep, timeout};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long a request for a report waits for a change.
const REPORT_WITHIN: Duration = Duration::from_secs(1);
/// The pause between two looks at the moves, and at the members while there is no move.
const MOVES_EVERY: Duration = Duration::from_millis(200);
const MEMBERS_EVERY: Duration = Duration::from_secs(1);
/// A move is aborted before its seal if its target hasn't been ready for this long.
const TARGET_WITHIN: Duration = Duration::from_secs(10);
/// A report changes only with its view. Between the root and another cell it is read again this often, for its revision.
const REVISION_EVERY: Duration = Duration::from_secs(5);
/// The pause after a request for a report has failed.
const AGAIN_AFTER: Duration = Duration::from_millis(250);

impl Service {
    /// Does all work of a leader among the cells of this view. It never returns while the replica runs.
    pub(crate) async fn lead_cell(&self, view: &Federation) {
        let others = join_all(view.others().iter().map(|cell| self.follow(cell, view.name_of(cell))));
        join4(others, self.take_own_steps(), self.drive_live_moves(), self.discard_after_moves()).await;
    }

    /// This cell's report, as soon as its view isn't of the `known` version. `None` if it stays so for a while, unless the cell's
    /// work meanwhile takes it ahead of the clock.
    pub(super) async fn report_after(&self, known: Option<u64>) -> Result<Option<CellReport>, Box<Problem>> {
        let (mut changes, events_before) = (self.federation_changes(), self.events_applied());
        drop(
            timeout(REPORT_WITHIN, changes.wait_for(|view| view.as_ref().map(|view| view.version) != known))
                .await,
        );
        let read = self.replica.read(|table| table.cell_report()).await.map_err(refusal::undecided)?;
        let events = self.events_applied() - events_before;
        Ok(read.value.and_then(|report| {
            self.with_reserve(&report, events).or((Some(report.view.version) != known).then_some(report))
        }))
    }

    /// Keeps one request for a report open at another cell.
    async fn follow(&self, cell: CellNumber, name: &str) {
        let (mut last, mut failures) = (None, 0_u32);
        // A new cell or a new leader needs a moment, so the first failures aren't logged.
        let failures_logged = 8;
        let is_with_root =
            cell == CellNumber::ROOT || self.federation().is_some_and(|view| view.me == CellNumber::ROOT);
        let mut read_at = now();
        loop {
            if is_with_root && since(read_at) >= REVISION_EVERY {
                (last, read_at) = (None, now());
            }
            match self.next_report(cell, &mut last).await {
                Ok(()) if std::mem::take(&mut failures) >= failures_logged => {
                    tracing::info!(cell = name, "a cell answers again");
                }
                Ok(()) => {}
                Err(problem) => {
                    failures = failures.saturating_add(1);
                    if failures == failures_logged {
                        tracing::warn!(cell = name, why = problem.detail, "a cell doesn't answer");
                    }
                    sleep(AGAIN_AFTER).await;
                }
            }
        }
    }

    /// An unchanged report is looked at again, since its last commit may have failed, or this cell may have changed.
    async fn next_report(&self, cell: CellNumber, last: &mut Option<CellReport>) -> Result<(), Box<Problem>> {
        let known = last.iter().flat_map(|report| report.view.version.to_be_bytes()).collect();
        let bytes = self.ask_cell(cell, CellQuestion::Report, known).await?;
        let report = match last {
            Some(report) if bytes.is_empty() => report,
            _ => last.insert(readable(CellReport::decode(&bytes))?),
        };
        self.cell.contacts.heard(report);
        let lagging = || self.federation().filter(|own| own.settings < report.view.settings);
        if lagging().is_some_and(|own| own.me == CellNumber::ROOT && own.restore.is_some()) {
            self.take_closures_of(cell).await?;
        }
        self.learn(report).await?;
        self.keep_up_with(report).await?;
        if cell == CellNumber::ROOT && lagging().is_some() {
            let bytes = self.ask_cell(cell, CellQuestion::Settings, Vec::new()).await?;
            self.adopt(readable(RootSettings::decode(&bytes))?).await;
        }
        Ok(())
    }

    /// Commits what is new in another cell's report.
    async fn learn(&self, report: &CellReport) -> Result<(), Box<Problem>> {
        let Some((own, news)) = self.federation().and_then(|view| Some((view.me, view.news_in(report)?)))
        else {
            return Ok(());
        };
        let drained: Vec<_> =
            news.view.moves.iter().filter(|one| one.to == own && one.phase.seal().is_some()).collect();
        // A drained shard comes without records, so those that this cell still has of it must go before it takes over.
        if !drained.is_empty() {
            let view = Arc::new(Federation { moves: Vec::new(), ..(*news.view).clone() });
            self.commit_news(CellReport { view, ..news }).await?;
            if !self.federation().is_some_and(|view| view.is_confirmed()) {
                return Ok(());
            }
            for one in drained {
                self.discard_strays(&one.shard.namespace).await?;
            }
        }
        self.commit_news(news).await
    }

    /// Only the confirmation of a restored cell needs the clock.
    async fn commit_news(&self, news: CellReport) -> Result<(), Box<Problem>> {
        let is_restored = self.federation().is_some_and(|view| view.restore.is_some());
        let command = CellCommand::Learn(news);
        self.commit_step(if is_restored { self.at_clock(command).await? } else { command }).await
    }

    /// A restored root takes the newest closures before it is confirmed, or else it would lift them in all cells.
    async fn take_closures_of(&self, cell: CellNumber) -> Result<(), Box<Problem>> {
        let bytes = self.ask_cell(cell, CellQuestion::Settings, Vec::new()).await?;
        let theirs = readable(RootSettings::decode(&bytes))?;
        // The closures of a third cell may get in between, which voids the command.
        while let Some(command) = self.replica.local_view(|table| theirs.closures_for(&table.view())).value {
            self.commit_step(command).await?;
        }
        Ok(())
    }

    /// Commits the root's settings.
    async fn adopt(&self, settings: RootSettings) {
        let own = self
            .replica
            .read(|table| Some((table.federation()?.settings, table.access().clone(), table.now())));
        if let Some((replaces, access, now)) = own.await.ok().and_then(|read| read.value) {
            self.try_step(settings.into_command(replaces, &access, now)).await;
        }
    }

    /// Keeps this cell's record current, takes its drains forward, gives up moves to a silent target, and inherits from lost cells.
    async fn take_own_steps(&self) {
        let mut changes = self.federation_changes();
        let mut unready_since: BTreeMap<CellNumber, Instant> = BTreeMap::new();
        loop {
            let Some(view) = changes.borrow_and_update().clone() else { return };
            let members = self.replica.cell_members();
            if !members.is_empty() && view.lacks_members(&members) {
                self.try_step(CellCommand::SetMembers(members)).await;
            }
            if self.may_retire(&view) {
                self.try_step(CellCommand::Retire).await;
            }
            if let Some(command) = self.inheritance(&view)
                && let Ok(command) = self.at_clock(command).await
            {
                self.try_step(command).await;
            }
            let ready = self.cell.contacts.ready(&view);
            unready_since
                .retain(|cell, _| !ready.contains(*cell) && view.moves.iter().any(|one| one.to == *cell));
            for one in view.moves.iter().filter(|one| is_up_to_source(one)) {
                if ready.contains(one.to) {
                    self.advance(one).await;
                } else if view.is_lost(one.to)
                    || since(*unready_since.entry(one.to).or_insert_with(now)) >= TARGET_WITHIN
                {
                    self.give_up(&view, one).await;
                }
            }
            let pause =
                if view.moves.is_empty() && !view.has_lost_shards() { MEMBERS_EVERY } else { MOVES_EVERY };
            drop(timeout(pause, changes.changed()).await);
        }
    }

    /// No move begins as a drain, but stored data may have one that was begun at feature level 6.
    async fn advance(&self, one: &Move) {
        if one.live.is_none()
            && self.replica.read(|table| table.can_advance(one)).await.is_ok_and(|read| read.value)
        {
            self.try_step(CellCommand::Advance(one.shard.clone())).await;
        }
    }

    async fn give_up(&self, view: &Federation, Move { shard, to, .. }: &Move) {
        let (namespace, target) = (&shard.namespace, view.name_of(*to));
        tracing::warn!(namespace, slots = %shard.slots, target, "a move is aborted, because its target isn't ready");
        self.try_step(CellCommand::Abort(shard.clone())).await;
    }

    async fn try_step(&self, command: CellCommand) {
        if let Err(problem) = self.commit_step(command).await {
            tracing::debug!(why = problem.detail, "a step of this cell wasn't committed");
        }
    }
}

fn is_up_to_source(one: &Move) -> bool {
    #[cfg(kunci_inject)]
    if kunci_core::injected::is(kunci_core::injected::Bug::UnsealOnTimeout) {
        return true;
    }
    one.phase.seal().is_none()
}
