//! Checks a call against ZooKeeper's rules and then against kunci's, without changing the table.

use crate::records::key::tree::{CallResult, TreeCall, TreeCalls, ZnodeFault, ZnodeMode, ZnodeWrite};
use crate::records::key::{KeyRefusal, SESSION_KEYS_MAX};
use crate::records::obstacle::OverLimit;
use crate::records::state_bytes;
use crate::records::znode::acl::AclPermission;
use crate::records::znode::{Znode, ZnodeChange, ZnodeData, Znodes, is_reserved, parent_of};
use crate::state::view::View;
use alloc::borrow::Cow;
use alloc::format;
use alloc::vec::Vec;
use kunci_types::{AccessRight, Origin, ResourceName, ResourceScope, Revision, SessionId};

/// Who makes the calls of a request.
pub(super) struct TreeWriter<'a> {
    pub(super) session: SessionId,
    pub(super) run: &'a TreeCalls,
    pub(super) origin: &'a Origin,
}

/// A call that isn't refused.
pub(super) struct CheckedCall {
    /// Each takes the next revision, and so does its gate. A deleted znode is as it was before.
    pub(super) edits: Vec<(ZnodeChange, Znode)>,
    pub(super) result: CallResult,
}

impl View<'_> {
    pub(super) fn check_call(
        &self,
        call: &TreeCall,
        writer: &TreeWriter<'_>,
    ) -> Result<CheckedCall, KeyRefusal> {
        call.names().try_for_each(|name| self.check_cell_of_znode(name))?;
        let unchanged = |result| Ok(CheckedCall { edits: Vec::new(), result });
        let writes = match call {
            TreeCall::Read(name, of) => return unchanged(self.read_znode(name, *of, writer)),
            TreeCall::Write(writes) => writes,
        };
        let mut draft = Cow::Borrowed(&self.store.records().znodes);
        let (mut edits, mut written) = (Vec::new(), Vec::with_capacity(writes.len()));
        let mut revision = self.next_revision();
        for (index, (name, write)) in writes.iter().enumerate() {
            let (guarded, permission) = write.needs(name);
            if draft.get(guarded).is_some_and(|znode| !self.acl_permits(znode, permission, writer)) {
                return unchanged(CallResult::Failed(index, ZnodeFault::NoAuth));
            }
            let (change, znode) = match writer.write(&draft, name, write, revision) {
                Ok((change @ Some(ZnodeChange::Created), znode)) => (change, self.with_claim(znode, writes)),
                Ok(edit) => edit,
                Err(fault) => return unchanged(CallResult::Failed(index, fault)),
            };
            written.push((znode.name.clone(), znode.stat));
            let Some(change) = change else { continue };
            if index + 1 < writes.len() {
                draft.to_mut().edit(change, znode.clone(), (revision, self.now()), |_, _| {});
            }
            if change != ZnodeChange::DataSet && znode.gate().is_some() {
                revision = self.revision_after(revision);
            }
            edits.push((change, znode));
            revision = self.revision_after(revision);
        }
        self.check_edits(&edits, writer)?;
        Ok(CheckedCall { edits, result: CallResult::Written(written) })
    }

    /// A caller with the right `force` passes every ACL, as ZooKeeper's super user does.
    pub(super) fn acl_permits(&self, znode: &Znode, permission: AclPermission, by: &TreeWriter<'_>) -> bool {
        let may_force = |caller| {
            self.access
                .rule_for(caller, AccessRight::Force, &ResourceScope::Resource(znode.name.clone()))
                .is_some()
        };
        znode.acl.permits(permission, &by.run.identities) || by.origin.caller.as_ref().is_some_and(may_force)
    }

    /// Checks edits against other locks, the owners of ephemeral znodes, and the limits.
    fn check_edits(&self, edits: &[(ZnodeChange, Znode)], writer: &TreeWriter<'_>) -> Result<(), KeyRefusal> {
        let (mut keys, mut grown) = (Vec::new(), Vec::new());
        for (change, znode @ Znode { name, .. }) in edits {
            if *change == ZnodeChange::Created {
                self.check_cell_of_new_key(name)?;
            }
            match (change, znode.stat.session) {
                (_, None) => {}
                (ZnodeChange::Created, Some(_)) => {
                    self.check_cell_of_tied_key(name)?;
                    self.check_claim(znode, writer.session)?;
                    keys.push(name.clone());
                }
                (ZnodeChange::DataSet | ZnodeChange::Deleted, Some(_)) => {
                    self.store
                        .key(name)
                        .map_or(Ok(()), |key| self.check_owner(key, writer.origin.caller.as_ref()))?;
                }
            }
            if *change != ZnodeChange::Deleted {
                let before = self.store.records().znodes.get(name.as_str()).map_or(0, state_bytes::of_znode);
                grown.extend(
                    state_bytes::of_znode(znode)
                        .checked_sub(before)
                        .filter(|more| *more > 0)
                        .map(|more| (name, more)),
                );
            }
        }
        if self.store.keys_of(writer.session).len() + keys.len() > SESSION_KEYS_MAX {
            return Err(KeyRefusal::OverLimit(OverLimit::KeysOfSession { max: SESSION_KEYS_MAX as u64 }));
        }
        self.check_room_for_keys(&keys, &grown, writer.origin).map_err(KeyRefusal::OverLimit)
    }
}

