//! A leader's own work as a cell: it gives and takes reports and settings, and takes its moves forward.
//!
//! Every step follows from the replicated state. So one that fails is simply tried again, by this leader or the next.

use crate::service::{Refused, Service};
use kunci_core::cell::{CellCommand, CellNumber, CellReport, Federation, Move, RootSettings};
use kunci_core::command::Command;
use kunci_process::{now, since, timeout};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// How long a request for a report waits for a change.
const REPORT_WITHIN: Duration = Duration::from_secs(1);
/// The pause between two looks at the moves, and at the members while there is no move.
const MOVES_EVERY: Duration = Duration::from_millis(200);
const MEMBERS_EVERY: Duration = Duration::from_secs(1);
/// A move is aborted before its seal if its target hasn't been ready for this long.
const TARGET_WITHIN: Duration = Duration::from_secs(10);

impl Service {
    /// This cell's report, as soon as its view isn't of the `known` version. `None` if it stays so for a while.
    pub(crate) async fn report_after(&self, known: Option<u64>) -> Result<Option<CellReport>, Box<Refused>> {
        let mut changes = self.federation_changes();
        drop(
            timeout(REPORT_WITHIN, changes.wait_for(|view| view.as_ref().map(|view| view.version) != known))
                .await,
        );
        let read = self.replica.read(|table| table.cell_report()).await.map_err(|why| self.undecided(why))?;
        Ok(read.value.filter(|report| Some(report.view.version) != known))
    }

    /// The settings, if this cell is the root.
    pub(crate) async fn root_settings(&self) -> Result<Option<RootSettings>, Box<Refused>> {
        Ok(self.replica.read(RootSettings::of).await.map_err(|why| self.undecided(why))?.value)
    }

    /// Commits what is new in another cell's report.
    pub(crate) async fn learn(&self, report: &CellReport) {
        self.cell_contacts.heard(&report.view);
        if let Some(news) = self.federation().and_then(|view| view.news_in(report)) {
            self.try_step(CellCommand::Learn(news)).await;
        }
    }

    /// Commits the root's settings.
    pub(crate) async fn adopt(&self, settings: RootSettings) {
        let own = self
            .replica
            .read(|table| Some((table.federation()?.settings, table.access().clone(), table.now())));
        if let Some((replaces, access, now)) = own.await.ok().and_then(|read| read.value) {
            self.try_step(settings.into_command(replaces, &access, now)).await;
        }
    }

    /// Keeps this cell's record current, and takes its moves forward. It never returns while the replica runs.
    pub(crate) async fn lead_cell(&self) {
        let mut changes = self.federation_changes();
        let mut unready_since: BTreeMap<CellNumber, Instant> = BTreeMap::new();
        loop {
            let Some(view) = changes.borrow_and_update().clone() else { return };
            let members = self.replica.cell_members();
            if !members.is_empty() && view.lacks_members(&members) {
                self.try_step(CellCommand::SetMembers(members)).await;
            }
            let ready = self.cell_contacts.ready(&view);
            unready_since
                .retain(|cell, _| !ready.contains(*cell) && view.moves.iter().any(|one| one.to == *cell));
            for one in view.moves.iter().filter(|one| is_up_to_source(one)) {
                if ready.contains(one.to) {
                    self.advance(one).await;
                } else if since(*unready_since.entry(one.to).or_insert_with(now)) >= TARGET_WITHIN {
                    self.give_up(&view, one).await;
                }
            }
            let pause = if view.moves.is_empty() { MEMBERS_EVERY } else { MOVES_EVERY };
            drop(timeout(pause, changes.changed()).await);
        }
    }

    async fn advance(&self, one: &Move) {
        if self.replica.read(|table| table.can_advance(one)).await.is_ok_and(|read| read.value) {
            self.try_step(CellCommand::Advance(one.shard.clone())).await;
        }
    }

    async fn give_up(&self, view: &Federation, Move { shard, to, .. }: &Move) {
        let (namespace, target) = (&shard.namespace, view.name_of(*to));
        tracing::warn!(namespace, slots = %shard.slots, target, "a move is aborted, because its target isn't ready");
        self.try_step(CellCommand::Abort(shard.clone())).await;
    }

    async fn try_step(&self, command: CellCommand) {
        if let Err(why) = self.replica.propose(Command::Cell(Box::new(command))).await {
            tracing::debug!(%why, "a step of this cell wasn't committed");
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
