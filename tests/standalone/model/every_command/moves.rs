//! Draws the steps of moves between cells.

use super::cells::cell;
use super::cluster::ModelCluster;
use super::history::RandomHistory;
use super::random::NAMESPACES;
use kunci_core::cell::{
    CellCommand, CellNumber, MigrationCommand, Move, MovePhase, MovedLease, NamePage, OutcomeCursor,
    PartCursor, Shard, ShardSurvey,
};
use kunci_core::command::Command;
use kunci_core::{FeatureLevel, LockTable};
use kunci_types::{ResourceName, SessionId, SlotRange};

impl RandomHistory {
    pub(super) fn drain(&self, at: usize) -> Option<Command> {
        let (shard, to, _) = self.planned_move(at).filter(|(.., is_live)| !is_live)?;
        // The releases that begin drains know no jobs.
        if self.jobs(at).iter().any(|job| shard.contains(&job.resource)) {
            return None;
        }
        cell(CellCommand::Drain { shard, to, only_if_free: self.random.one_in(4) })
    }

    pub(super) fn advance(&self, at: usize) -> Option<Command> {
        let one = self.own_move(at).filter(|one| one.live.is_none() && self.is_ready(at, one.to))?;
        cell(CellCommand::Advance(one.shard.clone()))
    }

    pub(super) fn abort_move(&self, at: usize) -> Option<Command> {
        cell(CellCommand::Abort(self.own_move(at)?.shard.clone()))
    }

    pub(super) fn begin_move(&self, at: usize) -> Option<Command> {
        let (shard, to, _) = self.planned_move(at).filter(|(.., is_live)| *is_live)?;
        let ShardSurvey { keys, has_znodes, has_several, .. } = survey(self.table(at), &shard);
        let cuts = if keys == 0 && !has_znodes && !has_several && self.random.one_in(2) {
            vec![256, 700]
        } else {
            Vec::new()
        };
        migrate(MigrationCommand::Begin { shard, to, only_if_free: self.random.one_in(8), cuts })
    }

    pub(super) fn seal(&self, at: usize) -> Option<Command> {
        let one = self.own_move(at).filter(|one| self.is_ready(at, one.to))?;
        let MovePhase::Copying(began) = one.phase else { return None };
        migrate(MigrationCommand::Seal(began))
            .filter(|_| survey(self.table(at), &one.shard).obstacles.is_empty())
    }

    pub(super) fn unbind(&self, at: usize) -> Option<Command> {
        let one = self.own_move(at).filter(|one| one.live.is_some() && one.phase.seal().is_some())?;
        migrate(MigrationCommand::Unbind(first_names(|after| self.table(at).bound_names(&one.shard, after))?))
    }

    pub(super) fn remember(&self, at: usize) -> Option<Command> {
        let (source, one) = self.incoming_move(at)?;
        migrate(MigrationCommand::Remember(
            source.outcome_page(&one.shard.namespace, OutcomeCursor::default()).0?,
        ))
    }

    pub(super) fn receive(&self, at: usize) -> Option<Command> {
        let (source, one) = self.incoming_move(at)?;
        if first_names(|after| source.bound_names(&one.shard, after)).is_some() {
            return None;
        }
        let first = source.shard_part(one, PartCursor::Clearing(None))?;
        let next = self.table(at).expected_part(&first.of).filter(|cursor| *cursor != PartCursor::Decided)?;
        migrate(MigrationCommand::Receive(source.shard_part(one, next)?.into()))
    }

    pub(super) fn discard(&self, at: usize) -> Option<Command> {
        migrate(discard_step(self.table(at), self.random.one_of(NAMESPACES))?)
    }

    pub(super) fn forget(&self, at: usize) -> Option<Command> {
        let (id, lease) = self.moved_lease(&self.clusters[at])?;
        migrate(MigrationCommand::Forget(id, vec![lease.token]))
    }

