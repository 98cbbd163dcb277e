//! Answers and events as lines of a transcript.
//!
//! What goes without saying is left out: the exclusive mode, a single holder, an epoch that is the lease's own token, and
//! a token that is the revision of its event.

use super::names::Names;
use kunci_core::command::{Command, Entry};
use kunci_core::event::{Event, EventKind, ResourceChange};
use kunci_core::reply::{
    AbandonReply, AcquireRefusal, AcquireReply, AppliedEntry, CancelReply, ChangeAccessReply, CloseReply,
    DetachReply, ForceReleaseReply, Grant, HeldBy, HoldLimit, LeaseEnd, NotHolder, Obstacle, OpenReply,
    OverLimit, Placed, RaiseRevisionReply, ReleaseReply, RenewReply, Repeated, Reply, SetPolicyReply,
    TransferReply,
};
use kunci_core::view::ClosureView;
use kunci_types::{FencingToken, LockMode, ResourceScope, Revision};
use std::fmt::{Display, Write};

/// Everything that an entry brought about: replies, answers to waiting calls, events.
pub(crate) fn applied(entry: &Entry, applied: &AppliedEntry, names: &Names) -> String {
    let mut output = String::new();
    for (command, Placed { value, place, revision }) in entry.commands.iter().zip(&applied.replies) {
        let (reply, at) = (reply(value, names), in_the_way(command, value));
        writeln!(output, "   -> {reply}{at} [{place} r{revision}]").unwrap();
    }
    for answer in &applied.answers {
        let Placed { value, place, revision } = &answer.reply;
        let call = names.of_attempt(answer.attempt);
        writeln!(output, "   call {call} -> {} [{place} r{revision}]", acquire(value, names)).unwrap();
    }
    for change in &applied.sessions {
        writeln!(output, "   {}", super::sessions::change(change)).unwrap();
    }
    for event in &applied.events {
        writeln!(output, "   {}", show_event(event)).unwrap();
    }
    output
}

/// The resource that a refusal names, unless the command is for that one alone.
fn in_the_way(command: &Command, reply: &Reply) -> String {
    let (named, refusal) = match (command, reply) {
        (Command::Acquire(acquire), Reply::Acquire(AcquireReply::Refused(why))) => {
            (acquire.locks.resources(), why)
        }
        (Command::Transfer(transfer), Reply::Transfer(TransferReply::Refused(why))) => {
            (std::slice::from_ref(&transfer.resource), why)
        }
        _ => return String::new(),
    };
    match refusal {
        AcquireRefusal::Blocked { resource, .. } if named != std::slice::from_ref(resource) => {
            format!(" at {resource}")
        }
        _ => String::new(),
    }
}

