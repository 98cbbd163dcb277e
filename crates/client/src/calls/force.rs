//! The calls that end other clients' leases. Each forces at once, and returns the holders that it finds; another call waits for them.

use crate::calls::cells::ChangeInCells;
use crate::calls::{CHANGED_WITHIN, Calls};
use crate::error::Error;
use crate::protocol::http_call::{HttpCall, encode, lock_path, with_query};
use kunci_api::wire::{
    AccessChangeBody, Code, ForceEndRequest, ForceMode, ForceReleaseBody, ForceReleaseRequest, Forced,
    ForcedLeaseBody, Problem, SessionEndedBody,
};
use kunci_types::{FencingToken, Reason, ResourceName, SessionId};
use serde::de::DeserializeOwned;

/// One round of a wait. It is well below the time after which a node counts as silent.
pub const FORCE_ROUND: ForceMode = ForceMode::AfterHolder { wait_timeout_ms: Some(2_000) };

impl Calls {
    /// Ends another client's lease. The response names its holder if the lock hasn't passed on yet.
    ///
    /// # Errors
    /// [`LeaseEnded`](crate::ErrorKind::LeaseEnded) if the token isn't that of a current lease, and the [common
    /// errors](crate::Error#common-errors).
    pub async fn force_release(
        &self,
        resource: &ResourceName,
        request: &ForceReleaseRequest,
    ) -> Result<ForceReleaseBody, Error> {
        let path = format!("{}/force-release", lock_path(resource));
        self.force(request.mode(), |mode| HttpCall::post(path.clone(), &request.clone().with_mode(mode)))
            .await
    }

    /// Waits until the locks of these forced holders have passed on.
    ///
    /// # Errors
    /// The [common errors](crate::Error#common-errors).
    pub async fn until_passed_on(&self, holders: &[ForcedLeaseBody], reason: &Reason) -> Result<(), Error> {
        for holder in holders {
            let resource =
                ResourceName::parse_listed(&holder.resource).map_err(|_| Error::unexpected_response())?;
            let token =
                FencingToken::presented(holder.fencing_token).map_err(|_| Error::unexpected_response())?;
            let request =
                ForceReleaseRequest::from(&Forced { token, reason: reason.clone() }).with_mode(FORCE_ROUND);
            while self
                .force_release(&resource, &request)
                .await
                .map(|body| !body.released)
                .or_else(false_if_gone)?
            {}
        }
        Ok(())
    }

    /// Ends another client's session, and all its leases.
    ///
    /// # Errors
    /// [`LeaseEnded`](crate::ErrorKind::LeaseEnded) if there is no such session or it is ending, and the [common
    /// errors](crate::Error#common-errors).
    pub async fn force_end_session(
        &self,
        id: SessionId,
        reason: &Reason,
        mode: ForceMode,
    ) -> Result<SessionEndedBody, Error> {
        let path = format!("/sessions/{id}/force-end");
        self.force(mode, |mode| HttpCall::post(path.clone(), &ForceEndRequest::new(reason).with_mode(mode)))
            .await
    }

    /// Waits until all locks of a forced session have passed on. `holders` are those that its end has named.
    ///
    /// # Errors
    /// The [common errors](crate::Error#common-errors).
    pub async fn until_session_passed_on(
        &self,
        id: SessionId,
        holders: &[ForcedLeaseBody],
        reason: &Reason,
    ) -> Result<(), Error> {
        let is_waiting = |body: SessionEndedBody| !body.waits_for.is_empty();
        while self.force_end_session(id, reason, FORCE_ROUND).await.map(is_waiting).or_else(false_if_gone)? {}
        // Only the first call knows the leases that have moved to other cells.
        self.until_passed_on(holders, reason).await
    }

    /// Removes a caller and its access tokens. With a mode it also ends the caller's leases.
    ///
    /// # Errors
    /// As [`Calls::put_caller`].
    pub async fn remove_caller(
        &self,
        name: &str,
        end_leases: Option<ForceMode>,
    ) -> Result<ChangeInCells<AccessChangeBody>, Error> {
        let path = format!("/access/callers/{}", encode(name));
        let Some(mode) = end_leases else {
            return self.call(HttpCall::delete(path).within(CHANGED_WITHIN)).await;
        };
        let call = |mode: ForceMode| {
            let query = [
                ("endLeases", Some(true.to_string())),
                ("now", (mode == ForceMode::Now).then(|| true.to_string())),
                ("waitTimeoutMs", mode.wait_timeout_ms().map(|ms| ms.to_string())),
            ];
            HttpCall::delete(with_query(&path, &query)).within(CHANGED_WITHIN)
        };
        self.force(mode, call).await
    }

    /// During a rolling upgrade the leader may be of the last release. It knows no modes, and passes every lock on at once.
    async fn force<T: DeserializeOwned>(
        &self,
        mode: ForceMode,
        call: impl Fn(ForceMode) -> HttpCall,
    ) -> Result<T, Error> {
        let answer = self.call(call(mode)).await;
        let refused =
            answer.as_ref().err().and_then(Error::problem).filter(|problem| problem.code == Code::Invalid);
        match refused.and_then(|problem| problem.field.as_deref()) {
            Some("now") if mode == ForceMode::Now => self.call(call(ForceMode::of(false, None))).await,
            Some("waitTimeoutMs") => {
                let detail = "nothing is changed, because the leader's release can't wait for a holder, who would work beside the next \
                              one: finish the upgrade, or make sure that the holder is dead, and add --now on the command line";
                Err(Error::refused(Problem {
                    field: Some("now".to_owned()),
                    ..Problem::new(Code::Invalid, detail)
                }))
            }
            _ => answer,
        }
    }
}

/// A lock that has passed on between two rounds is no longer known.
fn false_if_gone(error: Error) -> Result<bool, Error> {
    let is_gone =
        error.problem().is_some_and(|problem| matches!(problem.code, Code::NotHolder | Code::LeaseEnded));
    if is_gone { Ok(false) } else { Err(error) }
}
