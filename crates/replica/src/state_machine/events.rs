//! A ring buffer of recent events, for watches and histories.
//!
//! It is equal on every node that applied the same entries. It never waits for a slow reader: one that falls out of the ring
//! gets an error.

mod chains;
mod sleepers;

use chains::Chains;
use kunci_core::event::{Event, EventKind};
use kunci_core::view::ClosureView;
use kunci_types::{ResourceName, ResourceScope, Revision, WallTime};
use sleepers::{Sleeper, Sleepers};
use std::collections::VecDeque;
use std::ops::ControlFlow;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::watch;

/// How many events the ring keeps: a minute of 1,000 events a second, at some 20 MiB.
const EVENTS_MAX: usize = 65_536;
/// A ring that outgrows this gets its whole capacity, because each doubling copies it while the next entry waits.
const SMALL_RING_EVENTS: usize = 1_024;
/// How many bytes of key values the ring's events may hold together.
const VALUE_BYTES_MAX: usize = 16 << 20;
/// A watch without events is reminded once in this many, so that it can tell its client a revision that is still kept.
const REMIND_EVERY: usize = EVENTS_MAX / 8;
/// How many events a history or a watch looks at under the lock, for which the next entry may wait.
const SEARCHED_AT_ONCE: usize = 1_024;

/// A watcher asked for events that are no longer kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "events up to revision {oldest} are no longer kept: list the locks and watch from the list's revision"
)]
pub struct Compacted {
    /// The events after this revision are kept.
    pub oldest: Revision,
}

/// The ring and its readers.
#[derive(Debug)]
pub(crate) struct Events {
    ring: Mutex<Ring>,
    newest: watch::Sender<Revision>,
    reminder: watch::Sender<()>,
}

#[derive(Debug)]
struct Ring {
    events: VecDeque<Event>,
    /// One for each of `events`.
    notes: VecDeque<EventNote>,
    chains: Chains,
    /// The ring has the events after this revision.
    after: Revision,
    value_bytes: usize,
    phase: RingPhase,
    sleepers: Sleepers,
    events_since_reminder: usize,
}

#[derive(Debug)]
struct EventNote {
    /// The time of day that the leader wrote into the event's log entry.
    wall_time: Option<WallTime>,
    /// The event before it in its chain.
    earlier: Revision,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RingPhase {
    Open,
    Closed,
}

impl Events {
    /// An empty ring for a state at this revision.
    pub(crate) fn new(revision: Revision) -> Arc<Self> {
        let ring = Mutex::new(Ring {
            events: VecDeque::new(),
            notes: VecDeque::new(),
            chains: Chains::default(),
            after: revision,
            value_bytes: 0,
            phase: RingPhase::Open,
            sleepers: Sleepers::default(),
            events_since_reminder: 0,
        });
        Arc::new(Self { ring, newest: watch::Sender::new(revision), reminder: watch::Sender::new(()) })
    }

    /// Forgets all events, since the state was replaced by one of this revision.
    pub(crate) fn reset(&self, revision: Revision) {
        let mut ring = self.ring();
        ring.wake_all();
        ring.events.clear();
        ring.notes.clear();
        ring.chains = Chains::default();
        ring.value_bytes = 0;
        ring.after = revision;
        drop(ring);
        self.newest.send_replace(revision);
    }

    /// Adds the events of one log entry, which the leader formed at `wall_time`.
    pub(crate) fn add(&self, events: &[Event], wall_time: Option<WallTime>) {
        let Some(newest) = events.last().map(|event| event.revision) else { return };
        let mut ring = self.ring();
        let length = ring.events.len();
        if length + events.len() > SMALL_RING_EVENTS {
            ring.events.reserve_exact(EVENTS_MAX - length);
            ring.notes.reserve_exact(EVENTS_MAX - length);
        }
        for event in events {
            ring.wake_for(event);
            ring.value_bytes += event.value_bytes();
            while (ring.events.len() == EVENTS_MAX || ring.value_bytes > VALUE_BYTES_MAX)
                && let Some(dropped) = ring.events.pop_front()
            {
                ring.notes.pop_front();
                ring.after = dropped.revision;
                ring.value_bytes -= dropped.value_bytes();
            }
            ring.events.push_back(event.clone());
            let earlier = ring.chains.add(event);
            ring.notes.push_back(EventNote { wall_time, earlier });
        }
        let since_reminder = ring.events_since_reminder + events.len();
        ring.events_since_reminder = since_reminder % REMIND_EVERY;
        drop(ring);
        self.newest.send_replace(newest);
        if since_reminder >= REMIND_EVERY {
            self.reminder.send_replace(());
        }
    }

