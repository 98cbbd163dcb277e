//! Finds the requests that look at many names, and answers the reads among them from a frozen state, while entries are applied.

use crate::interface::snapshot::Snapshot;
use crate::records::cell::{CELLS_MAX, CellNumber, Misplaced};
use crate::records::key::tree::{ReadOf, TreeAction, TreeCall, TreeRequest};
use crate::records::key::{KeyOperation, KeyRefusal, KeyReply, KeyRequest};
use crate::records::session::{SessionClaim, SessionCommand};
use crate::state::table::LockTable;
use crate::state::view::View;
use alloc::vec::Vec;
use kunci_types::{CallerName, ClusterTime, FencingToken, Origin, ResourceName, SessionId};

/// A request that looks at this many names is large.
pub const LARGE_REQUEST_NAMES: usize = 1_024;

/// A read with the state that it is about.
pub struct FrozenRead<'r> {
    request: &'r KeyRequest,
    /// It has no indexes, so it is good for nothing but this request.
    table: LockTable,
    now: ClusterTime,
}

impl LockTable {
    /// About how many names a request looks at, up to [`LARGE_REQUEST_NAMES`]. A key counts once for each KiB of its value.
    pub fn names_looked_at(&self, request: &KeyRequest) -> usize {
        let names = match request {
            KeyRequest::Transact(asked) => {
                let otherwise = if asked.compares.is_empty() { &[] } else { &asked.otherwise[..] };
                let selections = asked.then.iter().chain(otherwise).filter_map(KeyOperation::selection);
                asked.size() / 2 + self.view().count_names(selections, LARGE_REQUEST_NAMES)
            }
            KeyRequest::ListSessions => self.session_count() as usize,
            KeyRequest::EndSession(id)
            | KeyRequest::ReadSession(id)
            | KeyRequest::Tree(TreeRequest { session: id, action: TreeAction::Close(_) }) => {
                self.store.keys_of(*id).len()
            }
            KeyRequest::Tree(request) => request.calls().iter().map(|call| self.names_read_by(call)).sum(),
            KeyRequest::BeginSession { .. } | KeyRequest::KeepAlive(_) | KeyRequest::TimeOfDay { .. } => 0,
        };
        names.min(LARGE_REQUEST_NAMES)
    }

    /// How many sessions, leases and waiters a command would end, up to [`LARGE_REQUEST_NAMES`].
    pub fn records_ended_by(&self, command: &SessionCommand) -> usize {
        let sessions = &self.store.index().sessions;
        let size = |id| {
            let (leases, waiters) = sessions.counts_of(id);
            if self.is_session_open(id) { 1 + leases + waiters } else { 0 }
        };
        let records = match command {
            SessionCommand::End(SessionClaim { id, .. }) | SessionCommand::Force { id, .. } => size(*id),
            SessionCommand::EndGuarded(guard) => {
                sessions.with_guard(*guard).take(LARGE_REQUEST_NAMES).map(size).sum()
            }
            SessionCommand::Begin(_) | SessionCommand::Keep(_) => 0,
        };
        records.min(LARGE_REQUEST_NAMES)
    }

    fn names_read_by(&self, call: &TreeCall) -> usize {
        let TreeCall::Read(name, of) = call else { return 0 };
        self.store.records().znodes.get(name.as_str()).map_or(0, |znode| match of {
            ReadOf::Children => znode.stat.child_count as usize,
            ReadOf::Data => znode.stat.data_bytes as usize >> 10,
            ReadOf::Stat | ReadOf::Acl => 0,
        })
    }
}

impl KeyRequest {
    /// Whether [`View::freeze_for`] takes it.
    pub fn can_read_frozen_state(&self) -> bool {
        let is_range = |operation: &KeyOperation| matches!(operation, KeyOperation::Range(_));
        matches!(self, Self::ListSessions)
            || self.transaction().is_some_and(|asked| asked.operations().all(is_range))
            || self.of_tree().is_some_and(TreeRequest::only_reads)
    }
}

impl View<'_> {
    /// Freezes the state in O(1), at this view's time or just before the next change that is due by then. `None` if the request
    /// may write, or the last entry has left changes due.
    pub fn freeze_for<'r>(&self, request: &'r KeyRequest) -> Option<FrozenRead<'r>> {
        if !request.can_read_frozen_state() || self.table().view().is_anything_due() {
            return None;
        }
        let applied_at = self.table().now();
        let last_valid = self.next_change().map(|at| applied_at.plus_ms(at.ms_since(applied_at) - 1));
        let znodes = request.of_tree().into_iter().flat_map(TreeRequest::calls).flat_map(TreeCall::names);
        let table = LockTable::of(self.head.clone(), self.access.clone(), self.store.frozen(znodes));
        Some(FrozenRead { request, table, now: last_valid.map_or(self.now(), |last| last.min(self.now())) })
    }
}

impl FrozenRead<'_> {
    /// What [`View::answer_keys`] would have given at that instant.
    pub fn answer(self, origin: &Origin) -> Option<Result<KeyReply, KeyRefusal>> {
        self.table.seen_at(self.now).answer_keys(self.request, origin)
    }
}

impl Snapshot {
    /// The first resources of the current leases that a cell has granted; at most `limit`. Looks at all there are.
    pub fn granted_by(&self, cell: CellNumber, limit: usize) -> Vec<ResourceName> {
        // The root's tokens from before the federation have any remainder.
        let Some(record) = self.head.federation.as_ref().and_then(|view| view.cell(cell)) else {
            return Vec::new();
        };
        let is_its = |token: FencingToken| {
            token.revision() > record.since && token.get() % CELLS_MAX == u64::from(cell.get())
        };
        let leases =
            self.records.all_holdings().filter(|holding| holding.lease().is_some() && is_its(holding.token));
        leases.map(|lease| lease.terms.locks.first().clone()).take(limit).collect()
    }

    /// The leases of a session, current or forced, each by its first resource and its token. Looks at all there are.
    pub fn leases_in(&self, id: SessionId) -> Vec<(ResourceName, FencingToken)> {
        let own = self.records.all_holdings().filter(|holding| holding.terms.session == Some(id));
        own.filter(|holding| holding.lease().is_some() || self.head.awaits_holder(holding))
            .map(|holding| (holding.terms.locks.first().clone(), holding.token))
            .collect()
    }

    /// The leases and keys of `caller`, each by its first resource and its token; at most `limit`. Looks at all there are. Forced
    /// ones are among them while their holders may work.
    ///
    /// The copies of what another cell owns are left out. What this cell owns but doesn't serve now comes last.
    pub fn held_by(&self, caller: &CallerName, limit: usize) -> Vec<(ResourceName, FencingToken)> {
        let leases = self
            .records
            .all_holdings()
            .filter(|holding| holding.lease().is_some() || self.head.awaits_holder(holding));
        let own = leases.filter(|holding| holding.terms.request.proven_caller() == Some(caller.as_str()));
        let keys = self.records.all_keys().filter(|key| key.origin.caller.as_ref() == Some(caller));
        let own = own.map(|holding| (holding.terms.locks.first(), holding.token));
        let (mut served, mut paused) = (Vec::new(), Vec::new());
        for (name, token) in own.chain(keys.map(|key| (&key.name, key.token))) {
            let list = match self.head.federation.as_ref().and_then(|view| view.misplaced(name)) {
                None => &mut served,
                Some(Misplaced::Elsewhere(_)) => continue,
                Some(_) => &mut paused,
            };
            list.extend((list.len() < limit).then(|| (name.clone(), token)));
            if served.len() == limit {
                break;
            }
        }
        served.into_iter().chain(paused).take(limit).collect()
    }
}
