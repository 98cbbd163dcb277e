//! The clusters of a run: one, or the cells of a federation with their replacements.

use super::{Death, Observations, Simulation, lock};
use crate::invariants::apply_record::ApplyRecord;
use crate::node::Machine;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use tokio_util::sync::CancellationToken;

#[derive(Default)]
pub(super) struct SimulatedCluster {
    /// Its place among all clusters that the run has had.
    place: usize,
    /// The first letter of its machines' names.
    letter: char,
    /// Whether clients and operators know its addresses.
    is_announced: AtomicBool,
    pub(super) machines: Mutex<BTreeMap<String, Machine>>,
    pub(super) observed: Mutex<Observations>,
    pub(super) watched: Mutex<ApplyRecord>,
    /// Cancelled when no more faults begin.
    pub(super) storm_over: CancellationToken,
    /// Locked while the members change or a member's data is lost, so that this happens one at a time.
    pub(super) changing: tokio::sync::Mutex<()>,
}

impl SimulatedCluster {
    pub(super) fn first() -> Arc<Self> {
        Arc::new(Self { letter: 'n', is_announced: true.into(), ..Self::default() })
    }
}

impl Simulation {
    /// Adds a cluster without machines, and returns a handle to it.
    pub(crate) fn add_cluster(&self, letter: char) -> Self {
        let mut clusters = lock(&self.inner.clusters);
        let cluster = Arc::new(SimulatedCluster { place: clusters.len(), letter, ..Default::default() });
        clusters.push(Arc::clone(&cluster));
        Self { inner: Arc::clone(&self.inner), cluster }
    }

    /// Handles to all clusters that the run has had, by place.
    pub(crate) fn clusters(&self) -> Vec<Self> {
        let handle = |cluster| Self { inner: Arc::clone(&self.inner), cluster };
        lock(&self.inner.clusters).iter().cloned().map(handle).collect()
    }

    /// Handles to the clusters that clients and operators use.
    pub(crate) fn announced(&self) -> Vec<Self> {
        let mut clusters = self.clusters();
        clusters.retain(|sim| sim.cluster.is_announced.load(Ordering::Relaxed));
        clusters
    }

    /// The machines of those clusters, in order of name.
    pub(crate) fn announced_names(&self) -> Vec<String> {
        let mut names: Vec<String> = self.announced().iter().flat_map(Self::names).collect();
        names.sort();
        names
    }

    /// Lets clients and operators use this cluster.
    pub(crate) fn announce(&self) {
        self.cluster.is_announced.store(true, Ordering::Relaxed);
    }

    /// Ends all machines of this cluster for good.
    pub(crate) fn destroy(&self, death: Death) {
        self.cluster.is_announced.store(false, Ordering::Relaxed);
        self.end_storm();
        for name in self.names() {
            self.kill(&name, death);
            self.remove_machine(&name);
        }
    }

    pub(crate) fn place(&self) -> usize {
        self.cluster.place
    }

    pub(crate) fn letter(&self) -> char {
        self.cluster.letter
    }
}