    /// A lease that has left a session of this cluster.
    fn moved_lease(&self, cluster: &ModelCluster) -> Option<(SessionId, MovedLease)> {
        let last_of = |id| Some((id, cluster.table.moved_leases(id).ok()?.0.pop()?));
        self.random.any(cluster.sessions.iter().filter_map(|claim| last_of(claim.id)))
    }

    pub(super) fn rejoin(&self, at: usize) -> Option<Command> {
        let sessions = self.clusters[at].sessions.iter();
        let returned = sessions.map(|claim| (claim.id, self.table(at).returned_leases(claim.id)));
        let (id, tokens) = self.random.any(returned.filter(|(_, tokens)| !tokens.is_empty()))?;
        migrate(MigrationCommand::Rejoin(id, tokens))
    }

    /// A shard, its target, and whether both cells have live moves.
    fn planned_move(&self, at: usize) -> Option<(Shard, CellNumber, bool)> {
        let to = self.random.any(self.view(at)?.others().iter()).filter(|to| self.is_ready(at, *to))?;
        let target = self.cell_numbered(at, to)?;
        // A lease that has left its session is often moved back.
        let (namespace, slots) = match self.moved_lease(target).filter(|_| !self.random.one_in(4)) {
            Some((_, lease)) => (lease.resource.namespace_str().to_owned(), "0-1023"),
            None => (
                self.random.one_of(NAMESPACES).to_owned(),
                self.random.one_of(["0-1023", "0-1023", "0-1023", "0-511", "512-1023"]),
            ),
        };
        self.table(at).check_has_no_import(&namespace).ok()?;
        let level = self.table(at).feature_level().min(target.table.feature_level());
        Some((Shard { namespace, slots: SlotRange::parse(slots)? }, to, level >= FeatureLevel::LIVE_MOVES))
    }

    /// Whether another cell is confirmed, and has the root's settings.
    fn is_ready(&self, at: usize, other: CellNumber) -> bool {
        let theirs = self.cell_numbered(at, other).and_then(|one| one.table.federation());
        theirs
            .zip(self.view(at))
            .is_some_and(|(theirs, own)| theirs.is_confirmed() && theirs.settings >= own.settings)
    }

    fn own_move(&self, at: usize) -> Option<&Move> {
        self.random.any(&self.view(at)?.moves)
    }

    /// A live move to the cell at `at`, with the table of its source.
    fn incoming_move(&self, at: usize) -> Option<(&LockTable, &Move)> {
        let (me, source) = (self.view(at)?.me, &self.random.any(self.others(at))?.table);
        let view = source
            .federation()
            .filter(|view| view.cell(me).is_some_and(|cell| cell.cluster == self.clusters[at].id))?;
        Some((source, self.random.any(view.moves.iter().filter(|one| one.to == me && one.live.is_some()))?))
    }
}

fn survey(table: &LockTable, shard: &Shard) -> ShardSurvey {
    let (mut survey, mut after) = (ShardSurvey::default(), None);
    while let Some(last) = table.survey(shard, after.as_ref(), &mut survey) {
        after = Some(last);
    }
    survey
}

/// The names of the first page that isn't empty.
fn first_names(page: impl Fn(Option<&ResourceName>) -> NamePage) -> Option<Vec<ResourceName>> {
    std::iter::successors(Some(page(None)), |last| Some(page(Some(last.next.as_ref()?))))
        .map(|page| page.names)
        .find(|names| !names.is_empty())
}

/// The next step that drops what a cell has left of a namespace.
pub(super) fn discard_step(table: &LockTable, namespace: &str) -> Option<MigrationCommand> {
    let names = first_names(|after| table.stray_names(namespace, after));
    let names = names.or_else(|| table.has_stray_rest(namespace).then(Vec::new))?;
    Some(MigrationCommand::Discard(namespace.into(), names))
}

fn migrate(step: MigrationCommand) -> Option<Command> {
    cell(CellCommand::Migrate(step))
}
