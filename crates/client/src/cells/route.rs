//! Chooses the cell for each attempt of one request. It neither sleeps nor sends.

use super::{CellClient, ClientCells};
use crate::links::Links;
use crate::retry::route::{NextHop, Route};
use kunci_api::wire::native::OwningCell;
use kunci_types::ResourceName;
use std::sync::Arc;

/// A request pauses after each redirect between cells, from this one in a row on.
const REDIRECTS_MAX: u8 = 3;

/// The way of one request to the cell that owns its resource.
#[derive(Debug)]
pub(crate) struct CellRoute<'a> {
    cells: &'a ClientCells,
    /// `None` for a request that stays in its cell.
    resource: Option<&'a ResourceName>,
    /// The cell to ask next.
    pub(crate) cell: Arc<CellClient>,
    redirects: u8,
    /// The cells that couldn't be reached since the last pause.
    failed: Vec<Arc<CellClient>>,
}

impl<'a> CellRoute<'a> {
    /// Begins at the cached owner of the resource, or else at the home cell.
    pub(crate) fn to(cells: &'a ClientCells, resource: Option<&'a ResourceName>) -> Self {
        let cell = resource.map_or_else(|| cells.home.clone(), |resource| cells.first_for(resource));
        Self::from_cell(cells, cell, resource)
    }

    pub(crate) fn from_cell(
        cells: &'a ClientCells,
        cell: Arc<CellClient>,
        resource: Option<&'a ResourceName>,
    ) -> Self {
        Self { cells, resource, cell, redirects: 0, failed: Vec::new() }
    }
}

impl Route for CellRoute<'_> {
    fn links(&self) -> &Links {
        &self.cell.links
    }

    fn follow(&mut self, owner: &OwningCell) -> NextHop {
        let Some((cell, has_new_address)) = self.resource.and_then(|name| self.cells.learn(name, owner))
        else {
            return NextHop::AfterPause;
        };
        self.cell = cell;
        self.redirects = self.redirects.saturating_add(1);
        let failures = self.failed.iter().filter(|failed| **failed == self.cell).count();
        // A new address is worth one more try.
        if failures > usize::from(has_new_address) {
            self.cells.learned().routes.forget(&self.cell);
            self.begin_anew();
            NextHop::Unreachable
        } else if self.redirects < REDIRECTS_MAX {
            NextHop::Now
        } else {
            self.failed.clear();
            NextHop::AfterPause
        }
    }

    fn leave_unreachable(&mut self) -> bool {
        if self.resource.is_none() || !self.cell.links.reach_cell() {
            return false;
        }
        self.cells.learned().routes.forget(&self.cell);
        self.failed.push(self.cell.clone());
        let other = self.cells.other_than(&self.failed);
        let has_other = other.is_some();
        self.cell = other.unwrap_or_else(|| std::mem::take(&mut self.failed).swap_remove(0));
        self.redirects = 0;
        has_other
    }

    fn begin_anew(&mut self) {
        self.redirects = 0;
        self.failed.clear();
    }
}
