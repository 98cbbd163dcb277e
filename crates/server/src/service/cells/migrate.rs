//! The leader of the source drives its live moves. A new leader goes on from the target's cursor, and sends all outcomes again.

use super::between::{CellQuestion, readable};
use crate::service::Service;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use kunci_api::wire::{Code, Problem};
use kunci_core::cell::{
    CellNumber, MigrationCommand, Move, MovePhase, NamePage, OutcomeCursor, PartCursor, Shard, ShardSurvey,
};
use kunci_core::{FeatureLevel, LockTable};
use kunci_process::{now, since, sleep, timeout};
use kunci_types::{ResourceName, Revision, SlotRange};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{MutexGuard, PoisonError};
use std::time::Duration;
use tokio::task::yield_now;

/// The pause after a step that has failed.
const AGAIN_AFTER: Duration = Duration::from_millis(100);
/// After this many failures in a row, one is logged.
const FAILURES_LOGGED: u32 = 20;
/// The least pause between two looks at what a move waits for.
const SURVEY_EVERY: Duration = Duration::from_millis(250);
/// The longest time for which work that no request waits for gives way to a pause.
const GIVE_WAY_MAX: Duration = Duration::from_millis(500);
/// How long the source waits for the report of a decision before it asks the target again.
const REPORTED_WITHIN: Duration = Duration::from_secs(1);

/// A namespace and a target. Their moves run one after another, and share the outcomes that were sent.
type MoveSeries = (String, CellNumber);

impl Service {
    /// It never returns while the replica runs.
    pub(super) async fn drive_live_moves(&self) {
        let (mut changes, mut begun, mut running) =
            (self.federation_changes(), BTreeSet::new(), FuturesUnordered::new());
        loop {
            let Some(view) = changes.borrow_and_update().clone() else { return };
            self.obstacles()
                .retain(|began, _| view.moves.iter().any(|one| one.phase == MovePhase::Copying(*began)));
            let all = view
                .moves
                .iter()
                .filter(|one| one.live.is_some())
                .map(|one| (one.shard.namespace.clone(), one.to));
            running
                .extend(all.filter(|series| begun.insert(series.clone())).map(|series| self.drive(series)));
            tokio::select! {
                biased;
                changed = changes.changed() => if changed.is_err() { return },
                Some(series) = running.next() => drop(begun.take(&series)),
            }
        }
    }

    async fn drive(&self, series: MoveSeries) -> MoveSeries {
        let is_its =
            |one: &&Move| one.live.is_some() && (&one.shard.namespace, one.to) == (&series.0, series.1);
        let (mut sent, mut free_up_to, mut failures) = (OutcomeCursor::default(), Revision::ZERO, 0);
        while let Some(one) = self.federation().and_then(|view| view.moves.iter().find(is_its).cloned()) {
            let started = now();
            let step = match one.phase {
                MovePhase::Copying(began) => self.prepare(&one, began, &mut sent, &mut free_up_to).await,
                _ => self.send_sealed(&one, &mut sent).await,
            };
            failures = if step.is_ok() { 0 } else { failures + 1 };
            if let Err(problem) = step {
                if failures == FAILURES_LOGGED {
                    tracing::warn!(namespace = series.0, why = problem.detail, "a move gets no further");
                }
                sleep(AGAIN_AFTER).await;
            } else if one.phase.seal().is_some() {
                // The requests that have waited for this piece go first.
                sleep(since(started).min(GIVE_WAY_MAX)).await;
            }
        }
        series
    }

    /// Copies the outcomes ahead, and seals unless the move has to wait. Nothing holds up the moves of this namespace that began
    /// up to `free_up_to`, so one survey serves all pieces of a range.
    async fn prepare(
        &self,
        one: &Move,
        began: Revision,
        sent: &mut OutcomeCursor,
        free_up_to: &mut Revision,
    ) -> Result<(), Box<Problem>> {
        let started = now();
        let mut obstacles = Vec::new();
        if began > *free_up_to {
            let before = self.local_revision();
            let all = self.survey(&Shard { slots: SlotRange::ALL, ..one.shard.clone() }).await;
            if all.obstacles.is_empty() && !all.has_several {
                *free_up_to = before;
            } else {
                obstacles = self.survey(&one.shard).await.obstacles;
            }
        }
        let (is_free, took) = (obstacles.is_empty(), since(started));
        self.obstacles().insert(began, obstacles);
        if is_free && self.replica.local_view(LockTable::may_seal).value {
            self.check_level_of(one.to).await?;
            self.send_outcomes(one, sent).await?;
            if self.federation().is_some_and(|view| self.cell.contacts.ready(&view).contains(one.to)) {
                return self.commit_migration(MigrationCommand::Seal(began)).await;
            }
        }
        sleep(SURVEY_EVERY.max(took * 10)).await;
        Ok(())
    }

