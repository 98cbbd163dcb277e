//! Checks that a move loses no lease and no waiter, and brings none back that has ended.

use super::{CellLedger, CellTenure};
use crate::cells::units::{Quarter, quarter_of};
use crate::report::FederationStep;
use crate::simulation::Simulation;
use kunci_core::LockTable;
use kunci_core::key::ViewOf;
use kunci_types::ResourceName;
use std::collections::{BTreeMap, BTreeSet};

impl CellLedger {
    fn current_leases(&mut self, quarter: Quarter) -> impl Iterator<Item = (&str, u64, &mut CellTenure)> {
        let resources = self.leases.iter_mut().filter(move |(resource, _)| quarter_of(resource) == quarter);
        let leases = resources.flat_map(|(name, leases)| {
            leases.iter_mut().map(move |(token, (_, tenure))| (name.as_str(), *token, tenure))
        });
        leases.filter(|(.., tenure)| tenure.until_us.is_none())
    }

    /// Ends what a quarter had at the loss of a cell.
    pub(super) fn forget_contents(&mut self, quarter: Quarter, at_us: u64) {
        let ended = self.current_leases(quarter).map(|(_, token, tenure)| {
            tenure.until_us = Some(at_us);
            token
        });
        let tokens: Vec<_> = ended.collect();
        self.ended_by_loss.extend(tokens);
        self.waiting.retain(|_, own| *own != quarter);
        self.ended.retain(|_, ended| ended.quarter != quarter);
    }

    /// A cluster is about to gain a quarter. Its contents may be gone only if the source or the target was lost meanwhile.
    /// Returns whether that is so.
    pub(super) fn arrive(
        &mut self,
        sim: &Simulation,
        quarter: Quarter,
        table: &LockTable,
        is_inherited: bool,
    ) -> bool {
        let Some(&CellTenure { place, until_us: Some(sealed_us), .. }) = self.owners[&quarter].last() else {
            return false;
        };
        let is_after_loss = is_inherited
            || self.clusters[&sim.place()].confirmed_us > sealed_us
            || self.clusters[&place].lost_us.is_some();
        if is_after_loss
            && !self.current_leases(quarter).any(|(name, token, _)| tokens_of(table, name).contains(&token))
        {
            self.forget_contents(quarter, sealed_us);
        }
        if place != sim.place() {
            for token in self.current_leases(quarter).map(|(_, token, _)| token).collect::<Vec<_>>() {
                self.moved.insert((token, sim.place()));
                sim.counts().add_cell_step(FederationStep::LeaseMoved);
            }
            self.waiting
                .values()
                .filter(|own| **own == quarter)
                .for_each(|_| sim.counts().add_cell_step(FederationStep::WaiterMoved));
        }
        is_after_loss
    }

    /// Compares what a cluster serves with what the events of all clusters have left.
    pub(super) fn check_contents(&self, sim: &Simulation, table: &LockTable) {
        let served = self.served_by(sim);
        let current = |leases: &BTreeMap<u64, (_, CellTenure)>| -> BTreeSet<u64> {
            leases
                .iter()
                .filter(|(_, (_, tenure))| tenure.until_us.is_none())
                .map(|(token, _)| *token)
                .collect()
        };
        for (resource, leases) in
            self.leases.iter().filter(|(resource, _)| served.contains(&quarter_of(resource)))
        {
            let (found, expected) = (tokens_of(table, resource), current(leases));
            if found != expected {
                sim.broken("cell_keeps_leases", || {
                    format!(
                        "cluster {} has the leases {found:?} of {resource}: expected {expected:?}",
                        sim.place()
                    )
                });
            }
        }
        for (_, quarter) in self
            .waiting
            .iter()
            .filter(|(request, quarter)| served.contains(quarter) && !table.remembers(request))
        {
            sim.broken("cell_keeps_leases", || {
                format!("cluster {} lacks a waiter in {quarter:?}", sim.place())
            });
        }
    }
}

fn tokens_of(table: &LockTable, resource: &str) -> BTreeSet<u64> {
    table
        .view()
        .holders(&ResourceName::from_log(resource), usize::MAX)
        .iter()
        .filter(|held| held.of == ViewOf::Lease)
        .map(|held| held.token.get())
        .collect()
}
