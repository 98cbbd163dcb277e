//! Builds scripted histories, for the checks' own tests.
//!
//! Times are in milliseconds; each lease id is made from its token, and each request id from its owner and token.

use crate::history::{
    AskedMode, AskedScope, Operation, Position, RecordedAnswer, RecordedCall, RecordedOutcome,
};
use serde_json::{Value, json};

/// The TTL of every lease in a script, in ms.
pub(super) const TTL_MS: u64 = 1_000;

/// Calls in the order written.
#[derive(Default)]
pub(super) struct Script {
    calls: Vec<RecordedCall>,
    began_ms: u64,
    ended_ms: u64,
    /// The largest token so far. Scripted reads report it as their revision.
    revision: u64,
}

impl Script {
    pub(super) fn new() -> Self {
        Self::default()
    }

    pub(super) fn calls(&self) -> Vec<RecordedCall> {
        self.calls.clone()
    }

    /// When the next call begins and ends.
    pub(super) fn at(&mut self, began_ms: u64, ended_ms: u64) -> &mut Self {
        (self.began_ms, self.ended_ms) = (began_ms, ended_ms);
        self
    }

    /// Adds a grant that isn't a repeated answer. Its revision is its token, and `at` is its log position.
    pub(super) fn grant(&mut self, resource: &str, owner: &str, token: u64, at: (u64, u32)) {
        self.add(acquire(resource, owner, token, 0), granted(token, token, false), at);
    }

    /// As `grant`, with a lock-delay in ms.
    pub(super) fn grant_with_delay(
        &mut self,
        resource: &str,
        (owner, token): (&str, u64),
        delay: u64,
        at: (u64, u32),
    ) {
        let mut op = acquire(resource, owner, token, 0);
        if let Operation::Acquire { delay_ms, .. } = &mut op {
            *delay_ms = delay;
        }
        self.add(op, granted(token, token, false), at);
    }

    /// As `grant`, in the given mode and to the owner `a`.
    pub(super) fn grant_in(
        &mut self,
        resource: &str,
        mode: AskedMode,
        (token, epoch): (u64, u64),
        at: (u64, u32),
    ) {
        let (status, mut body) = granted(token, token, false);
        body["mode"] = match mode {
            AskedMode::Exclusive => Value::Null,
            AskedMode::Shared => json!("shared"),
            AskedMode::Permits { .. } => json!("permits"),
        };
        body["fenceEpoch"] = json!(epoch);
        self.add(try_in(resource, mode, token), (status, body), at);
    }

    /// A waiter's grant of two resources, to the owner `a`.
    pub(super) fn grant_several(&mut self, (first, second): (&str, &str), token: u64, at: (u64, u32)) {
        let mut op = acquire(first, "a", token, 60_000);
        if let Operation::Acquire { also, .. } = &mut op {
            also.push(second.to_owned());
        }
        self.add(op, granted(token, token + 1, false), at);
    }

    /// A refused acquire that doesn't wait.
    pub(super) fn try_refused(&mut self, resource: &str, mode: AskedMode, code: &str, at: (u64, u32)) {
        let body = json!({ "code": code, "applied": "no", "revision": self.revision });
        self.add(try_in(resource, mode, 0), (409, body), at);
    }

    pub(super) fn transferred(&mut self, resource: &str, (old, new): (u64, u64), at: (u64, u32)) {
        let (resource, to, request) = (resource.to_owned(), "heir".to_owned(), format!("heir-{new}"));
        let op = Operation::Transfer { resource, lease: lease(old), to, request, ttl_ms: TTL_MS };
        self.add(op, granted(new, new, false), at);
    }

    /// A release after which the lease's resources stay closed.
    pub(super) fn released_closing(&mut self, resource: &str, token: u64, close_ms: u64, at: (u64, u32)) {
        let op = Operation::Release { resource: resource.to_owned(), lease: lease(token), close_ms };
        self.add(op, (200, json!({ "released": true, "revision": self.revision + 1 })), at);
    }

    /// A closure whose id is its prefix.
    pub(super) fn closed(&mut self, prefix: &str, for_ms: Option<u64>, at: (u64, u32)) {
        let op =
            Operation::Close { id: prefix.to_owned(), scope: AskedScope::Prefix(prefix.to_owned()), for_ms };
        self.add(op, (200, json!({ "revision": self.revision + 1 })), at);
    }

    pub(super) fn opened(&mut self, id: &str, at: (u64, u32)) {
        self.add(Operation::Open { id: id.to_owned() }, (200, json!({ "revision": self.revision + 1 })), at);
    }

    /// Takes the answer of the last call away.
    pub(super) fn lose_answer(&mut self) {
        if let Some(call) = self.calls.last_mut() {
            call.outcome = RecordedOutcome::Unknown("lost".to_owned());
        }
    }

    /// A waiter's grant.
    pub(super) fn grant_after_wait(&mut self, resource: &str, owner: &str, token: u64, at: (u64, u32)) {
        self.add(acquire(resource, owner, token, 60_000), granted(token, token, false), at);
    }

    /// A retry of the acquire that was granted the token `of`. Its answer has the token `reported`.
    pub(super) fn grant_again(
        &mut self,
        resource: &str,
        owner: &str,
        (of, reported): (u64, u64),
        at: (u64, u32),
    ) {
        self.add(acquire(resource, owner, of, 0), granted(reported, reported, true), at);
    }

