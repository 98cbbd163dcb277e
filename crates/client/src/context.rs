//! The state that all requests and locks of one client share.

mod send;
mod stand_ins;

use crate::cells::{CellClient, ClientCells};
use crate::keeper::hooks::{HoldTimer, InstalledHooks};
use crate::lease::clock::LeaseClock;
use crate::lease::renewer::RenewalKey;
use crate::links::Links;
use crate::network::http::HttpServer;
use crate::protocol::random::RequestIds;
use crate::protocol::request::Request;
use crate::retry::configured::RetrySettings;
use crate::runtime::ClientRuntime;
use kunci_types::{Owner, ResourceName};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

#[derive(Debug)]
pub(crate) struct ClientContext {
    pub(crate) cells: Arc<ClientCells>,
    /// The given addresses over HTTP.
    pub(crate) http: Links,
    pub(crate) servers: Vec<HttpServer>,
    pub(crate) retry: RetrySettings,
    pub(crate) clock: LeaseClock,
    /// Each call that uses timers or connections is polled inside it.
    pub(crate) runtime: ClientRuntime,
    pub(crate) owner: Owner,
    pub(crate) answer_within: Option<Duration>,
    /// Cancelled when the client is closed.
    pub(crate) closed: CancellationToken,
    /// Acquires that are under way.
    pub(crate) acquiring: TaskTracker,
    /// Limits how many acquires wait at the server at once.
    pub(crate) waiting: Semaphore,
    pub(crate) request_ids: RequestIds,
    pub(crate) hooks: Option<InstalledHooks>,
    pub(crate) keys: AtomicU64,
}

impl ClientContext {
    /// The connections that can carry a request to this cell.
    pub(crate) fn links_for<'a>(&'a self, cell: &'a CellClient, request: &Request) -> &'a Links {
        if request.fits_a_line() { &cell.links } else { &self.http }
    }

    /// Begins to time a lock, if there are hooks to report to.
    pub(crate) fn hold_timer(&self, resource: &ResourceName) -> Option<HoldTimer> {
        Some(HoldTimer { hooks: self.hooks.clone()?, resource: resource.clone(), since: self.clock.now() })
    }

    pub(crate) fn next_key(&self) -> RenewalKey {
        RenewalKey(self.keys.fetch_add(1, Ordering::Relaxed))
    }
}
