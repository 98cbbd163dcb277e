//! The header `Kunci-Agreement`, which names the replication mode: a best-effort node sends it, and a request can use it to
//! insist on a quorum.
//!
//! HTTP has no greeting, and each request may reach another node. So only the node can make sure that a request isn't served with
//! weaker guarantees than its client expects. A request without the header is always served.

use super::connections::HttpConnections;
use crate::http_format::headers::REPLICATION;
use crate::http_format::response::HttpRefusal;
use http::HeaderMap;
use kunci_api::wire::Problem;

impl HttpConnections {
    /// In a best-effort cluster, refuses a call whose header names another replication mode.
    pub(super) fn check_mode(&self, headers: &HeaderMap) -> Result<(), HttpRefusal> {
        match (self.best_effort_mode(), headers.get(REPLICATION)) {
            (Some(ours), Some(named)) if named != ours => Err(self.refuse(Problem::best_effort())),
            _ => Ok(()),
        }
    }
}
