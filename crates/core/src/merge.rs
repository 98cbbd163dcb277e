//! Splits the state of a leader that steps down into merge commands for the leader that stays.
//!
//! Only a priority cluster can have two leaders. Queues and remembered requests aren't included.

use crate::access::changes_of;
use crate::closure::ClosureRecord;
use crate::command::AccessChange;
use crate::holding::Holding;
use crate::key::LEVEL_OF_LASTING_KEYS;
use crate::key::record::KeyRecord;
use crate::session_record::SessionRecord;
use crate::snapshot::Snapshot;
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::iter::{from_fn, once, once_with};
use kunci_types::{AccessMode, ClusterTime, Policy, Revision};

/// From this feature level a merge leaves one holder in each etcd queue, and tells the clients of keys that lose.
pub(crate) const LEVEL_OF_MERGED_TURNS: u32 = 7;
/// The records of one part. Applying them takes about a millisecond.
const PART_RECORDS: usize = 256;

/// One part of another leader's state. A part may be applied again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Merge {
    /// The other leader's cluster time when it stepped down. All times of the part are on that clock.
    pub(crate) then: ClusterTime,
    /// Its revision then.
    pub(crate) revision: Revision,
    pub(crate) part: MergePart,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum MergePart {
    /// The limit on keys without an end, and the revision of the policy's last change. Only from feature level 4.
    KeyLimit(u64, Revision),
    /// The policy, and the revision of its last change.
    Policy(Box<Policy>, Revision),
    Closures(Vec<ClosureRecord>),
    Holdings(Vec<Holding>),
    Sessions(Vec<SessionRecord>),
    NativeSessions(Vec<SessionRecord>),
    /// The oldest key of each etcd queue. They are among the `Keys` too. Only from [`LEVEL_OF_MERGED_TURNS`].
    Turns(Vec<KeyRecord>),
    Keys(Vec<KeyRecord>),
    /// The mode, the revision of the last change, and all callers, roles and access tokens.
    Access(AccessMode, Revision, Vec<AccessChange>),
}

impl Merge {
    /// The other leader's revision. A table with a smaller one refuses the part.
    pub fn revision(&self) -> Revision {
        self.revision
    }
}

impl Snapshot {
    /// The commands that merge this state into another one, in the order in which they must be applied.
    pub fn merges(&self) -> impl Iterator<Item = Merge> + '_ {
        let Self { head, access, records, .. } = self;
        (head.feature_level >= LEVEL_OF_LASTING_KEYS)
            .then_some(MergePart::KeyLimit(head.keys_without_end_max, head.policy_revision))
            .into_iter()
            .chain(once(MergePart::Policy(Box::new(head.policy.clone()), head.policy_revision)))
            .chain(parts(head.closures.iter(), MergePart::Closures))
            .chain(parts(records.native_sessions(), MergePart::NativeSessions))
            .chain(parts(records.all_holdings(), MergePart::Holdings))
            .chain(parts(records.etcd_sessions(), MergePart::Sessions))
            .chain(parts(self.turns().into_values(), MergePart::Turns))
            .chain(parts(records.all_keys(), MergePart::Keys))
            .chain(once_with(|| {
                MergePart::Access(access.mode, access.revision, changes_of(access).collect())
            }))
            .map(|part| Merge { then: head.now, revision: head.revision, part })
    }

    fn turns(&self) -> BTreeMap<&str, &KeyRecord> {
        let mut turns = BTreeMap::new();
        for key in self.records.all_keys().take_while(|_| self.head.feature_level >= LEVEL_OF_MERGED_TURNS) {
            let Some(queue) = key.queue() else { continue };
            let oldest = turns.entry(queue).or_insert(key);
            if key.token < oldest.token {
                *oldest = key;
            }
        }
        turns
    }
}

fn parts<'a, T: Clone + 'a>(
    mut records: impl Iterator<Item = &'a T>,
    part: fn(Vec<T>) -> MergePart,
) -> impl Iterator<Item = MergePart> {
    from_fn(move || {
        let some: Vec<T> = records.by_ref().take(PART_RECORDS).cloned().collect();
        (!some.is_empty()).then(|| part(some))
    })
}
