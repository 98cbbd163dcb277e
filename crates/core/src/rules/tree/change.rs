//! Carries out requests about the tree, and ends empty containers.

use super::check::{CheckedCall, TreeWriter};
use super::decide::{RanCalls, TreeDecision};
use crate::broken::broken;
use crate::records::event::EventKind;
use crate::records::key::record::KeyEnd;
use crate::records::key::tree::{CallOutcome, ChangeAcls, TreeCall, TreeReply, TreeRequest};
use crate::records::key::{KeyLife, KeyRefusal, Put, ValueTag};
use crate::records::znode::parent_of;
use crate::records::znode::{Znode, ZnodeChange};
use crate::rules::effects::Effects;
use crate::rules::key::change::KeyEnding;
use crate::state::table::LockTable;
use alloc::vec::Vec;
use kunci_types::{KeyValue, Origin, Owner, ResourceName, ValueForm};

impl LockTable {
    pub(crate) fn ask_tree(
        &mut self,
        effects: &mut Effects,
        request: &TreeRequest,
        origin: &Origin,
    ) -> Result<TreeReply, KeyRefusal> {
        let session = request.session;
        Ok(match self.view().decide_tree(request, origin)? {
            TreeDecision::Unchanged(reply) => reply,
            TreeDecision::Extend(record, reply) => {
                self.store.set_session(session, Some(record));
                reply
            }
            TreeDecision::Close => {
                self.end_session(effects, session, KeyEnding::Released);
                TreeReply::Closed
            }
            TreeDecision::Run(run) => {
                let (writer, mut ran) = (TreeWriter { session, run, origin }, RanCalls::default());
                while let Some(CheckedCall { edits, result }) = ran.check_next(&self.view(), &writer)? {
                    self.edit_znodes(effects, edits, &writer);
                    ran.push(CallOutcome { revision: self.revision(), result });
                }
                TreeReply::Ran(ran.outcomes)
            }
        })
    }

    fn edit_znodes(
        &mut self,
        effects: &mut Effects,
        edits: Vec<(ZnodeChange, Znode)>,
        writer: &TreeWriter<'_>,
    ) {
        let mut freed = Vec::new();
        for (change, znode) in edits {
            let (name, at) = (znode.name.clone(), (self.next_revision(), self.now()));
            match (change, znode.stat.session) {
                (ZnodeChange::Deleted, Some(_)) => {
                    self.end_key(effects, &name, KeyEnding::Released);
                    freed.push(name);
                }
                (ZnodeChange::Created, Some(_)) => {
                    self.create_ephemeral(effects, znode, (&writer.run.owner, writer.origin));
                    self.check_resource(&name);
                }
                (ZnodeChange::DataSet, Some(_)) | (_, None) => {
                    let acls =
                        ChangeAcls { own: znode.acl.clone(), ..self.store.records().znodes.acls(&name) };
                    self.store.edit_znode(change, znode, at);
                    self.add_event(effects, EventKind::Znode { name, change, acls });
                }
            }
        }
        // Only now, because a grant would take a revision that the check has given to an edit.
        for name in freed {
            self.hand_off_znode(effects, name);
        }
    }

    /// Adds an ephemeral znode with its key. Its gate, if it has one, takes the revision after it.
    pub(super) fn create_ephemeral(&mut self, effects: &mut Effects, znode: Znode, by: (&Owner, &Origin)) {
        let Some(id) = znode.stat.session else { broken("I11: an ephemeral znode has no session") };
        let (name, gate) = (znode.name.clone(), znode.gate());
        self.store.edit_znode(ZnodeChange::Created, znode, (self.next_revision(), self.now()));
        let value = ValueTag::ZNODE.on(KeyValue::from_log(ValueForm::Plain, &[]));
        self.put_key(effects, &Put { name, value, life: KeyLife::Session(id) }, KeyEnd::Session(id), by);
        if let Some(name) = gate {
            self.add_znode_event(effects, name, ZnodeChange::Created);
        }
    }

    /// Adds the event of a gate, or of a znode that exists.
    pub(crate) fn add_znode_event(&mut self, effects: &mut Effects, name: ResourceName, change: ZnodeChange) {
        let acls = self.store.records().znodes.acls(&name);
        self.add_event(effects, EventKind::Znode { name, change, acls });
    }

    /// Deletes a container that has been empty for its time.
    pub(crate) fn end_container(&mut self, effects: &mut Effects, name: ResourceName) {
        if self.postpone_container(&name) {
            return;
        }
        effects.step();
        let acls = self.store.records().znodes.acls(&name);
        self.store.delete_znode(&name, (self.next_revision(), self.now()));
        self.add_event(effects, EventKind::Znode { name, change: ZnodeChange::Deleted, acls });
    }

    /// Ends the overdue sessions and leases at the names of a request.
    pub(crate) fn catch_up_tree(&mut self, effects: &mut Effects, request: &TreeRequest) {
        for name in request.calls().iter().flat_map(TreeCall::names) {
            self.catch_up_resource(effects, name);
            self.catch_up_resource(effects, &ResourceName::from_log(parent_of(name.as_str())));
        }
    }
}