    /// Fails if the target may not know this cell's records, which is possible from the level of jobs on. After the seal, the names would wait for its upgrade.
    pub(super) async fn check_level_of(&self, target: CellNumber) -> Result<(), Box<Problem>> {
        let needed = self.replica.local_view(LockTable::feature_level).value;
        let cluster = self.federation().and_then(|view| view.cell(target).map(|cell| (cell.cluster, needed)));
        let fit = || self.cell.at_level.lock().unwrap_or_else(PoisonError::into_inner);
        if needed < FeatureLevel::JOBS || cluster.is_some_and(|cluster| fit().contains(&cluster)) {
            return Ok(());
        }
        let found = match self.ask_cell(target, CellQuestion::Level, Vec::new()).await {
            Ok(level) => match level.as_ref().try_into().map_or(0, u32::from_be_bytes) {
                level if level >= needed.get() => {
                    fit().extend(cluster);
                    return Ok(());
                }
                level => format!("is at level {level}"),
            },
            Err(problem) => format!("doesn't say its level ({})", problem.detail),
        };
        let detail = format!(
            "names move from a cell at feature level {needed} only to one at that level, and the target {found}: upgrade it, and raise its level"
        );
        Err(Problem::new(Code::NotEnabled, detail).into())
    }

    async fn send_sealed(&self, one: &Move, sent: &mut OutcomeCursor) -> Result<(), Box<Problem>> {
        self.commit_pages(&|table, after| table.bound_names(&one.shard, after), &MigrationCommand::Unbind)
            .await?;
        let mut cursor = PartCursor::Clearing(None);
        while cursor != PartCursor::Decided {
            if cursor == PartCursor::End {
                self.send_outcomes(one, sent).await?;
            }
            let Some(part) = self.replica.local_view(|table| table.shard_part(one, cursor)).value else {
                break;
            };
            cursor = readable(PartCursor::decode(
                &self.ask_cell(one.to, CellQuestion::Part, part.encode()).await?,
            ))?;
        }
        let mut changes = self.federation_changes();
        drop(
            timeout(
                REPORTED_WITHIN,
                changes.wait_for(|view| view.as_ref().is_none_or(|view| !view.moves.contains(one))),
            )
            .await,
        );
        Ok(())
    }

    /// Sends all outcomes that there are at the call, and that weren't sent before.
    async fn send_outcomes(&self, one: &Move, sent: &mut OutcomeCursor) -> Result<(), Box<Problem>> {
        loop {
            if one.phase.seal().is_none() {
                self.give_way().await;
            }
            let (page, next, is_last) =
                self.replica.local_view(|table| table.outcome_page(&one.shard.namespace, *sent)).value;
            if let Some(page) = page {
                self.ask_cell(one.to, CellQuestion::Outcomes, page.encode()).await?;
            }
            *sent = next;
            if is_last {
                return Ok(());
            }
            yield_now().await;
        }
    }

    /// Waits a moment for the sealed moves of this cell to end.
    async fn give_way(&self) {
        let mut views = self.federation_changes();
        let unsealed = views
            .wait_for(|view| view.iter().flat_map(|view| &view.moves).all(|one| one.phase.seal().is_none()));
        drop(timeout(GIVE_WAY_MAX, unsealed).await);
    }

    /// Reads pages of names to their end, and commits a command for each that isn't empty.
    pub(super) async fn commit_pages(
        &self,
        read: &(dyn Fn(&LockTable, Option<&ResourceName>) -> NamePage + Sync),
        command: &(dyn Fn(Vec<ResourceName>) -> MigrationCommand + Sync),
    ) -> Result<(), Box<Problem>> {
        let mut after = None;
        loop {
            let NamePage { names, next } = self.replica.local_view(|table| read(table, after.as_ref())).value;
            if !names.is_empty() {
                self.commit_migration(command(names)).await?;
            }
            if next.is_none() {
                return Ok(());
            }
            after = next;
            yield_now().await;
        }
    }

    pub(super) async fn survey(&self, shard: &Shard) -> ShardSurvey {
        let (mut survey, mut after) = (ShardSurvey::default(), None);
        while let Some(last) =
            self.replica.local_view(|table| table.survey(shard, after.as_ref(), &mut survey)).value
        {
            after = Some(last);
            yield_now().await;
        }
        survey
    }

    pub(super) fn obstacles(&self) -> MutexGuard<'_, BTreeMap<Revision, Vec<ResourceName>>> {
        self.cell.obstacles.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
