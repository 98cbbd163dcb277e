//! Finds the session for an acquire: a client has one for each cell, TTL and renewal interval in use.
//!
//! The first acquire that needs a session begins it. On a cluster without sessions, leases are renewed singly.

use crate::cells::CellClient;
use crate::client::Core;
use crate::decide;
use crate::decision::Decision;
use crate::error::{Certainty, Error};
use crate::keeper::KeeperCommand;
use crate::random;
use crate::request::Request;
use crate::session::{Kept, Session, SessionUse};
use crate::timing::{Timing, as_ms};
use crate::unstable::guard;
use futures::FutureExt as _;
use futures::future::{BoxFuture, Shared, WeakShared};
use kunci_api::{Code, SessionBody, SessionProof, SessionRequest, parse_session_id};
use kunci_process::Moment;
use kunci_types::{Owner, SessionSecret, Ttl};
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

    /// Chooses the session for an acquire with this timing.
    pub(crate) fn choose(
        &self,
        core: &Arc<Core>,
        cell: &Arc<CellClient>,
        timing: Timing,
        now: Moment,
    ) -> SessionChoice {
        if cell.links.reach_older_node() {
            return SessionChoice::Made(None);
        }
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
        let (core, cell) = (core.clone(), cell.clone());
        let beginning = async move {
            let Some(sessions) = &cell.sessions else { return Ok(None) };
            let begun =
                async { sessions.begin(&core, &cell, random::secret()?, &core.owner, timing).await }.await;
            match &begun {
                Ok(Some(session)) => sessions.known().slots.insert(place, Slot::Begun(session.clone())),
                Ok(None) | Err(_) => sessions.known().slots.remove(&place),
            };
            begun
        };
        let beginning = beginning.boxed().shared();
        known.slots.extend(beginning.downgrade().map(|weak| (place, Slot::Beginning(weak))));
        SessionChoice::After(beginning)
    }

    /// Begins a session, which the keeper task keeps from then on. Returns `None` if the cluster has no sessions.
    pub(crate) async fn begin(
        &self,
        core: &Core,
        cell: &Arc<CellClient>,
        secret: SessionSecret,
        owner: &Owner,
        timing: Timing,
    ) -> Result<Option<Arc<Session>>, Error> {
        if cell.links.reach_older_node() || core.clock.now() < self.known().not_before {
            return Ok(None);
        }
        let (ttl, owner) = (Some(Ttl::from_ms(as_ms(timing.ttl))), Some(owner.clone()));
        let request = Request::Session(SessionRequest::Begin { secret, ttl, owner, guard: self.guard });
        let read = |(decision, sent_at): (Decision, Moment)| {
            decision.expect(|decision| {
                let SessionBody::Kept(body) = decision.of_session()? else { return None };
                Some((parse_session_id("sessionId", &body.session_id).ok()?, Kept::read(&body, sent_at)))
            })
        };
        let (id, begun) = match decide::in_cell(core, cell, &request).await.and_then(read) {
            Ok(begun) => begun,
            // Over HTTP, an older node doesn't know the path.
            Err(error) if matches!(error.code(), Some(Code::NotEnabled | Code::Invalid | Code::NotFound)) => {
                tracing::debug!(%error, "the cluster has no sessions, so leases are renewed singly");
                self.known().not_before = core.clock.now().plus(ASK_AGAIN_AFTER);
                return Ok(None);
            }
            // The session may have begun, but no lock was asked for.
            Err(error) => return Err(error.not_applied()),
        };
        let proof = SessionProof { id, secret };
        let session = Arc::new(Session::new(core, proof, timing, begun));
        let kept = cell.orders.send(KeeperCommand::KeepSession(session.clone()));
        kept.map(|()| Some(session)).map_err(|_| Error::closed(Certainty::NotApplied))
    }
}
