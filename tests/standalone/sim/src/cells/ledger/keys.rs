//! Follows the keys and znodes of all cells, and checks that a move brings exactly those that the source had.

use super::{CellLedger, has_step};
use crate::cells::units::{Quarter, quarter_of, quarter_of_path};
use crate::report::FederationStep;
use crate::simulation::Simulation;
use crate::workload::{SeenKey, now_us};
use kunci_core::LockTable;
use kunci_core::cell::CellStep;
use kunci_core::event::{Event, EventKind, Requester, ResourceChange};
use kunci_core::key::tree::ZnodeChange;
use kunci_core::key::{KeySelection, KeyView, ViewOf};
use kunci_oracle::AskedMode;
use kunci_types::{ResourceName, SessionId};

impl CellLedger {
    pub(in crate::cells) fn has_key(&self, name: &str) -> bool {
        self.keys.last(name).is_some()
    }

    /// Takes in an event, if it is about a key or a znode. `rest` has it and the later events of its entry.
    pub(super) fn wrote(&mut self, sim: &Simulation, event: &Event, rest: &[Event]) {
        if let Some((name, change, _)) = event.of_znode() {
            return self.wrote_znode(sim, &format!("/{name}"), (change, event.revision.get()), rest);
        }
        let EventKind::Resource { resource, change, requester: Requester::Key(_), .. } = &event.kind else {
            return;
        };
        let name = resource.as_str();
        match change {
            ResourceChange::Granted { token, .. } => {
                _ = self.check_grant(sim, name, token.get(), AskedMode::Exclusive);
            }
            _ => self.check_may_change(sim, quarter_of(name), name),
        }
        if let ResourceChange::Expired { token, .. } = change {
            self.expired_us.insert(token.get(), now_us(sim));
        }
        let after = event.of_key(&KeySelection::One(resource.clone())).and_then(|change| change.after);
        self.keys.set(name, after.as_ref().map(seen), now_us(sim));
        self.count_write(sim, quarter_of(name));
    }

    fn wrote_znode(
        &mut self,
        sim: &Simulation,
        path: &str,
        (change, revision): (ZnodeChange, u64),
        rest: &[Event],
    ) {
        let quarter = quarter_of_path(path);
        // The topmost znode of a namespace also has an event when it arrives in a cell, and when a cell drops its old copy.
        let is_served =
            self.served_by(sim).contains(&quarter) && !has_step(rest, CellStep::TookOver, quarter);
        if path[1..] == *quarter.0 && !is_served {
            return;
        }
        self.check_may_change(sim, quarter, path);
        let stat = match change {
            ZnodeChange::Created => Some((revision, revision)),
            ZnodeChange::DataSet => self.znodes.last(path).map(|(created, _)| (*created, revision)),
            ZnodeChange::Deleted => None,
        };
        self.znodes.set(path, stat, now_us(sim));
        self.count_write(sim, quarter);
    }

    fn count_write(&mut self, sim: &Simulation, (namespace, _): Quarter) {
        if self.writers.insert(namespace, sim.place()).is_some_and(|place| place != sim.place()) {
            sim.counts().add_cell_step(FederationStep::WriteAfterMove);
        }
    }

    /// The names of a quarter that have ever had a key.
    pub(super) fn key_names(&self, quarter: Quarter) -> Vec<String> {
        self.keys.names(quarter.0).filter(|name| quarter_of(name) == quarter).map(str::to_owned).collect()
    }

    /// The paths of a quarter that have ever had a znode. Gates are left out, since a table doesn't store them.
    fn paths(&self, quarter: Quarter) -> Vec<String> {
        let top = format!("/{}", quarter.0);
        let paths = self
            .znodes
            .names(&top)
            .filter(|path| quarter_of_path(path) == quarter && !path.contains("/kunci-"));
        paths.map(str::to_owned).collect()
    }

    /// Compares the keys and znodes of a quarter that a cluster has just gained with those that the events have left.
    pub(super) fn check_keys(&self, sim: &Simulation, quarter: Quarter, table: &LockTable) {
        let is_moved =
            self.owners[&quarter].iter().nth_back(1).is_some_and(|tenure| tenure.place != sim.place());
        let compare = |name: &str, found: Option<String>, expected: Option<String>, step| {
            if found != expected {
                sim.broken("cell_keeps_keys", || {
                    format!("cluster {} has {name} as {found:?}: expected {expected:?}", sim.place())
                });
            } else if found.is_some() && is_moved {
                sim.counts().add_cell_step(step);
            }
        };
        for name in self.key_names(quarter) {
            let [found, expected] = [key_in(table, &name).as_ref(), self.keys.last(&name)]
                .map(|key| key.map(|key| format!("{key:?}")));
            compare(&name, found, expected, FederationStep::KeyMoved);
        }
        for path in self.paths(quarter) {
            let [found, expected] = [znode_in(table, &path).as_ref(), self.znodes.last(&path)]
                .map(|stat| stat.map(|stat| format!("{stat:?}")));
            compare(&path, found, expected, FederationStep::ZnodeMoved);
        }
    }

    /// Ends the keys and znodes of a quarter that a cluster gains after the loss of a cell. Until then they count as present, so
    /// that no cell may answer that they are absent.
    pub(super) fn forget_keys(&mut self, sim: &Simulation, quarter: Quarter) {
        self.key_names(quarter).iter().for_each(|name| self.keys.set(name, None, now_us(sim)));
        let top = format!("/{}", quarter.0);
        let paths: Vec<_> = self
            .znodes
            .names(&top)
            .filter(|path| quarter_of_path(path) == quarter)
            .map(str::to_owned)
            .collect();
        paths.iter().for_each(|path| self.znodes.set(path, None, now_us(sim)));
    }

    /// Goes on with the keys and znodes that the new owner has after such a loss. They may be those of a backup.
    pub(super) fn adopt_keys(&mut self, sim: &Simulation, quarter: Quarter, table: &LockTable) {
        let mut count = 0;
        for name in self.key_names(quarter) {
            let key = key_in(table, &name).inspect(|_| count += 1);
            self.keys.set(&name, key, now_us(sim));
        }
        for path in self.paths(quarter) {
            let stat = znode_in(table, &path).inspect(|_| count += 1);
            self.znodes.set(&path, stat, now_us(sim));
        }
        (0..count).for_each(|_| sim.counts().add_cell_step(FederationStep::RecordRestored));
    }
}

fn key_in(table: &LockTable, name: &str) -> Option<SeenKey> {
    table.view().key(&ResourceName::from_log(name)).filter(|key| key.of == ViewOf::Key).as_ref().map(seen)
}

fn znode_in(table: &LockTable, path: &str) -> Option<(u64, u64)> {
    let name = ResourceName::from_log(&path[1..]);
    // The product shows no znode of a namespace that is spread or closed.
    #[cfg(kunci_inject)]
    let stat = table.stored_znode(&name)?;
    #[cfg(not(kunci_inject))]
    let stat = table.child_listing(&name)?.stat;
    Some((stat.created.get(), stat.changed.get()))
}

fn seen(key: &KeyView) -> SeenKey {
    SeenKey {
        name: key.name.to_string(),
        value: String::from_utf8_lossy(key.value.as_bytes()).into_owned(),
        token: Some(key.token.get()),
        session: key.session.map(SessionId::get),
    }
}