    pub(super) fn renewed(&mut self, resource: &str, token: u64, revision: u64, at: (u64, u32)) {
        let renew = Operation::Renew { resource: resource.to_owned(), lease: lease(token) };
        self.add(renew, (200, json!({ "renewed": true, "remainingMs": TTL_MS, "revision": revision })), at);
    }

    pub(super) fn released(&mut self, resource: &str, token: u64, revision: u64, at: (u64, u32)) {
        self.add(release(resource, token), (200, json!({ "released": true, "revision": revision })), at);
    }

    pub(super) fn released_already(&mut self, resource: &str, token: u64, revision: u64, at: (u64, u32)) {
        let body = json!({ "released": true, "already": true, "revision": revision });
        self.add(release(resource, token), (200, body), at);
    }

    /// A renewal that is refused.
    pub(super) fn renew_refused(
        &mut self,
        resource: &str,
        token: u64,
        (code, reason): (&str, &str),
        at: (u64, u32),
    ) {
        let renew = Operation::Renew { resource: resource.to_owned(), lease: lease(token) };
        let body = json!({ "code": code, "reason": reason, "applied": "no", "revision": self.revision });
        self.add(renew, (409, body), at);
    }

    /// A refused acquire whose request id is made from `owner` and `token`, like that of the grant of this token.
    pub(super) fn acquire_refused(
        &mut self,
        resource: &str,
        (owner, token): (&str, u64),
        code: &str,
        at: (u64, u32),
    ) {
        let body = json!({ "code": code, "applied": "no", "revision": self.revision });
        self.add(acquire(resource, owner, token, 500), (409, body), at);
    }

    /// A change of the policy whose answer was lost.
    pub(super) fn change_policy_unknown(&mut self) {
        self.push(
            Operation::ChangePolicy { replaces: 0, policy: json!({}) },
            RecordedOutcome::Unknown("lost".to_owned()),
        );
    }

    /// A release whose answer was lost.
    pub(super) fn release_unknown(&mut self, resource: &str, token: u64) {
        self.push(release(resource, token), RecordedOutcome::Unknown("lost".to_owned()));
    }

    /// An acquire whose answer was lost.
    pub(super) fn acquire_unknown(&mut self, resource: &str, owner: &str, token: u64) {
        self.push(acquire(resource, owner, token, 0), RecordedOutcome::Unknown("lost".to_owned()));
    }

    pub(super) fn status_free(&mut self, resource: &str, at: (u64, u32)) {
        let body = json!({ "held": false, "queueLength": 0, "revision": self.revision });
        self.add(Operation::Status { resource: resource.to_owned() }, (200, body), at);
    }

    pub(super) fn status_held(&mut self, resource: &str, holder: &str, token: u64, at: (u64, u32)) {
        self.status(resource, (holder, token, TTL_MS), at);
    }

    pub(super) fn status(
        &mut self,
        resource: &str,
        (holder, token, remaining_ms): (&str, u64, u64),
        at: (u64, u32),
    ) {
        let body = json!({ "held": true, "holder": holder, "fencingToken": token, "remainingMs": remaining_ms,
            "ttlMs": TTL_MS, "queueLength": 0, "revision": self.revision });
        self.add(Operation::Status { resource: resource.to_owned() }, (200, body), at);
    }

    pub(super) fn queue(&mut self, resource: &str, owners: &[&str], at: (u64, u32)) {
        let waiters: Vec<_> =
            owners.iter().map(|owner| json!({ "owner": owner, "attached": true })).collect();
        let body = json!({ "waiters": waiters, "revision": self.revision });
        self.add(Operation::Queue { resource: resource.to_owned() }, (200, body), at);
    }

    fn add(&mut self, op: Operation, (status, body): (u16, Value), (index, place): (u64, u32)) {
        self.revision = self.revision.max(body["revision"].as_u64().unwrap_or_default());
        let position = Some(Position { index, place });
        self.push(op, RecordedOutcome::Answer(RecordedAnswer { status, position, leader: None, body }));
    }

    fn push(&mut self, op: Operation, outcome: RecordedOutcome) {
        let number = self.calls.len() as u64;
        let (began_us, ended_us) = (self.began_ms * 1_000, self.ended_ms * 1_000);
        self.calls.push(RecordedCall { number, client: number, node: 1, began_us, ended_us, op, outcome });
    }
}

pub(super) fn permits(count: u64, of: u64) -> AskedMode {
    AskedMode::Permits { count, of }
}

fn try_in(resource: &str, asked: AskedMode, token: u64) -> Operation {
    let mut op = acquire(resource, "a", token, 0);
    if let Operation::Acquire { mode, .. } = &mut op {
        *mode = asked;
    }
    op
}

fn lease(token: u64) -> String {
    format!("lease-{token}")
}

fn acquire(resource: &str, owner: &str, token: u64, wait_ms: u64) -> Operation {
    let request = format!("{owner}-{token}");
    Operation::Acquire {
        resource: resource.to_owned(),
        owner: owner.to_owned(),
        request,
        also: Vec::new(),
        mode: AskedMode::Exclusive,
        ttl_ms: TTL_MS,
        wait_ms,
        delay_ms: 0,
    }
}

fn release(resource: &str, token: u64) -> Operation {
    Operation::Release { resource: resource.to_owned(), lease: lease(token), close_ms: 0 }
}

fn granted(token: u64, revision: u64, repeated: bool) -> (u16, Value) {
    let body = json!({ "acquired": true, "leaseId": lease(token), "fencingToken": token, "remainingMs": TTL_MS,
        "repeated": repeated, "revision": revision });
    (200, body)
}
