//! Adds one record of an import, within the policy's limits.

use crate::records::countdown::Countdown;
use crate::records::import::{CopiedRecord, ImportNames, ImportRefusal};
use crate::records::key::record::{KeyEnd, KeyRecord};
use crate::records::key::{KeyLife, KeyRefusal, Put, SESSION_KEYS_MAX};
use crate::records::obstacle::OverLimit;
use crate::records::session_record::{SessionKind, SessionRecord};
use crate::records::state_bytes;
use crate::records::znode::{Znode, ZnodeChange, ZnodeStat, bytes_of, is_reserved, parent_of};
use crate::rules::effects::Effects;
use crate::state::table::LockTable;
use alloc::format;
use core::slice;
use kunci_types::{KeyValue, Origin, Owner, ResourceName, Revision, SessionId, Ttl, ValueForm};
use triomphe::Arc;

type Copied<T = ()> = Result<T, ImportRefusal>;

impl LockTable {
    pub(super) fn copy_record(
        &mut self,
        effects: &mut Effects,
        names: &ImportNames,
        record: &CopiedRecord,
    ) -> Copied {
        let owner = Owner::from_log(&format!("{}:imported", names.source.as_str()));
        match record.clone() {
            CopiedRecord::Key(put) => {
                if let Some(end) = self.check_copied_key(names, &put)? {
                    self.put_key(effects, &put, end, (&owner, &Origin::UNKNOWN));
                }
            }
            CopiedRecord::EtcdKey { name, value, token, changed, version, session } => {
                require(token.revision() <= changed && changed <= self.head.revision, &name)?;
                session.map_or(Ok(()), |(id, ttl)| self.copy_session(id, ttl))?;
                let put = Put {
                    name,
                    value,
                    life: session.map_or(KeyLife::Endless, |(id, _)| KeyLife::Session(id)),
                };
                if let Some(end) = self.check_copied_key(names, &put)? {
                    let (Put { name, value, .. }, created_at, origin) = (put, self.now(), Origin::UNKNOWN);
                    let key =
                        KeyRecord { name, value, token, changed, version, end, created_at, owner, origin };
                    self.enter_key(effects, None, Arc::new(key));
                }
            }
            CopiedRecord::Session(id, ttl) => self.copy_session(id, ttl)?,
            CopiedRecord::Znode { name, data, acl, stat, sequence } => {
                require(names.contains(&name) && !is_reserved(&name), &name)?;
                let stat = ZnodeStat { session: None, child_count: 0, data_bytes: bytes_of(&data), ..stat };
                let znode = Znode { stat, acl, sequence, ..Znode::new(name, data, stat.created, 0) };
                self.copy_znode(effects, names, znode)?;
            }
        }
        Ok(())
    }

    /// The end that a key gets; `None` if this run has copied it already.
    fn check_copied_key(&self, names: &ImportNames, put: &Put) -> Copied<Option<KeyEnd>> {
        let name = &put.name;
        require(names.contains(name), name)?;
        if self.store.key(name).is_some() {
            return Ok(None);
        }
        if self.store.shown_occupants(name).is_some() {
            return Err(ImportRefusal::InUse(name.clone()));
        }
        let grown = [(name, state_bytes::of_value(&put.value))];
        self.check_room_for_keys(slice::from_ref(name), &grown, &Origin::UNKNOWN).map_err(over_limit)?;
        if let KeyLife::Session(id) = put.life
            && self.store.keys_of(id).len() >= SESSION_KEYS_MAX
        {
            return Err(over_limit(OverLimit::KeysOfSession { max: SESSION_KEYS_MAX as u64 }));
        }
        let end =
            self.view().end_of(put, None, None, &mut self.keys_without_end()).map_err(ImportRefusal::Key)?;
        require(end.is_some(), name).map(|()| end)
    }

