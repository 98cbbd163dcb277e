//! When a leader last heard from each other cell, and what. This only decides when a step is tried, never whether it is safe.

use kunci_core::cell::{CellNumber, CellSet, ClusterId, Federation};
use kunci_process::{since, timeout};
use kunci_types::Revision;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// A cell answers at least once a second. It counts as unreachable after this long.
const SILENCE_MAX: Duration = Duration::from_secs(3);
/// How long an operator's call waits for news of other cells.
const NEWS_WITHIN: Duration = Duration::from_secs(2);

/// The last contact with each other cell. Clones share their state.
#[derive(Clone, Default)]
pub(crate) struct CellContacts(watch::Sender<BTreeMap<CellNumber, CellContact>>);

#[derive(Clone, Copy)]
struct CellContact {
    at: Instant,
    cluster: ClusterId,
    settings: Revision,
    is_confirmed: bool,
}

impl CellContacts {
    /// Notes that a cell's leader has just shown this view.
    pub(crate) fn heard(&self, theirs: &Federation) {
        let (at, is_confirmed) = (kunci_process::now(), theirs.is_confirmed());
        let contact = CellContact { at, cluster: theirs.cluster, settings: theirs.settings, is_confirmed };
        self.0.send_modify(|contacts| contacts.extend([(theirs.me, contact)]));
    }

    fn others_with(&self, view: &Federation, is_so: impl Fn(&CellContact) -> bool) -> CellSet {
        let contacts = self.0.borrow();
        let is_listed = |number, contact: &CellContact| {
            view.cell(number).is_some_and(|cell| cell.cluster == contact.cluster)
        };
        let found =
            contacts.iter().filter(|(number, contact)| is_listed(**number, contact) && is_so(contact));
        found.map(|(number, _)| *number).collect()
    }

    /// The other cells that answer.
    pub(crate) fn reachable(&self, view: &Federation) -> CellSet {
        self.others_with(view, |contact| since(contact.at) < SILENCE_MAX)
    }

    /// The other cells that can take a shard over: they answer, and have the access rules and closures that cover it here.
    pub(super) fn ready(&self, view: &Federation) -> CellSet {
        let lagging =
            self.others_with(view, |contact| !contact.is_confirmed || contact.settings < view.settings);
        self.reachable(view).without(lagging)
    }

    /// Waits a moment for a cell to be ready, and returns whether it is.
    pub(super) async fn wait_until_ready(&self, view: &Federation, cell: CellNumber) -> bool {
        self.wait(&|| CellSet::from(cell).without(self.ready(view))).await.is_empty()
    }

    /// Waits a moment for all cells to have this view's settings, and returns those that haven't confirmed them.
    pub(crate) async fn wait_for_settings(&self, view: &Federation) -> CellSet {
        let current = || self.others_with(view, |contact| contact.settings >= view.settings);
        self.wait(&|| view.others().without(current())).await
    }

    async fn wait(&self, missing: &(dyn Fn() -> CellSet + Sync)) -> CellSet {
        let mut changes = self.0.subscribe();
        let complete = async { while !missing().is_empty() && changes.changed().await.is_ok() {} };
        drop(timeout(NEWS_WITHIN, complete).await);
        missing()
    }
}