fn reply(reply: &Reply, names: &Names) -> String {
    match reply {
        Reply::Cell(done) => {
            done.as_ref().map_or_else(|why| format!("refused: {why:?}"), |()| "done".to_owned())
        }
        Reply::Misplaced(name, why) => format!("{name}: {why:?}"),
        Reply::Acquire(reply) => acquire(reply, names),
        Reply::Renew(replies) => replies.iter().map(|reply| renew(*reply)).collect::<Vec<_>>().join(" + "),
        Reply::Release(ReleaseReply::Released(repeated)) => format!("released{}", again(*repeated)),
        Reply::Release(ReleaseReply::NotHolder(why)) => format!("refused: {}", not_holder(*why)),
        Reply::Release(ReleaseReply::OutOfPolicy(out_of_policy)) => format!("refused: {out_of_policy}"),
        Reply::Transfer(reply) => match reply {
            TransferReply::Granted(grant) => show_grant(grant, names),
            TransferReply::NotHolder(why) => format!("refused: {}", not_holder(*why)),
            TransferReply::Forbidden(resource) => format!("refused: the recipient may not lock {resource}"),
            TransferReply::Refused(why) => format!("refused: {}", refusal(why)),
        },
        Reply::Close(reply) => match reply {
            CloseReply::Closed(view) => format!("closed {}", closure(view)),
            CloseReply::IdTaken => "refused: id taken".to_owned(),
            CloseReply::TooMany { max } => format!("refused: closures at most {max}"),
            CloseReply::OutOfPolicy(out_of_policy) => format!("refused: {out_of_policy}"),
        },
        Reply::Open(OpenReply::Opened) => "opened".to_owned(),
        Reply::Open(OpenReply::NotClosed) => "not closed".to_owned(),
        Reply::Cancel(reply) => cancel(reply, names),
        Reply::Detach(reply) => match reply {
            DetachReply::Detached { position } => format!("detached position={position}"),
            DetachReply::Dropped => "dropped".to_owned(),
            DetachReply::Granted(grant) => show_grant(grant, names),
            DetachReply::Stale => "stale".to_owned(),
        },
        Reply::Abandon(AbandonReply::Abandoned) => "abandoned".to_owned(),
        Reply::Abandon(AbandonReply::Stale) => "stale".to_owned(),
        Reply::ForceRelease(reply) => match reply {
            ForceReleaseReply::Forced { owner } => format!("forced owner={owner}"),
            ForceReleaseReply::OtherToken { held_by } => format!("refused: other token, {}", held(held_by)),
            ForceReleaseReply::NotHeld => "refused: not held".to_owned(),
        },
        Reply::Keys(reply) => super::keys::reply(reply),
        Reply::Session(reply) => super::sessions::reply(reply),
        Reply::TakeOver => "taken over".to_owned(),
        Reply::Import(reply) => format!("{reply:?}"),
        Reply::Merge(reply) => format!("{reply:?}").to_lowercase(),
        Reply::SetPolicy(reply) => match reply {
            SetPolicyReply::Changed { .. } => "changed".to_owned(),
            SetPolicyReply::OtherRevision { current } => format!("refused: current revision is {current}"),
            SetPolicyReply::Invalid(invalid) => format!("refused: {invalid}"),
        },
        Reply::RaiseRevision(reply) => match reply {
            RaiseRevisionReply::Raised => "raised".to_owned(),
            RaiseRevisionReply::AlreadyAbove => "already above".to_owned(),
            RaiseRevisionReply::TooHigh { max } => format!("refused: at most {max}"),
        },
        Reply::SetClock => "set".to_owned(),
        Reply::RemoveJob(reply) => format!("{reply:?}"),
        Reply::RaiseFeatureLevel(level) => format!("level {level}"),
        Reply::ChangeAccess(reply) => match reply {
            ChangeAccessReply::Changed { access_revision } => format!("access of revision {access_revision}"),
            ChangeAccessReply::Refused(why) => format!("refused: {why:?}"),
        },
    }
}

fn acquire(reply: &AcquireReply, names: &Names) -> String {
    match reply {
        AcquireReply::Granted(grant) => show_grant(grant, names),
        AcquireReply::Queued => "queued".to_owned(),
        AcquireReply::Refused(why) => format!("refused: {}", refusal(why)),
    }
}

fn refusal(refusal: &AcquireRefusal) -> String {
    match refusal {
        AcquireRefusal::Moving => "moving".to_owned(),
        AcquireRefusal::Blocked { by, .. } => obstacle(by),
        AcquireRefusal::OtherMode { in_force } => format!("other mode, {in_force}"),
        AcquireRefusal::TimedOut(repeated) => format!("timed out{}", again(*repeated)),
        AcquireRefusal::Cancelled(repeated) => format!("cancelled{}", again(*repeated)),
        AcquireRefusal::Job(refusal) => format!("{refusal:?}"),
        AcquireRefusal::Superseded => "superseded".to_owned(),
        AcquireRefusal::LeaseEnded { how, token } => format!("lease {} token={token}", end(*how)),
        AcquireRefusal::RequestIdReused => "request id reused".to_owned(),
        AcquireRefusal::Session(fault) => fault.as_str().to_owned(),
        AcquireRefusal::OutOfPolicy(out_of_policy) => out_of_policy.to_string(),
        AcquireRefusal::OverLimit(limit) => over_limit(*limit),
    }
}

