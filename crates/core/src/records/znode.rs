//! The record of a znode, and the map of all znodes.

pub(crate) mod acl;
pub(crate) mod recipe;

use crate::broken::broken;
use crate::maps::NameTrie;
use acl::{ChangeAcls, ZnodeAcl};
use alloc::string::String;
use kunci_types::{
    ClientAddress, ClusterTime, KeyValue, ResourceName, ResourceScope, Revision, SessionId, ValueForm,
};
use recipe::{RecipeChild, semaphore_of};
use triomphe::Arc;

/// The znodes that every tree has, each the only child of the one before it. Curator watches the last one.
const BUILT_IN: [&str; 3] = ["", "zookeeper", "zookeeper/config"];
/// How long a container stays after its last child, in ms.
const EMPTY_CONTAINER_MS: u64 = 60_000;
/// Clients read a sequence number as a signed 32-bit number.
const SEQUENCE_END: u32 = i32::MAX.cast_unsigned();
/// No name has this character.
const SEPARATOR: &str = "\u{1}";

/// The data of a znode. ZooKeeper tells null from empty.
pub type ZnodeData = Option<KeyValue>;

/// What ZooKeeper's `Stat` says about a znode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ZnodeStat {
    /// The revision of its creation: `czxid`.
    pub created: Revision,
    /// The revision at which its data was last set: `mzxid`.
    pub changed: Revision,
    /// The revision at which a child was last created or deleted: `pzxid`.
    pub children_changed: Revision,
    /// The wall time of its creation, in ms since 1970. It decides nothing.
    pub created_wall_ms: u64,
    /// The wall time at which its data was last set, in ms since 1970.
    pub changed_wall_ms: u64,
    /// How often its data was set. It wraps around.
    pub version: u32,
    /// How many children were created and deleted. It wraps around.
    pub children_version: u32,
    /// The session of an ephemeral znode.
    pub session: Option<SessionId>,
    /// The length of its data.
    pub data_bytes: u32,
    /// How many children it has.
    pub child_count: u32,
}

/// What happened to a znode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ZnodeChange {
    /// It was created.
    Created,
    /// Its data was set.
    DataSet,
    /// It was deleted.
    Deleted,
}

/// Which names an ephemeral znode keeps from other protocols.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ZnodeClaim {
    /// Its parent's.
    Parent,
    /// Its parent's and its semaphore's.
    Semaphore,
    /// None yet: it waits behind a gate.
    Gated,
    /// It has waited. Now it has its parent's name, and its semaphore's if it belongs to one.
    PastGate,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Znode {
    pub(crate) name: ResourceName,
    pub(crate) data: ZnodeData,
    pub(crate) stat: ZnodeStat,
    /// How many children were created.
    pub(crate) sequence: u32,
    pub(crate) is_container: bool,
    pub(crate) claim: ZnodeClaim,
    pub(crate) acl: ZnodeAcl,
    /// Set for a container that has lost its last child.
    pub(crate) ends_at: Option<ClusterTime>,
    /// The client that last wrote it, against whose network its bytes count.
    pub(crate) address: Option<ClientAddress>,
}

impl Znode {
    /// A new persistent znode.
    pub(crate) fn new(name: ResourceName, data: ZnodeData, revision: Revision, wall_ms: u64) -> Self {
        let stat = ZnodeStat {
            created: revision,
            changed: revision,
            children_changed: revision,
            created_wall_ms: wall_ms,
            changed_wall_ms: wall_ms,
            version: 0,
            children_version: 0,
            session: None,
            data_bytes: bytes_of(&data),
            child_count: 0,
        };
        Self {
            name,
            data,
            stat,
            sequence: 0,
            is_container: false,
            claim: ZnodeClaim::Parent,
            acl: ZnodeAcl::OPEN,
            ends_at: None,
            address: None,
        }
    }

    /// The names that an ephemeral znode holds, or will hold once its gate opens. The last is the one that its program knows.
    pub(crate) fn held_names(&self) -> impl Iterator<Item = ResourceName> {
        let name = self.name.as_str();
        let semaphore = if self.claim == ZnodeClaim::Parent { None } else { semaphore_of(name) };
        #[cfg(kunci_inject)]
        let semaphore = semaphore.filter(|_| !crate::injected::is(crate::injected::Bug::SemaphoreUnseen));
        core::iter::once(parent_of(name)).chain(semaphore).map(ResourceName::from_log)
    }

    /// [`Self::held_names`] and its own.
    pub(crate) fn needed_names(&self) -> impl Iterator<Item = ResourceName> {
        self.held_names().chain([self.name.clone()])
    }

