//! The indexes of holdings and waiters, so that no command has to search. Never in a snapshot.
//!
//! One function for each kind of record says what it has in the indexes, both to put that in and to take it out.

use super::deadlines::Deadlines;
use super::key_index::KeyIndex;
use super::queue_index::QueueIndex;
use super::session_index::SessionIndex;
use super::tree_index::TreeIndex;
use super::usage::{Delta, KeyUsage, Usage};
use crate::records::holding::Holding;
use crate::records::key::record::{KeyEnd, KeyRecord};
use crate::records::request::{LeaseTerms, RequestRecord, Waiter};
use crate::records::session_record::{SessionKind, SessionRecord};
use crate::records::znode::Znode;
use alloc::collections::{BTreeMap, BTreeSet};
use core::mem::discriminant;
use kunci_types::{ClusterTime, FencingToken, LeaseId, ResourceName, Revision};
use triomphe::Arc;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Index {
    pub(crate) queues: QueueIndex,
    /// When each waiter must be checked, in order of place.
    pub(crate) waits: BTreeMap<(ClusterTime, Revision), Arc<LeaseTerms>>,
    /// When each holding ends, and each key that has a time of its own, with its first resource.
    pub(crate) deadlines: Deadlines,
    /// The current leases that aren't exclusive, by lease id. Their resource can have many holders, so it doesn't identify them.
    pub(crate) joint_leases: BTreeSet<(LeaseId, FencingToken)>,
    /// When the record of each job is forgotten.
    pub(crate) job_deadlines: BTreeSet<(ClusterTime, ResourceName)>,
    /// The delays and standbys that end at a time of day, by that time in ms since 1970, and by their token or place. An entry is kept
    /// small, because a delay must fit into the bytes that its lease has counted.
    pub(crate) day_ends: BTreeMap<(u64, Revision), Arc<LeaseTerms>>,
    pub(crate) keys: KeyIndex,
    pub(crate) sessions: SessionIndex,
    pub(crate) tree: TreeIndex,
    pub(crate) usage: Usage,
}

impl Index {
    pub(super) fn job(&mut self, job: &crate::records::job::Job, delta: Delta) {
        delta.add(&mut self.job_deadlines, (job.forget_at, job.name.clone()));
        self.usage.job(job, delta);
    }

    /// Updates the indexes for a changed holding. `old` and `new` have the same token and resources, and only entries that differ are
    /// touched.
    pub(super) fn replace_holding(&mut self, old: Option<&Holding>, new: Option<&Holding>) {
        let same_end = old.zip(new).is_some_and(|(old, new)| old.until == new.until);
        let same_kind = old.zip(new).is_some_and(|(old, new)| {
            discriminant(&old.kind) == discriminant(&new.kind) && Arc::ptr_eq(&old.terms, &new.terms)
        });
        for (holding, delta) in [(old, Delta::Out), (new, Delta::In)] {
            let Some(holding @ Holding { terms, token, until, .. }) = holding else { continue };
            if !same_end {
                self.deadlines.set(delta, (*until, *token), terms.locks.first());
            }
            if let Some(end_ms) = holding.kind.day_end_ms() {
                delta.set(&mut self.day_ends, (end_ms, token.revision()), terms);
            }
            if same_kind {
                continue;
            }
            self.usage.holding(holding, delta);
            self.sessions.holding(holding, delta);
            if holding.lease().is_some() && !terms.locks.mode().is_exclusive() {
                delta.add(&mut self.joint_leases, (terms.lease_id, *token));
            }
        }
    }

    /// Updates the indexes for a changed key. Most changes leave its usage as it is.
    pub(super) fn replace_key(&mut self, old: Option<&Arc<KeyRecord>>, new: Option<&Arc<KeyRecord>>) {
        let same_usage = old.zip(new).is_some_and(|(old, new)| KeyUsage::of(old) == KeyUsage::of(new));
        for (key, delta) in [(old, Delta::Out), (new, Delta::In)] {
            let Some(key) = key else { continue };
            if let KeyEnd::Time(countdown) = key.end {
                self.deadlines.set(delta, (countdown.until, key.token), &key.name);
            }
            self.keys.key(key, delta);
            if !same_usage {
                self.usage.key(&KeyUsage::of(key), delta);
            }
        }
    }

    pub(super) fn replace_znode(&mut self, old: Option<&Znode>, new: Option<&Znode>) {
        for (znode, delta) in [(old, Delta::Out), (new, Delta::In)] {
            let Some(znode) = znode.filter(|znode| znode.is_written()) else { continue };
            self.tree.znode(znode, delta);
            self.usage.znode(znode, delta);
        }
    }

    /// Updates the indexes for a changed session. A keep changes only its deadline.
    pub(super) fn replace_session(&mut self, old: Option<&SessionRecord>, new: Option<&SessionRecord>) {
        let is_kept = old.zip(new).is_some_and(|(old, new)| old.kind == new.kind && old.origin == new.origin);
        for (session, delta) in [(old, Delta::Out), (new, Delta::In)] {
            let Some(session) = session else { continue };
            self.keys.session(session, delta);
            if is_kept {
                continue;
            }
            self.usage.sessions.count_origin(&session.origin, delta);
            match &session.kind {
                SessionKind::Etcd => {}
                SessionKind::Native(native) => self.sessions.session(session.id, native, delta),
                SessionKind::Tree(_) => drop(delta.count(&mut self.tree.session_count)),
            }
        }
    }

    /// `is_leased` says whether a resource has an exclusive lease or delay.
    pub(super) fn request(
        &mut self,
        record: &RequestRecord,
        delta: Delta,
        is_leased: impl Fn(&ResourceName) -> bool,
    ) {
        self.usage.request(record, delta);
        let Some(waiter @ Waiter { terms, place, .. }) = record.waiter() else { return };
        self.sessions.waiter(waiter, delta);
        delta.set(&mut self.waits, (waiter.due(), *place), terms);
        if let Some(end_ms) = waiter.role.day_end_ms() {
            delta.set(&mut self.day_ends, (end_ms, *place), terms);
        }
        self.queues.waiter(waiter, delta, is_leased);
    }
}
