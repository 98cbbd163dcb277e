//! Refuses the requests that would be answered as if records didn't exist, although they are only hidden.
//!
//! A request that names a key or a znode is refused by that name. Here are the others: those with a prefix that spans namespaces,
//! the children of the root znode, and the requests about sessions.

use crate::records::cell::{Federation, Misplaced};
use crate::records::import::ImportSource;
use crate::records::key::tree::{ReadOf, TreeCall, TreeRequest};
use crate::records::key::{KeyOperation, KeyRefusal, KeyRequest, KeySelection};
use crate::state::table::LockTable;
use kunci_types::{ResourceName, ResourceScope, Revision};

impl KeyRequest {
    /// Whether it reads or deletes by a prefix that spans namespaces, or lists the root znode.
    pub fn spans_namespaces(&self) -> bool {
        self.wide_prefixes().next().is_some()
    }

    /// Without compares the branch `otherwise` is never taken. It only carries the names of a watch, which may be channels.
    fn wide_prefixes(&self) -> impl Iterator<Item = &str> {
        let operations = self.transaction().into_iter().flat_map(|asked| {
            asked.then.iter().chain(asked.otherwise.iter().filter(|_| !asked.compares.is_empty()))
        });
        let lists_root =
            self.tree_reads().any(|(name, of)| name.as_str().is_empty() && of == ReadOf::Children);
        operations.filter_map(KeyOperation::selection).filter_map(wide_prefix).chain(lists_root.then_some(""))
    }

    fn tree_reads(&self) -> impl Iterator<Item = (&ResourceName, ReadOf)> {
        self.of_tree().into_iter().flat_map(TreeRequest::calls).filter_map(|call| match call {
            TreeCall::Read(name, of) => Some((name, *of)),
            TreeCall::Write(_) => None,
        })
    }
}

impl LockTable {
    /// Checks that no record is hidden from a request that doesn't name it.
    ///
    /// # Errors
    /// When an import or a move is unfinished, this cell isn't confirmed, or a prefix belongs to another cell.
    pub(crate) fn check_is_shown(&self, request: &KeyRequest) -> Result<(), KeyRefusal> {
        if self.may_miss_imported(request) {
            return Err(KeyRefusal::Importing);
        }
        if request.of_tree().is_some() && request.spans_namespaces() && self.hidden_under("").is_none() {
            self.check_has_history("")?;
        }
        let Some(view) = self.federation() else { return Ok(()) };
        match request {
            KeyRequest::Transact(_) => {
                request.wide_prefixes().try_for_each(|prefix| self.check_prefix(view, prefix))
            }
            KeyRequest::TimeOfDay { .. } => Ok(()),
            // A cluster that was replaced still has its sessions, and a keep-alive would promise locks that its successor grants.
            _ if !view.is_confirmed() => refuse("", Some(Misplaced::Unconfirmed)),
            KeyRequest::Tree(_) if request.spans_namespaces() => refuse("", self.hidden_under(""))
                .and_then(|()| self.check_is_not_closed(&ResourceScope::everything())),
            KeyRequest::Tree(_)
            | KeyRequest::BeginSession { .. }
            | KeyRequest::KeepAlive(_)
            | KeyRequest::EndSession(_)
            | KeyRequest::ReadSession(_)
            | KeyRequest::ListSessions => Ok(()),
        }
    }

    /// Checks that this cell shows all keys of a selection that it has, or is about to get.
    ///
    /// # Errors
    /// When a move is unfinished, this cell isn't confirmed, or a prefix belongs to another cell.
    pub fn check_shows_selection(&self, keys: &KeySelection) -> Result<(), KeyRefusal> {
        self.check_cell_of_selection(keys)?;
        self.federation()
            .zip(wide_prefix(keys))
            .map_or(Ok(()), |(view, prefix)| self.check_prefix(view, prefix))
    }

    /// Why this cell can't say now which names begin with `prefix`: it isn't confirmed, or some of them are on their way.
    pub fn hidden_under(&self, prefix: &str) -> Option<Misplaced> {
        let view = self.federation()?;
        if !view.is_confirmed() {
            return Some(Misplaced::Unconfirmed);
        }
        (view.ownership_of(prefix).is_none() || self.is_receiving(prefix)).then_some(Misplaced::Moving)
    }

    /// Whether a sealed move is bringing names that begin with `prefix` to this cell.
    pub fn is_receiving(&self, prefix: &str) -> bool {
        let mut incoming = self.head.migrations.incoming.iter();
        self.federation()
            .is_some_and(|view| incoming.any(|(one, _)| one.shard.touches(prefix) && one.is_open(view)))
    }

    /// Whether an unfinished import may still bring names of a scope.
    pub fn is_importing(&self, scope: &ResourceScope) -> bool {
        self.head.imports.unfinished.iter().any(|(names, _)| names.overlaps(scope))
    }

    /// A prefix that spans namespaces selects among this cell's own keys. It is refused if this cell has none of its namespaces,
    /// or if it is the name of a namespace that was moved to another cell. The empty prefix asks for whatever this cell has.
    fn check_prefix(&self, view: &Federation, prefix: &str) -> Result<(), KeyRefusal> {
        let elsewhere = || {
            let owners = view.placements.owners_of(prefix);
            let is_placed = view.placements.of(prefix).iter().any(|one| one.epoch > Revision::ZERO);
            let is_leaving = view.moves.iter().any(|one| one.shard.namespace == prefix);
            if is_placed || is_leaving {
                return view.misplaced_keys(prefix);
            }
            owners.iter().next().filter(|_| !owners.contains(view.me)).map(Misplaced::Elsewhere)
        };
        refuse(prefix, self.hidden_under(prefix).or_else(|| elsewhere().filter(|_| !prefix.is_empty())))
    }

    /// An import also brings etcd's leases, and the znodes above its path.
    fn may_miss_imported(&self, request: &KeyRequest) -> bool {
        #[cfg(kunci_inject)]
        if crate::injected::is(crate::injected::Bug::PartialImportServed) {
            return false;
        }
        self.head.imports.unfinished.iter().any(|(names, _)| match names.source {
            ImportSource::Redis => false,
            ImportSource::Etcd => *request == KeyRequest::ListSessions,
            ImportSource::ZooKeeper => request.tree_reads().any(|(name, of)| match name.as_str() {
                "" => of == ReadOf::Children,
                above => names.all().any(|scope| {
                    scope.as_str().strip_prefix(above).is_some_and(|rest| rest.starts_with('/'))
                }),
            }),
        })
    }
}

/// The prefix of a selection, if it ends within the namespace.
fn wide_prefix(keys: &KeySelection) -> Option<&str> {
    match keys {
        KeySelection::One(_) => None,
        KeySelection::OfEtcd(prefix) | KeySelection::WithoutSession(prefix) => {
            Some(&**prefix).filter(|prefix| !prefix.contains('/'))
        }
    }
}

fn refuse(prefix: &str, why: Option<Misplaced>) -> Result<(), KeyRefusal> {
    why.map_or(Ok(()), |why| Err(KeyRefusal::Misplaced(ResourceName::from_log(prefix), why)))
}
