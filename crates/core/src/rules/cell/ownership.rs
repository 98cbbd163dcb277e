//! Refuses the requests that this cell must not serve. Outside a federation it refuses nothing.

use crate::records::cell::{
    CLOSED_RANGE_ID, CellNumber, CellRefusal, Federation, Misplaced, Move, RESTORE_CLOSURE,
};
use crate::records::command::{CloseResources, Command, OpenResources};
use crate::records::feature_level::FeatureLevel;
use crate::records::key::{CHANNEL_SUFFIX, KeyRefusal, KeySelection, Transaction};
use crate::records::reply::Reply;
use crate::records::request_key::RequestKey;
use crate::records::znode::is_reserved;
use crate::state::table::LockTable;
use core::slice;
use kunci_types::{ResourceName, ResourceScope};

impl Federation {
    /// One of these resources that this cell doesn't serve, and why.
    pub fn first_misplaced<'a>(&self, names: &'a [ResourceName]) -> Option<(&'a ResourceName, Misplaced)> {
        let (name, why) = names.iter().find_map(|name| Some((name, self.misplaced(name)?)))?;
        let owns_another = || names.iter().any(|other| self.placements.of_name(other).cell == self.me);
        if let Misplaced::Elsewhere(cell) = why
            && owns_another()
        {
            return Some((name, Misplaced::CrossCell(cell)));
        }
        Some((name, why))
    }
}

impl LockTable {
    /// Why this cell serves no request about a resource. Every read of one resource must ask this.
    pub fn misplaced(&self, name: &ResourceName) -> Option<Misplaced> {
        self.federation()?.misplaced(name)
    }

    /// The reply to a command that this cell must not execute. Renewals and requests about keys are checked name by name.
    pub fn refusal_as_cell(&self, command: &Command) -> Option<Reply> {
        let view = self.federation()?;
        let (names, request) = match command {
            Command::Acquire(acquire) => {
                (acquire.locks.resources(), Some((&acquire.caller, &acquire.request_id)))
            }
            Command::Cancel(cancel) => {
                (slice::from_ref(&cancel.resource), Some((&cancel.caller, &cancel.request_id)))
            }
            Command::Release(release) => (slice::from_ref(&release.resource), None),
            Command::ForceRelease(force) => (slice::from_ref(&force.resource), None),
            Command::Transfer(transfer) => (slice::from_ref(&transfer.resource), None),
            Command::Open(OpenResources::Resource(resource)) | Command::RemoveJob(resource) => {
                (slice::from_ref(resource), None)
            }
            Command::Close(CloseResources { id, .. }) | Command::Open(OpenResources::Closure { id, .. })
                if id.as_str() == RESTORE_CLOSURE =>
            {
                return None;
            }
            Command::Open(OpenResources::Closure { id, .. })
                if id.as_str().starts_with(CLOSED_RANGE_ID)
                    && self.feature_level() >= FeatureLevel::RECOVERY =>
            {
                return None;
            }
            Command::ChangeAccess(change) if change.changes.iter().all(|one| self.access.is_made(one)) => {
                return None;
            }
            Command::Close(_)
            | Command::Open(_)
            | Command::SetPolicy(_)
            | Command::ChangeAccess(_)
            | Command::Configure(_) => {
                return (view.me != CellNumber::ROOT).then_some(Reply::Cell(Err(CellRefusal::NotRoot)));
            }
            Command::Renew(_)
            | Command::Keys(_)
            | Command::Detach(_)
            | Command::Abandon(_)
            | Command::Session(_)
            | Command::SetClock(_)
            | Command::TakeOver
            | Command::RaiseRevision(_)
            | Command::RaiseFeatureLevel(_)
            | Command::Merge(_)
            | Command::Import(_)
            | Command::Cell(_) => return None,
        };
        let (name, why) = view.first_misplaced(names).or_else(|| {
            // Retries are answered, but no new request may hold a move up.
            let held_up = || view.moves.iter().filter(|one| one.live.is_none() || one.shard.divides(names));
            let name = names.iter().find(|name| held_up().any(|one| one.shard.contains(name)))?;
            let (caller, id) = request?;
            (!self.remembers(&RequestKey::new(caller, id))).then_some((name, Misplaced::Moving))
        })?;
        Some(Reply::Misplaced(name.clone(), why))
    }

