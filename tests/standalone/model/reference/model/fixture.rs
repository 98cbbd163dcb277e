//! Turns the steps of a random history into commands, using what the clients know at each step.

use super::history::{Asked, CLOCK_STEPS, Shown, Step, Whose, name, policy};
use super::{Lease, Reference, fence};
use kunci_core::command::{
    Abandon, Acquire, Cancel, CloseResources, Command, Departure, Detach, ForceRelease, Handover, LeaseLasts,
    OpenResources, Proof, RaiseFeatureLevel, RaiseRevision, Release, ReleaseReport, Renew, Renewal,
    RequestIdFrom, SetPolicy, Transfer,
};
use kunci_core::{FeatureLevel, RequestKey};
use kunci_types::{
    Attempt, Caller, CallerName, CloseFor, ClosureId, LeaseId, LockDelay, LockSet, Metadata, Owner, Reason,
    RequestId, ResourceName, ResourceScope, Revision, Ttl, Wait,
};

/// What the test knows of its own commands.
#[derive(Clone, Default)]
pub(crate) struct Fixture {
    /// The first acquire of each request, and how many calls it has made.
    requests: Vec<(Acquire, u64)>,
    transfers: Vec<Transfer>,
    drawn: u128,
}

impl Fixture {
    pub(crate) fn resolve(&mut self, step: Step, reference: &Reference) -> Command {
        match step {
            Step::Acquire(whose, asked) => {
                Command::Acquire(self.acquire(self.request(whose, reference), asked))
            }
            Step::Renew(picks) => {
                let renewal = |(shown, ttl): (Shown, Option<u64>)| Renewal {
                    resource: shown.resource(reference),
                    proof: shown.proof(reference),
                    ttl: ttl.map(Ttl::from_ms),
                };
                Command::Renew(Renew { leases: picks.into_iter().map(renewal).collect() })
            }
            Step::Release(shown, ms) => Command::Release(shown.release(ms, reference)),
            Step::Cancel { whose, resource } => {
                let request = self.request(whose, reference);
                let resource = one_of(self.requests.get(request).map(|(first, _)| &first.locks), resource);
                Command::Cancel(Cancel { resource, caller: who(request).0, request_id: request_id(request) })
            }
            Step::Detach { whose, back, is_answered } => {
                let (request, attempt) = self.call(self.request(whose, reference), back);
                let departure = if is_answered { Departure::Answered } else { Departure::Lost };
                Command::Detach(Detach { request, attempt, departure })
            }
            Step::Abandon { whose, back } => {
                let (request, attempt) = self.call(self.request(whose, reference), back);
                Command::Abandon(Abandon { request, attempt })
            }
            Step::Force(shown, waits) => Command::ForceRelease(ForceRelease {
                resource: shown.resource(reference),
                token: fence(shown.lease(reference).map_or(1, |lease| lease.token)),
                reason: Reason::from_log("why"),
                handover: if waits && reference.level >= 9 { Handover::AfterHolder } else { Handover::Now },
            }),
            Step::Transfer { shown, to, ttl } => Command::Transfer(self.transfer(shown, to, ttl, reference)),
            Step::TransferAgain { change } => Command::Transfer(self.transfer_again(change, reference)),
            Step::Close { which, ms } => {
                let ((id, scope), reason) =
                    (closure(which), Reason::from_log(&format!("at {}", reference.now)));
                Command::Close(CloseResources { id, scope, reason, close_for: ms.map(CloseFor::from_ms) })
            }
            Step::Open { which } => {
                let in_force = reference.closure_views().nth(which / 3).map(|view| (view.id, view.scope));
                let (id, scope) = in_force.unwrap_or_else(|| closure(which));
                Command::Open(OpenResources::Closure { id, scope })
            }
            Step::OpenResource(resource) => {
                let closed = reference.delays.last().map(|delay| &delay.lease.terms.locks);
                Command::Open(OpenResources::Resource(one_of(closed, resource)))
            }
            Step::Clock(by) => Command::SetClock(reading(by, reference)),
            Step::TakeOver => Command::TakeOver,
            Step::Policy { preset, stale } => {
                let replaces = Revision::new(if stale { 0 } else { reference.policy_revision }).unwrap();
                Command::SetPolicy(SetPolicy::new(replaces, policy(preset)))
            }
            Step::Raise { by } => {
                let floor = Revision::new((reference.revision + by).min(Revision::MAX.get())).unwrap();
                Command::RaiseRevision(RaiseRevision { floor })
            }
            Step::Level(level) => {
                Command::RaiseFeatureLevel(RaiseFeatureLevel { level: FeatureLevel::new(level) })
            }
        }
    }

