//! Converts each reason for which the state machine refuses a request to the API's error code and fields.

mod access;
mod cells;
mod remaining;

pub(super) use access::{access_unchanged, code_of, not_admitted, not_proven, rate_limited, unauthenticated};
pub(super) use cells::{GIVEN_UP, cell_unchanged, misplaced};
pub(crate) use cells::{cross_cell, moving, wrong_cell};
pub(crate) use remaining::leases_remain;
pub(super) use remaining::some_leases;

use kunci_api::wire::{
    Code, LIMIT_LEASES_PER_SESSION, LIMIT_WAITERS_PER_SESSION, ModeFields, Problem, REASON_UNRELEASED,
};
use kunci_core::cell::{CLOSED_RANGE_ID, RESTORE_CLOSURE};
use kunci_core::job::JobRefusal;
use kunci_core::reply::{AcquireRefusal, HeldBy, LeaseEnd, NotHolder, Obstacle, OverLimit, Repeated};
use kunci_replica::{LogAnswer, Position, Refusal};
use kunci_types::{
    AccessRight, FencingToken, InvalidPolicy, LimitName, LockMode, OutOfPolicy, ProofFault, Quoted,
    ResourceName, Revision, SessionEnd, SessionFault,
};

/// An error, and its position in the order of all effects, by which a recorded history of calls can be checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refused {
    /// What is sent to the caller.
    pub problem: Problem,
    /// Where it was decided.
    pub position: Position,
}

impl Refused {
    /// The error of a node that belongs to no cluster, and so has no state.
    pub fn without_state(problem: Problem) -> Box<Self> {
        let problem = Problem { revision: Some(0), ..problem };
        Box::new(Self { problem, position: Position::default() })
    }

    pub(super) fn new<T>(problem: Problem, at: &LogAnswer<T>) -> Box<Self> {
        let problem = Problem { revision: Some(at.revision.get()), ..problem };
        Box::new(Self { problem, position: at.position })
    }
}

pub(super) fn undecided(refusal: Refusal) -> Problem {
    let code = match refusal {
        Refusal::NoLeader => Code::NoLeader,
        Refusal::NoQuorum => Code::NoQuorum,
        Refusal::Overloaded => Code::Overloaded,
        Refusal::StorageLow => Code::StorageLow,
        Refusal::NotEnabled => {
            // This error ends once the operator has upgraded all nodes.
            return Problem {
                retry_after_ms: Some(60_000),
                ..Problem::new(Code::NotEnabled, refusal.to_string())
            };
        }
        Refusal::OutcomeUnknown => Code::OutcomeUnknown,
    };
    Problem::new(code, refusal.to_string())
}

fn job(refusal: &JobRefusal) -> Problem {
    let (code, detail, again_in_ms) = match *refusal {
        JobRefusal::OtherSchedule { ref of_job, ref of_start } => {
            let detail = format!(
                "this start has the schedule {of_start}, but the job has just succeeded by the schedule {of_job}"
            );
            return Problem::new(Code::OtherSchedule, detail);
        }
        JobRefusal::Done { again_in_ms } => (Code::Done, "the job is done".to_owned(), again_in_ms),
        JobRefusal::AttemptsUsed { attempts: 1, again_in_ms } => {
            (Code::AttemptsUsed, "the job's only attempt in this period has failed".to_owned(), again_in_ms)
        }
        JobRefusal::AttemptsUsed { attempts, again_in_ms } => (
            Code::AttemptsUsed,
            format!("the job's {attempts} attempts in this period have failed"),
            again_in_ms,
        ),
    };
    Problem { remaining_ms: Some(again_in_ms), ..Problem::new(code, detail) }
}

