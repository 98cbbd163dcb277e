//! Checks that a move makes no lease and no key younger, not even a move to a cell that is younger than they are.

use super::CellLedger;
use crate::cells::units::{Quarter, quarter_of};
use crate::report::FederationStep;
use crate::simulation::Simulation;
use kunci_core::LockTable;
use kunci_core::view::HeldView;
use kunci_types::ResourceName;

impl CellLedger {
    /// Notes the ages in a quarter that a cluster has just sealed.
    pub(super) fn note_ages(&mut self, quarter: Quarter, table: &LockTable) {
        let ages = self.holders_in(quarter, table).into_iter().map(|held| (held.token.get(), held.held_ms));
        self.sealed_ages_ms.extend(ages);
    }

    /// Checks the ages in a quarter that a cluster has just gained.
    pub(super) fn check_ages(&self, sim: &Simulation, quarter: Quarter, table: &LockTable) {
        for HeldView { token, held_ms, .. } in self.holders_in(quarter, table) {
            let Some(&sealed_ms) = self.sealed_ages_ms.get(&token.get()) else { continue };
            if sealed_ms > table.now().as_ms() {
                sim.counts().add_cell_step(FederationStep::OlderThanCell);
            }
            if held_ms < sealed_ms {
                sim.broken("cell_ages", || {
                    format!("token {token} had been held for {sealed_ms} ms at its seal, and for {held_ms} ms after its move")
                });
            }
        }
    }

    fn holders_in(&self, quarter: Quarter, table: &LockTable) -> Vec<HeldView> {
        let leased =
            self.leases.keys().filter(|name| name.starts_with(quarter.0) && quarter_of(name) == quarter);
        let names = leased.cloned().chain(self.key_names(quarter));
        names.flat_map(|name| table.view().holders(&ResourceName::from_log(&name), usize::MAX)).collect()
    }
}
