//! The calls about sessions that operators and guardians make.

use crate::calls::Calls;
use crate::error::Error;
use crate::protocol::http_call::HttpCall;
use crate::protocol::request::Request;
use crate::protocol::response::Decision;
use kunci_api::wire::{
    Code, EndGuardedRequest, GuardEndedBody, SessionBody, SessionRequest, SessionStatusBody, SessionsBody,
};
use kunci_types::{ResourceName, SessionId, SessionSecret};

impl Calls {
    /// Ends the sessions that were begun with this guard, in all cells. Call it only when all their processes have exited.
    ///
    /// # Errors
    /// The server's refusal, and the [common errors](crate::Error#common-errors).
    pub async fn end_guarded(&self, guard: &SessionSecret) -> Result<GuardEndedBody, Error> {
        let body = |decision: Decision| match decision.of_session()? {
            SessionBody::GuardEnded(body) => Some(body),
            _ => None,
        };
        let at_home = self.ask(&Request::Session(SessionRequest::EndGuarded(*guard)), body).await;
        if !self.context().cells.home.links.reach_cell() {
            return at_home;
        }
        // The native request ends only the sessions of one cell. The others can end theirs even if that one has no quorum.
        let mut ended: GuardEndedBody =
            self.call(HttpCall::post("/guards/end", &EndGuardedRequest::new(guard))).await?;
        // The home cell has ended its sessions, so the second call no longer saw the leases that remain.
        let at_home = match at_home {
            Err(error) if error.code() == Some(Code::ChangeInProgress) => return Err(error),
            other => other,
        };
        ended.sessions += at_home.map_or(0, |body| body.sessions);
        Ok(ended)
    }

    /// One page of the sessions, in order of id: all, or those with a lease on `resource`. `after` is `next` of the
    /// page before.
    ///
    /// # Errors
    /// [`Invalid`](crate::ErrorKind::Invalid) if the limit isn't 1 to 1,000, and the [common
    /// errors](crate::Error#common-errors).
    pub async fn sessions(
        &self,
        resource: Option<&ResourceName>,
        after: Option<SessionId>,
        limit: Option<u64>,
    ) -> Result<SessionsBody, Error> {
        let query = [("resource", text(resource)), ("after", text(after)), ("limit", text(limit))];
        self.get("/sessions", &query).await
    }

    /// A session, with one page of its leases. `after` is `next` of the page before.
    ///
    /// # Errors
    /// [`LeaseEnded`](crate::ErrorKind::LeaseEnded) if there is no such session, and otherwise as [`Calls::sessions`].
    pub async fn session(
        &self,
        id: SessionId,
        after: Option<u64>,
        limit: Option<u64>,
    ) -> Result<SessionStatusBody, Error> {
        self.get(&format!("/sessions/{id}"), &[("after", text(after)), ("limit", text(limit))]).await
    }
}

fn text(value: Option<impl ToString>) -> Option<String> {
    value.map(|value| value.to_string())
}