    /// The name of the gate behind which it waits.
    pub(crate) fn gate(&self) -> Option<ResourceName> {
        #[cfg(kunci_inject)]
        if crate::injected::is(crate::injected::Bug::GateUnseen) {
            return None;
        }
        if self.claim == ZnodeClaim::Gated { RecipeChild::parse(self.name.as_str())?.gate() } else { None }
    }

    pub(crate) fn with_data(&self, data: ZnodeData, changed: Revision, changed_wall_ms: u64) -> Self {
        let (version, data_bytes) = (self.stat.version.wrapping_add(1), bytes_of(&data));
        Self {
            data,
            stat: ZnodeStat { changed, changed_wall_ms, version, data_bytes, ..self.stat },
            ..self.clone()
        }
    }

    /// The sequence number of its next child. When the numbers are used up they begin again, but only once no child is left
    /// that a new one would overtake.
    pub(crate) fn next_sequence(&self) -> Option<u32> {
        if self.sequence < SEQUENCE_END {
            Some(self.sequence)
        } else {
            (self.stat.child_count == 0).then_some(0)
        }
    }

    /// It skips so many sequence numbers, but at most half of those that are left.
    pub(crate) fn skipping(&self, count: u64) -> Self {
        let half = SEQUENCE_END.saturating_sub(self.sequence) / 2;
        Self {
            sequence: self.sequence + u32::try_from(count).map_or(half, |count| count.min(half)),
            ..self.clone()
        }
    }

    fn with_child(&self, revision: Revision, claim: ZnodeClaim) -> Self {
        let after = |taken| self.next_sequence().map_or(SEQUENCE_END, |number| number + taken);
        let sequence = match claim {
            ZnodeClaim::Parent | ZnodeClaim::Semaphore => after(1),
            ZnodeClaim::Gated => after(2),
            ZnodeClaim::PastGate => self.sequence,
        };
        Self { sequence, ends_at: None, ..self.with_child_count(self.stat.child_count + 1, revision) }
    }

    fn without_child(&self, revision: Revision, now: ClusterTime) -> Self {
        let left = self.stat.child_count - 1;
        let ends_at = (self.is_container && left == 0).then(|| now.plus_ms(EMPTY_CONTAINER_MS));
        Self { ends_at, ..self.with_child_count(left, revision) }
    }

    fn with_child_count(&self, child_count: u32, children_changed: Revision) -> Self {
        let children_version = self.stat.children_version.wrapping_add(1);
        Self {
            stat: ZnodeStat { child_count, children_changed, children_version, ..self.stat },
            ..self.clone()
        }
    }

    /// Whether it differs from what a new tree has. Only such znodes are stored and counted.
    pub(crate) fn is_written(&self) -> bool {
        self.stat.changed.max(self.stat.children_changed) > Revision::ZERO
    }

    /// Whether a client has created it.
    pub(crate) fn is_created(&self) -> bool {
        self.stat.created > Revision::ZERO
    }
}

pub(crate) fn bytes_of(data: &ZnodeData) -> u32 {
    data.as_ref().map_or(0, |value| value.as_bytes().len() as u32)
}

/// The name of a znode's parent. The root is its own.
pub fn parent_of(name: &str) -> &str {
    split(name).0
}

/// Whether a name is `zookeeper` or lies below it, where nothing ever changes.
pub fn is_reserved(name: &ResourceName) -> bool {
    name.namespace_str() == BUILT_IN[1]
}

/// A name's parent, and its last part.
pub(crate) fn split(name: &str) -> (&str, &str) {
    name.rsplit_once('/').unwrap_or(("", name))
}

/// All znodes, in an order that has the children of each together. A clone shares all parts that aren't changed later.
#[derive(Clone, Debug)]
pub(crate) struct Znodes(NameTrie<ResourceName, Arc<Znode>>);

impl Default for Znodes {
    fn default() -> Self {
        let mut znodes = Self(NameTrie::default());
        for (name, child_count) in BUILT_IN.into_iter().zip([1, 1, 0]) {
            let empty = Some(KeyValue::from_log(ValueForm::Plain, &[]));
            let mut znode = Znode::new(ResourceName::from_log(name), empty, Revision::ZERO, 0);
            znode.stat.child_count = child_count;
            znodes.set(name, Some(znode));
        }
        znodes
    }
}

impl Znodes {
    pub(crate) fn get(&self, name: &str) -> Option<&Znode> {
        self.0.get(&place_of(name)).map(|znode| &**znode)
    }

