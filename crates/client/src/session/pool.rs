//! Finds the session for an acquire: a client has one for each cell, TTL and renewal interval in use.
//!
//! The first acquire that needs a session begins it. On a cluster without sessions, leases are renewed singly.

use crate::error::Error;
use crate::lease::timing::Timing;
use crate::session::{Session, SessionUse, guard};
use futures::FutureExt as _;
use futures::future::{BoxFuture, Shared, WeakShared};
use kunci_process::Moment;
use kunci_types::SessionSecret;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// How long no session is begun after a cluster has answered that it has none.
const ASK_AGAIN_AFTER: Duration = Duration::from_secs(60);

/// A begin that is under way. Its result is `None` if the cluster has no sessions.
type Beginning = BoxFuture<'static, Result<Option<Arc<Session>>, Error>>;

#[derive(Clone, Copy, Debug)]
pub(crate) enum SessionMode {
    On,
    Off,
    OnlyIfGuarded,
}

/// The sessions in one cell, for a client that has them turned on.
#[derive(Debug)]
pub(crate) struct Sessions {
    /// The guard of this process's guardian.
    pub(crate) guard: Option<SessionSecret>,
    known: Mutex<KnownSessions>,
}

#[derive(Debug, Default)]
struct KnownSessions {
    /// The newest session for each TTL and renewal interval.
    slots: BTreeMap<(Duration, Duration), Slot>,
    /// No session is begun before this time.
    not_before: Moment,
}

#[derive(Debug)]
enum Slot {
    /// The acquires that wait for the begin own it, so it stops when the last of them is dropped.
    Beginning(WeakShared<Beginning>),
    Begun(Arc<Session>),
}

/// Where an acquire goes.
pub(crate) enum SessionChoice {
    /// Into this session, or outside any.
    Made(Option<SessionUse>),
    /// It has to wait for this begin.
    After(Shared<Beginning>),
}

impl Sessions {
    /// Returns `None` if this process uses no sessions.
    pub(crate) fn new(mode: SessionMode) -> Option<Self> {
        let guard = match mode {
            SessionMode::On => guard::inherited(),
            SessionMode::Off => return None,
            SessionMode::OnlyIfGuarded => Some(guard::inherited()?),
        };
        Some(Self { guard, known: Mutex::default() })
    }

    pub(crate) fn for_other_cell(&self) -> Self {
        Self { guard: self.guard, known: Mutex::default() }
    }

    fn known(&self) -> MutexGuard<'_, KnownSessions> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Chooses the session for an acquire with this timing. If there is none yet, `begin` starts one.
    pub(crate) fn choose(
        &self,
        timing: Timing,
        now: Moment,
        begin: impl FnOnce() -> Beginning,
    ) -> SessionChoice {
        let (mut known, place) = (self.known(), (timing.ttl, timing.renew_every));
        let found = known.slots.get(&place).and_then(|slot| match slot {
            Slot::Begun(session) => session.enter_if_open(now).map(|used| SessionChoice::Made(Some(used))),
            Slot::Beginning(beginning) => beginning.upgrade().map(SessionChoice::After),
        });
        if let Some(choice) = found {
            return choice;
        }
        known.slots.retain(|_, slot| match slot {
            Slot::Begun(session) => !session.over.is_cancelled(),
            Slot::Beginning(beginning) => beginning.upgrade().is_some(),
        });
        let beginning = begin().shared();
        known.slots.extend(beginning.downgrade().map(|weak| (place, Slot::Beginning(weak))));
        SessionChoice::After(beginning)
    }

    /// Notes the result of the begin that [`Self::choose`] has started for this timing.
    pub(crate) fn record_begin(&self, timing: Timing, begun: Option<Arc<Session>>) {
        let place = (timing.ttl, timing.renew_every);
        match begun {
            Some(session) => self.known().slots.insert(place, Slot::Begun(session)),
            None => self.known().slots.remove(&place),
        };
    }

    /// Notes that the cluster has no sessions, so that it isn't asked again soon.
    pub(crate) fn record_unsupported(&self, now: Moment) {
        self.known().not_before = now.plus(ASK_AGAIN_AFTER);
    }

    pub(crate) fn may_begin(&self, now: Moment) -> bool {
        now >= self.known().not_before
    }
}