    /// Ends every watch once it has read the remaining events.
    pub(crate) fn close(&self) {
        let mut ring = self.ring();
        ring.phase = RingPhase::Closed;
        ring.wake_all();
        drop(ring);
        self.newest.send_modify(|_| {});
    }

    /// The last `limit` kept events of a resource and of the closures (maintenance blocks) that cover it, oldest first.
    pub(crate) async fn history(&self, resource: &ResourceName, limit: usize) -> Vec<Event> {
        let of_resource = |event: &&Event| match &event.kind {
            EventKind::Resource { resource: name, .. } => name == resource,
            EventKind::Closed(ClosureView { scope, .. }) | EventKind::Opened { scope, .. } => {
                scope.contains(resource)
            }
            EventKind::Znode { .. }
            | EventKind::Cell(_)
            | EventKind::PolicyChanged
            | EventKind::RevisionRaised
            | EventKind::AccessChanged => false,
        };
        let (mut events, mut next) = (Vec::new(), self.ring().chains.newest_of(resource));
        'search: loop {
            kunci_process::fair::yield_if_due().await;
            let ring = self.ring();
            for _ in 0..SEARCHED_AT_ONCE {
                let newer = &mut next[usize::from(next[1] > next[0])];
                let Some(place) = ring.place_of(*newer).filter(|_| events.len() < limit) else {
                    break 'search;
                };
                events.extend(ring.events.get(place).filter(of_resource).cloned());
                *newer = ring.notes[place].earlier;
            }
        }
        events.reverse();
        events
    }

    /// The time of day of the event with this revision, while that event is kept.
    pub(crate) fn wall_time_of(&self, revision: Revision) -> Option<WallTime> {
        let ring = self.ring();
        ring.notes.get(ring.place_of(revision)?)?.wall_time
    }

    /// Watches from after a revision, or from now on.
    pub(crate) fn watch(self: &Arc<Self>, after: Option<Revision>) -> Result<Watch, Compacted> {
        let newest = self.newest.subscribe();
        let ring = self.ring();
        // Read the revision from the ring: `newest` is updated after the ring, so it is briefly stale after a reset.
        let after = after.unwrap_or_else(|| ring.newest());
        ring.next_after(after)?;
        Ok(Watch { events: Arc::clone(self), newest, after })
    }

