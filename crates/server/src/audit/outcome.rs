//! Decides which replies the audit log records as denials, and with which reason.

use kunci_api::wire::Code;
use kunci_core::reply::{
    AccessLimit, AcquireRefusal, AcquireReply, CancelReply, ChangeAccessRefusal, ChangeAccessReply,
    CloseReply, ForceReleaseReply, LeaseEnd, NotHolder, Obstacle, ReleaseReply, RenewReply, Repeated,
    SetPolicyReply, TransferReply,
};
use kunci_core::session::SessionReply;
use kunci_types::{FencingToken, ProofFault, SessionFault};

/// The requested operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    Acquire,
    Renew,
    Release,
    Cancel,
    Transfer,
    ForceRelease,
    Close,
    Open,
    Policy,
    Members,
    /// Reading or changing access control.
    Access,
    /// Anything that changes nothing.
    Read,
}

impl Action {
    pub(super) fn as_str(self) -> &'static str {
        match self {
            Self::Acquire => "acquire",
            Self::Renew => "renew",
            Self::Release => "release",
            Self::Cancel => "cancel",
            Self::ForceRelease => "force_release",
            Self::Transfer => "transfer",
            Self::Close => "close",
            Self::Open => "open",
            Self::Policy => "policy",
            Self::Members => "members",
            Self::Access => "access",
            Self::Read => "read",
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct DenialReason {
    pub(super) code: Code,
    pub(super) reason: Option<&'static str>,
    pub(super) token: Option<FencingToken>,
}

impl DenialReason {
    fn of(code: Code) -> Self {
        Self { code, reason: None, token: None }
    }

    fn not_holder(why: NotHolder) -> Self {
        match why {
            NotHolder::Ended(how) => Self::ended(how, None),
            NotHolder::UnknownLease => {
                Self { reason: Some(ProofFault::UnknownLease.as_str()), ..Self::of(Code::NotHolder) }
            }
            NotHolder::ProofNotAllowed => {
                Self { reason: Some(ProofFault::ProofNotAllowed.as_str()), ..Self::of(Code::NotHolder) }
            }
        }
    }

    fn of_session(fault: SessionFault) -> Self {
        let code = if let SessionFault::Ended(_) = fault { Code::LeaseEnded } else { Code::NotHolder };
        Self { reason: Some(fault.as_str()), ..Self::of(code) }
    }

    fn ended(how: LeaseEnd, token: Option<FencingToken>) -> Self {
        Self { reason: Some(how.as_str()), token, ..Self::of(Code::LeaseEnded) }
    }
}

/// The reason why an acquire was denied. `None` for a retry's repeated answer, which was recorded the first time.
pub(super) fn acquire(reply: &AcquireReply) -> Option<DenialReason> {
    let AcquireReply::Refused(refusal) = reply else { return None };
    not_granted(refusal)
}

fn not_granted(refusal: &AcquireRefusal) -> Option<DenialReason> {
    Some(match refusal {
        AcquireRefusal::Blocked { by, .. } => match by {
            Obstacle::Closed(_) => DenialReason::of(Code::Closed),
            Obstacle::Held(held_by) => {
                DenialReason { token: Some(held_by.token), ..DenialReason::of(Code::Held) }
            }
            Obstacle::LockDelay { .. } | Obstacle::Pause { .. } => DenialReason::of(Code::LockDelay),
            Obstacle::WaitersAhead { .. } => DenialReason::of(Code::WaitersAhead),
        },
        AcquireRefusal::OtherMode { .. } => DenialReason::of(Code::OtherMode),
        AcquireRefusal::TimedOut(Repeated::Yes) | AcquireRefusal::Cancelled(Repeated::Yes) => return None,
        AcquireRefusal::Job(kunci_core::job::JobRefusal::Done { .. }) => DenialReason::of(Code::Done),
        AcquireRefusal::Job(kunci_core::job::JobRefusal::OtherSchedule { .. }) => {
            DenialReason::of(Code::OtherSchedule)
        }
        AcquireRefusal::Job(kunci_core::job::JobRefusal::AttemptsUsed { .. }) => {
            DenialReason::of(Code::AttemptsUsed)
        }
        AcquireRefusal::TimedOut(Repeated::No) => DenialReason::of(Code::TimedOut),
        AcquireRefusal::Cancelled(Repeated::No) => DenialReason::of(Code::Cancelled),
        // Only a waiter gets this, and its event has the record.
        AcquireRefusal::Moving => return None,
        AcquireRefusal::Superseded => DenialReason::of(Code::Superseded),
        AcquireRefusal::LeaseEnded { how, token } => DenialReason::ended(*how, Some(*token)),
        AcquireRefusal::RequestIdReused => DenialReason::of(Code::RequestIdReused),
        AcquireRefusal::Session(fault) => DenialReason::of_session(*fault),
        AcquireRefusal::OutOfPolicy(_) => DenialReason::of(Code::OutOfPolicy),
        AcquireRefusal::OverLimit(_) => DenialReason::of(Code::OverLimit),
    })
}

pub(super) fn renew(reply: &RenewReply) -> Option<DenialReason> {
    match reply {
        RenewReply::Renewed { .. } | RenewReply::Misplaced(_) => None,
        RenewReply::NotHolder(why) => Some(DenialReason::not_holder(*why)),
        RenewReply::OutOfPolicy(_) => Some(DenialReason::of(Code::OutOfPolicy)),
    }
}

pub(super) fn release(reply: &ReleaseReply) -> Option<DenialReason> {
    match reply {
        ReleaseReply::Released(_) => None,
        ReleaseReply::OutOfPolicy(_) => Some(DenialReason::of(Code::OutOfPolicy)),
        ReleaseReply::NotHolder(why) => Some(DenialReason::not_holder(*why)),
    }
}

pub(super) fn transfer(reply: &TransferReply) -> Option<DenialReason> {
    match reply {
        TransferReply::Granted(_) => None,
        TransferReply::NotHolder(why) => Some(DenialReason::not_holder(*why)),
        TransferReply::Forbidden(_) => Some(DenialReason::of(Code::Forbidden)),
        TransferReply::Refused(refusal) => not_granted(refusal),
    }
}

pub(super) fn close(reply: &CloseReply) -> Option<DenialReason> {
    match reply {
        CloseReply::Closed(_) => None,
        CloseReply::IdTaken => Some(DenialReason::of(Code::ClosureIdTaken)),
        CloseReply::TooMany { .. } => Some(DenialReason::of(Code::OverLimit)),
        CloseReply::OutOfPolicy(_) => Some(DenialReason::of(Code::OutOfPolicy)),
    }
}

/// A cancel that finds its request granted returns the grant, which isn't a denial.
pub(super) fn cancel(reply: &CancelReply) -> Option<DenialReason> {
    match reply {
        CancelReply::Cancelled(_) | CancelReply::Granted(_) => None,
        CancelReply::LeaseEnded { how, token } => Some(DenialReason::ended(*how, Some(*token))),
        CancelReply::RequestIdReused => Some(DenialReason::of(Code::RequestIdReused)),
        CancelReply::OverLimit(_) => Some(DenialReason::of(Code::OverLimit)),
    }
}

pub(super) fn force_release(reply: &ForceReleaseReply) -> Option<DenialReason> {
    let reason = match reply {
        ForceReleaseReply::Forced { .. } => return None,
        ForceReleaseReply::OtherToken { .. } => "other_lease",
        ForceReleaseReply::NotHeld => "not_held",
    };
    Some(DenialReason { reason: Some(reason), ..DenialReason::of(Code::NotHolder) })
}

pub(super) fn session(reply: &SessionReply) -> Option<DenialReason> {
    match reply {
        SessionReply::Kept(_) | SessionReply::Ended(_) | SessionReply::GuardEnded(_) => None,
        SessionReply::Fault(fault) => Some(DenialReason::of_session(*fault)),
        SessionReply::OutOfPolicy(_) => Some(DenialReason::of(Code::OutOfPolicy)),
        SessionReply::OverLimit(_) => Some(DenialReason::of(Code::OverLimit)),
    }
}

pub(super) fn set_policy(reply: &SetPolicyReply) -> Option<DenialReason> {
    match reply {
        SetPolicyReply::Changed { .. } => None,
        SetPolicyReply::OtherRevision { .. } => Some(DenialReason::of(Code::PolicyChanged)),
        SetPolicyReply::Invalid(_) => Some(DenialReason::of(Code::OutOfPolicy)),
    }
}

/// The error code for a limit of access control. A request whose own list is too long gets `TooLarge`: a retry can't help.
pub(crate) fn code_of_limit(limit: AccessLimit) -> Code {
    match limit {
        AccessLimit::RulesOfRole | AccessLimit::PerCaller => Code::TooLarge,
        AccessLimit::Callers | AccessLimit::Roles | AccessLimit::Tokens | AccessLimit::TokensOfCaller => {
            Code::OverLimit
        }
    }
}

pub(super) fn change_access(reply: &ChangeAccessReply) -> Option<DenialReason> {
    let ChangeAccessReply::Refused(refusal) = reply else { return None };
    Some(DenialReason::of(match refusal {
        ChangeAccessRefusal::OtherRevision { .. } => Code::AccessChanged,
        ChangeAccessRefusal::SessionWithoutToken => Code::Unauthenticated,
        ChangeAccessRefusal::LastAdmin => Code::LastAdmin,
        ChangeAccessRefusal::OverLimit { limit, .. } => code_of_limit(*limit),
        ChangeAccessRefusal::UnknownRole { .. }
        | ChangeAccessRefusal::UnknownCaller { .. }
        | ChangeAccessRefusal::BuiltInRole { .. }
        | ChangeAccessRefusal::RoleInUse { .. }
        | ChangeAccessRefusal::IdentityTaken { .. }
        | ChangeAccessRefusal::TokenIdTaken { .. } => Code::Invalid,
    }))
}