pub(crate) fn obstacle(by: &Obstacle) -> String {
    match by {
        Obstacle::Closed(view) => format!("under {}", closure(view)),
        Obstacle::Held(by) => held(by),
        Obstacle::Pause { remaining_ms } => format!("pause left={remaining_ms}"),
        Obstacle::LockDelay { remaining_ms, is_released } => {
            format!("lock-delay left={remaining_ms}{}", if *is_released { " released" } else { "" })
        }
        Obstacle::WaitersAhead { queue_length } => format!("waiters ahead queue={queue_length}"),
    }
}

fn renew(reply: RenewReply) -> String {
    match reply {
        RenewReply::Misplaced(why) => format!("{why:?}"),
        RenewReply::Renewed { remaining_ms, hold_limit, queue_length } => {
            let last = match hold_limit {
                HoldLimit::NotReached => "",
                HoldLimit::Reached => " final",
            };
            let queue = field("queue", (queue_length > 0).then_some(queue_length));
            format!("renewed left={remaining_ms}{last}{queue}")
        }
        RenewReply::NotHolder(why) => format!("refused: {}", not_holder(why)),
        RenewReply::OutOfPolicy(out_of_policy) => format!("refused: {out_of_policy}"),
    }
}

fn cancel(reply: &CancelReply, names: &Names) -> String {
    match reply {
        CancelReply::Cancelled(repeated) => format!("cancelled{}", again(*repeated)),
        CancelReply::Granted(grant) => show_grant(grant, names),
        CancelReply::LeaseEnded { how, token } => format!("lease {} token={token}", end(*how)),
        CancelReply::RequestIdReused => "refused: request id reused".to_owned(),
        CancelReply::OverLimit(limit) => format!("refused: {}", over_limit(*limit)),
    }
}

fn show_grant(grant: &Grant, names: &Names) -> String {
    assert!(grant.remaining_ms > 0, "no grant is over when it is answered");
    let chosen = grant
        .chosen
        .as_deref()
        .map(|names| names.iter().map(ToString::to_string).collect::<Vec<_>>().join(","));
    format!(
        "granted token={} lease={} left={} ttl={}{}{}{}{}{}{}",
        grant.token,
        names.of_lease(&grant.lease_id),
        grant.remaining_ms,
        grant.ttl_ms,
        field("for", grant.scheduled.map(|time| super::jobs::time(time.ms))),
        field("got", chosen),
        show_mode(grant.mode),
        epoch(grant.fence_epoch, grant.token),
        grant
            .session
            .map(|session| format!(" lost={} end_age={}", session.losses.leases, session.end_age_ms))
            .unwrap_or_default(),
        again(grant.repeated)
    )
}

fn held(by: &HeldBy) -> String {
    let HeldBy { holder, token, mode, remaining_ms, holder_count, queue_length } = by;
    let (mode, holders) = (show_mode(*mode), field("holders", (*holder_count != 1).then_some(holder_count)));
    format!("held by {holder} token={token} left={remaining_ms} queue={queue_length}{mode}{holders}")
}

fn not_holder(why: NotHolder) -> &'static str {
    match why {
        NotHolder::Ended(how) => end(how),
        NotHolder::UnknownLease => "unknown lease",
        NotHolder::ProofNotAllowed => "proof not allowed",
    }
}

fn end(how: LeaseEnd) -> &'static str {
    match how {
        LeaseEnd::Released => "released",
        LeaseEnd::Expired => "expired",
        LeaseEnd::Forced => "forced",
        LeaseEnd::Abandoned => "abandoned",
        LeaseEnd::Transferred => "transferred",
    }
}

pub(crate) fn over_limit(limit: OverLimit) -> String {
    let (of, max) = match limit {
        OverLimit::WaitersOfResource { max } => ("waiters of the resource", max),
        OverLimit::WaitersOfNamespace { max } => ("waiters of the namespace", max),
        OverLimit::Waiters { max } => ("waiters", max),
        OverLimit::LeasesOfNamespace { max } => ("leases of the namespace", max),
        OverLimit::Leases { max } => ("leases", max),
        OverLimit::TransfersToCaller { max } => ("half of the recipient's leases", max),
        OverLimit::LeasesOfCaller { max } => ("leases of the caller", max),
        OverLimit::WaitersOfCaller { max } => ("waiters of the caller", max),
        OverLimit::Sessions { max } => ("sessions", max),
        OverLimit::KeysOfSession { max } => ("keys of the session", max),
        OverLimit::LeasesOfSession { max } => ("leases of the session", max),
        OverLimit::WaitersOfSession { max } => ("waiters of the session", max),
        OverLimit::StateBytes { max } => ("bytes", max),
        OverLimit::CancelBytes { max } => ("bytes of cancels", max),
    };
    format!("over limit, {of} at most {max}")
}