    fn ring(&self) -> MutexGuard<'_, Ring> {
        // Each operation leaves the ring consistent, so a poisoned lock is no reason to stop.
        self.ring.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Ring {
    fn newest(&self) -> Revision {
        self.events.back().map_or(self.after, |event| event.revision)
    }

    /// Wakes the watches that an event [concerns], before it is added.
    fn wake_for(&mut self, event: &Event) {
        match &event.kind {
            EventKind::Resource { resource, .. } => self.sleepers.wake(resource, self.newest()),
            EventKind::Znode { .. } => {}
            EventKind::Cell(_) => self.wake_all(),
            _ => self.sleepers.wake_prefixes(self.newest()),
        }
    }

    fn wake_all(&mut self) {
        self.sleepers.wake_all(self.newest());
    }

    fn look_after(&self, after: Revision) -> (Result<Option<Event>, Compacted>, RingPhase) {
        (self.next_after(after), self.phase)
    }

    fn next_after(&self, after: Revision) -> Result<Option<Event>, Compacted> {
        if after < self.after {
            return Err(Compacted { oldest: self.after });
        }
        Ok(self.events.get(self.place_after(after)).cloned())
    }

    /// The position in the ring of the event with this revision, while it is kept.
    fn place_of(&self, revision: Revision) -> Option<usize> {
        self.place_after(revision).checked_sub(1).filter(|place| self.events[*place].revision == revision)
    }

    /// The position in the ring of the first event after revision `after`. Each event raises the revision by at least one, so
    /// only the last few need searching for a reader that keeps up. A search of the whole ring would read a dozen events that
    /// aren't in the CPU cache.
    fn place_after(&self, after: Revision) -> usize {
        let newer_max =
            self.events.back().map_or(0, |newest| newest.revision.get().saturating_sub(after.get()));
        let first = self.events.len().saturating_sub(usize::try_from(newer_max).unwrap_or(usize::MAX));
        match self.events.get(first) {
            Some(event) if event.revision <= after => {
                self.events.partition_point(|event| event.revision <= after)
            }
            Some(_) | None => first,
        }
    }
}

/// A reader of events. Each call returns the next one.
#[derive(Debug)]
pub struct Watch {
    events: Arc<Events>,
    newest: watch::Receiver<Revision>,
    after: Revision,
}

impl Watch {
    /// This reader, for a client that wants only the events of some resources.
    pub fn of_scope(self, scope: ResourceScope) -> ScopedWatch {
        ScopedWatch { events: self.events, after: self.after, scope, sleep: None }
    }

    /// Waits for the next event.
    ///
    /// `None` once the replica has stopped. Safe to drop while it waits: nothing is lost.
    ///
    /// # Errors
    /// When this reader was too slow and events after its last one are no longer kept.
    pub async fn next(&mut self) -> Option<Result<Event, Compacted>> {
        loop {
            self.newest.mark_unchanged();
            let (next, phase) = self.events.ring().look_after(self.after);
            match next {
                Err(compacted) => return Some(Err(compacted)),
                Ok(Some(event)) => {
                    self.after = event.revision;
                    return Some(Ok(event));
                }
                Ok(None) if phase == RingPhase::Closed => return None,
                Ok(None) => self.newest.changed().await.ok()?,
            }
        }
    }

    /// Appends at most `max` events that are there already. A reader that was too slow gets none, and [`Self::next`] tells it so.
    pub fn take_ready(&mut self, into: &mut Vec<Event>, max: usize) {
        let ring = self.events.ring();
        if self.after >= ring.after {
            let ready = ring.events.range(ring.place_after(self.after)..).take(max);
            into.extend(ready.inspect(|event| self.after = event.revision).cloned());
        }
    }
}

/// Whether a watch of this scope gets an event. A move between cells may concern any name, and the other events about no resource
/// are for the readers of a prefix.
fn concerns(event: &Event, scope: &ResourceScope) -> bool {
    match &event.kind {
        EventKind::Resource { resource, .. } => scope.contains(resource),
        EventKind::Znode { .. } => false,
        EventKind::Cell(_) => true,
        _ => matches!(scope, ResourceScope::Prefix(_)),
    }
}

/// A reader that sleeps through the events of znodes, and of resources outside its scope.
#[derive(Debug)]
pub struct ScopedWatch {
    events: Arc<Events>,
    after: Revision,
    scope: ResourceScope,
    sleep: Option<Sleeper>,
}

impl ScopedWatch {
    /// As [`Watch::next`].
    ///
    /// # Errors
    /// As there.
    pub async fn next(&mut self) -> Option<Result<Event, Compacted>> {
        loop {
            if let Some(sleep) = &mut self.sleep {
                let missed_nothing_until = (&mut sleep.woken).await.unwrap_or(Revision::ZERO);
                (self.after, self.sleep) = (self.after.max(missed_nothing_until), None);
            }
            match self.search() {
                ControlFlow::Break(next) => return next,
                ControlFlow::Continue(()) => kunci_process::fair::yield_if_due().await,
            }
        }
    }

