//! The operator's calls that preview, begin and abort this cell's moves.

use super::between::CellQuestion;
use super::status::HELD_SHOWN_MAX;
use crate::service::view::listed;
use crate::service::{AdmittedCall, CallKind, CallSource, Outcome, Service, Stamped, refusal};
use kunci_api::wire::{
    CellsBody, Code, Invalid, MovePreviewBody, MovePreviewsBody, MoveRequest, MovesBody, Problem,
};
use kunci_core::cell::{
    CellCommand, CellNumber, CellRefusal, MigrationCommand, OutcomeCursor, RESTORE_CLOSURE, Shard,
    ShardSurvey,
};
use kunci_process::fair;
use kunci_types::{Quoted, ResourceName, ResourceScope, SlotRange};

/// A move that this cell can begin.
struct PlannedMove {
    shard: Shard,
    /// This cell's name.
    from: String,
    to: CellNumber,
    survey: ShardSurvey,
}

impl Service {
    /// Begins to move the slots of a request that this cell owns.
    pub(crate) async fn begin_move(&self, asked: &MoveRequest, from: &CallSource) -> Outcome<MovesBody> {
        let admitted = self.admit(from, CallKind::ChangeMembers, ResourceScope::everything()).await?;
        if let Some(plan) = self.plan_move(asked).await.map_err(|problem| self.refuse(*problem))? {
            let (PlannedMove { shard, to, survey, .. }, only_if_free) = (plan, asked.only_if_free);
            let cuts = self.cuts(&shard, &survey).await;
            let begin = MigrationCommand::Begin { shard, to, only_if_free, cuts };
            self.change_cell(CellCommand::Migrate(begin), &admitted).await?;
        }
        self.read_moves(&asked.namespace, &admitted, from).await
    }

    /// What [`Self::begin_move`] would send, and what it would wait for.
    pub(crate) async fn preview_move(
        &self,
        asked: &MoveRequest,
        from: &CallSource,
    ) -> Outcome<MovePreviewsBody> {
        let admitted = self.admit(from, CallKind::ChangeMembers, ResourceScope::everything()).await?;
        let plan = self.plan_move(asked).await.map_err(|problem| self.refuse(*problem))?;
        let mut shown: Vec<_> =
            plan.iter().flat_map(|plan| &plan.survey.obstacles).take(HELD_SHOWN_MAX).cloned().collect();
        shown.retain(|name| self.may_read(from, name.as_str()));
        let read = self
            .read(&admitted, |table| shown.iter().map(|name| listed(table.listed(name))).collect())
            .await?;
        let preview = plan.map(|PlannedMove { from, survey, .. }| {
            let ShardSurvey { locks, waiters, keys, has_znodes, obstacles, .. } = survey;
            MovePreviewBody {
                from,
                live: true,
                locks,
                waiters,
                keys,
                has_znodes,
                held: obstacles.len() as u64,
                holders: read.value,
            }
        });
        Ok(Stamped { body: MovePreviewsBody { moves: Vec::from_iter(preview) }, position: read.position })
    }

    /// Where to cut a shard. A request for several locks could meet two owners between the pieces, so a recent one forbids that.
    async fn cuts(&self, shard: &Shard, survey: &ShardSurvey) -> Vec<u16> {
        let (mut cuts, mut cursor, mut is_last) = (survey.cuts(), OutcomeCursor::default(), false);
        while !cuts.is_empty() && !is_last {
            let page;
            (page, cursor, is_last) =
                self.replica.local_view(|table| table.outcome_page(&shard.namespace, cursor)).value;
            if page.is_some_and(|page| page.has_several()) {
                cuts.clear();
            }
            fair::yield_if_due().await;
        }
        cuts
    }

