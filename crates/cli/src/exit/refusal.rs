//! Turns an error from the server into an exit code and a message with advice.

use crate::exit::Exit;
use kunci_api::wire::{
    Applied, BEST_EFFORT_FIX, Code, Problem, REASON_CROSS_CELL, REASON_MOVING, REASON_WRONG_CELL,
    TOKEN_NOT_IN_FORCE,
};

/// The exit code for this refusal.
pub(crate) fn exit(problem: &Problem) -> Exit {
    match problem.status {
        _ if problem.applied == Applied::Unknown => Exit::Unknown,
        _ if matches!(cell_reason(problem), Some(REASON_MOVING | REASON_WRONG_CELL)) => Exit::Unavailable,
        400 | 404 | 405 | 413 | 414 | 415 | 431 => Exit::Usage,
        500.. => Exit::Unavailable,
        _ => Exit::Refused,
    }
}

/// The refusal in one line: what is wrong, then the advice.
pub(crate) fn text(problem: &Problem) -> String {
    let fact = if problem.detail.is_empty() { &problem.title } else { &problem.detail };
    match cell_reason(problem) {
        // The server has given its own advice.
        _ if matches!(problem.code, Code::NotReady | Code::UnknownNode) && fact.contains("`kunci cells") => {
            fact.clone()
        }
        Some(REASON_WRONG_CELL | REASON_CROSS_CELL) => {
            format!("{fact}; `kunci cells` shows which cell owns what")
        }
        _ => with_fix(problem.code, fact),
    }
}

/// The reason of an error that may be about cells. With other codes the reason can be an operator's own text.
fn cell_reason(problem: &Problem) -> Option<&str> {
    problem.reason.as_deref().filter(|_| matches!(problem.code, Code::NotReady | Code::OtherCluster))
}

/// Adds the advice for this code to a message.
pub(crate) fn with_fix(code: Code, fact: &str) -> String {
    match fix(code) {
        _ if code == Code::BestEffort => {
            format!("{fact}; {BEST_EFFORT_FIX} --best-effort or {BEST_EFFORT_VARIABLE}=1")
        }
        _ if code == Code::Unauthenticated
            && (fact.contains(TOKEN_NOT_IN_FORCE) || fact.contains("--pass-access-token")) =>
        {
            fact.to_owned()
        }
        _ if code == Code::Unauthenticated && std::env::var_os(TOKEN_WITHHELD).is_some() => format!(
            "{fact}; the `exec` or `elect` around this command keeps its access token to itself: give it \
             --pass-access-token"
        ),
        // The server's text may end in the same advice.
        Some(fix) if !fact.contains(fix) => format!("{fact}; {fix}"),
        _ => fact.to_owned(),
    }
}

fn fix(code: Code) -> Option<&'static str> {
    Some(match code {
        Code::Held | Code::WaitersAhead => "use --wait to queue for it",
        Code::LockDelay => "use --wait to get it once the delay is over",
        Code::Closed => "use --wait to get it once it is open",
        Code::AttemptsUsed => "`kunci jobs show RESOURCE` says why, and --again runs it once more",
        Code::OtherSchedule => {
            "two different jobs need two names; after a change of the schedule, this only keeps that run from being repeated"
        }
        Code::OtherMode => "`kunci status` and `kunci queue` show who uses it so",
        Code::TimedOut => "use a longer --wait",
        Code::Cancelled => "ask again with a new request id",
        Code::Superseded => "a newer call of the same request id gets the answer",
        Code::RequestIdReused => "leave --request-id out to ask anew",
        Code::LeaseEnded => "stop the work that it protected, and acquire anew",
        Code::NotHolder => {
            "name a resource that the lease has got; if you did, stop the work that it protected, and acquire anew"
        }
        Code::OutOfPolicy => "use a value that the policy allows",
        Code::OverLimit | Code::NoLeader | Code::Overloaded => "try again in a moment",
        Code::NoQuorum => "try again in a moment; if it lasts, `kunci doctor` says what to do",
        Code::AlreadyFormed => "`kunci cluster status` shows its cluster",
        Code::NotReady => "wait until `kunci cluster status` shows it healthy and caught up",
        Code::UnknownNode => "`kunci cluster status` lists the members",
        Code::Unauthenticated => {
            "name the file of your access token with --access-token-file, or run `kunci login`"
        }
        Code::Forbidden => "`kunci whoami` shows what you may do",
        Code::TlsRequired => "name the cluster's authority with --ca",
        Code::StorageLow => "free disk space on the nodes",
        Code::OutcomeUnknown => "repeat it with the same request id to find out",
        Code::Compacted | Code::OtherHistory => "leave --after out to follow from now on",
        _ => return None,
    })
}

/// The variable by which `exec` and `elect` tell their command that they have an access token, and don't pass it on.
pub(crate) const TOKEN_WITHHELD: &str = "KUNCI_ACCESS_WITHHELD";
/// The variable that stands for `--best-effort`.
pub(crate) const BEST_EFFORT_VARIABLE: &str = "KUNCI_BEST_EFFORT";

#[cfg(test)]
mod tests {
    use super::*;

    /// A script can tell apart a refusal, a mistake in the arguments, a missing quorum and an unknown outcome.
    #[test]
    fn each_kind_of_refusal_has_its_exit_code() {
        for (code, wanted) in [
            (Code::Held, Exit::Refused),
            (Code::OutOfPolicy, Exit::Refused),
            (Code::OverLimit, Exit::Refused),
            (Code::Invalid, Exit::Usage),
            (Code::NoQuorum, Exit::Unavailable),
            (Code::OutcomeUnknown, Exit::Unknown),
        ] {
            assert_eq!(exit(&Problem::new(code, "")), wanted, "{code:?}");
        }
    }

    #[test]
    fn a_refusal_ends_with_its_fix() {
        let held = text(&Problem::held("w-7", 8, 1_500));
        assert_eq!(held, "held by w-7 under fencing token 8 for another 1500 ms; use --wait to queue for it");
    }
}