    /// Looks through some of the unread events, and falls asleep if there are none.
    fn search(&mut self) -> ControlFlow<Option<Result<Event, Compacted>>> {
        let mut ring = self.events.ring();
        if self.after < ring.after {
            return ControlFlow::Break(Some(Err(Compacted { oldest: ring.after })));
        }
        for event in ring.events.range(ring.place_after(self.after)..).take(SEARCHED_AT_ONCE) {
            self.after = event.revision;
            if concerns(event, &self.scope) {
                return ControlFlow::Break(Some(Ok(event.clone())));
            }
        }
        match ring.phase {
            _ if self.after < ring.newest() => {}
            RingPhase::Closed => return ControlFlow::Break(None),
            RingPhase::Open => self.sleep = Some(ring.sleepers.add(&self.scope)),
        }
        ControlFlow::Continue(())
    }

    /// Changes when a client should be told the [position](Self::position), because its last one will soon be forgotten.
    pub fn reminders(&self) -> watch::Receiver<()> {
        self.events.reminder.subscribe()
    }

    /// The revision up to which it has returned all events of its scope.
    pub fn position(&self) -> Revision {
        let ring = self.events.ring();
        let is_asleep = self.sleep.as_ref().is_some_and(|sleep| sleep.woken.is_empty());
        if is_asleep { self.after.max(ring.newest()) } else { self.after }
    }
}

impl Drop for ScopedWatch {
    fn drop(&mut self) {
        if let Some(sleep) = &self.sleep {
            self.events.ring().sleepers.remove(&self.scope, sleep);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt as _;
    use kunci_core::RequestKey;
    use kunci_core::event::{Requester, ResourceChange};
    use kunci_types::{Caller, ClusterTime, LeaseId, LockMode, Owner, RequestId};

    fn event(revision: u64) -> Event {
        let revision = Revision::new(revision).unwrap();
        Event { revision, at: ClusterTime::START, place: 0, kind: EventKind::PolicyChanged }
    }

    fn about(name: &str, revision: u64) -> Event {
        let request = RequestKey::new(&Caller::Unproven(Owner::from_log("o")), &RequestId::from_log("r"));
        let kind = EventKind::Resource {
            resource: ResourceName::from_log(name),
            owner: Owner::from_log("o"),
            mode: LockMode::Exclusive,
            change: ResourceChange::Queued,
            span: None,
            requester: Requester::Request {
                request,
                lease_id: LeaseId::from_bytes([0; 16]),
                address: None,
                session: None,
            },
        };
        Event { kind, ..event(revision) }
    }

    #[tokio::test]
    async fn a_history_has_the_kept_events_of_its_name_and_its_closures_among_those_of_many_others() {
        let name = ResourceName::from_log("a");
        let opened = EventKind::Opened { scope: ResourceScope::Resource(name.clone()), id: None };
        let all = (1..=EVENTS_MAX as u64 + 25_000).map(|revision| match revision % 20_000 {
            0 => about("a", revision),
            7 => Event { kind: opened.clone(), ..event(revision) },
            _ => about(&format!("other/{revision}"), revision),
        });
        let events = Events::new(Revision::ZERO);
        events.add(&Vec::from_iter(all), None);

        let found = events.history(&name, usize::MAX).await.into_iter().map(|event| event.revision.get());

        assert_eq!(Vec::from_iter(found), [40_000, 40_007, 60_000, 60_007, 80_000, 80_007]);
    }

    #[tokio::test]
    async fn a_watch_goes_on_from_a_revision_and_waits_for_more() {
        let events = Events::new(Revision::ZERO);
        events.add(&[event(1), event(2)], None);
        let mut watch = events.watch(Revision::new(1)).unwrap();
        assert_eq!(watch.next().await.unwrap().unwrap().revision.get(), 2);
        let later = tokio::spawn(async move { watch.next().await });
        tokio::task::yield_now().await;
        events.add(&[event(3)], None);
        assert_eq!(later.await.unwrap().unwrap().unwrap().revision.get(), 3);
    }

    #[test]
    fn a_scoped_watch_sleeps_through_more_events_than_are_kept_and_misses_none_of_its_own() {
        let events = Events::new(Revision::ZERO);
        let mut watch = events.watch(None).unwrap().of_scope(ResourceScope::Prefix("a/".into()));
        let (others, mut reminders, mut reminded) = (2 * EVENTS_MAX as u64, watch.reminders(), 0);
        let mut next = || watch.next().now_or_never().map(|next| next.unwrap().unwrap().revision.get());
        assert_eq!(next(), None);
        for revision in 1..=others {
            events.add(&[about("ab/1", revision)], None);
            reminded += usize::from(reminders.borrow_and_update().has_changed());
        }
        assert_eq!(reminded, 2 * EVENTS_MAX / REMIND_EVERY);

        events.add(&[about("b/1", others + 1), about("a/1", others + 2)], None);
        assert_eq!([next(), next()], [Some(others + 2), None]);
        events.add(&[about("b/1", others + 3)], None);
        assert_eq!(watch.position().get(), others + 3);
        drop(watch);
        assert!(events.ring().sleepers.is_empty());
    }

    #[test]
    fn ready_events_are_taken_once_and_in_order() {
        let events = Events::new(Revision::ZERO);
        events.add(&[1, 2, 5, 6].map(event), None);
        let (mut watch, mut ready) = (events.watch(Revision::new(1)).unwrap(), Vec::new());
        for length in [2, 3, 3] {
            watch.take_ready(&mut ready, 2);
            assert_eq!(ready, [2, 5, 6].map(event)[..length]);
        }
    }

    #[tokio::test]
    async fn a_history_that_is_searched_in_slices_has_each_event_once() {
        let name = ResourceName::from_log("a");
        let kind = EventKind::Opened { scope: ResourceScope::Resource(name.clone()), id: None };
        let all: Vec<_> = (1..=3 * SEARCHED_AT_ONCE as u64)
            .map(|count| Event { kind: kind.clone(), ..event(64 * count) })
            .collect();
        let events = Events::new(Revision::ZERO);
        events.add(&all, None);
        for limit in [1, SEARCHED_AT_ONCE, SEARCHED_AT_ONCE + 1, usize::MAX] {
            assert!(events.history(&name, limit).await == all[all.len().saturating_sub(limit)..], "{limit}");
        }
    }

    #[test]
    fn an_event_keeps_the_time_of_its_entry_while_older_ones_are_dropped() {
        let events = Events::new(Revision::ZERO);
        let (last, time) = (EVENTS_MAX as u64 + 2, |ms| Some(WallTime::from_ms(ms)));
        events.add(&[1, 2, 3].map(event), time(10));
        events.add(&Vec::from_iter((4..=last).map(event)), time(20));
        let found = [2, 3, 4, last, last + 1].map(|revision| events.wall_time_of(event(revision).revision));
        assert_eq!(found, [None, time(10), time(20), time(20), None]);
    }

    #[test]
    fn the_next_event_is_found_from_any_revision_when_revisions_jump() {
        let revisions = [3, 4, 9, 10, 11, 13, 14];
        let events = Events::new(Revision::ZERO);
        events.add(&revisions.map(event), None);
        for after in 0..=16 {
            let next = events.ring().next_after(Revision::new(after).unwrap()).unwrap();
            let expected = revisions.into_iter().find(|revision| *revision > after);
            assert_eq!(next.map(|event| event.revision.get()), expected, "after {after}");
        }
    }

    #[tokio::test]
    async fn a_watch_that_falls_behind_the_retained_events_fails_as_compacted() {
        let events = Events::new(Revision::ZERO);
        let mut slow = events.watch(None).unwrap();
        events.add(&Vec::from_iter((1..=EVENTS_MAX as u64 + 5).map(event)), None);
        let compacted = Compacted { oldest: Revision::new(5).unwrap() };
        let mut ready = Vec::new();
        slow.take_ready(&mut ready, 1);
        assert_eq!(ready, []);
        assert_eq!(slow.next().await.unwrap().unwrap_err(), compacted);
        assert_eq!(events.watch(Revision::new(4)).unwrap_err(), compacted);
        assert!(events.watch(Revision::new(5)).is_ok());
    }
}
