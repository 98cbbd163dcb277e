//! A server's responses, in one form for both protocols.

use crate::error::Error;
use crate::protocol::request::Request;
use bytes::Bytes;
use http::StatusCode;
use kunci_api::wire::native::{self, OwningCell, SessionOp};
use kunci_api::wire::{
    CancelAnswer, CancelBody, Code, GrantBody, Problem, REASON_WRONG_CELL, ReleaseBody, RenewBody,
    SessionBody, SessionGrant, StatusBody,
};
use serde::de::DeserializeOwned;

/// A server's decision about a request.
#[derive(Clone, Debug)]
pub(crate) enum Decision {
    /// The resource is the caller's.
    Granted(Box<GrantBody>),
    /// The lease has its full time again.
    Renewed(RenewBody),
    Released(ReleaseBody),
    /// The request is cancelled, and no grant follows.
    Cancelled(CancelBody),
    Status(Box<StatusBody>),
    /// The answer to a request about a session.
    Session(Box<SessionBody>),
    /// The body of the answer to a call that only HTTP has.
    Body(Bytes),
    Refused(Box<Problem>),
    /// The node says that this other cell owns the resource. A node without a leader may be wrong about that.
    Redirected(Box<Problem>, Box<OwningCell>),
}

/// An answer on a connection.
#[derive(Clone, Debug)]
pub(crate) enum Answered {
    Decided(Decision),
    /// The node doesn't lead, and names the leader's `host:port`.
    Moved(String),
}

impl Answered {
    /// Reads the outcome of a native line. A grant in a session has the further fields `session`.
    pub(crate) fn of(outcome: native::Outcome, session: Option<SessionGrant>) -> Self {
        use native::Outcome;
        Self::Decided(match outcome {
            Outcome::Granted(grant) => Decision::Granted(Box::new(grant.in_session(session))),
            Outcome::Released(body) => Decision::Released(body),
            Outcome::Renewed(body) => Decision::Renewed(body),
            Outcome::Cancelled { body, .. } => Decision::Cancelled(body),
            Outcome::Status(body) => Decision::Status(body),
            Outcome::Refused(problem) => Decision::Refused(problem),
            Outcome::Moved { leader, .. } => return Self::Moved(leader),
            _ => {
                let detail = "the server answered something else than what was asked";
                Decision::Refused(Box::new(Problem::new(Code::OutcomeUnknown, detail)))
            }
        })
    }
}

impl Decision {
    /// Reads an answer over HTTP; `None` when the request still waits and the call has to be repeated.
    ///
    /// # Errors
    /// When a successful answer doesn't fit the request.
    pub(crate) fn read(request: &Request, status: StatusCode, body: Bytes) -> Result<Option<Self>, String> {
        if !status.is_success() {
            return Ok(Some(Self::Refused(Box::new(refusal(status, &body)))));
        }
        Ok(Some(match request {
            Request::Acquire(..) if status == StatusCode::ACCEPTED => return Ok(None),
            Request::Acquire(..) | Request::Transfer(_) => Self::Granted(json(&body)?),
            Request::Renew(_) => Self::Renewed(json(&body)?),
            Request::Release { .. } => Self::Released(json(&body)?),
            Request::Status { .. } => Self::Status(json(&body)?),
            Request::Cancel { .. } => match json(&body)? {
                CancelAnswer::Cancelled(body) => Self::Cancelled(body),
                CancelAnswer::Granted(grant) => Self::Granted(Box::new(grant)),
            },
            Request::Session(request) => Self::Session(Box::new(match SessionOp::of(request) {
                SessionOp::Begin | SessionOp::Keep => SessionBody::Kept(json(&body)?),
                SessionOp::List => SessionBody::Tokens(json(&body)?),
                SessionOp::End => SessionBody::Ended(json(&body)?),
                SessionOp::EndGuarded => SessionBody::GuardEnded(json(&body)?),
            })),
            Request::Call(_) => Self::Body(body),
        }))
    }

    pub(crate) fn granted(self) -> Option<GrantBody> {
        if let Self::Granted(body) = self { Some(*body) } else { None }
    }

    pub(crate) fn renewed(self) -> Option<RenewBody> {
        if let Self::Renewed(body) = self { Some(body) } else { None }
    }

    pub(crate) fn released(self) -> Option<ReleaseBody> {
        if let Self::Released(body) = self { Some(body) } else { None }
    }

    pub(crate) fn of_session(self) -> Option<SessionBody> {
        if let Self::Session(body) = self { Some(*body) } else { None }
    }

    /// The expected answer, or an error for any other.
    pub(crate) fn expect<T>(self, hoped: impl FnOnce(Self) -> Option<T>) -> Result<T, Error> {
        match self {
            Self::Refused(problem) => Err(Error::refused(*problem)),
            other => hoped(other).ok_or_else(Error::unexpected_response),
        }
    }
}

pub(crate) fn json<T: DeserializeOwned>(body: &[u8]) -> Result<T, String> {
    serde_json::from_slice(body)
        .map_err(|error| format!("the answer is another than expected ({error}); is this a kunci server?"))
}

/// An error response. Without a body of kunci's form, it comes from a proxy or from another kind of server.
fn refusal(status: StatusCode, body: &[u8]) -> Problem {
    serde_json::from_slice(body).unwrap_or_else(|_| {
        let code = match status {
            // A proxy may have passed the request on.
            _ if status.is_server_error() => Code::OutcomeUnknown,
            StatusCode::NOT_FOUND => Code::NotFound,
            _ => Code::Invalid,
        };
        let detail = format!(
            "answered {status} without a word of kunci's; check that the address is a kunci server's"
        );
        let mut problem = Problem::new(code, detail);
        problem.status = status.as_u16();
        problem
    })
}

pub(crate) fn is_wrong_cell(problem: &Problem) -> bool {
    problem.code == Code::OtherCluster && problem.reason.as_deref() == Some(REASON_WRONG_CELL)
}