    /// The number of a request; the newest where there is no such one.
    fn request(&self, whose: Whose, reference: &Reference) -> usize {
        let count = self.requests.len();
        let terms = match whose {
            Whose::Next => return count,
            Whose::Recent(back) => return count.saturating_sub(1 + back),
            Whose::Waiter(at) => reference.waiting().take(at + 1).last().map(|waiting| &waiting.terms),
            Whose::Holder => reference.leases.last().map(|lease| &lease.terms),
        };
        let found =
            terms.and_then(|terms| (0..count).rfind(|request| self.call(*request, 0).0 == terms.request));
        found.unwrap_or(count.saturating_sub(1))
    }

    fn call(&self, request: usize, back: u64) -> (RequestKey, Attempt) {
        let calls = self.requests.get(request).map_or(0, |(_, calls)| *calls);
        let attempt = Attempt::new(request as u64 * 1_000 + calls.saturating_sub(back));
        (RequestKey::new(&who(request).0, &request_id(request)), attempt)
    }

    fn draw(&mut self) -> LeaseId {
        self.drawn += 1;
        LeaseId::from_bytes(self.drawn.to_be_bytes())
    }

    /// Builds an acquire. A retry repeats the arguments of the request's first call, except those that `asked.change` selects.
    fn acquire(&mut self, request: usize, asked: Asked) -> Acquire {
        let (caller, owner) = who(request);
        let new = Acquire {
            locks: asked.locks,
            caller,
            owner,
            request_id: request_id(request),
            lasts: LeaseLasts::ForTtl,
            job: None,
            request_id_from: if asked.server { RequestIdFrom::Server } else { RequestIdFrom::Client },
            ttl: asked.ttl.map(Ttl::from_ms),
            wait: Wait::from_ms(asked.wait),
            lock_delay: LockDelay::from_ms(asked.delay),
            metadata: asked.meta.then(|| Metadata::parse("m").unwrap()),
            lease_id: self.draw(),
            attempt: Attempt::new(0),
            session: None,
        };
        if request == self.requests.len() {
            self.requests.push((new.clone(), 0));
        }
        self.requests[request].1 += 1;
        let (first, (_, attempt)) = (self.requests[request].0.clone(), self.call(request, 0));
        let same = Acquire { wait: new.wait, lease_id: new.lease_id, attempt, ..first };
        match asked.change {
            0 | 1 => Acquire { locks: new.locks, ..same },
            2 => Acquire { ttl: new.ttl, ..same },
            3 => Acquire { lock_delay: new.lock_delay, metadata: new.metadata, ..same },
            _ => same,
        }
    }

    /// Every transfer reuses the request id of the callers' first acquires, to test that the table keeps the two apart.
    fn transfer(&mut self, shown: Shown, to: usize, ttl: Option<u64>, reference: &Reference) -> Transfer {
        let (to_caller, to_owner) = who(to);
        let transfer = Transfer {
            resource: shown.resource(reference),
            lease_id: shown.lease_id(reference),
            request_id: request_id(0),
            to_caller,
            to_owner,
            ttl: ttl.map(Ttl::from_ms),
            new_lease_id: self.draw(),
        };
        self.transfers.push(transfer.clone());
        transfer
    }