pub(crate) fn again(repeated: Repeated) -> &'static str {
    match repeated {
        Repeated::No => "",
        Repeated::Yes => " again",
    }
}

fn show_event(event: &Event) -> String {
    let about = match &event.kind {
        EventKind::Cell(event) => {
            let shard = event.shard.as_ref().map(|shard| format!(" {}:{}", shard.namespace, shard.slots));
            format!("{:?}{} cell={}", event.step, shard.unwrap_or_default(), event.cell)
        }
        EventKind::Resource { resource, owner, mode, change, .. } => {
            format!("{resource} {owner}: {}{}", show_change(change, event.revision), show_mode(*mode))
        }
        EventKind::Closed(view) => format!("closed {}", closure(view)),
        EventKind::Opened { scope, id: Some(id) } => format!("opened {id} {}", show_scope(scope)),
        EventKind::Opened { scope, id: None } => format!("opened {}", show_scope(scope)),
        EventKind::Znode { name, change, .. } => format!("/{name} {change:?}"),
        EventKind::PolicyChanged => "policy changed".to_owned(),
        EventKind::AccessChanged => "access changed".to_owned(),
        EventKind::RevisionRaised => "revision raised".to_owned(),
    };
    format!("event {} {about}", event.revision)
}

fn show_change(change: &ResourceChange, revision: Revision) -> String {
    match change {
        ResourceChange::Queued => "queued".to_owned(),
        ResourceChange::Granted { token, fence_epoch, ttl_ms } => {
            let earlier = field("token", (*token != revision.token()).then_some(token));
            format!("granted ttl={ttl_ms}{earlier}{}", epoch(*fence_epoch, *token))
        }
        ResourceChange::Changed { token, ttl_ms } => format!("changed token={token} ttl={ttl_ms}"),
        ResourceChange::Released { token, closed_ms, run } => {
            format!(
                "released token={token}{}{}",
                field("closed", *closed_ms),
                field("run", run.map(kunci_core::job::RunOutcome::as_str))
            )
        }
        ResourceChange::Transferred { token, to } => format!("transferred token={token} to={to}"),
        ResourceChange::Expired { token, is_at_hold_limit } => {
            format!("expired token={token}{}", if *is_at_hold_limit { " at the hold limit" } else { "" })
        }
        ResourceChange::Forced { token, reason, closed_ms } => {
            format!("forced token={token} reason={reason}{}", field("closed", *closed_ms))
        }
        ResourceChange::Abandoned { token } => format!("abandoned token={token}"),
        ResourceChange::TimedOut => "timed out".to_owned(),
        ResourceChange::Cancelled => "cancelled".to_owned(),
        ResourceChange::Dropped => "dropped".to_owned(),
    }
}

/// ` <name>=<value>`, if there is a value.
pub(crate) fn field(name: &str, value: Option<impl Display>) -> String {
    value.map_or(String::new(), |value| format!(" {name}={value}"))
}

/// The mode, unless it is exclusive.
pub(crate) fn show_mode(mode: LockMode) -> String {
    if mode.is_exclusive() { String::new() } else { format!(" {mode}") }
}

/// The fence epoch, unless it is the lease's own token.
pub(crate) fn epoch(fence_epoch: FencingToken, token: FencingToken) -> String {
    field("epoch", (fence_epoch != token).then_some(fence_epoch))
}

/// `<id> <scope> <reason> [left=]`.
pub(crate) fn closure(closure: &ClosureView) -> String {
    let ClosureView { id, scope, reason, remaining_ms } = closure;
    format!("{id} {} {reason}{}", show_scope(scope), field("left", *remaining_ms))
}

fn show_scope(scope: &ResourceScope) -> String {
    match scope {
        ResourceScope::Prefix(prefix) => format!("{prefix}*"),
        ResourceScope::Resource(name) => name.to_string(),
    }
}