/// The error for a refused acquire. `only` is the resource of a call that names just one, which the error needn't repeat.
pub(super) fn acquire(refusal: &AcquireRefusal, only: Option<&ResourceName>) -> Problem {
    match refusal {
        AcquireRefusal::Blocked { resource, by } => {
            Problem { resource: (only != Some(resource)).then(|| resource.to_string()), ..obstacle(by) }
        }
        AcquireRefusal::Job(refusal) => job(refusal),
        AcquireRefusal::OtherMode { in_force } => other_mode(*in_force),
        AcquireRefusal::TimedOut(is_repeated) => repeated(Problem::timed_out(), *is_repeated),
        AcquireRefusal::Cancelled(is_repeated) => repeated(Problem::cancelled(), *is_repeated),
        AcquireRefusal::Moving => moving(),
        AcquireRefusal::Superseded => {
            Problem::new(Code::Superseded, "a newer call with the same request id gets the answer")
        }
        // This refusal comes from the remembered outcome of an earlier call, so it is always a repeat.
        AcquireRefusal::LeaseEnded { how, token } => repeated(lease_ended(*how, Some(*token)), Repeated::Yes),
        AcquireRefusal::RequestIdReused => request_id_reused(),
        AcquireRefusal::Session(fault) => session(*fault),
        AcquireRefusal::OutOfPolicy(out) => out_of_policy(*out),
        AcquireRefusal::OverLimit(limit) => over_limit(*limit),
    }
}

fn repeated(problem: Problem, is_repeated: Repeated) -> Problem {
    Problem { repeated: (is_repeated == Repeated::Yes).then_some(true), ..problem }
}

pub(super) fn obstacle(by: &Obstacle) -> Problem {
    match by {
        Obstacle::Closed(closure) => {
            let until = closure.remaining_ms.map(|ms| format!(" for another {ms} ms")).unwrap_or_default();
            let id = closure.id.as_str();
            let is_of_recovery = id == RESTORE_CLOSURE || id.starts_with(CLOSED_RANGE_ID);
            let fact =
                if is_of_recovery { "the resource is closed" } else { "an operator has closed the resource" };
            let detail = format!("{fact}{until}: {}", Quoted(closure.reason.as_str()));
            Problem {
                reason: Some(closure.reason.to_string()),
                remaining_ms: closure.remaining_ms,
                ..Problem::new(Code::Closed, detail)
            }
        }
        Obstacle::Held(held_by) => held(held_by),
        Obstacle::LockDelay { remaining_ms, is_released } => {
            let detail = format!("a lock-delay keeps the resource closed for another {remaining_ms} ms");
            let reason = (!is_released).then(|| REASON_UNRELEASED.to_owned());
            Problem { remaining_ms: Some(*remaining_ms), reason, ..Problem::new(Code::LockDelay, detail) }
        }
        Obstacle::Pause { remaining_ms } => {
            let detail =
                format!("the job's last run has failed, and its next attempt may begin in {remaining_ms} ms");
            let reason = Some(REASON_UNRELEASED.to_owned());
            Problem { remaining_ms: Some(*remaining_ms), reason, ..Problem::new(Code::LockDelay, detail) }
        }
        Obstacle::WaitersAhead { queue_length } => {
            let detail = "nobody holds the resource, but an earlier request waits for it";
            Problem { queue_length: Some(*queue_length), ..Problem::new(Code::WaitersAhead, detail) }
        }
    }
}

fn other_mode(in_force: LockMode) -> Problem {
    let ModeFields { mode, permits_of, .. } = in_force.into();
    let how = permits_of.map_or_else(|| in_force.to_string(), |total| format!("permits of {total}"));
    let detail = format!("the resource is held or waited for as {how}: ask in the same mode, or exclusively");
    Problem { mode, permits_of, ..Problem::new(Code::OtherMode, detail) }
}

fn held(held_by: &HeldBy) -> Problem {
    with_counts(Problem::held(held_by.holder.as_str(), held_by.token.get(), held_by.remaining_ms), held_by)
}

/// Adds how many hold the resource, and how many wait.
fn with_counts(problem: Problem, held_by: &HeldBy) -> Problem {
    let mode = ModeFields::from(held_by.mode).mode;
    let holders = mode.is_some().then_some(held_by.holder_count);
    Problem { mode, holders, queue_length: Some(held_by.queue_length), ..problem }
}

pub(super) fn recipient_forbidden(resource: &ResourceName) -> Problem {
    let right = AccessRight::Lock.as_str();
    let detail = format!("no rule of the recipient has the right `{right}` for resource {resource}");
    Problem { right: Some(right.to_owned()), ..Problem::new(Code::Forbidden, detail) }
}

