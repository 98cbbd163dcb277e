//! Refuses a call that names another cluster than this one.
//!
//! Revisions, tokens and list cursors have a meaning in only one cluster's history, so a call may name the cluster that it got
//! them from.

use super::connections::HttpConnections;
use crate::http_format::response::HttpRefusal;
use kunci_api::wire::{Code, Problem};

impl HttpConnections {
    /// Refuses a call that names another cluster than the one that this node belongs to, or a cell of its federation.
    pub(super) fn check_cluster(&self, named: Option<&str>) -> Result<(), HttpRefusal> {
        let (Some(named), Some(service)) = (named, self.service.get()) else { return Ok(()) };
        let ours = service.cluster_id().to_string();
        let is_cell =
            |id| service.federation().is_some_and(|view| view.cells.iter().any(|cell| cell.cluster == id));
        if named.eq_ignore_ascii_case(&ours)
            || u128::from_str_radix(named, 16).map(Into::into).is_ok_and(is_cell)
        {
            return Ok(());
        }
        let detail =
            format!("the call speaks of the history of cluster {named:?}, and this is cluster {ours}");
        Err(self.refuse(Problem::new(Code::OtherHistory, detail)))
    }
}
