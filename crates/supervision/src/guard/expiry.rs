//! Finds out when a lock expires that a guarded program still held at its exit.
//!
//! The guardian can't renew a session. It watches each session of its guard until that has no lock, or some living process is seen to
//! keep it. Nodes of 0.4.0 and earlier don't name a session's guard, so there it watches all guarded sessions that began during the run.

use crate::grace::{GraceSettings, kill_at};
use kunci_api::wire::{ListedSessionBody, guard_id, parse_session_id, secret_hash};
use kunci_client::unstable::safety_margin;
use kunci_client::unstable::wire::Calls;
use kunci_process::{Alarm, Moment, boot_now};
use kunci_types::SessionSecret;
use std::time::Duration;
use tokio::time::timeout;

/// How long the cluster has for its first answer. A program that has renewed in time leaves two thirds of its TTL.
const ANSWER_WITHIN: Duration = Duration::from_secs(1);
/// The largest page that a node answers.
const PAGE_MAX: u64 = 1_000;

/// A session under whose locks the program's processes may work.
struct WatchedSession {
    id: String,
    settings: GraceSettings,
    deadline: Moment,
    /// Only keeps take the session's end beyond this age. A failover adds at most one TTL.
    unkept_age_ms_max: u64,
}

impl WatchedSession {
    fn new(session: &ListedSessionBody, asked_at: Moment) -> Self {
        let settings = GraceSettings::with_default_grace(Duration::from_millis(session.ttl_ms));
        Self {
            id: session.session_id.clone(),
            settings,
            deadline: asked_at.plus(Duration::from_millis(session.remaining_ms)).minus(settings.margin()),
            unkept_age_ms_max: session.age_ms.saturating_add(session.ttl_ms.saturating_mul(2)),
        }
    }

    /// The session as a later list shows it; `None` if it needs no more watching.
    fn updated(&self, sessions: &[ListedSessionBody], asked_at: Moment) -> Option<Self> {
        let session = sessions.iter().find(|session| session.session_id == self.id)?;
        (session.age_ms.saturating_add(session.remaining_ms) <= self.unkept_age_ms_max)
            .then(|| Self { unkept_age_ms_max: self.unkept_age_ms_max, ..Self::new(session, asked_at) })
    }

    fn terminate_at(&self) -> Moment {
        self.settings.terminate_at(self.deadline)
    }
}

/// Returns when the work has to get TERM, with the moment for KILL. Never returns if no lock is left to expire. Returns `None` after
/// a second if the cluster doesn't answer, or the caller may not list sessions.
pub(super) async fn until_near(
    calls: &Calls,
    guard: &SessionSecret,
    started_at: Moment,
    alarm: &mut Alarm,
) -> Option<Moment> {
    let mut asked_at = boot_now();
    let Ok(Some(sessions)) = timeout(ANSWER_WITHIN, guarded_holders(calls)).await else {
        alarm.ring_at(asked_at.plus(ANSWER_WITHIN)).await;
        return None;
    };
    let (own, ran_for) = (guard_id(&secret_hash(guard)), boot_now().since(started_at));
    let is_of_this_run = |session: &&ListedSessionBody| match &session.guard_id {
        Some(id) => *id == own,
        None => Duration::from_millis(session.age_ms) <= ran_for.saturating_add(safety_margin(ran_for)),
    };
    let mut watched: Vec<_> = sessions
        .iter()
        .filter(is_of_this_run)
        .map(|session| WatchedSession::new(session, asked_at))
        .collect();
    loop {
        let Some(first) = watched.iter().min_by_key(|session| session.terminate_at()) else {
            return std::future::pending().await;
        };
        // A session that is kept in time never gets this near to its end.
        let look_at = first.terminate_at().minus(first.settings.grace() / 2);
        if look_at > asked_at {
            alarm.ring_at(look_at).await;
            asked_at = boot_now();
            if let Ok(Some(sessions)) =
                timeout(first.terminate_at().since(asked_at), guarded_holders(calls)).await
            {
                watched = watched.iter().filter_map(|session| session.updated(&sessions, asked_at)).collect();
                continue;
            }
        }
        alarm.ring_at(first.terminate_at()).await;
        return watched.iter().map(|session| kill_at(session.deadline)).min();
    }
}

/// The sessions that have a guardian and hold a lock.
async fn guarded_holders(calls: &Calls) -> Option<Vec<ListedSessionBody>> {
    let (mut holders, mut after) = (Vec::new(), None);
    loop {
        let page = calls.sessions(None, after, Some(PAGE_MAX)).await.ok()?;
        holders
            .extend(page.sessions.into_iter().filter(|session| session.guarded && session.lease_count > 0));
        let Some(next) = page.next else { return Some(holders) };
        after = Some(parse_session_id("next", &next).ok()?);
    }
}
