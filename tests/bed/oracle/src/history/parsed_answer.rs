//! Parses the JSON of answers.

use super::call::RecordedAnswer;
use super::operation::Operation;
use serde_json::Value;

/// The oldest holder of a resource, as an answer shows it.
#[derive(Clone, Debug, PartialEq)]
pub struct HolderInfo {
    /// The holder's fencing token.
    pub token: u64,
    /// The holder's name.
    pub holder: String,
    /// How long the lease lasts, in ms.
    pub remaining_ms: u64,
    /// The lease's TTL, in ms; errors leave it out.
    pub ttl_ms: Option<u64>,
    /// How many hold the resource.
    pub count: u64,
}

/// An error.
#[derive(Clone, Debug, PartialEq)]
pub struct ParsedRefusal {
    /// The stable code.
    pub code: String,
    /// How a lease ended.
    pub reason: Option<String>,
    /// Who holds the resource.
    pub held: Option<HolderInfo>,
    /// The token in the error.
    pub token: Option<u64>,
    /// The remaining time in the error, in ms.
    pub remaining_ms: Option<u64>,
}

#[derive(Clone, Debug, PartialEq)]
pub enum ParsedAnswer {
    /// The caller, or the recipient of a transfer, holds the lock. `epoch` is the number that the holder shows to a fence.
    Granted { token: u64, epoch: u64, lease: String, remaining_ms: u64, repeated: bool },
    /// The caller is in the queue.
    Queued { place: u64 },
    /// The lease goes on.
    Renewed { remaining_ms: u64 },
    /// The lease is over.
    Released { already: bool },
    /// The request is cancelled.
    Cancelled,
    /// The closure is in force.
    Closed,
    /// The closure is over, by this call or before it.
    Opened,
    /// The holder of the resource, if there is one. Without one, a lock-delay may run.
    Status { held: Option<HolderInfo>, queue_length: u64 },
    /// The owners of the waiters, and whether each is attached.
    Queue { waiters: Vec<(String, bool)> },
    /// Resources and their holders, and whether the list is complete.
    List { locks: Vec<(String, Option<HolderInfo>)>, is_whole: bool },
    /// The policy in force, and the revision at which it was set.
    Policy { since: u64, limits: Value },
    /// It was refused.
    Refused(ParsedRefusal),
}

/// The codes of errors that follow from the replicated state. Only these errors have a position in the log's order.
const DECIDED: [&str; 13] = [
    "held",
    "lock_delay",
    "closed",
    "waiters_ahead",
    "other_mode",
    "timed_out",
    "cancelled",
    "superseded",
    "lease_ended",
    "request_id_reused",
    "not_holder",
    "out_of_policy",
    "over_limit",
];

impl ParsedAnswer {
    /// Reads an answer to `op`.
    ///
    /// # Errors Says what is missing. An answer that can't be parsed counts as a failed check too.
    pub fn read(op: &Operation, answer: &RecordedAnswer) -> Result<Self, String> {
        let body = &answer.body;
        let missing = |what: &str| format!("status {} without {what}: {body}", answer.status);
        let number = |name: &str| body[name].as_u64().ok_or_else(|| missing(name));
        match (answer.status, op) {
            (200, Operation::Acquire { .. } | Operation::Cancel { .. } | Operation::Transfer { .. })
                if body["acquired"] == true =>
            {
                Ok(Self::Granted {
                    token: number("fencingToken")?,
                    epoch: number(if body["mode"].is_null() { "fencingToken" } else { "fenceEpoch" })?,
                    lease: body["leaseId"].as_str().ok_or_else(|| missing("leaseId"))?.to_owned(),
                    remaining_ms: number("remainingMs")?,
                    repeated: body["repeated"] == true || matches!(op, Operation::Cancel { .. }),
                })
            }
            (202, Operation::Acquire { .. }) => Ok(Self::Queued { place: number("position")? }),
            (200, Operation::Renew { .. }) if body["renewed"] == true => {
                Ok(Self::Renewed { remaining_ms: number("remainingMs")? })
            }
            (200, Operation::Release { .. }) if body["released"] == true => {
                Ok(Self::Released { already: body["already"] == true })
            }
            (200, Operation::Cancel { .. }) if body["cancelled"] == true => Ok(Self::Cancelled),
            (200, Operation::Close { .. }) => Ok(Self::Closed),
            (200, Operation::Open { .. }) => Ok(Self::Opened),
            (200, Operation::Status { .. }) => {
                Ok(Self::Status { held: held(body), queue_length: number("queueLength")? })
            }
            (200, Operation::Queue { .. }) => {
                let waiters = body["waiters"].as_array().ok_or_else(|| missing("waiters"))?;
                let waiter = |waiter: &Value| {
                    (waiter["owner"].as_str().unwrap_or_default().to_owned(), waiter["attached"] == true)
                };
                Ok(Self::Queue { waiters: waiters.iter().map(waiter).collect() })
            }
            (200, Operation::List { .. }) => {
                let locks = body["locks"].as_array().ok_or_else(|| missing("locks"))?;
                let lock =
                    |lock: &Value| (lock["resource"].as_str().unwrap_or_default().to_owned(), held(lock));
                Ok(Self::List { locks: locks.iter().map(lock).collect(), is_whole: body["next"].is_null() })
            }
            (200, Operation::Policy | Operation::ChangePolicy { .. }) => {
                Ok(Self::Policy { since: number("policyRevision")?, limits: body["policy"].clone() })
            }
            (400.., _) => Ok(Self::Refused(refused(answer).ok_or_else(|| missing("code"))?)),
            _ => Err(missing("what such a call is answered")),
        }
    }

    /// Whether the answer follows from the replicated state, so that its position orders it among the other answers. The position
    /// of any other answer only tells how much of the log the node had applied.
    pub fn is_decided(&self) -> bool {
        match self {
            Self::Refused(refused) => DECIDED.contains(&refused.code.as_str()),
            _ => true,
        }
    }
}

fn held(body: &Value) -> Option<HolderInfo> {
    (body["held"] == true).then(|| HolderInfo {
        token: body["fencingToken"].as_u64().unwrap_or_default(),
        holder: body["holder"].as_str().unwrap_or_default().to_owned(),
        remaining_ms: body["remainingMs"].as_u64().unwrap_or_default(),
        ttl_ms: body["ttlMs"].as_u64(),
        count: body["holderCount"].as_u64().unwrap_or(1),
    })
}

fn refused(answer: &RecordedAnswer) -> Option<ParsedRefusal> {
    let body = &answer.body;
    let token = body["fencingToken"].as_u64();
    let remaining_ms = body["remainingMs"].as_u64();
    let held = body["holder"].as_str().and_then(|holder| {
        Some(HolderInfo {
            token: token?,
            holder: holder.to_owned(),
            remaining_ms: remaining_ms?,
            ttl_ms: None,
            count: body["holders"].as_u64().unwrap_or(1),
        })
    });
    Some(ParsedRefusal {
        code: answer.code()?.to_owned(),
        reason: body["reason"].as_str().map(str::to_owned),
        held,
        token,
        remaining_ms,
    })
}
