//! Begins the session that an acquire needs.

use crate::cells::CellClient;
use crate::context::ClientContext;
use crate::error::{Certainty, Error};
use crate::keeper::KeeperCommand;
use crate::lease::timing::{Timing, as_ms};
use crate::protocol::random;
use crate::protocol::request::Request;
use crate::protocol::response::Decision;
use crate::session::{Kept, Session};
use kunci_api::wire::{SessionBody, SessionProof, SessionRequest, parse_session_id};
use kunci_process::Moment;
use kunci_types::{Owner, SessionSecret, Ttl};
use std::sync::Arc;

/// Begins the session that all acquires with this timing share in the cell.
pub(super) async fn begin_common(
    context: Arc<ClientContext>,
    cell: Arc<CellClient>,
    timing: Timing,
) -> Result<Arc<Session>, Error> {
    let begun = async { begin(&context, &cell, random::secret()?, &context.owner, timing).await }.await;
    if let Some(sessions) = &cell.sessions {
        sessions.record_begin(timing, begun.clone().ok());
    }
    begun
}

/// Begins a session, which the keeper task keeps from then on.
pub(super) async fn begin(
    context: &ClientContext,
    cell: &Arc<CellClient>,
    secret: SessionSecret,
    owner: &Owner,
    timing: Timing,
) -> Result<Arc<Session>, Error> {
    let guard = cell.sessions.as_ref().and_then(|sessions| sessions.guard);
    let (ttl, owner) = (Some(Ttl::from_ms(as_ms(timing.ttl))), Some(owner.clone()));
    let request = Request::Session(SessionRequest::Begin { secret, ttl, owner, guard });
    let read = |(decision, sent_at): (Decision, Moment)| {
        decision.expect(|decision| {
            let SessionBody::Kept(body) = decision.of_session()? else { return None };
            Some((parse_session_id("sessionId", &body.session_id).ok()?, Kept::read(&body, sent_at)))
        })
    };
    // After an error the session may have begun, but no lock was asked for.
    let (id, begun) =
        context.send_in_cell(cell, &request).await.and_then(read).map_err(Error::not_applied)?;
    let proof = SessionProof { id, secret };
    let cells = Arc::downgrade(&context.cells);
    let session =
        Arc::new(Session::new(context.next_key(), cells, context.clock.clone(), proof, timing, begun));
    let kept = cell.orders.send(KeeperCommand::KeepSession(session.clone()));
    kept.map(|()| session).map_err(|_| Error::closed(Certainty::NotApplied))
}