    fn transfer_again(&mut self, change: usize, reference: &Reference) -> Transfer {
        let Some(last) = self.transfers.last().cloned() else {
            return self.transfer(Shown::default(), change, None, reference);
        };
        let same = Transfer { new_lease_id: self.draw(), ..last };
        match change {
            0 => Transfer { to_owner: Owner::from_log("other"), ..same },
            1 => Transfer { ttl: Some(Ttl::from_ms(3_000)), ..same },
            2 => Transfer { request_id: RequestId::from_log("other"), ..same },
            3 => Transfer { to_caller: who(3).0, ..same },
            4 => Transfer { resource: name(1), ..same },
            _ => same,
        }
    }
}

impl Shown {
    fn lease(self, reference: &Reference) -> Option<&Lease> {
        let among = if self.may_have_ended || reference.leases.is_empty() {
            &reference.granted
        } else {
            &reference.leases
        };
        among.iter().rev().cycle().nth(self.pick)
    }

    fn resource(self, reference: &Reference) -> ResourceName {
        one_of(self.lease(reference).map(|lease| &lease.terms.locks), self.resource)
    }

    fn release(self, close_ms: Option<u64>, reference: &Reference) -> Release {
        let time_of_day_ms = reading(CLOCK_STEPS[self.resource % CLOCK_STEPS.len()], reference);
        let has_report = close_ms.is_some() && reference.level >= 10;
        Release {
            resource: self.resource(reference),
            proof: self.proof(reference),
            close_for: close_ms.map(CloseFor::from_ms),
            session: None,
            report: has_report.then(|| Box::new(ReleaseReport { time_of_day_ms, cause: None })),
        }
    }

    fn lease_id(self, reference: &Reference) -> LeaseId {
        self.lease(reference).map_or(LeaseId::from_bytes([0xff; 16]), |lease| lease.terms.id)
    }

    fn proof(self, reference: &Reference) -> Proof {
        let ((caller, owner), token) = match (self.form, self.lease(reference)) {
            (1, Some(lease)) => ((lease.terms.caller.clone(), lease.terms.owner.clone()), lease.token),
            (2, Some(lease)) => (who(self.pick), lease.token),
            _ => return Proof::LeaseId(self.lease_id(reference)),
        };
        Proof::OwnerToken { caller, owner, token: fence(token) }
    }
}

fn reading(step: i64, reference: &Reference) -> u64 {
    reference.time_of_day().unwrap_or(1_800_000_000_000).saturating_add_signed(step)
}

/// One of these resources; for a `roll` of 21 or more, any resource.
fn one_of(locks: Option<&LockSet>, roll: usize) -> ResourceName {
    let own = locks.filter(|_| roll < 21).and_then(|locks| locks.resources().iter().cycle().nth(roll));
    own.cloned().unwrap_or_else(|| name(roll % 3))
}

/// Four callers take turns. Two are authenticated, and have the names of the other two.
fn who(request: usize) -> (Caller, Owner) {
    let name = ["x", "y"][request % 2];
    let owner = Owner::from_log(name);
    let caller = if request % 4 < 2 {
        Caller::Unproven(owner.clone())
    } else {
        Caller::Proven(CallerName::from_log(name))
    };
    (caller, owner)
}

/// All callers use the same request ids.
fn request_id(request: usize) -> RequestId {
    RequestId::from_log(&(request / 4).to_string())
}

/// Five scopes share three ids.
fn closure(which: usize) -> (ClosureId, ResourceScope) {
    let scope = match which {
        3 => ResourceScope::everything(),
        4 => ResourceScope::prefix("a/").unwrap(),
        _ => ResourceScope::Resource(name(which)),
    };
    (ClosureId::from_log(["m", "n", "o"][which % 3]), scope)
}
