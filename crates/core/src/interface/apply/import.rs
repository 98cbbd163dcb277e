//! Import: begins, finishes and aborts the copy of another server's keys.

mod copy;

use crate::records::closure::ClosureRecord;
use crate::records::event::EventKind;
use crate::records::import::{
    IMPORT_RECORDS_MAX, ImportAction, ImportCommand, ImportNames, ImportRefusal, ImportState,
};
use crate::records::znode::ZnodeChange;
use crate::rules::effects::Effects;
use crate::rules::key::change::KeyEnding;
use crate::state::table::LockTable;
use alloc::format;
use alloc::sync::Arc;
use kunci_types::{Reason, Revision};

/// How many scopes of finished imports are remembered.
const FINISHED_SCOPES_MAX: usize = 1_024;

impl LockTable {
    pub(super) fn import(
        &mut self,
        effects: &mut Effects,
        ImportCommand { names, action }: &ImportCommand,
    ) -> Result<ImportState, ImportRefusal> {
        match (action, self.import_state(names)) {
            (ImportAction::Begin(earlier), _) => {
                if self.check_import(names, *earlier)? != ImportState::Finished {
                    self.close_for_import(effects, names);
                    let run = self.delete_copy(effects, names).then_some(self.head.revision);
                    self.set_run(names, run);
                }
            }
            (ImportAction::Copy(run, records), _) => {
                self.check_run(names, *run)?;
                records.iter().try_for_each(|record| self.copy_record(effects, names, record))?;
            }
            (ImportAction::Finish(_), ImportState::Finished) => {}
            (ImportAction::Finish(run), _) => {
                self.check_run(names, *run)?;
                self.remember_import(names);
                self.end_import(effects, names);
            }
            (ImportAction::Abort, ImportState::Absent | ImportState::Finished) => {
                self.check_other_imports(names)?;
            }
            (ImportAction::Abort, ImportState::Deleting | ImportState::Running(_)) => {
                self.set_run(names, None);
                if self.delete_copy(effects, names) {
                    self.end_import(effects, names);
                    return Ok(ImportState::Absent);
                }
            }
        }
        Ok(self.import_state(names))
    }

    fn check_run(&self, names: &ImportNames, run: Revision) -> Result<(), ImportRefusal> {
        if self.federation().is_some_and(|view| !view.others().is_empty()) {
            return Err(ImportRefusal::InFederation);
        }
        if self.import_state(names) == ImportState::Running(run) {
            Ok(())
        } else {
            Err(ImportRefusal::OtherRun)
        }
    }

    fn set_run(&mut self, names: &ImportNames, run: Option<Revision>) {
        let unfinished = &mut Arc::make_mut(&mut self.head.imports).unfinished;
        unfinished.retain(|(own, _)| own != names);
        unfinished.push((names.clone(), run));
    }

    /// Its events give each run a revision of its own.
    fn close_for_import(&mut self, effects: &mut Effects, names: &ImportNames) {
        let reason = Reason::from_log(&format!("`kunci import {}` hasn't finished", names.source.as_str()));
        for (id, scope) in names.closures() {
            let closure = ClosureRecord { id, scope: scope.clone(), reason: reason.clone(), until: None };
            self.add_event(effects, EventKind::Closed(closure.seen_at(self.now())));
            self.head.closures.put(closure);
        }
    }

    /// Deletes some of the copied keys and znodes, and returns whether none is left. Copied sessions expire by themselves.
    fn delete_copy(&mut self, effects: &mut Effects, names: &ImportNames) -> bool {
        let mut deleted = 0;
        for scope in names.all() {
            while deleted < IMPORT_RECORDS_MAX {
                let key = self.used_names(scope).find(|name| self.store.key(name).is_some()).cloned();
                if let Some(name) = key {
                    self.end_key(effects, &name, KeyEnding::Released);
                    self.hand_off_etcd_locks(effects, [&name].into_iter());
                    self.hand_off_znode(effects, name);
                } else if let Some(name) = self.store.records().znodes.leaf_in(scope).cloned() {
                    let revision = self.next_revision();
                    self.add_znode_event(effects, name.clone(), ZnodeChange::Deleted);
                    self.store.delete_znode(&name, (revision, self.now()));
                } else {
                    break;
                }
                deleted += 1;
            }
        }
        deleted < IMPORT_RECORDS_MAX
    }

    fn remember_import(&mut self, names: &ImportNames) {
        #[cfg(kunci_inject)]
        if crate::injected::is(crate::injected::Bug::ImportForgotten) {
            return;
        }
        let finished = &mut Arc::make_mut(&mut self.head.imports).finished;
        finished.retain(|(_, scope, _)| !names.scopes.contains(scope));
        finished.extend(names.scopes.iter().map(|scope| (names.source, scope.clone(), self.head.revision)));
        finished.drain(..finished.len().saturating_sub(FINISHED_SCOPES_MAX));
    }

    fn end_import(&mut self, effects: &mut Effects, names: &ImportNames) {
        Arc::make_mut(&mut self.head.imports).unfinished.retain(|(own, _)| own != names);
        names.closures().for_each(|(id, _)| self.end_closure(effects, &id));
    }
}