    /// Begins a session with its full TTL, or extends one that an import has begun.
    fn copy_session(&mut self, id: SessionId, ttl: Ttl) -> Copied {
        let (now, policy, origin) = (self.now(), self.policy(), Origin::UNKNOWN);
        let checked = policy.check_key_life(ttl).and_then(|()| policy.check_key_hold(0, ttl));
        checked.map_err(|out| ImportRefusal::Key(KeyRefusal::OutOfPolicy(out)))?;
        let is_copy = |own: &SessionRecord| own.origin == origin && own.countdown.ttl == ttl;
        match self.store.session(id) {
            None => self.check_room_for_session(&origin).map_err(over_limit)?,
            Some(_) if self.store.etcd_session(id).is_some_and(is_copy) => {}
            Some(_) => return Err(ImportRefusal::SessionTaken(id)),
        }
        let (countdown, kind) = (Countdown::start(now, ttl), SessionKind::Etcd);
        self.store.set_session(id, Some(SessionRecord { id, countdown, began_at: now, origin, kind }));
        Ok(())
    }

    fn copy_znode(&mut self, effects: &mut Effects, names: &ImportNames, znode: Znode) -> Copied {
        let (name, stat) = (znode.name.clone(), znode.stat);
        if let Some(mut known) = self.store.records().znodes.get(name.as_str()).cloned() {
            // Every tree has the root, so that takes only its sequence number.
            if known.sequence < znode.sequence {
                (known.sequence, known.stat.children_changed) = (znode.sequence, self.head.revision);
                self.store.restore_znode(known);
            }
            return Ok(());
        }
        let is_past = |revision| Revision::ZERO < revision && revision <= self.head.revision;
        require([stat.created, stat.changed, stat.children_changed].into_iter().all(is_past), &name)?;
        self.create_ancestors(effects, names, &name)?;
        let parent = |table: &Self| table.store.records().znodes.get(parent_of(name.as_str())).cloned();
        let copied_parent = parent(self).filter(|parent| names.contains(&parent.name));
        self.create_persistent(effects, znode)?;
        // A copied parent has counted this child at the old server.
        if let Some((before, mut after)) = copied_parent.zip(parent(self)) {
            (after.sequence, after.stat.children_version) = (before.sequence, before.stat.children_version);
            self.store.restore_znode(after);
        }
        Ok(())
    }

    /// Creates the missing znodes above the import's names, empty and open, as a recipe would.
    fn create_ancestors(
        &mut self,
        effects: &mut Effects,
        names: &ImportNames,
        name: &ResourceName,
    ) -> Copied {
        for (end, _) in name.as_str().match_indices('/') {
            let above = ResourceName::from_log(&name.as_str()[..end]);
            match self.store.records().znodes.get(above.as_str()) {
                Some(znode) if znode.stat.session.is_some() => return Err(ImportRefusal::InUse(above)),
                Some(_) => {}
                None => {
                    require(!names.contains(&above), name)?;
                    let empty = Some(KeyValue::from_log(ValueForm::Plain, &[]));
                    self.create_persistent(effects, Znode::new(above, empty, self.next_revision(), 0))?;
                }
            }
        }
        Ok(())
    }

    fn create_persistent(&mut self, effects: &mut Effects, znode: Znode) -> Copied {
        let name = znode.name.clone();
        self.check_room_for_keys(&[], &[(&name, state_bytes::of_znode(&znode))], &Origin::UNKNOWN)
            .map_err(over_limit)?;
        self.store.edit_znode(ZnodeChange::Created, znode, (self.next_revision(), self.now()));
        self.add_znode_event(effects, name, ZnodeChange::Created);
        Ok(())
    }
}

fn require(is_in_place: bool, name: &ResourceName) -> Copied {
    if is_in_place { Ok(()) } else { Err(ImportRefusal::OutOfPlace(name.clone())) }
}

fn over_limit(limit: OverLimit) -> ImportRefusal {
    ImportRefusal::Key(KeyRefusal::OverLimit(limit))
}
