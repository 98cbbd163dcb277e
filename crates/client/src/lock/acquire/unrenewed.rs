//! Acquires a lease that nobody renews, as `kunci acquire` does.
//!
//! Under a guardian the lease gets a session of its own, so that it ends when the guarded processes have exited. That session
//! is kept only while the request waits. A renewal of the lease keeps it too.

use super::{AcquireLoop, DecidedAcquire, LockSpec, SessionPlan, Wait, begin_session, until_closed};
use crate::cells::CellClient;
use crate::context::ClientContext;
use crate::error::{Certainty, Error};
use crate::lease::state::session_ending;
use crate::lease::timing::{Timing, as_ms};
use crate::protocol::http_call::HttpCall;
use crate::protocol::request::Request;
use crate::protocol::response::{Decision, json};
use crate::session::{Session, SessionUse};
use kunci_api::wire::{Code, GrantBody, PolicyAnswer, SessionRequest};
use kunci_types::{RequestId, SessionSecret};
use sha2::{Digest as _, Sha256};
use std::sync::Arc;
use std::time::Duration;

/// Acquires a lease that nobody renews, and returns the server's answer. Without a chosen TTL, the policy's default
/// counts. If this is dropped, it ends as [`super::acquire`] does. A request with an unknown outcome isn't cancelled: the
/// error has its id, and a repeated request with that id finds out the outcome.
pub(crate) async fn grant(context: &Arc<ClientContext>, wanted: &LockSpec) -> Result<GrantBody, Error> {
    let acquiring = || async {
        let asking = AcquireLoop::new(context, wanted);
        let ttl = asking.ttl.filter(|_| wanted.has_ttl);
        let mut asking = AcquireLoop { leaves_unknown: true, ttl, ..asking };
        let Some(timing) = guarded_timing(context, wanted).await? else {
            return asking.next_unrenewed().await;
        };
        asking.plan = SessionPlan::Own(timing);
        match asking.next_unrenewed().await {
            // The session of a chosen request id can't begin twice. The id itself is still unused if its earlier requests were
            // refused.
            Err(ended)
                if wanted.request_id.is_some() && ended.problem().and_then(session_ending).is_some() =>
            {
                (asking.plan, asking.asked_at) = (SessionPlan::Outside, context.clock.now());
                let again = asking.next_unrenewed().await;
                again.map_err(|error| if error.code() == Some(Code::RequestIdReused) { ended } else { error })
            }
            // The caller may exit at once. A script that polls would leave one empty session for each try.
            Err(refused) if refused.certainty() == Certainty::NotApplied => {
                context.cells.settle().await;
                Err(refused)
            }
            granted => granted,
        }
    };
    until_closed(context, acquiring).await
}

/// The timing of the lease's own session; `None` if it gets no session.
async fn guarded_timing(context: &ClientContext, wanted: &LockSpec) -> Result<Option<Timing>, Error> {
    if context.cells.home.sessions.as_ref().is_none_or(|sessions| sessions.guard.is_none()) {
        return Ok(None);
    }
    if wanted.has_ttl {
        return Ok(Some(wanted.timing));
    }
    // A session's own default TTL isn't the policy's default for a lease.
    let (Decision::Body(body), _) = context.send(&Request::Call(HttpCall::get("/policy"))).await? else {
        return Ok(None);
    };
    let answer: PolicyAnswer = json(&body).map_err(|why| Error::unreadable(why).not_applied())?;
    Ok(Timing::new(Duration::from_millis(answer.policy.ttl_ms_default), None, None).ok())
}

impl AcquireLoop<'_> {
    async fn next_unrenewed(&mut self) -> Result<GrantBody, Error> {
        let (grant, DecidedAcquire { open, cell, session, .. }) = self.next().await?;
        let mut grant = *grant;
        if let Some(session) = &session {
            grant = self.with_full_ttl(&cell, grant, session).await;
            session.leave();
        }
        open.close();
        // The caller doesn't get the session, and so has no use for its fields.
        Ok(grant.in_session(None))
    }

    /// Begins the session of one request. Its secret follows from the request id, so that a repeated request finds it, even
    /// from another process under the same guardian.
    pub(super) async fn own_session(
        &self,
        cell: &Arc<CellClient>,
        request_id: &RequestId,
        timing: Timing,
    ) -> Result<Option<SessionUse>, Error> {
        let Some(sessions) = &cell.sessions else { return Ok(None) };
        let Some(guard) = &sessions.guard else { return Ok(None) };
        let owner = &self.wanted.owner;
        let hash = Sha256::new()
            .chain_update(guard.as_bytes())
            .chain_update((owner.as_str().len() as u64).to_be_bytes())
            .chain_update(owner.as_str())
            .chain_update(request_id.as_str())
            .finalize();
        let secret = SessionSecret::from_bytes(std::array::from_fn(|at| hash[at]));
        let session = begin_session::begin(self.context, cell, secret, owner, timing).await?.enter();
        // Another process may have a lease in the session of a chosen request id, so this one never ends it.
        if self.wanted.request_id.is_some() {
            session.leave();
        }
        Ok(Some(session))
    }

    /// After a wait, a lease has only the time that is left of its session's last keep. This keeps the session once more, and
    /// repeats the acquire to learn the new end.
    async fn with_full_ttl(
        &self,
        cell: &Arc<CellClient>,
        mut grant: GrantBody,
        session: &Session,
    ) -> GrantBody {
        if grant.remaining_ms >= as_ms(session.timing.ttl.saturating_sub(session.timing.margin())) {
            return grant;
        }
        let granted_at = self.context.clock.now();
        let repeated = async {
            self.context
                .send_in_cell(cell, &Request::Session(SessionRequest::Keep(session.proof)))
                .await
                .ok()?;
            let request = self.request(&RequestId::parse(&grant.request_id).ok()?, Wait::Try, Some(session));
            self.context.send_in_cell(cell, &request).await.ok()?.0.granted()
        };
        match repeated.await {
            Some(mut longer) => {
                longer.repeated = grant.repeated;
                longer
            }
            None => {
                let passed_ms = as_ms(self.context.clock.now().since(granted_at));
                grant.remaining_ms = grant.remaining_ms.saturating_sub(passed_ms);
                grant
            }
        }
    }
}