pub(super) fn closure_id_taken() -> Problem {
    Problem::new(Code::ClosureIdTaken, "a closure of another resource or prefix has this id: choose another")
}

pub(super) fn too_many_closures(max: u64) -> Problem {
    let detail = format!("there are {max} closures, which is the limit: open some, or close a prefix");
    Problem {
        limit: Some(LimitName::Closures.as_str().to_owned()),
        max: Some(max),
        ..Problem::new(Code::OverLimit, detail)
    }
}

pub(super) fn lease_ended(how: LeaseEnd, token: Option<FencingToken>) -> Problem {
    let detail = match how {
        LeaseEnd::Released => "the lease was released",
        LeaseEnd::Expired => "the lease has expired",
        LeaseEnd::Forced => "an operator ended the lease",
        LeaseEnd::Abandoned => "the lease was ended because its grant wasn't delivered to a client in time",
        LeaseEnd::Transferred => "the lease was transferred to another owner",
    };
    Problem {
        reason: Some(how.as_str().to_owned()),
        fencing_token: token.map(FencingToken::get),
        ..Problem::new(Code::LeaseEnded, detail)
    }
}

pub(super) fn session(fault: SessionFault) -> Problem {
    let (code, detail) = match fault {
        SessionFault::Ended(SessionEnd::Released) => {
            (Code::LeaseEnded, "its holder has ended the session: begin a new one")
        }
        SessionFault::Ended(SessionEnd::Expired) => {
            (Code::LeaseEnded, "the session has expired, and its leases with it: begin a new one")
        }
        SessionFault::Ended(SessionEnd::Forced) => {
            (Code::LeaseEnded, "an operator has ended the session and its leases: begin a new one")
        }
        SessionFault::Ended(SessionEnd::Exited) => {
            (Code::LeaseEnded, "its guardian has ended the session, because its processes had exited")
        }
        SessionFault::WrongSecret => {
            (Code::NotHolder, "the session has another secret: expected the one that began it")
        }
        SessionFault::Unknown => {
            (Code::NotHolder, "no session has this id: it has ended, or never began in this cluster")
        }
    };
    Problem { reason: Some(fault.as_str().to_owned()), ..Problem::new(code, detail) }
}

/// The error for a session's TTL, which has the bounds of a lease's.
pub(super) fn session_ttl(out: OutOfPolicy) -> Problem {
    OutOfPolicy { what: "session duration", ..out }.into()
}

pub(super) fn request_id_reused() -> Problem {
    let detail = "the request id belongs to a request with other arguments; draw a new one for each acquire";
    Problem::new(Code::RequestIdReused, detail)
}

pub(super) fn not_holder(why: NotHolder) -> Problem {
    let (reason, detail) = match why {
        NotHolder::Ended(how) => return lease_ended(how, None),
        NotHolder::UnknownLease => {
            (ProofFault::UnknownLease.as_str(), "no lease of this resource has this proof")
        }
        NotHolder::ProofNotAllowed => (
            ProofFault::ProofNotAllowed.as_str(),
            "the policy takes no owner and token as proof, because ownerTokenProof is false; send the lease id",
        ),
    };
    Problem { reason: Some(reason.to_owned()), ..Problem::new(Code::NotHolder, detail) }
}

pub(super) fn other_lease(meant: FencingToken, held_by: &HeldBy) -> Problem {
    let detail = match held_by.holder_count {
        1 => format!("the current lease has fencing token {}, not {meant}", held_by.token),
        count => format!("none of the {count} current leases has fencing token {meant}"),
    };
    let problem = Problem {
        reason: Some("other_lease".to_owned()),
        holder: Some(held_by.holder.to_string()),
        fencing_token: Some(held_by.token.get()),
        remaining_ms: Some(held_by.remaining_ms),
        ..Problem::new(Code::NotHolder, detail)
    };
    with_counts(problem, held_by)
}

pub(super) fn not_held(meant: FencingToken) -> Problem {
    let detail = format!("nobody holds the resource, so it has no lease with fencing token {meant}");
    Problem { reason: Some("not_held".to_owned()), ..Problem::new(Code::NotHolder, detail) }
}

