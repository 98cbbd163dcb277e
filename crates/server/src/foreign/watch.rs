//! One watch of keys, which reads the events of this node.
//!
//! It misses no change, repeats none, and ends when its client loses the right to read. On a node that is behind the leader, it
//! waits.

use super::watchers::WatchPlace;
use crate::routing::KeyRoute;
use crate::service::{CallSource, Service};
use futures::stream::unfold;
use kunci_api::wire::Problem;
use kunci_compat::{KeyWatch, ProtocolResult};
use kunci_core::key::{CHANNEL_SUFFIX, KeyEvent, KeySelection};
use kunci_replica::{AccessInForce, Compacted, ScopedWatch};
use kunci_types::{ResourceScope, Revision};
use std::time::Duration;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// How often a node looks whether it has caught up with its leader.
const CATCH_UP_PAUSE: Duration = Duration::from_millis(20);

/// A watch whose access rights the leader has checked.
pub(super) struct WantedWatch {
    pub(super) keys: KeySelection,
    /// Its client has the changes up to this revision, or doesn't want them.
    pub(super) after: Revision,
    /// The leader's revision at that check. Until this node has reached it, the node may not know of the client's right.
    pub(super) admitted_at: Revision,
}

struct KeyWatcher {
    wanted: WantedWatch,
    service: Service,
    events: ScopedWatch,
    reminders: watch::Receiver<()>,
    source: CallSource,
    access: watch::Receiver<AccessInForce>,
    /// Whether the client's right was checked against the rules that `access` saw last.
    is_checked: bool,
    stop: CancellationToken,
    /// The last revision that was reported as progress.
    progress: watch::Sender<Revision>,
    _place: WatchPlace,
}

/// The stream of changes for a watch.
pub(super) fn begin(
    wanted: WantedWatch,
    route: &KeyRoute,
    source: CallSource,
    place: WatchPlace,
) -> ProtocolResult<KeyWatch> {
    let service = route.service()?.clone();
    service.check_watch_after_import(&wanted.keys, wanted.after, wanted.admitted_at)?;
    service.check_shows_watched(&wanted.keys, wanted.admitted_at)?;
    let events = service.watch_here(wanted.after).map_err(|compacted| service.compacted(compacted))?;
    let events = events.of_scope(match &wanted.keys {
        KeySelection::One(name) => ResourceScope::Resource(name.clone()),
        KeySelection::OfEtcd(prefix) | KeySelection::WithoutSession(prefix) => {
            ResourceScope::Prefix(prefix.clone())
        }
    });
    let (revision, (progress, reported)) = (wanted.admitted_at, watch::channel(wanted.after));
    let watcher = KeyWatcher {
        wanted,
        progress,
        access: service.access_in_force(),
        service,
        reminders: events.reminders(),
        events,
        source,
        is_checked: false,
        stop: route.stopping().clone(),
        _place: place,
    };
    let events = Box::pin(unfold(Some(watcher), |watcher| async {
        let mut watcher = watcher?;
        let next = watcher.next().await.transpose()?;
        let goes_on = next.is_ok().then_some(watcher);
        Some((next, goes_on))
    }));
    let progress = Box::pin(unfold(reported, |mut reported| async {
        reported.changed().await.ok()?;
        let revision = *reported.borrow_and_update();
        Some((revision, reported))
    }));
    Ok(KeyWatch { revision, events, progress })
}

impl KeyWatcher {
    /// The next change; none when the node stops.
    async fn next(&mut self) -> ProtocolResult<Option<KeyEvent>> {
        loop {
            self.check_right()?;
            // Once the replica has stopped, no event comes any more, and the stop follows.
            let next = tokio::select! {
                biased;
                () = self.stop.cancelled() => return Ok(None),
                Ok(()) = self.access.changed() => {
                    self.is_checked = false;
                    continue;
                }
                Some(next) = self.events.next() => next,
                Ok(()) = self.reminders.changed() => {
                    self.progress.send_replace(self.events.position());
                    continue;
                }
            };
            let event = next.map_err(|compacted| self.service.compacted(compacted))?;
            if event.moved_shard().is_some_and(|shard| is_in_namespace(&self.wanted.keys, &shard.namespace)) {
                self.service.check_shows_watched(&self.wanted.keys, event.revision)?;
                // The keys have come here, or back, and another cell has some of their changes.
                return Err(self.service.compacted(Compacted { oldest: event.revision }).into());
            }
            if let Some(change) = event.of_key(&self.wanted.keys) {
                // The rules change before the events of their entry are published, so no event is sent after the right has ended.
                self.check_right()?;
                return Ok(Some(change));
            }
            tokio::task::consume_budget().await;
        }
    }

    fn check_right(&mut self) -> ProtocolResult<()> {
        if self.is_checked && !self.access.has_changed().unwrap_or_default() {
            return Ok(());
        }
        self.access.mark_unchanged();
        let checked = self.service.key_watch_refusal(&self.source, &self.wanted.keys);
        self.is_checked = checked.revision >= self.wanted.admitted_at;
        match checked.value {
            Some(problem) if self.is_checked => Err(Box::new(problem)),
            Some(_) | None => Ok(()),
        }
    }
}

/// See [`kunci_compat::Keys::moved_away`].
pub(super) async fn moved_away(service: &Service, namespace: &str, at_least: Revision) -> Box<Problem> {
    let mut views = service.federation_changes();
    loop {
        let has_moved = views.borrow_and_update().as_ref().is_some_and(|view| {
            view.placements.of(namespace).iter().any(|one| one.epoch > Revision::ZERO)
                || view.moves.iter().any(|one| one.shard.namespace == namespace)
        });
        if has_moved {
            while service.local_revision() < at_least {
                kunci_process::sleep(CATCH_UP_PAUSE).await;
            }
            let keys = KeySelection::WithoutSession(format!("{namespace}/").into());
            if let Err(problem) = service.check_cell_of_watch(&keys, at_least) {
                return problem;
            }
        }
        if views.changed().await.is_err() {
            return std::future::pending().await;
        }
    }
}

/// Whether a watch can see keys that move with a namespace. Those of channels stay.
fn is_in_namespace(keys: &KeySelection, namespace: &str) -> bool {
    match keys {
        KeySelection::One(name) => {
            name.namespace_str() == namespace && !name.as_str().ends_with(CHANNEL_SUFFIX)
        }
        KeySelection::OfEtcd(prefix) | KeySelection::WithoutSession(prefix) => {
            prefix.split_once('/').map_or(namespace.starts_with(&**prefix), |(first, _)| first == namespace)
        }
    }
}
