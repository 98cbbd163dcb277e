//! Short helpers with which a test acquires, renews, releases and reads locks.

use crate::client::{Caller, new_caller};
use kunci_oracle::{
    AskedMode, History, HolderInfo, Operation, ParsedAnswer, RecordedAnswer, RecordedOutcome,
};
use std::net::SocketAddr;
use std::time::Duration;

/// The ids of clients that a test creates itself begin here.
const FIRST_NAME: u64 = 100;

/// A client that a test creates itself.
pub(super) fn client(number: u64, addresses: &[SocketAddr], history: &History) -> Caller {
    new_caller(FIRST_NAME + number, addresses, history)
}

/// The parameters of an acquire.
#[derive(Clone, Copy)]
pub(super) struct Ask<'a> {
    pub(super) resource: &'a str,
    pub(super) owner: &'a str,
    pub(super) ttl_ms: u64,
    pub(super) wait_ms: u64,
}

impl Ask<'_> {
    /// Builds the acquire. Its request id is made of owner and resource, so the same pair always means the same request.
    pub(super) fn op(self) -> Operation {
        Operation::Acquire {
            resource: self.resource.to_owned(),
            also: Vec::new(),
            mode: AskedMode::Exclusive,
            owner: self.owner.to_owned(),
            request: format!("{}-{}", self.owner, self.resource),
            ttl_ms: self.ttl_ms,
            wait_ms: self.wait_ms,
            delay_ms: 0,
        }
    }
}

/// A lease that a test holds.
#[derive(Clone, Debug)]
pub(super) struct Mine {
    pub(super) resource: String,
    pub(super) token: u64,
    pub(super) lease: String,
}

impl Mine {
    pub(super) fn renew(&self) -> Operation {
        Operation::Renew { resource: self.resource.clone(), lease: self.lease.clone() }
    }

    pub(super) fn release(&self) -> Operation {
        Operation::Release { resource: self.resource.clone(), lease: self.lease.clone(), close_ms: 0 }
    }
}

/// Acquires a lease with retries, and must get it.
pub(super) async fn acquire(caller: &mut Caller, ask: Ask<'_>) -> Mine {
    match caller.settle(&ask.op(), 200).await {
        Some((ParsedAnswer::Granted { token, lease, .. }, _)) => {
            Mine { resource: ask.resource.to_owned(), token, lease }
        }
        other => panic!("{} doesn't get {}: {other:?}", ask.owner, ask.resource),
    }
}

/// Releases a lease with retries, and must succeed.
pub(super) async fn release(caller: &mut Caller, mine: &Mine) {
    let response = caller.settle(&mine.release(), 100).await;
    assert!(
        matches!(response, Some((ParsedAnswer::Released { .. }, _))),
        "{mine:?} isn't released: {response:?}"
    );
}

/// Renews `times` times at this interval, and must succeed every time.
pub(super) async fn keep(caller: &mut Caller, mine: &Mine, every: Duration, times: u32) {
    for _ in 0..times {
        tokio::time::sleep(every).await;
        let response = caller.settle(&mine.renew(), 100).await;
        assert!(
            matches!(response, Some((ParsedAnswer::Renewed { .. }, _))),
            "{mine:?} isn't renewed: {response:?}"
        );
    }
}

/// The status of a resource, from the first node that can answer.
pub(super) async fn status(caller: &mut Caller, resource: &str) -> Option<HolderInfo> {
    match caller.settle(&Operation::Status { resource: resource.to_owned() }, 200).await {
        Some((ParsedAnswer::Status { held, .. }, _)) => held,
        other => panic!("{resource} has no status: {other:?}"),
    }
}

/// The answer of one call, if there was one.
pub(super) fn answer(outcome: RecordedOutcome) -> Option<RecordedAnswer> {
    match outcome {
        RecordedOutcome::Answer(answer) => Some(answer),
        RecordedOutcome::NotSent(_) | RecordedOutcome::Unknown(_) => None,
    }
}
