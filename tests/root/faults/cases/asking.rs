//! The recorded calls with which a test acquires, renews, releases and reads locks.

use super::scene::{ALL, Scene};
use crate::client::{Caller, TRIES, begin, block_on, join, new_caller};
use crate::testbed::call;
use kunci_harness::{HANG, finished, until};
use kunci_oracle::{AskedMode, Operation, ParsedAnswer, RecordedAnswer, RecordedOutcome};
use serde_json::json;
use std::thread::JoinHandle;

/// A TTL or a wait that doesn't run out during a test.
const ENDLESS_MS: u64 = 1_800_000;

/// The parameters of an acquire.
#[derive(Clone)]
pub(super) struct Ask {
    pub(super) resource: String,
    pub(super) owner: String,
    pub(super) ttl_ms: u64,
    pub(super) wait_ms: u64,
}

/// An acquire whose wait and lease don't run out.
pub(super) fn ask(resource: &str, owner: &str) -> Ask {
    Ask { resource: resource.to_owned(), owner: owner.to_owned(), ttl_ms: ENDLESS_MS, wait_ms: ENDLESS_MS }
}

impl Ask {
    /// Builds the acquire. Its request id is made of owner and resource, so the same pair always means the same request.
    pub(super) fn op(&self) -> Operation {
        Operation::Acquire {
            resource: self.resource.clone(),
            also: Vec::new(),
            mode: AskedMode::Exclusive,
            owner: self.owner.clone(),
            request: format!("{}-{}", self.owner, self.resource),
            ttl_ms: self.ttl_ms,
            wait_ms: self.wait_ms,
            delay_ms: 0,
        }
    }

    /// Acquires the lease with retries, and must get it.
    pub(super) async fn acquire(self, caller: &mut Caller) -> Mine {
        match caller.settle(&self.op(), TRIES).await {
            Some((ParsedAnswer::Granted { token, lease, .. }, _)) => {
                Mine { resource: self.resource, token, lease }
            }
            other => panic!("{} doesn't get {}: {other:?}", self.owner, self.resource),
        }
    }
}

/// A lease that a test holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Mine {
    pub(super) resource: String,
    pub(super) token: u64,
    pub(super) lease: String,
}

impl Mine {
    pub(super) fn renewal(&self) -> Operation {
        Operation::Renew { resource: self.resource.clone(), lease: self.lease.clone() }
    }

    /// Renews it with retries, and must succeed.
    pub(super) async fn renew(&self, caller: &mut Caller) {
        let answer = caller.settle(&self.renewal(), TRIES).await;
        assert!(matches!(answer, Some((ParsedAnswer::Renewed { .. }, _))), "{self:?}: {answer:?}");
    }

    /// Lets the log grow quickly, with one call that renews this lease many times.
    pub(super) fn fill_log(&self, node: usize) {
        let lease = json!({ "resource": self.resource, "leaseId": self.lease });
        call(node, "POST", "/leases/renew", Some(&json!({ "leases": vec![lease; 8_000] })));
    }
}

/// Each call has a new client, which asks only the `nodes` named. It waits for each answer, so it must be able to reach them.
impl Scene {
    pub(super) fn client(&self, nodes: &[usize]) -> Caller {
        self.last_client.update(|last| last + 1);
        new_caller(self.last_client.get(), nodes, &self.history).with_timeout(HANG)
    }

    /// Makes one call, and returns its answer if there was one.
    pub(super) fn once(&self, node: usize, op: &Operation) -> Option<RecordedAnswer> {
        match block_on(finished(self.client(&[node]).once(op))) {
            RecordedOutcome::Answer(answer) => Some(answer),
            RecordedOutcome::NotSent(_) | RecordedOutcome::Unknown(_) => None,
        }
    }

    /// Repeats a call until its answer is final.
    pub(super) fn settle(&self, nodes: &[usize], op: &Operation) -> ParsedAnswer {
        block_on(finished(self.client(nodes).settle(op, TRIES))).expect("the call is decided").0
    }

    /// Begins an acquire that must be granted in the end.
    pub(super) fn begin_acquire(&self, nodes: &[usize], ask: Ask) -> JoinHandle<Mine> {
        let mut caller = self.client(nodes);
        begin(async move || ask.acquire(&mut caller).await)
    }

    #[track_caller]
    pub(super) fn acquire(&self, nodes: &[usize], ask: Ask) -> Mine {
        join(self.begin_acquire(nodes, ask))
    }

    #[track_caller]
    pub(super) fn release(&self, nodes: &[usize], mine: &Mine) {
        let Mine { resource, lease, .. } = mine.clone();
        let answer = self.settle(nodes, &Operation::Release { resource, lease, close_ms: 0 });
        assert!(matches!(answer, ParsedAnswer::Released { .. }), "{mine:?}: {answer:?}");
    }

    pub(super) fn renew(&self, mine: &Mine) {
        block_on(finished(mine.renew(&mut self.client(ALL))));
    }

    /// Fails unless the status of the lease's resource names it as the holder.
    #[track_caller]
    pub(super) fn expect_held(&self, nodes: &[usize], mine: &Mine) {
        let answer = self.settle(nodes, &Operation::Status { resource: mine.resource.clone() });
        let ParsedAnswer::Status { held, .. } = answer else { panic!("{answer:?} is no status") };
        assert_eq!(held.map(|held| held.token), Some(mine.token), "{mine:?} at {nodes:?}");
    }

    /// Waits until the queue has these owners in this order, each attached or not as given.
    #[track_caller]
    pub(super) fn await_queue(&self, nodes: &[usize], resource: &str, expected: &[(&str, bool)]) {
        until(&format!("the queue is {expected:?}"), || {
            let answer = self.settle(nodes, &Operation::Queue { resource: resource.to_owned() });
            let ParsedAnswer::Queue { waiters } = answer else { panic!("{answer:?} is no queue") };
            waiters.iter().map(|(owner, attached)| (owner.as_str(), *attached)).eq(expected.iter().copied())
        });
    }
}