    /// Checks the names of a transaction.
    pub(crate) fn check_cell_of_keys(&self, transaction: &Transaction) -> Result<(), KeyRefusal> {
        // A cell that has left its federation keeps its closed ranges.
        if self.federation().is_none() && self.head.closures.ranges().len() == 0 && !self.lacks_all_history()
        {
            return Ok(());
        }
        transaction.selections().try_for_each(|keys| self.check_cell_of_selection(&keys))
    }

    /// A prefix that ends within the namespace selects among this cell's own keys. Each cell has all Redis channels, for its own
    /// clients.
    ///
    /// # Errors
    /// When this cell doesn't serve these keys.
    pub fn check_cell_of_selection(&self, keys: &KeySelection) -> Result<(), KeyRefusal> {
        let scope = keys.scope();
        if matches!(&scope, ResourceScope::Resource(name) if name.as_str().ends_with(CHANNEL_SUFFIX)) {
            return Ok(());
        }
        self.check_is_not_closed(&scope)?;
        match scope {
            ResourceScope::Prefix(prefix) if !prefix.contains('/') => self.check_has_history(&prefix),
            ResourceScope::Resource(name) if self.serves_existing_key(&name) => Ok(()),
            scope @ (ResourceScope::Prefix(_) | ResourceScope::Resource(_)) => {
                self.check_cell_of_key(&ResourceName::from_log(scope.as_str()))
            }
        }
    }

    /// A namespace that is spread gets no new keys, but those that it had stay usable in the cells of their slots.
    fn serves_existing_key(&self, name: &ResourceName) -> bool {
        self.feature_level() >= FeatureLevel::LIVE_MOVES
            && self.misplaced(name).is_none()
            && self.store.key(name).is_some()
    }

    /// Every cell has the znodes `/` and `/zookeeper`.
    pub(crate) fn check_cell_of_znode(&self, name: &ResourceName) -> Result<(), KeyRefusal> {
        if name.as_str().is_empty() || is_reserved(name) {
            return Ok(());
        }
        // All znodes of a namespace move with the slot of the topmost, and its children may have names in any slot.
        if let Some(closed) = self.head.closures.range(name.namespace_str()) {
            return Err(KeyRefusal::Misplaced(name.clone(), Misplaced::Closed(closed.cause)));
        }
        self.check_cell_of_key(name)
    }

    /// Checks that a key or znode with this name may be created.
    pub(crate) fn check_cell_of_new_key(&self, name: &ResourceName) -> Result<(), KeyRefusal> {
        self.check_holds_up_no_move(name, |one| one.live.is_none())?;
        self.check_cell_of_key(name)
    }

    /// Checks that a key may be made that can't move.
    pub(crate) fn check_cell_of_tied_key(&self, name: &ResourceName) -> Result<(), KeyRefusal> {
        if self.head.is_frozen(name) {
            return self.check_cell_of_key(name);
        }
        self.check_holds_up_no_move(name, |one| one.live.is_some())
    }

    fn check_holds_up_no_move(
        &self,
        name: &ResourceName,
        would_wait: fn(&Move) -> bool,
    ) -> Result<(), KeyRefusal> {
        let mut moves = self.federation().into_iter().flat_map(|view| &view.moves);
        if moves.any(|one| would_wait(one) && one.shard.namespace == name.namespace_str()) {
            return Err(KeyRefusal::Misplaced(name.clone(), Misplaced::Moving));
        }
        Ok(())
    }

    fn check_cell_of_key(&self, name: &ResourceName) -> Result<(), KeyRefusal> {
        let why = self.federation().and_then(|view| view.misplaced_keys(name.namespace_str()));
        why.map_or(Ok(()), |why| Err(KeyRefusal::Misplaced(name.clone(), why)))?;
        self.check_has_history(name.as_str())
    }
}
