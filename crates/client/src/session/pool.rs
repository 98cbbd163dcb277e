//! Finds the session for an acquire: a client has one for each cell, TTL and renewal interval in use.
//!
//! The first acquire that needs a session begins it.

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

/// A begin that is under way.
type Beginning = BoxFuture<'static, Result<Arc<Session>, Error>>;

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
    slots: Mutex<Slots>,
}

/// The newest session for each TTL and renewal interval.
type Slots = BTreeMap<(Duration, Duration), Slot>;

#[derive(Debug)]
enum Slot {
    /// The acquires that wait for the begin own it, so it stops when the last of them is dropped.
    Beginning(WeakShared<Beginning>),
    Begun(Arc<Session>),
}

/// Where an acquire goes.
pub(crate) enum SessionChoice {
    /// Into this session.
    Made(SessionUse),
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
        Some(Self { guard, slots: Mutex::default() })
    }

    pub(crate) fn for_other_cell(&self) -> Self {
        Self { guard: self.guard, slots: Mutex::default() }
    }

    fn slots(&self) -> MutexGuard<'_, Slots> {
        self.slots.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Chooses the session for an acquire with this timing. If there is none yet, `begin` starts one.
    pub(crate) fn choose(
        &self,
        timing: Timing,
        now: Moment,
        begin: impl FnOnce() -> Beginning,
    ) -> SessionChoice {
        let (mut slots, place) = (self.slots(), (timing.ttl, timing.renew_every));
        let found = slots.get(&place).and_then(|slot| match slot {
            Slot::Begun(session) => session.enter_if_open(now).map(SessionChoice::Made),
            Slot::Beginning(beginning) => beginning.upgrade().map(SessionChoice::After),
        });
        if let Some(choice) = found {
            return choice;
        }
        slots.retain(|_, slot| match slot {
            Slot::Begun(session) => !session.over.is_cancelled(),
            Slot::Beginning(beginning) => beginning.upgrade().is_some(),
        });
        let beginning = begin().shared();
        slots.extend(beginning.downgrade().map(|weak| (place, Slot::Beginning(weak))));
        SessionChoice::After(beginning)
    }

    /// Notes the result of the begin that [`Self::choose`] has started for this timing.
    pub(crate) fn record_begin(&self, timing: Timing, begun: Option<Arc<Session>>) {
        let place = (timing.ttl, timing.renew_every);
        match begun {
            Some(session) => self.slots().insert(place, Slot::Begun(session)),
            None => self.slots().remove(&place),
        };
    }
}
