//! Translates error responses between the names of HTTP and those of the native protocol. Both have the same
//! errors.

use super::request::Op;
use crate::wire::code::{Applied, Code};
use crate::wire::problem::Problem;
use kunci_types::{LeaseEnd, ProofFault, SessionFault};

/// The most bytes of an error's `detail` before percent-encoding, so that the line stays within the protocol's length limit.
const DETAIL_BYTES_MAX: usize = 512;
/// The most bytes of `detail`, `reason` and `resource` together, before percent-encoding.
const TEXTS_BYTES_MAX: usize = 768;

/// The request fields whose names differ: the name in the native protocol, and the one in JSON.
const FIELDS: [(&str, &str); 10] = [
    ("lease_s", "leaseDurationMs"),
    ("lease_s", "ttlMs"),
    ("wait_s", "waitTimeoutMs"),
    ("delay", "lockDelayMs"),
    ("key", "resource"),
    ("also", "resources"),
    ("close", "closeMs"),
    ("every", "everyMs"),
    ("at_least", "atLeastMs"),
    ("retry_after", "retryAfterMs"),
];

/// The code and the reason that a line has for this error response.
pub(super) fn code_and_reason(op: Option<Op>, problem: &Problem) -> (&str, Option<&str>) {
    // A repeated transfer may report that the new lease has ended, with its token. That says nothing about the
    // lease in the request.
    let is_of_a_lease = matches!(
        (op, problem.fencing_token),
        (Some(Op::Renew | Op::Release), _) | (Some(Op::Transfer), None)
    );
    match problem.reason.as_deref() {
        Some(reason) if is_of_a_lease && code_of_reason(reason) == Some(problem.code) => (reason, None),
        reason => (problem.code.as_str(), reason),
    }
}

/// The error for this code. An unknown code of a later release becomes the reason, because all that is known is
/// that the request was refused.
pub(super) fn problem_from_code(word: String, detail: String) -> Problem {
    if let Some(code) = Code::read(&word) {
        return Problem::new(code, detail);
    }
    let code = code_of_reason(&word).unwrap_or(Code::OutcomeUnknown);
    Problem { reason: Some(word), ..Problem::new(code, detail) }
}

/// The code that this reason stands for: a refused renewal, release or transfer has its reason in place of the code.
fn code_of_reason(reason: &str) -> Option<Code> {
    let ended = LeaseEnd::parse(reason).map(|_| Code::LeaseEnded);
    ended.or_else(|| ProofFault::parse(reason).map(|_| Code::NotHolder))
}

/// Adds the fields that an error of this operation has over HTTP and not in the native protocol, such as `acquired: false`.
pub(super) fn with_operation_fields(op: Option<Op>, problem: Problem) -> Problem {
    let no = (problem.applied == Applied::No).then_some(false);
    let is_of_session = problem.reason.as_deref().and_then(SessionFault::parse).is_some();
    match op {
        // Only a retry of an acquire can find its lease ended, so this is a repeated response.
        Some(Op::Acquire) if problem.code == Code::LeaseEnded && !is_of_session => {
            Problem { acquired: no, repeated: Some(true), ..problem }
        }
        Some(Op::Acquire) => Problem { acquired: no, ..problem },
        Some(Op::Renew) => Problem { renewed: no, ..problem },
        Some(Op::Release) => Problem { released: no, ..problem },
        _ => problem,
    }
}

/// Translates a field's JSON name to its name in the native protocol.
pub(super) fn native_field_name(field: &str) -> &str {
    FIELDS.iter().find(|(_, there)| *there == field).map_or(field, |(here, _)| here)
}

/// Translates a field's name in the native protocol to its JSON name.
pub(super) fn json_field_name(field: String) -> String {
    FIELDS.iter().find(|(here, _)| *here == field).map_or(field, |(_, there)| (*there).to_owned())
}

/// The error's `detail`, truncated to fit in a line.
pub(super) fn short_detail(problem: &Problem) -> &str {
    let others: usize = problem.reason.iter().chain(&problem.resource).map(String::len).sum();
    let room = TEXTS_BYTES_MAX.saturating_sub(others).min(DETAIL_BYTES_MAX);
    &problem.detail[..problem.detail.floor_char_boundary(room)]
}