impl TreeWriter<'_> {
    /// What a write would do at `revision`, and to which znode. Of several faults it gives the one that ZooKeeper gives.
    fn write(
        &self,
        znodes: &Znodes,
        name: &ResourceName,
        write: &ZnodeWrite,
        revision: Revision,
    ) -> Result<(Option<ZnodeChange>, Znode), ZnodeFault> {
        let with_version = |version: &Option<u32>| {
            let znode = znodes.get(name.as_str()).ok_or(ZnodeFault::NoNode)?;
            if version.is_none_or(|version| version == znode.stat.version) {
                Ok(znode)
            } else {
                Err(ZnodeFault::BadVersion)
            }
        };
        match write {
            ZnodeWrite::Check(version) => Ok((None, with_version(version)?.clone())),
            ZnodeWrite::Create(data, mode, acl) => {
                let znode = self.create(znodes, name, (data, *mode), revision)?;
                Ok((Some(ZnodeChange::Created), Znode { acl: acl.clone(), ..znode }))
            }
            ZnodeWrite::SetData(..) | ZnodeWrite::Delete(_) if is_reserved(name) => Err(ZnodeFault::Reserved),
            ZnodeWrite::SetData(data, version) => {
                let znode = with_version(version)?.with_data(data.clone(), revision, self.run.wall_ms);
                Ok((Some(ZnodeChange::DataSet), Znode { address: self.origin.address, ..znode }))
            }
            ZnodeWrite::Delete(_) if name.as_str().is_empty() => Err(ZnodeFault::Reserved),
            ZnodeWrite::Delete(version) => match with_version(version)? {
                znode if znode.stat.child_count > 0 => Err(ZnodeFault::NotEmpty),
                znode => Ok((Some(ZnodeChange::Deleted), znode.clone())),
            },
        }
    }

    fn create(
        &self,
        znodes: &Znodes,
        name: &ResourceName,
        (data, mode): (&ZnodeData, ZnodeMode),
        revision: Revision,
    ) -> Result<Znode, ZnodeFault> {
        let parent = znodes.get(parent_of(name.as_str())).ok_or(ZnodeFault::NoNode)?;
        let name = if mode.is_sequential() {
            let number = parent.next_sequence().ok_or(ZnodeFault::SequenceUsedUp)?;
            ResourceName::from_log(&format!("{}{number:010}", name.as_str()))
        } else {
            name.clone()
        };
        if znodes.get(name.as_str()).is_some() {
            return Err(ZnodeFault::NodeExists);
        }
        if parent.stat.session.is_some() {
            return Err(ZnodeFault::NoChildrenForEphemerals);
        }
        if is_reserved(&name) {
            return Err(ZnodeFault::Reserved);
        }
        let mut znode = Znode::new(name, data.clone(), revision, self.run.wall_ms);
        znode.stat.session = mode.is_ephemeral().then_some(self.session);
        Ok(Znode { is_container: mode == ZnodeMode::Container, address: self.origin.address, ..znode })
    }
}
