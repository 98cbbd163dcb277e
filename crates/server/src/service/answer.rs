//! Makes answers from the replies to renewals.

use super::refusal;
use crate::wall_clock;
use kunci_api::{Problem, RenewBody, RenewResult};
use kunci_core::reply::{HoldLimit, RenewReply};
use kunci_types::ResourceName;

/// The answer to one renewal, or why the lease isn't the caller's.
pub(super) fn renewed(reply: &RenewReply, revision: u64) -> Result<RenewBody, Box<Problem>> {
    match reply {
        RenewReply::Renewed { remaining_ms, hold_limit, queue_length } => Ok(RenewBody {
            renewed: true,
            new_expires_at: Some(wall_clock::in_ms(*remaining_ms)),
            remaining_ms: *remaining_ms,
            queue_length: *queue_length,
            is_final: *hold_limit == HoldLimit::Reached,
            revision: Some(revision),
        }),
        RenewReply::NotHolder(why) => Err(not_renewed(refusal::not_holder(*why))),
        RenewReply::OutOfPolicy(out) => Err(not_renewed(refusal::out_of_policy(*out))),
    }
}

fn not_renewed(problem: Problem) -> Box<Problem> {
    Box::new(Problem { renewed: Some(false), ..problem })
}

/// The result for a lease that the caller may not renew.
pub(super) fn not_renewed_result(resource: &ResourceName, problem: Problem, revision: u64) -> RenewResult {
    RenewResult {
        resource: resource.to_string(),
        renewed: false,
        new_expires_at: None,
        remaining_ms: None,
        queue_length: None,
        is_final: false,
        problem: Some(Problem { revision: Some(revision), ..*not_renewed(problem) }),
    }
}

pub(super) fn renew_result(resource: &ResourceName, reply: &RenewReply, revision: u64) -> RenewResult {
    match renewed(reply, revision) {
        Ok(body) => RenewResult {
            resource: resource.to_string(),
            renewed: true,
            new_expires_at: body.new_expires_at,
            remaining_ms: Some(body.remaining_ms),
            queue_length: Some(body.queue_length),
            is_final: body.is_final,
            problem: None,
        },
        Err(problem) => not_renewed_result(resource, *problem, revision),
    }
}