    /// The ACLs of a znode and of its parent. A gate has its parent's.
    pub(crate) fn acls(&self, name: &ResourceName) -> ChangeAcls {
        let of = |name| self.get(name).map(|znode| znode.acl.clone());
        let parent = of(parent_of(name.as_str())).unwrap_or_default();
        ChangeAcls { own: of(name.as_str()).unwrap_or_else(|| parent.clone()), parent }
    }

    /// Creates, replaces or deletes a znode at a revision and a time, and updates its parent. `replaced` is called with the old
    /// and the new state of each.
    pub(crate) fn edit(
        &mut self,
        change: ZnodeChange,
        znode: Znode,
        (revision, now): (Revision, ClusterTime),
        mut replaced: impl FnMut(Option<&Znode>, Option<&Znode>),
    ) {
        let name = znode.name.clone();
        if change != ZnodeChange::DataSet {
            let parent = parent_of(name.as_str());
            let old = self.get(parent).unwrap_or_else(|| broken("I11: a znode has no parent"));
            let new = if change == ZnodeChange::Created {
                old.with_child(revision, znode.claim)
            } else {
                old.without_child(revision, now)
            };
            replaced(Some(old), Some(&new));
            self.set(parent, Some(new));
        }
        let new = (change != ZnodeChange::Deleted).then_some(znode);
        replaced(self.get(name.as_str()), new.as_ref());
        self.set(name.as_str(), new);
    }

    /// Adds, replaces or removes one znode, and leaves its parent as it is.
    pub(crate) fn set(&mut self, name: &str, new: Option<Znode>) {
        let place = place_of(name);
        match new {
            Some(new) => self.0.insert(ResourceName::from_log(&place), Arc::new(new)),
            None => drop(self.0.update(&place, |_| false)),
        }
    }

    /// The names of a znode's children without their parent's, in order.
    pub(crate) fn children(&self, name: &str) -> impl Iterator<Item = &str> + use<'_> {
        let prefix = [name, SEPARATOR].concat();
        self.0.iter_from(&prefix).map_while(move |(place, _)| place.as_str().strip_prefix(&prefix))
    }

    /// A znode that a client has created in a scope, or else below such a one, and that has no child.
    pub(crate) fn leaf_in(&self, scope: &ResourceScope) -> Option<&ResourceName> {
        let first = |start: &str| {
            let siblings = self.0.iter_from(start).take_while(|(place, _)| place.as_str().starts_with(start));
            siblings.map(|(_, znode)| znode).find(|znode| znode.is_created()).map(|znode| &znode.name)
        };
        let top = first(&place_of(scope.as_str())).filter(|name| scope.contains(name));
        core::iter::successors(top, |name| first(&[name.as_str(), SEPARATOR].concat())).last()
    }

    /// The znodes that clients have created in a namespace, each after its parent: all, or those after one of them.
    pub(crate) fn in_namespace(
        &self,
        namespace: &str,
        after: Option<&ResourceName>,
    ) -> impl Iterator<Item = &Znode> + use<'_> {
        let top = self.get(namespace).filter(|znode| znode.is_created());
        let done = after.map(|name| place_of(name.as_str())).unwrap_or_default();
        let starts = top.map(|_| [[namespace, SEPARATOR].concat(), [namespace, "/"].concat()]);
        let below = starts.into_iter().flatten().flat_map(move |start| {
            let done = done.clone();
            let rest = self.0.iter_from(start.as_str().max(&done));
            rest.take_while(move |(place, _)| place.as_str().starts_with(&start))
                .filter(move |(place, _)| place.as_str() != done)
        });
        top.filter(|_| after.is_none()).into_iter().chain(below.map(|(_, znode)| &**znode))
    }

    /// The znodes that [are written](Znode::is_written).
    pub(crate) fn written(&self) -> impl Iterator<Item = &Znode> {
        self.0.iter_from("").map(|(_, znode)| &**znode).filter(|znode| znode.is_written())
    }
}

fn place_of(name: &str) -> String {
    let (parent, last) = split(name);
    if name.is_empty() { String::new() } else { [parent, SEPARATOR, last].concat() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sequence_numbers_begin_again_only_when_no_child_is_left() {
        let new = Znode::new(ResourceName::from_log("lock"), None, Revision::ZERO, 0);
        let last = Znode { sequence: 2_147_483_646, ..new };
        assert_eq!(last.next_sequence(), Some(2_147_483_646));
        let used_up = last.with_child(Revision::ZERO, ZnodeClaim::Parent);
        assert_eq!(used_up.next_sequence(), None);
        let empty = used_up.without_child(Revision::ZERO, ClusterTime::START);
        assert_eq!(
            (empty.next_sequence(), empty.with_child(Revision::ZERO, ZnodeClaim::Parent).next_sequence()),
            (Some(0), Some(1))
        );
    }
}
