//! What routing between cells needs from the native connections of one cell.

use super::choice::Health;
use super::cluster_view::ClusterView;
use super::{Links, Peers};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

impl Links {
    /// Connections with the same credentials to the cell with this cluster id; `None` without an address, and over HTTP.
    pub(crate) fn to_cell(&self, cluster: &str, addresses: &[String]) -> Option<Self> {
        let (Peers::Lines(_, connector), [_, ..]) = (&self.0.peers, addresses) else { return None };
        Some(Self::lines_of(
            ClusterView::of_cell(cluster),
            addresses,
            self.0.clock.clone(),
            connector.clone(),
        ))
    }

    /// Whether these are native connections to a cell of a federation.
    pub(crate) fn reach_cell(&self) -> bool {
        !self.are_http() && self.is_in_federation()
    }

    pub(crate) fn is_in_federation(&self) -> bool {
        self.0.cluster_view.is_cell()
    }

    /// Whether a connection is up. This starts none.
    pub(crate) fn are_up(&self) -> bool {
        self.0.started.is_completed() && self.0.all().iter().any(|link| link.health() == Health::Up)
    }

    /// The addresses of the native connections that are up. This starts none.
    pub(crate) fn connected_addresses(&self) -> Vec<Arc<str>> {
        if self.are_http() || !self.0.started.is_completed() {
            return Vec::new();
        }
        self.0
            .all()
            .iter()
            .filter(|link| link.health() == Health::Up)
            .map(|link| link.address.clone())
            .collect()
    }

    /// Connects only for a request from now on, because a restored cell has taken this one's place.
    pub(crate) fn mark_replaced(&self) {
        self.0.cluster_view.is_replaced.store(true, Ordering::Relaxed);
    }

    /// The addresses that have led to other cells, by cluster id.
    pub(crate) fn other_cells(&self) -> BTreeMap<String, Vec<String>> {
        self.0.cluster_view.other_cells()
    }

    /// Connects to these addresses too. Returns whether one of them is new.
    pub(crate) fn add_addresses(&self, addresses: &[String]) -> bool {
        let Peers::Lines(_, connector) = &self.0.peers else { return false };
        let mut has_new = false;
        for address in addresses {
            if !self.0.all().iter().any(|link| *link.address == **address) {
                self.0.learn(address, connector);
                has_new = true;
            }
        }
        has_new
    }
}
