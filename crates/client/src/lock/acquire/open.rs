//! Remembers the cells to which one acquire was sent, and cancels it there if its caller goes away.

use super::AcquireLoop;
use super::{LockSpec, SessionPlan, Wait};
use crate::cells::cancel::{OpenRequest, UnclaimedGrant};
use crate::cells::{CellClient, CellRoute};
use crate::context::ClientContext;
use crate::error::{Certainty, Error};
use crate::protocol::response::{Decision, is_wrong_cell};
use crate::retry::configured::{Repeats, RepeatsEnd};
use crate::session::SessionUse;
use kunci_process::Moment;
use kunci_types::RequestId;
use std::sync::Arc;
use std::time::Duration;

/// Guards an acquire that may have reached a server. Dropping it without calling `close` cancels the acquire in the background.
pub(super) struct Open<'a> {
    context: &'a ClientContext,
    wanted: &'a LockSpec,
    request_id: RequestId,
    unclaimed: UnclaimedGrant,
    current: Option<AskedCell>,
    earlier: Vec<AskedCell>,
}

struct AskedCell {
    cell: Arc<CellClient>,
    /// A request that comes back to a cell has to name the same session again.
    session: Option<SessionUse>,
    may_have_request: bool,
}

impl AskedCell {
    /// Another cell is asked next, and may repeat a grant that has moved there. The end of this session would release it.
    fn forbid_end_if_in_doubt(&self) {
        if let Some(session) = self.session.as_ref().filter(|_| self.may_have_request) {
            session.forbid_end();
        }
    }
}

/// How and where an acquire was decided.
pub(super) struct DecidedAcquire<'a> {
    pub(super) open: Open<'a>,
    pub(super) sent_at: Moment,
    pub(super) cell: Arc<CellClient>,
    pub(super) session: Option<SessionUse>,
    /// Whether it went over HTTP although renewals don't. Then another cell than `cell` may have decided it.
    pub(super) is_forwardable: bool,
}

impl Open<'_> {
    pub(super) fn close(mut self) {
        self.current = None;
        self.earlier.clear();
    }

    /// Closes it, so that the request can be repeated under this id.
    pub(super) fn into_request_id(self) -> RequestId {
        let request_id = self.request_id.clone();
        self.close();
        request_id
    }

    /// Takes out what an earlier attempt in this cell has left.
    fn take(&mut self, cell: &Arc<CellClient>) -> Option<AskedCell> {
        self.earlier.extend(self.current.take());
        self.earlier.iter().filter(|asked| asked.cell != *cell).for_each(AskedCell::forbid_end_if_in_doubt);
        let place = self.earlier.iter().rposition(|asked| asked.cell == *cell)?;
        Some(self.earlier.remove(place))
    }

    /// Leaves the request and its sessions for the caller to repeat.
    fn leave(self, error: Error) -> Error {
        let all = self.current.iter().chain(&self.earlier);
        all.filter_map(|asked| asked.session.as_ref()).for_each(|session| session.leave());
        let error = error.of_request(Some(self.request_id.clone()));
        self.close();
        error
    }
}

impl Drop for Open<'_> {
    fn drop(&mut self) {
        for asked in self.current.iter().chain(&self.earlier).filter(|asked| asked.may_have_request) {
            let request = OpenRequest {
                cells: self.context.cells.clone(),
                cell: asked.cell.clone(),
                resource: self.wanted.locks.first().clone(),
                owner: self.wanted.owner.clone(),
                request_id: self.request_id.clone(),
                unclaimed: self.unclaimed,
                session: asked.session.as_deref().cloned(),
            };
            request.cancel_in_background();
        }
    }
}

impl<'a> AcquireLoop<'a> {
    /// Repeats one request until the cell that owns its resource has decided it.
    pub(super) async fn decide(
        &mut self,
        request_id: RequestId,
    ) -> Result<(Decision, DecidedAcquire<'a>), Error> {
        let Self { context, wanted, unclaimed, .. } = *self;
        let mut open = Open { context, wanted, request_id, unclaimed, current: None, earlier: Vec::new() };
        let mut repeats =
            Repeats::new(&context.retry, CellRoute::to(&context.cells, Some(wanted.locks.first())));
        if let Some(wait) = self.wait_left().filter(|_| self.was_queued) {
            repeats.resume_wait(wait.for_request());
        }
        if self.unconfirmed.take().is_some() {
            repeats.record_earlier_attempt();
        }
        let error = loop {
            repeats.pause().await;
            let cell = repeats.route.cell.clone();
            let session = match open.take(&cell) {
                Some(asked) => asked.session,
                None => match self.session(&cell, &open.request_id).await {
                    Ok(session) => session,
                    Err(error) => {
                        if Box::pin(repeats.try_other_cell(wanted.locks.first(), &error)).await
                            || repeats.outlasts(&error)
                        {
                            continue;
                        }
                        match repeats.certainty() {
                            Certainty::NotApplied => return Err(error),
                            Certainty::Unknown => break error.unknown(),
                        }
                    }
                },
            };
            // Even if the begin of a session has used up the wait, a free resource is granted.
            let wait = self.wait_left().unwrap_or(Wait::UpTo(Duration::from_millis(1)));
            let request = self.request(&open.request_id, wait, session.as_deref().map(Arc::as_ref));
            let asked =
                open.current.insert(AskedCell { cell: cell.clone(), session, may_have_request: true });
            let links = context.links_for(&cell, &request);
            let is_forwardable = links.are_http() && !cell.links.are_http();
            let end = repeats.ask(links, &request).await;
            self.was_queued |= repeats.may_be_queued();
            // Even after a refusal, an unanswered attempt could still reach a server, and get a grant that nobody waits for.
            asked.may_have_request = repeats.certainty() == Certainty::Unknown;
            match end {
                Ok(RepeatsEnd::Decided(Decision::Refused(problem), _))
                    if is_wrong_cell(&problem) && asked.session.is_some() =>
                {
                    // HTTP forwards only an acquire without a session.
                    self.plan = SessionPlan::Outside;
                    asked.forbid_end_if_in_doubt();
                    let single = AskedCell { cell, session: None, may_have_request: false };
                    open.earlier.extend(open.current.replace(single));
                }
                Ok(RepeatsEnd::Decided(decision, sent_at)) => {
                    asked.may_have_request |= !matches!(decision, Decision::Refused(_));
                    let session = asked.session.as_ref().map(|session| session.enter());
                    return Ok((decision, DecidedAcquire { open, sent_at, cell, session, is_forwardable }));
                }
                Ok(RepeatsEnd::Rerouted) => {}
                Err(error) => break error,
            }
        };
        Err(if self.leaves_unknown { open.leave(error) } else { error })
    }
}
