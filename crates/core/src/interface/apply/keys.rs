//! Requests about keys: a transaction, or the beginning, a keep-alive or the end of a session.

use crate::broken::broken;
use crate::records::command::AskKeys;
use crate::records::key::{
    KeyOperation, KeyRange, KeyRefusal, KeyReply, OperationResult, TransactionOutcome,
};
use crate::rules::effects::Effects;
use crate::rules::key::change::KeyEnding;
use crate::rules::key::decide::{Branch, KeyDecision};
use crate::state::table::LockTable;
use alloc::vec::Vec;
use kunci_types::{ClientAddress, Origin};

impl LockTable {
    pub(super) fn ask_keys(
        &mut self,
        effects: &mut Effects,
        asked: &AskKeys,
        address: Option<ClientAddress>,
    ) -> Result<KeyReply, KeyRefusal> {
        let origin = Origin { caller: asked.caller.clone(), address };
        Ok(match self.view().decide(&asked.request, &origin)? {
            KeyDecision::Unchanged(reply) => reply,
            KeyDecision::Write(branch) => KeyReply::Transacted(self.write_branch(effects, &branch, &origin)),
            KeyDecision::PutSession(session) => {
                let view = self.view().session_view(&session, Vec::new());
                self.store.set_session(session.id, Some(session));
                KeyReply::Session(view)
            }
            KeyDecision::TimeOfDay(time) => {
                self.head.time_of_day = Some(time);
                KeyReply::TimeOfDay(time.us)
            }
            KeyDecision::Tree(request) => KeyReply::Tree(self.ask_tree(effects, request, &origin)?),
            KeyDecision::EndSession(id) => {
                self.end_session(effects, id, KeyEnding::Released);
                KeyReply::SessionEnded
            }
        })
    }

    fn write_branch(
        &mut self,
        effects: &mut Effects,
        branch: &Branch<'_>,
        origin: &Origin,
    ) -> TransactionOutcome {
        let mut results = Vec::with_capacity(branch.operations.len());
        for operation in branch.operations {
            results.push(match operation {
                KeyOperation::Range(range) => self.view().range(range),
                KeyOperation::Put(put) => {
                    let keys: Vec<_> = self.view().key(&put.name).into_iter().collect();
                    let Some(end) = branch.ends.get(&put.name) else { broken("I10: a put wasn't decided") };
                    self.put_key(effects, put, *end, (&branch.transaction.owner, origin));
                    OperationResult { count: keys.len() as u64, keys }
                }
                KeyOperation::Delete(keys) => {
                    let result = self.view().range(&KeyRange::of(keys.clone()));
                    self.delete_keys(effects, &result.keys);
                    result
                }
            });
        }
        // Grant freed names to waiters only after all operations. Otherwise a later operation could find a lease that didn't
        // exist when the request was checked.
        for (operation, result) in branch.operations.iter().zip(&results) {
            match operation {
                KeyOperation::Range(_) => {}
                KeyOperation::Put(put) => _ = self.hand_off(effects, &put.name.clone().into()),
                KeyOperation::Delete(_) => self.hand_off_deleted(effects, &result.keys),
            }
        }
        // The result of a put or a delete has the keys as they were.
        let writes = branch
            .operations
            .iter()
            .zip(&results)
            .filter(|(operation, _)| !matches!(operation, KeyOperation::Range(_)));
        let before = writes.flat_map(|(_, result)| &result.keys).filter(|key| key.session.is_some());
        self.hand_off_etcd_locks(effects, before.map(|key| &key.name));
        TransactionOutcome { succeeded: branch.succeeded, results }
    }
}