/// Like [`other_lease`], for a lock that the key of an etcd client holds.
pub(super) fn other_key(meant: FencingToken, current: FencingToken) -> Problem {
    let problem =
        Problem::new(Code::NotHolder, format!("the current holder has fencing token {current}, not {meant}"));
    Problem { reason: Some("other_lease".to_owned()), fencing_token: Some(current.get()), ..problem }
}

pub(super) fn out_of_policy(out: OutOfPolicy) -> Problem {
    out.into()
}

pub(super) fn over_limit(limit: OverLimit) -> Problem {
    let of_session = |name: &str, what: &str, max: u64| Problem {
        limit: Some(name.to_owned()),
        max: Some(max),
        ..Problem::new(
            Code::OverLimit,
            format!("the session has {max} {what}, which is its limit: use another session too"),
        )
    };
    let (field, what, max) = match limit {
        OverLimit::LeasesOfSession { max } => {
            return of_session(LIMIT_LEASES_PER_SESSION, "leases and waiters", max);
        }
        OverLimit::WaitersOfSession { max } => return of_session(LIMIT_WAITERS_PER_SESSION, "waiters", max),
        OverLimit::WaitersOfResource { max } => {
            (LimitName::WaitersPerResource, "waiters of the resource", max)
        }
        OverLimit::WaitersOfNamespace { max } => {
            (LimitName::WaitersPerNamespace, "waiters of the namespace", max)
        }
        OverLimit::Waiters { max } => (LimitName::Waiters, "waiters in all", max),
        OverLimit::LeasesOfNamespace { max } => {
            (LimitName::LeasesPerNamespace, "leases of the namespace", max)
        }
        OverLimit::Leases { max } => (LimitName::Leases, "leases in all", max),
        OverLimit::LeasesOfCaller { max } => (LimitName::LeasesPerCaller, "leases of the caller", max),
        OverLimit::TransfersToCaller { max } => (LimitName::LeasesPerCaller, "leases of the recipient", max),
        OverLimit::WaitersOfCaller { max } => (LimitName::WaitersPerCaller, "waiters of the caller", max),
        OverLimit::Sessions { max } => (LimitName::Sessions, "sessions", max),
        OverLimit::KeysOfSession { max } => (LimitName::KeysPerSession, "keys of the session", max),
        OverLimit::StateBytes { max } => {
            (LimitName::StateBytes, "bytes of leases, waiters, keys, records of jobs and outcomes", max)
        }
        OverLimit::CancelBytes { max } => {
            (LimitName::StateBytes, "bytes of cancels of requests that haven't come", max)
        }
    };
    let name = field.as_str();
    let detail = match limit {
        OverLimit::WaitersOfResource { .. }
        | OverLimit::WaitersOfNamespace { .. }
        | OverLimit::LeasesOfNamespace { .. } => {
            format!("there are {max} {what}, which is the policy's limit {name}")
        }
        OverLimit::KeysOfSession { .. }
        | OverLimit::LeasesOfSession { .. }
        | OverLimit::WaitersOfSession { .. } => format!("there are {max} {what}, which is its limit"),
        OverLimit::LeasesOfCaller { .. } | OverLimit::WaitersOfCaller { .. } => {
            format!("there are {max} {what}, which is its limit {name}")
        }
        OverLimit::TransfersToCaller { .. } => {
            format!(
                "a transfer may fill only half of the limit of {max} {what}: raise its limit {name}, or let it acquire the lock"
            )
        }
        OverLimit::Waiters { .. }
        | OverLimit::Leases { .. }
        | OverLimit::Sessions { .. }
        | OverLimit::StateBytes { .. }
        | OverLimit::CancelBytes { .. } => format!(
            "of the {max} {what} that the policy's {name} allows, this namespace or this client's address has as many as are \
             left for all others"
        ),
    };
    Problem {
        limit: Some(field.as_str().to_owned()),
        max: Some(max),
        ..Problem::new(Code::OverLimit, detail)
    }
}

pub(super) fn policy_changed(replaces: Revision, current: Revision) -> Problem {
    let detail = format!("the policy in force is of revision {current}, not {replaces}; read it again");
    Problem { policy_revision: Some(current.get()), ..Problem::new(Code::PolicyChanged, detail) }
}

pub(super) fn invalid_policy(invalid: &InvalidPolicy) -> Problem {
    (*invalid).into()
}
