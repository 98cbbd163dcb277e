//! The service's part in a federation: what this node knows of it, and the errors for names that are elsewhere.

mod backups;
mod between;
mod contacts;
mod join;
mod lost;
mod migrate;
mod moves;
mod pace;
mod relay;
mod removal;
mod reports;
mod sessions;
mod status;
mod strays;

pub(crate) use between::{CellCaller, CellQuestion};
pub(crate) use contacts::CellContacts;
pub(crate) use moves::shard_of;
pub(crate) use relay::MOVE_WAIT_MAX;
pub(crate) use status::placement_bodies;

use super::{AdmittedCall, CallSource, Refused, Service, refusal};
use kunci_api::wire::Problem;
use kunci_api::wire::native::OwningCell;
use kunci_core::access::AccessNeed;
use kunci_core::cell::{CellCommand, CellMember, CellRecord, Federation, Misplaced};
use kunci_core::command::Command;
use kunci_core::key::KeySelection;
use kunci_core::view::View;
use kunci_process::BoxedStream;
use kunci_replica::{ClusterId, LogAnswer};
use kunci_types::{ResourceName, Revision};
use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, OnceLock, Weak};
use tokio::sync::watch;

/// What a node keeps in memory for its work in a federation.
#[derive(Default)]
pub(super) struct CellWork {
    contacts: CellContacts,
    caller: OnceLock<Weak<dyn CellCaller>>,
    /// What each live move last waited for, by the revision of its beginning.
    obstacles: Mutex<BTreeMap<Revision, Vec<ResourceName>>>,
    /// The cells that have said that they are at a feature level. A cluster's level never falls, so each is asked once for a level.
    at_level: Mutex<Vec<(ClusterId, kunci_core::FeatureLevel)>>,
    /// How many revisions this leader has last reported in advance.
    reserve: AtomicU64,
}

impl Service {
    /// The federation as this node knows it, if its cluster is a cell.
    pub(crate) fn federation(&self) -> Option<Arc<Federation>> {
        self.replica.federation()
    }

    /// The federation as this node knows it, and each change of it.
    pub(crate) fn federation_changes(&self) -> watch::Receiver<Option<Arc<Federation>>> {
        self.replica.federation_changes()
    }

    /// Lets the nodes of these cells forward calls to this one.
    pub(crate) fn admit_cells(&self, view: &Federation) {
        self.replica.admit_cells(view);
    }

    /// Opens a connection for calls to a member of another cell.
    pub(crate) async fn open_cell(&self, cluster: ClusterId, member: &CellMember) -> io::Result<BoxedStream> {
        self.replica.open_cell(cluster, member).await
    }

    /// What this node has heard from the other cells while it leads.
    pub(crate) fn cell_contacts(&self) -> &CellContacts {
        &self.cell.contacts
    }

    /// The cell that owns a resource, as far as this node knows.
    pub(crate) fn owning_cell(&self, name: &ResourceName) -> Option<OwningCell> {
        let view = self.federation()?;
        let placement = view.placements.of_name(name);
        let cell = view.cell(placement.cell)?;
        let cluster = cell.cluster.to_string();
        Some(OwningCell {
            cell: cell.name.clone(),
            cluster,
            slots: placement.slots,
            members: addresses_of(cell),
        })
    }

    /// The redirect for a resource that this cell doesn't serve, if another does and the client may learn which.
    pub(crate) fn redirect(&self, name: &ResourceName, why: Misplaced, from: &CallSource) -> Option<Problem> {
        let is_told =
            matches!(why, Misplaced::Elsewhere(_)) && self.allows_here(from, &AccessNeed::AnyCaller);
        is_told.then(|| self.misplaced(name, why))
    }

    /// Refuses a watch of keys that this cell doesn't serve. A node that hasn't reached `revision` yet can't tell.
    pub(crate) fn check_cell_of_watch(
        &self,
        keys: &KeySelection,
        revision: Revision,
    ) -> Result<(), Box<Problem>> {
        let checked = self.replica.local_view(|table| table.check_cell_of_selection(keys));
        match checked.value {
            Err(why) if checked.revision >= revision => Err(super::keys::not_done(self, &why).into()),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    pub(super) fn misplaced(&self, name: &ResourceName, why: Misplaced) -> Problem {
        refusal::misplaced(self.federation().as_deref(), name, why)
    }

    /// As [`Self::read`], about one resource, which this cell must serve at the instant of the read.
    pub(super) async fn read_of<T>(
        &self,
        admitted: &AdmittedCall,
        name: &ResourceName,
        view: impl FnOnce(&View<'_>) -> T,
    ) -> Result<LogAnswer<T>, Box<Refused>> {
        let answered = self.read(admitted, |table| (unreadable(table, name), view(table))).await?;
        match answered.value.0 {
            Some(why) => Err(self.refused_at(self.misplaced(name, why), &answered)),
            None => Ok(answered.map(|(_, value)| value)),
        }
    }

    /// Commits a step that this leader takes by itself.
    async fn commit_step(&self, command: CellCommand) -> Result<(), Box<Problem>> {
        let proposed = self.replica.propose(Command::Cell(Box::new(command))).await;
        proposed.map(drop).map_err(|why| refusal::undecided(why).into())
    }

    async fn change_cell(&self, command: CellCommand, admitted: &AdmittedCall) -> Result<(), Box<Refused>> {
        self.propose(Command::Cell(Box::new(command)), admitted).await.map(drop)
    }
}

/// Why this cell doesn't answer a read of a resource.
pub(super) fn unreadable(table: &View<'_>, name: &ResourceName) -> Option<Misplaced> {
    #[cfg(kunci_inject)]
    if kunci_core::injected::is(kunci_core::injected::Bug::ReadAfterSeal) {
        return table.misplaced(name).filter(|why| *why != Misplaced::Moving);
    }
    table.misplaced(name)
}

/// Where a cell serves clients. A replacement that hasn't joined yet has no such address.
pub(super) fn addresses_of(cell: &CellRecord) -> Vec<String> {
    cell.members.iter().map(|member| member.address.clone()).filter(|address| !address.is_empty()).collect()
}
