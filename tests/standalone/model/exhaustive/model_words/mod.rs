//! Turns the model's actions into log entries, and defines the names in them.

use super::{Action, Bound, Fixture, STEP_MS, TTL_MS, WAIT_MS};
use kunci_core::RequestKey;
use kunci_core::command::{
    Abandon, Acquire, Cancel, CloseResources, Command, Departure, Detach, Entry, ForceRelease, Handover,
    LeaseLasts, OpenResources, Proof, Release, Renew, Renewal, RequestIdFrom, Transfer,
};
use kunci_types::{
    Attempt, Caller, CloseFor, ClosureId, FencingToken, LeaseId, LockDelay, LockSet, Owner, Reason,
    RequestId, ResourceName, ResourceScope, Ttl, Wait,
};
use std::sync::LazyLock;

/// How long a closure lasts, and how long after its grant a release keeps a resource closed.
pub(crate) const CLOSE_MS: u64 = 2_000;
/// In place of a call's number in the id of a lease that a transfer makes.
const TRANSFERRED: u64 = 9;

impl Bound {
    pub(crate) fn entry(&self, fixture: &mut Fixture, action: Action) -> Entry {
        let now = fixture.table.now();
        let later = now.plus_ms(STEP_MS);
        let close_for = Some(CloseFor::from_ms(CLOSE_MS));
        let (now, command) = match action {
            Action::Try(request) => (now, Some(self.acquire(fixture, request, Wait::Try))),
            Action::Wait(request) => (now, Some(self.acquire(fixture, request, Wait::UpToMs(WAIT_MS)))),
            Action::Renew(request) => (now, Some(self.renew(fixture, request))),
            Action::StepAndRenew(request) => (later, Some(self.renew(fixture, request))),
            Action::Release(request) => (now, Some(self.release(fixture, request, None))),
            Action::ReleaseAndClose(request) => (now, Some(self.release(fixture, request, close_for))),
            Action::Transfer(request) => (now, Some(self.transfer(fixture, request))),
            Action::Close => {
                let ((id, scope), reason) = (self.closure(), Reason::from_log("why"));
                (now, Some(Command::Close(CloseResources { id, scope, reason, close_for })))
            }
            Action::Open => {
                let (id, scope) = self.closure();
                (now, Some(Command::Open(OpenResources::Closure { id, scope })))
            }
            Action::Cancel(request) => {
                let resource = self.named(request);
                let (caller, request_id) = (caller(request), request_id());
                (now, Some(Command::Cancel(Cancel { resource, caller, request_id })))
            }
            Action::Detach { request, call } => {
                let (request, attempt) = (key(request), attempt(request, call));
                (now, Some(Command::Detach(Detach { request, attempt, departure: Departure::Lost })))
            }
            Action::Abandon(request) => {
                let call = fixture.memory.requests[request].calls - 1;
                let (request, attempt) = (key(request), attempt(request, call));
                (now, Some(Command::Abandon(Abandon { request, attempt })))
            }
            Action::Force(request) => {
                let token =
                    FencingToken::presented(fixture.memory.requests[request].lease.unwrap().token).unwrap();
                let (resource, reason) = (self.named(request), Reason::from_log("why"));
                (
                    now,
                    Some(Command::ForceRelease(ForceRelease {
                        resource,
                        token,
                        reason,
                        handover: Handover::Now,
                    })),
                )
            }
            Action::TakeOver => (now, Some(Command::TakeOver)),
            Action::StepAndTakeOver => (later, Some(Command::TakeOver)),
            Action::Step | Action::Restore => (later, None),
        };
        Entry::new(now, command.into_iter().collect())
    }

    fn acquire(&self, fixture: &mut Fixture, request: usize, wait: Wait) -> Command {
        let call = fixture.memory.requests[request].calls;
        fixture.memory.requests[request].calls += 1;
        let resources = self.asks[request].resources.iter().map(|at| resource(*at).clone()).collect();
        Command::Acquire(Acquire {
            locks: LockSet::new(resources, self.asks[request].mode).unwrap(),
            caller: caller(request),
            owner: owner(request),
            request_id: request_id(),
            lasts: LeaseLasts::ForTtl,
            job: None,
            request_id_from: RequestIdFrom::Client,
            ttl: Some(Ttl::from_ms(TTL_MS)),
            wait,
            lock_delay: LockDelay::from_ms(self.lock_delay_ms),
            metadata: None,
            lease_id: lease_id(request, call),
            attempt: attempt(request, call),
            session: None,
        })
    }

    fn renew(&self, fixture: &Fixture, request: usize) -> Command {
        let (resource, proof) = (self.named(request), Proof::LeaseId(granted(fixture, request)));
        Command::Renew(Renew { leases: vec![Renewal { resource, proof, ttl: None }] })
    }

    fn release(&self, fixture: &Fixture, request: usize, close_for: Option<CloseFor>) -> Command {
        let (resource, proof) = (self.named(request), Proof::LeaseId(granted(fixture, request)));
        Command::Release(Release { resource, proof, close_for, session: None, report: None })
    }

    /// Transfers the lease to its own owner, because the checker identifies a request by its owner.
    fn transfer(&self, fixture: &Fixture, request: usize) -> Command {
        Command::Transfer(Transfer {
            resource: self.named(request),
            lease_id: granted(fixture, request),
            request_id: request_id(),
            to_caller: caller(request),
            to_owner: owner(request),
            ttl: None,
            new_lease_id: lease_id(request, TRANSFERRED),
        })
    }

    fn closure(&self) -> (ClosureId, ResourceScope) {
        (ClosureId::from_log("m"), ResourceScope::Resource(resource(self.closes.unwrap()).clone()))
    }

    /// The resource by which a request is named: its last, since any will do.
    fn named(&self, request: usize) -> ResourceName {
        resource(*self.asks[request].resources.last().unwrap()).clone()
    }
}

fn granted(fixture: &Fixture, request: usize) -> LeaseId {
    lease_id(request, fixture.memory.requests[request].granted.unwrap())
}

pub(crate) fn index(number: u64) -> usize {
    usize::try_from(number).unwrap()
}

pub(crate) fn resource(at: usize) -> &'static ResourceName {
    static NAMES: LazyLock<[ResourceName; 3]> = LazyLock::new(|| ["r", "s", "t"].map(ResourceName::from_log));
    &NAMES[at]
}

pub(crate) fn number_of(owner: &Owner) -> usize {
    owner.as_str().parse().unwrap()
}

pub(crate) fn owner(request: usize) -> Owner {
    Owner::from_log(["0", "1", "2"][request])
}

pub(crate) fn caller(request: usize) -> Caller {
    Caller::Unproven(owner(request))
}

pub(crate) fn request_id() -> RequestId {
    RequestId::from_log("q")
}

pub(crate) fn key(request: usize) -> RequestKey {
    RequestKey::new(&caller(request), &request_id())
}

pub(crate) fn attempt(request: usize, call: u64) -> Attempt {
    Attempt::new(request as u64 * 10 + call)
}

pub(crate) fn lease_id(request: usize, call: u64) -> LeaseId {
    let mut bytes = [0; 16];
    bytes[0] = u8::try_from(request).unwrap();
    bytes[1] = u8::try_from(call).unwrap();
    LeaseId::from_bytes(bytes)
}