    /// `None` if this cell has nothing more to move for the request.
    async fn plan_move(&self, asked: &MoveRequest) -> Result<Option<PlannedMove>, Box<Problem>> {
        let shard = shard_of(&asked.namespace, asked.slots.as_deref()).map_err(Problem::from)?;
        let refused = |why| refusal::cell_unchanged(&why);
        let view = self.federation().ok_or_else(|| refused(CellRefusal::NoFederation))?;
        let to = view.named(&asked.to).ok_or_else(|| refused(CellRefusal::UnknownCell))?;
        let read = self.replica.read(|table| {
            let shards = table
                .check_has_no_import(&shard.namespace)
                .and_then(|()| table.shards_to_move(&shard, to, &[]));
            (shards, table.bytes_of_namespace(&shard.namespace))
        });
        let (shards, needed) = read.await.map_err(refusal::undecided)?.value;
        if shards.map_err(refused)?.is_empty() {
            return Ok(None);
        }
        let (from, target) = (view.name_of(view.me).to_owned(), &asked.to);
        // A move waits for the closure of a restore, which has no end in a cell that had no backup.
        let closures = self.replica.local_view(|table| table.view().closures()).value;
        if closures
            .iter()
            .any(|closure| closure.id.as_str() == RESTORE_CLOSURE && closure.remaining_ms.is_none())
        {
            let detail = format!(
                "all names of cell {from} are closed, and can't move before they are opened: see `kunci closures`"
            );
            return Err(Problem::new(Code::UnsafeChange, detail).into());
        }
        if !self.cell.contacts.wait_until_ready(&view, to).await {
            let detail = format!(
                "cell {target} doesn't answer cell {from}, isn't confirmed, or lacks the root's settings: see `kunci cells`"
            );
            return Err(Problem::new(Code::PeerUnreachable, detail).into());
        }
        let room = self.ask_for_operator(to, CellQuestion::Room, Vec::new()).await?;
        self.check_level_of(to).await?;
        let room = room.as_ref().try_into().map_or(0, u64::from_be_bytes);
        if room < needed {
            let detail = format!(
                "the namespace has {needed} bytes of state in cell {from}, and cell {target} has room for {room}: raise the policy's \
                 stateBytesMax, or choose another cell"
            );
            return Err(Problem::new(Code::UnsafeChange, detail).into());
        }
        let _turn = fair::turn(fair::LargeRequest::Read).await;
        Ok(Some(PlannedMove { survey: self.survey(&shard).await, shard, from, to }))
    }

    /// Aborts this cell's moves of a namespace.
    pub(crate) async fn abort_moves(&self, namespace: &str, from: &CallSource) -> Outcome<MovesBody> {
        let admitted = self.admit(from, CallKind::ChangeMembers, ResourceScope::everything()).await?;
        let shard = shard_of(namespace, None).map_err(|invalid| self.refuse(invalid))?;
        self.federation().ok_or_else(|| self.refuse(refusal::cell_unchanged(&CellRefusal::NoFederation)))?;
        self.change_cell(CellCommand::Abort(shard), &admitted).await?;
        self.read_moves(namespace, &admitted, from).await
    }

    async fn read_moves(
        &self,
        namespace: &str,
        admitted: &AdmittedCall,
        from: &CallSource,
    ) -> Outcome<MovesBody> {
        let Stamped { body: CellsBody { mut moves, .. }, position } = self.read_cells(admitted, from).await?;
        moves.retain(|one| one.namespace == namespace);
        Ok(Stamped { body: MovesBody { moves }, position })
    }
}

/// Checks a request's namespace and slots. The empty namespace is that of the names which begin with `/`.
pub(crate) fn shard_of(namespace: &str, slots: Option<&str>) -> Result<Shard, Invalid> {
    let invalid = |field: &str, text| Invalid::Value { field: field.to_owned(), text };
    if let Some((first, _)) = namespace.split_once('/') {
        let text = format!(
            "{} has a /: expected the part of the names before their first /, here {}",
            Quoted(namespace),
            Quoted(first)
        );
        return Err(invalid("namespace", text));
    }
    ResourceName::parse(&format!("{namespace}/"))
        .or_else(|_| ResourceName::parse(namespace))
        .map_err(|why| invalid("namespace", why.to_string()))?;
    let slots = slots.map_or(Ok(SlotRange::ALL), |text| {
        let expected = || {
            invalid(
                "slots",
                format!("{} is no range: expected slots from 0 to 1023, such as 0-511", Quoted(text)),
            )
        };
        SlotRange::parse(text).ok_or_else(expected)
    })?;
    Ok(Shard { namespace: namespace.to_owned(), slots })
}
