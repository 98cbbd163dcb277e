//! The operator's calls about this cell's part of the federation: its state, and the beginning and abort of its moves.

use super::addresses_of;
use crate::service::view::listed;
use crate::service::{AdmittedCall, CallKind, CallSource, Outcome, Service, Stamped, refusal};
use kunci_api::{
    CellBody, CellsBody, Code, Invalid, MoveBody, MoveRequest, MovesBody, PlacementBody, Problem,
};
use kunci_core::cell::{CellCommand, CellRefusal, Federation, Move, MovePhase, Placements, Shard};
use kunci_core::view::View;
use kunci_types::{Quoted, ResourceName, ResourceScope, SlotRange};

/// How many holders of a draining shard are counted, and how many are shown.
const HELD_COUNTED_MAX: usize = 1_000;
const HELD_SHOWN_MAX: usize = 20;

impl Service {
    /// The federation as this cell knows it. Only this cell has its figures and moves in it.
    pub(crate) async fn cells(&self, from: &CallSource) -> Outcome<CellsBody> {
        let admitted = self.admit(from, CallKind::ReadCluster, ResourceScope::everything()).await?;
        self.read_cells(&admitted, from).await
    }

    /// Begins to move the slots of a request that this cell owns.
    pub(crate) async fn begin_move(&self, asked: &MoveRequest, from: &CallSource) -> Outcome<MovesBody> {
        let admitted = self.admit(from, CallKind::ChangeMembers, ResourceScope::everything()).await?;
        let shard =
            shard_of(&asked.namespace, asked.slots.as_deref()).map_err(|invalid| self.refuse(invalid))?;
        let refused = |why| self.refuse(refusal::cell_unchanged(&why));
        let view = self.federation().ok_or_else(|| refused(CellRefusal::NoFederation))?;
        let to = view.named(&asked.to).ok_or_else(|| refused(CellRefusal::UnknownCell))?;
        if to != view.me && !self.cell_contacts.wait_until_ready(&view, to).await {
            let detail = format!(
                "cell {} doesn't answer cell {}, isn't confirmed, or lacks the root's settings: see `kunci cells`",
                asked.to,
                view.name_of(view.me)
            );
            return Err(self.refuse(Problem::new(Code::PeerUnreachable, detail)));
        }
        self.change_cell(CellCommand::Drain { shard, to, only_if_free: asked.only_if_free }, &admitted)
            .await?;
        self.read_moves(&asked.namespace, &admitted, from).await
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

    pub(super) async fn read_cells(&self, admitted: &AdmittedCall, from: &CallSource) -> Outcome<CellsBody> {
        let read = |table: &View<'_>| {
            let view = table.federation()?.clone();
            let moves: Vec<_> = view.moves.iter().map(|one| move_body(table, &view, one)).collect();
            Some((view, moves, table.held_count() + table.key_count(), table.waiter_count()))
        };
        let answered = self.read(admitted, read).await?;
        let position = answered.position;
        let Some((view, mut moves, held, waiters)) = answered.value else {
            return Ok(Stamped { body: CellsBody::default(), position });
        };
        for one in &mut moves {
            let scope = |name: &str| ResourceScope::Resource(ResourceName::from_log(name));
            one.holders.retain(|held| self.allows_here(from, &CallKind::Status.need(scope(&held.resource))));
        }
        let cells = (0..).zip(&view.cells).map(|(number, cell)| {
            let body = CellBody {
                name: cell.name.clone(),
                number,
                cluster_id: cell.cluster.to_string(),
                addresses: addresses_of(cell),
                state: "unreachable".to_owned(),
                ..CellBody::default()
            };
            if number != view.me.get() {
                return body;
            }
            let detail = why_unconfirmed(&view);
            let state = if detail.is_some() { "restored" } else { "serving" }.to_owned();
            let settings_revision = Some(view.settings.get());
            CellBody { state, detail, settings_revision, held: Some(held), waiters: Some(waiters), ..body }
        });
        let federation = Some(view.id.to_string());
        let cells: Vec<_> = cells.collect();
        let placements = placement_bodies(&view.placements, &cells);
        Ok(Stamped { body: CellsBody { federation, cells, placements, moves }, position })
    }
}

fn why_unconfirmed(view: &Federation) -> Option<String> {
    if !view.is_listed() {
        let name = view.name_of(view.me);
        return Some(format!(
            "the federation has another cluster as this cell: if that one is lost for good, run `kunci cells join {name} \
             ADDRESS --replace` at another cell"
        ));
    }
    let awaited = view.others().without(view.restore?.confirmed);
    Some(format!(
        "it waits for {}; if that lasts although they run, repeat `kunci cells join … --replace` at each",
        awaited.iter().map(|cell| view.name_of(cell)).collect::<Vec<_>>().join(", ")
    ))
}

fn move_body(table: &View<'_>, view: &Federation, one: &Move) -> MoveBody {
    let held = table.holders_in(&one.shard, HELD_COUNTED_MAX);
    let phase = match one.phase {
        MovePhase::Empty(_) if held.is_empty() => "waiting",
        MovePhase::Draining | MovePhase::Empty(_) => "draining",
        MovePhase::Sealed(_) => "sealed",
        MovePhase::Aborting(_) => "aborting",
    };
    MoveBody {
        namespace: one.shard.namespace.clone(),
        slots: one.shard.slots.to_string(),
        from: view.name_of(view.me).to_owned(),
        to: view.name_of(one.to).to_owned(),
        phase: phase.to_owned(),
        remaining_ms: table.ms_until_seal(one).filter(|_| held.is_empty()),
        held: held.len() as u64,
        holders: held.into_iter().take(HELD_SHOWN_MAX).map(listed).collect(),
    }
}

/// The placements, with the names of these cells.
pub(crate) fn placement_bodies(placements: &Placements, cells: &[CellBody]) -> Vec<PlacementBody> {
    let bodies = placements.iter().map(|(namespace, one)| PlacementBody {
        namespace: namespace.to_owned(),
        slots: one.slots.to_string(),
        cell: cells.get(usize::from(one.cell.get())).map(|cell| cell.name.clone()).unwrap_or_default(),
        epoch: one.epoch.get(),
    });
    bodies.collect()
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
