//! Builds the audit records of requests that this node denied by itself, without an entry in the replicated log.

use super::outcome::{self, Action};
use super::subject::{
    ShownProof, Subject, of_acquire, of_cancel, of_proof, of_release, of_scope, of_session_command,
    of_transfer,
};
use kunci_api::wire::Code;
use kunci_core::command::{Command, OpenResources};
use kunci_core::reply::{AcquireRefusal, AcquireReply, Reply};
use kunci_replica::Refusal;
use kunci_types::{AccessTokenId, FencingToken, LeaseId, Origin, Owner, ResourceName, SessionId};

/// A request that this node denied by itself.
#[derive(Clone, Debug)]
pub(crate) struct Denied {
    pub(crate) action: Action,
    /// The code of the error.
    pub(crate) outcome: &'static str,
    pub(crate) resource: Option<ResourceName>,
    pub(crate) owner: Option<Owner>,
    pub(crate) token: Option<FencingToken>,
    pub(crate) lease_id: Option<LeaseId>,
    pub(crate) origin: Origin,
    /// The access token that was shown.
    pub(crate) access_token: Option<AccessTokenId>,
    /// Details of why the request was denied.
    pub(crate) reason: Option<&'static str>,
}

/// A denial, and the session that its request named, if that is known.
pub(super) type DeniedInSession = (Denied, Option<SessionId>);

/// The record of a non-waiting acquire that found its resource blocked, and was refused without a log entry.
pub(super) fn answered(command: &Command, origin: &Origin, reply: &Reply) -> Option<DeniedInSession> {
    let (Command::Acquire(acquire), Reply::Acquire(reply)) = (command, reply) else { return None };
    let AcquireReply::Refused(AcquireRefusal::Blocked { resource, .. }) = reply else { return None };
    let why = outcome::acquire(reply)?;
    let denied = Denied {
        action: Action::Acquire,
        outcome: why.code.as_str(),
        resource: Some(resource.clone()),
        owner: Some(acquire.owner.clone()),
        token: why.token,
        lease_id: None,
        origin: origin.clone(),
        access_token: None,
        reason: why.reason,
    };
    Some((denied, of_acquire(acquire).session))
}

/// The record of a command that wasn't proposed. There is none if the outcome is unknown, because the log has the command if it
/// took effect, and none for the server's own commands.
pub(super) fn refused(command: &Command, origin: &Origin, why: Option<Refusal>) -> Option<DeniedInSession> {
    let outcome = match why {
        None => Code::TimedOut,
        // The server retries the command, and records it only if the retries fail.
        Some(Refusal::NoLeader) => return None,
        Some(Refusal::NoQuorum) => Code::NoQuorum,
        Some(Refusal::Overloaded) => Code::Overloaded,
        Some(Refusal::StorageLow) => Code::StorageLow,
        Some(Refusal::NotEnabled) => Code::NotEnabled,
        Some(Refusal::OutcomeUnknown) => return None,
    };
    // Of many resources or leases, only the first is recorded.
    let (action, Subject { resource, owner, shown, session }) = match command {
        Command::Acquire(acquire) => (Action::Acquire, of_acquire(acquire)),
        Command::Renew(renew) => {
            let first = renew.leases.first()?;
            (Action::Renew, of_proof(&first.resource, &first.proof))
        }
        Command::Release(release) => (Action::Release, of_release(release)),
        Command::Cancel(cancel) => (Action::Cancel, of_cancel(cancel)),
        Command::ForceRelease(force) => {
            let shown = Some(ShownProof::Token(force.token));
            (Action::ForceRelease, Subject { shown, ..Subject::of(&force.resource) })
        }
        Command::Transfer(transfer) => (Action::Transfer, of_transfer(transfer)),
        Command::Close(close) => (Action::Close, of_scope(&close.scope)),
        Command::Open(OpenResources::Closure { scope, .. }) => (Action::Open, of_scope(scope)),
        Command::Open(OpenResources::Resource(resource)) | Command::RemoveJob(resource) => {
            (Action::Open, Subject::of(resource))
        }
        Command::Keys(asked) => (Action::Acquire, Subject::of(asked.request.first_written()?)),
        Command::Session(command) => of_session_command(command),
        Command::SetPolicy(_) => (Action::Policy, Subject::NONE),
        Command::ChangeAccess(_) | Command::Configure(_) => (Action::Access, Subject::NONE),
        Command::Detach(_)
        | Command::Abandon(_)
        | Command::SetClock(_)
        | Command::TakeOver
        | Command::RaiseRevision(_)
        | Command::RaiseFeatureLevel(_)
        | Command::Merge(_)
        | Command::Import(_)
        | Command::Cell(_) => return None,
    };
    let (token, lease_id) = match shown {
        Some(ShownProof::Token(token)) => (Some(token), None),
        Some(ShownProof::LeaseId(lease_id)) => (None, Some(lease_id)),
        None => (None, None),
    };
    let denied = Denied {
        action,
        outcome: outcome.as_str(),
        resource: resource.cloned(),
        owner: owner.cloned(),
        token,
        lease_id,
        origin: origin.clone(),
        access_token: None,
        reason: None,
    };
    Some((denied, session))
}
