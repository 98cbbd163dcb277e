//! What imports mean for other requests, and whether one may begin.

use crate::records::closure::CLOSURES_MAX;
use crate::records::import::{
    CopiedRecord, EarlierImports, ImportNames, ImportRefusal, ImportRoom, ImportSource, ImportState,
};
use crate::records::key::tree::TreeCall;
use crate::records::key::{KeyRequest, Put};
use crate::records::state_bytes;
use crate::records::znode::Znode;
use crate::state::table::LockTable;
use kunci_types::{ClosureId, ResourceName, ResourceScope, Revision};

impl LockTable {
    /// The source of the unfinished import for which a request has to wait, if there is one.
    pub fn awaited_import(&self, request: &KeyRequest) -> Option<ImportSource> {
        #[cfg(kunci_inject)]
        if crate::injected::is(crate::injected::Bug::PartialImportServed) {
            return None;
        }
        self.unfinished_imports().find(|names| self.concerns(request, names)).map(|names| names.source)
    }

    fn concerns(&self, request: &KeyRequest, names: &ImportNames) -> bool {
        // Any unknown session may be a lease that is still to be copied.
        let may_come = |id| names.source == ImportSource::Etcd && self.store.session(id).is_none();
        match request {
            KeyRequest::Transact(asked) => asked.selections().any(|keys| names.overlaps(&keys.scope())),
            KeyRequest::Tree(asked) => {
                asked.calls().iter().flat_map(TreeCall::names).any(|name| names.contains(name))
            }
            KeyRequest::KeepAlive(id) => may_come(*id),
            KeyRequest::EndSession(id) | KeyRequest::ReadSession(id) => {
                may_come(*id) || self.store.keys_of(*id).any(|name| names.contains(name))
            }
            KeyRequest::BeginSession { .. } | KeyRequest::ListSessions | KeyRequest::TimeOfDay { .. } => {
                false
            }
        }
    }

    /// Whether a closure belongs to an unfinished import.
    pub fn is_closure_of_import(&self, id: &ClosureId) -> bool {
        self.unfinished_imports().flat_map(ImportNames::closures).any(|(own, _)| own == *id)
    }

    /// The revision up to which changes in a scope were made at an etcd server, and so have no events here. It is
    /// [`Revision::MAX`] while the import is unfinished.
    pub fn imported_until(&self, scope: &ResourceScope) -> Option<Revision> {
        if self.unfinished_imports().any(|names| names.source == ImportSource::Etcd && names.overlaps(scope))
        {
            return Some(Revision::MAX);
        }
        let mut finished = self.head.imports.finished.iter();
        finished
            .rfind(|(source, own, _)| *source == ImportSource::Etcd && own.overlaps(scope))
            .map(|(.., at)| *at)
    }

    /// The scopes of the finished imports from a kind of server, the newest first.
    pub fn imported_scopes(&self, source: ImportSource) -> impl Iterator<Item = &ResourceScope> {
        let newest_first = self.head.imports.finished.iter().rev();
        newest_first.filter(move |(own, ..)| *own == source).map(|(_, scope, _)| scope)
    }

    /// The state of the import with exactly these names.
    pub(crate) fn import_state(&self, names: &ImportNames) -> ImportState {
        let imports = &self.head.imports;
        let is_finished =
            |scope| imports.finished.iter().any(|(source, own, _)| (*source, own) == (names.source, scope));
        match imports.unfinished.iter().find(|(own, _)| own == names) {
            Some((_, run)) => run.map_or(ImportState::Deleting, ImportState::Running),
            None if names.scopes.iter().all(is_finished) => ImportState::Finished,
            None => ImportState::Absent,
        }
    }

    /// The state of an import.
    ///
    /// # Errors
    /// When it hasn't begun, and can't.
    pub fn check_import(
        &self,
        names: &ImportNames,
        earlier: EarlierImports,
    ) -> Result<ImportState, ImportRefusal> {
        self.check_other_imports(names)?;
        match (self.import_state(names), earlier) {
            (ImportState::Absent, _) | (ImportState::Finished, EarlierImports::Ignored) => {}
            (state, _) => return Ok(state),
        }
        if self.federation().is_some_and(|view| !view.others().is_empty()) {
            return Err(ImportRefusal::InFederation);
        }
        let mut finished = self.head.imports.finished.iter().filter(|_| earlier == EarlierImports::Count);
        if let Some((_, scope, _)) = finished.find(|(_, scope, _)| names.overlaps(scope)) {
            return Err(ImportRefusal::ImportedBefore(scope.clone()));
        }
        let znodes = &self.store.records().znodes;
        let used = |scope| self.used_names(scope).next().or_else(|| znodes.leaf_in(scope));
        if let Some(name) = names.all().find_map(used) {
            return Err(ImportRefusal::InUse(name.clone()));
        }
        if self.head.closures.iter().len() + names.scopes.len() > CLOSURES_MAX {
            return Err(ImportRefusal::TooManyClosures);
        }
        Ok(ImportState::Absent)
    }

    pub(crate) fn check_other_imports(&self, names: &ImportNames) -> Result<(), ImportRefusal> {
        let is_in_the_way =
            |other: &&ImportNames| *other != names && other.all().any(|scope| names.overlaps(scope));
        self.unfinished_imports()
            .find(is_in_the_way)
            .map_or(Ok(()), |other| Err(ImportRefusal::OtherImport(other.clone())))
    }

    /// What the limits leave for an import. One namespace may take half of what is free.
    pub fn import_room(&self) -> ImportRoom {
        let (policy, usage) = (self.policy(), &self.store.index().usage);
        let keys =
            (policy.leases_max.saturating_sub(usage.leases.total) / 2).min(policy.leases_per_namespace_max);
        let keys_without_end = match policy.key_hold_ms_max {
            0 if policy.keys_without_end => policy.leases_max,
            0 => self.keys_without_end_max().saturating_sub(self.keys_without_end()),
            _ => 0,
        };
        ImportRoom {
            ttl_ms: policy.longest_key_life_ms(0),
            keys,
            keys_without_end,
            sessions: policy.sessions_max.saturating_sub(usage.sessions.total),
            bytes: policy.state_bytes_max.saturating_sub(self.state_bytes()) / 2,
        }
    }

    /// The names in a scope that have a key, a lease or a delay.
    pub(crate) fn used_names<'a>(
        &'a self,
        scope: &'a ResourceScope,
    ) -> impl Iterator<Item = &'a ResourceName> {
        let names = self.store.records().occupied_from(scope.as_str()).map(|(name, _)| name);
        names.take_while(|name| scope.contains(name))
    }

    /// The names of the imports that have begun, and are neither finished nor aborted.
    pub fn unfinished_imports(&self) -> impl Iterator<Item = &ImportNames> {
        self.head.imports.unfinished.iter().map(|(names, _)| names)
    }
}

impl CopiedRecord {
    /// What it counts against the policy's `state_bytes_max`.
    pub fn state_bytes(&self) -> u64 {
        match self {
            Self::Key(Put { name, value, .. }) | Self::EtcdKey { name, value, .. } => {
                state_bytes::of_key(name) + state_bytes::of_value(value)
            }
            Self::Session(..) => 0,
            Self::Znode { name, data, acl, .. } => {
                state_bytes::of_znode(&Znode::new(name.clone(), data.clone(), Revision::ZERO, 0))
                    + acl.bytes()
            }
        }
    }
}
