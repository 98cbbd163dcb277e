//! Formats the library's values for the driver's answers.

use kunci_client::{Certainty, Code, Ending, Error, ErrorKind, Loss, Retry, State};

pub(crate) fn state(state: State) -> &'static str {
    match state {
        State::Held => "held",
        State::Uncertain => "uncertain",
        State::Lost => "lost",
    }
}

pub(crate) fn loss(loss: Loss) -> &'static str {
    match loss {
        Loss::Deadline => "deadline",
        Loss::HoldLimit => "hold_limit",
        Loss::Ended(Ending::Released) => "released",
        Loss::Ended(Ending::Expired) => "expired",
        Loss::Ended(Ending::Forced) => "forced",
        Loss::Ended(Ending::Abandoned) => "abandoned",
        Loss::Ended(Ending::Transferred) => "transferred",
        Loss::Ended(Ending::Unknown) => "unknown",
        _ => "other",
    }
}

pub(crate) fn error(error: &Error) -> String {
    let kind = match error.kind() {
        _ if error.is_not_free() => "refused",
        ErrorKind::Invalid => "invalid",
        ErrorKind::TimedOut => "timed_out",
        ErrorKind::Cancelled => "cancelled",
        ErrorKind::LeaseEnded(_) => "lease_ended",
        ErrorKind::Lost(_) => "lost",
        ErrorKind::Unreachable => "unreachable",
        ErrorKind::Unavailable(_) => "unavailable",
        ErrorKind::Closed => "closed",
        ErrorKind::OtherSchedule => "other_schedule",
        ErrorKind::Refused(code) => code.as_str(),
        _ => "other",
    };
    let certainty = match error.certainty() {
        Certainty::NotApplied => "not_applied",
        Certainty::Unknown => "unknown",
    };
    let retry = match error.retry() {
        Retry::Never => "never",
        Retry::Anytime => "anytime",
        Retry::After(_) => "after",
    };
    let code = error.code().map_or("none", Code::as_str);
    format!("{kind} certainty={certainty} retry={retry} code={code} {error}")
}
