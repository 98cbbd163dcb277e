//! The lock table of the fake: just enough of a server's behaviour to test a client.

use super::Fixture;
use super::node::refused;
use kunci_api::wire::native::{Acquire, Answer, Outcome, Request, Subject, Tag, WaitFor};
use kunci_api::wire::{
    CancelBody, Code, GrantBody, ListedBody, Problem, Proof, ReleaseBody, RenewBody, StatusBody,
    TransferArguments, lease_id_text,
};
use kunci_types::{LeaseId, ResourceName};
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

/// The receiver of an answer.
#[derive(Clone)]
pub(crate) struct Reply {
    pub(super) answers: mpsc::UnboundedSender<Answer>,
    pub(super) subject: Subject,
    pub(super) tag: Option<Tag>,
}

impl Reply {
    pub(super) fn to_nobody() -> Self {
        let subject = Subject { op: kunci_api::wire::native::Op::Ping, key: None };
        Self { answers: mpsc::unbounded_channel().0, subject, tag: None }
    }
}

struct Lease {
    owner: String,
    request_id: String,
    lease_id: LeaseId,
    token: u64,
    ttl: Duration,
    ends_at: Instant,
}

struct Waiter {
    acquire: Acquire,
    request_id: String,
    until: Option<Instant>,
    reply: Reply,
}

#[derive(Default)]
pub(crate) struct Table {
    held: BTreeMap<String, Lease>,
    queues: BTreeMap<String, VecDeque<Waiter>>,
    /// How requests ended, by id.
    ended: BTreeMap<String, &'static str>,
    /// How leases ended, by id.
    leases: BTreeMap<String, &'static str>,
    tokens: u64,
    /// Every renewal is final, and the hold limit is this long after the first of them.
    pub(crate) final_after: Option<Duration>,
    hold_until: Option<Instant>,
    /// The policy's longest wait.
    pub(crate) wait_max: Option<Duration>,
}

impl Table {
    pub(crate) fn holder(&self, resource: &str) -> Option<String> {
        self.held.get(resource).map(|lease| lease.owner.clone())
    }

    pub(crate) fn waiters(&self, resource: &str) -> Vec<String> {
        let queue = self.queues.get(resource);
        queue.into_iter().flatten().map(|waiter| waiter.request_id.clone()).collect()
    }

    /// Drops the waiters of a resource, as after the waiter grace.
    pub(crate) fn drop_waiters(&mut self, resource: &str) {
        for waiter in self.queues.remove(resource).unwrap_or_default() {
            self.ended.insert(waiter.request_id, "cancelled");
        }
    }

    pub(crate) fn held(&self) -> usize {
        self.held.len()
    }

    /// Time left of the lease on a resource.
    pub(crate) fn remaining(&self, resource: &str) -> Option<Duration> {
        self.held.get(resource).map(|lease| lease.ends_at - Instant::now())
    }

    /// Everything is lost, as when a cluster is rebuilt.
    pub(crate) fn wipe(&mut self) {
        let tokens = self.tokens;
        *self = Self { tokens, ..Self::default() };
    }

    pub(crate) fn take(fixture: &Arc<Mutex<Fixture>>, resource: &str, owner: &str, ttl: Duration) {
        let mut locked = fixture.lock().unwrap();
        locked.table.grant(resource, owner, "another's", ttl);
        drop(locked);
        Self::watch_time(fixture, resource.to_owned());
    }

    pub(crate) fn end(&mut self, resource: &str, how: &'static str) {
        if let Some(lease) = self.held.remove(resource) {
            self.ended.insert(lease.request_id, how);
            self.leases.insert(lease_id_text(&lease.lease_id), how);
        }
        self.serve_queue(resource);
    }

    /// Applies a request and answers it, now or later.
    pub(super) fn handle(fixture: &Arc<Mutex<Fixture>>, request: Request, reply: Reply) {
        let mut locked = fixture.lock().unwrap();
        let table = &mut locked.table;
        match request {
            Request::Acquire(acquire) => {
                let resource = acquire.key.to_string();
                table.acquire(acquire, reply);
                drop(locked);
                Self::watch_time(fixture, resource);
            }
            Request::Renew { key, lease_id, ttl } => {
                reply.send(table.renew(&key, lease_id, ttl.map(|ttl| lasting(Some(ttl)))));
            }
            Request::Release { key, proof, .. } => reply.send(table.release(&key, &proof)),
            Request::Transfer(transfer) => reply.send(table.transfer(&transfer)),
            Request::Cancel { key, request_id, .. } => reply.send(table.cancel(&key, request_id.as_str())),
            Request::Status { key } => reply.send(table.status(&key)),
            Request::Hello(_) | Request::Ping => {}
        }
    }

    /// Ends the lease on a resource and the waits for it when their time is over.
    fn watch_time(fixture: &Arc<Mutex<Fixture>>, resource: String) {
        let fixture = fixture.clone();
        tokio::spawn(async move {
            loop {
                let next = fixture.lock().unwrap().table.time_passes(&resource);
                let Some(next) = next else { return };
                sleep_until(next).await;
            }
        });
    }

    /// Ends the lease and the waits that are overdue, and returns when to check the resource again.
    fn time_passes(&mut self, resource: &str) -> Option<Instant> {
        let now = Instant::now();
        if self.held.get(resource).is_some_and(|lease| lease.ends_at <= now) {
            self.end(resource, "expired");
        }
        let queue = self.queues.entry(resource.to_owned()).or_default();
        let is_over = |waiter: &Waiter| waiter.until.is_some_and(|until| until <= now);
        while let Some(at) = queue.iter().position(is_over) {
            let waiter = queue.remove(at).unwrap();
            self.ended.insert(waiter.request_id.clone(), "timed_out");
            waiter.reply.send(Problem::timed_out().into());
        }
        let waits = queue.iter().filter_map(|waiter| waiter.until);
        waits.chain(self.held.get(resource).map(|lease| lease.ends_at)).min()
    }

    fn grant(&mut self, resource: &str, owner: &str, request_id: &str, ttl: Duration) {
        self.tokens += 1;
        let mut bytes = [7; 16];
        bytes[..8].copy_from_slice(&self.tokens.to_be_bytes());
        let lease = Lease {
            owner: owner.to_owned(),
            request_id: request_id.to_owned(),
            lease_id: LeaseId::from_bytes(bytes),
            token: self.tokens,
            ttl,
            ends_at: Instant::now() + ttl,
        };
        self.held.insert(resource.to_owned(), lease);
    }

    fn granted(&self, resource: &str, repeated: bool) -> Option<Outcome> {
        let lease = self.held.get(resource)?;
        Some(Outcome::Granted(GrantBody {
            acquired: true,
            resources: Vec::new(),
            lease_id: lease_id_text(&lease.lease_id),
            fencing_token: lease.token,
            mode: None,
            fence_epoch: None,
            expires_at: None,
            remaining_ms: in_ms(lease.ends_at - Instant::now()),
            request_id: lease.request_id.clone(),
            repeated,
            revision: None,
            lost_count: None,
            end_age_ms: None,
            scheduled_at: None,
        }))
    }

    fn acquire(&mut self, acquire: Acquire, reply: Reply) {
        let resource = acquire.key.to_string();
        let request_id = acquire.request_id.clone().unwrap().to_string();
        match self.ended.get(&request_id) {
            Some(&"timed_out") => return reply.send(Problem::timed_out().into()),
            Some(&"cancelled") => {
                return reply.send(Problem { repeated: Some(true), ..Problem::cancelled() }.into());
            }
            Some(how) => return reply.send(lease_ended(Code::LeaseEnded, how)),
            None => {}
        }
        if self.held.get(&resource).is_some_and(|lease| lease.request_id == request_id) {
            return reply.send(self.granted(&resource, true).unwrap());
        }
        let queue = self.queues.entry(resource.clone()).or_default();
        if let Some(waiter) = queue.iter_mut().find(|waiter| waiter.request_id == request_id) {
            let older = std::mem::replace(&mut waiter.reply, reply);
            older.send(refused("superseded"));
            if !self.held.contains_key(&resource) {
                self.serve_queue(&resource);
            }
            return;
        }
        let is_free = !self.held.contains_key(&resource) && !queue.iter().any(Waiter::is_attached);
        if is_free {
            let owner = acquire.owner.clone().unwrap();
            self.grant(&resource, owner.as_str(), &request_id, lasting(acquire.ttl));
            return reply.send(self.granted(&resource, false).unwrap());
        }
        let longest = self.wait_max.unwrap_or(Duration::from_secs(3_600));
        let wait = match acquire.wait {
            WaitFor::Once => {
                let held = self.held.get(&resource).unwrap();
                let left = in_ms(held.ends_at - Instant::now());
                return reply.send(Problem::held(&held.owner, held.token, left).into());
            }
            WaitFor::AsLongAsAllowed => longest,
            WaitFor::UpToMs(ms) if ms > in_ms(longest) => return reply.send(refused("out_of_policy")),
            WaitFor::UpToMs(ms) => Duration::from_millis(ms),
        };
        let until = Some(Instant::now() + wait);
        let waiter = Waiter { acquire, request_id, until, reply };
        self.queues.entry(resource).or_default().push_back(waiter);
    }

    fn serve_queue(&mut self, resource: &str) {
        let Some(queue) = self.queues.get_mut(resource) else { return };
        let Some(at) = queue.iter().position(Waiter::is_attached) else { return };
        let waiter = queue.remove(at).unwrap();
        let owner = waiter.acquire.owner.clone().unwrap();
        self.grant(resource, owner.as_str(), &waiter.request_id, lasting(waiter.acquire.ttl));
        waiter.reply.send(self.granted(resource, false).unwrap());
    }

    fn renew(&mut self, key: &ResourceName, lease_id: LeaseId, ttl: Option<Duration>) -> Outcome {
        let (final_after, now) = (self.final_after, Instant::now());
        match self.held.get_mut(key.as_str()).filter(|lease| lease.lease_id == lease_id) {
            Some(lease) => {
                lease.ttl = ttl.unwrap_or(lease.ttl);
                let limit = final_after.map(|after| *self.hold_until.get_or_insert(now + after));
                lease.ends_at = limit.unwrap_or(now + lease.ttl);
                Outcome::Renewed(RenewBody {
                    renewed: true,
                    new_expires_at: None,
                    remaining_ms: in_ms(lease.ends_at - now),
                    queue_length: 0,
                    is_final: final_after.is_some(),
                    revision: None,
                })
            }
            None => self.ended(lease_id),
        }
    }

    fn release(&mut self, key: &ResourceName, proof: &Proof) -> Outcome {
        let Proof::LeaseId(lease_id) = proof else { panic!("the client proves by lease id") };
        if self.held.get(key.as_str()).is_some_and(|lease| lease.lease_id == *lease_id) {
            self.end(key.as_str(), "released");
            return released(false);
        }
        match self.ended(*lease_id) {
            Outcome::Refused(problem) if problem.reason.as_deref() == Some("released") => released(true),
            outcome => outcome,
        }
    }

    fn transfer(&mut self, transfer: &TransferArguments) -> Outcome {
        let (resource, request_id) =
            (transfer.resource.as_str(), transfer.request_id.as_ref().unwrap().as_str());
        match self.held.get(resource) {
            Some(new) if new.request_id == request_id => self.granted(resource, true).unwrap(),
            Some(old) if old.lease_id == transfer.lease_id => {
                self.leases.insert(lease_id_text(&old.lease_id), "transferred");
                self.grant(resource, transfer.to_owner.as_str(), request_id, old.ttl);
                self.granted(resource, false).unwrap()
            }
            _ => self.ended(transfer.lease_id),
        }
    }

    fn ended(&self, lease_id: LeaseId) -> Outcome {
        match self.leases.get(&lease_id_text(&lease_id)) {
            Some(how) => lease_ended(Code::LeaseEnded, how),
            None => lease_ended(Code::NotHolder, "unknown_lease"),
        }
    }

    fn cancel(&mut self, key: &ResourceName, request_id: &str) -> Outcome {
        if self.held.get(key.as_str()).is_some_and(|lease| lease.request_id == request_id) {
            return self.granted(key.as_str(), true).unwrap();
        }
        let queue = self.queues.entry(key.to_string()).or_default();
        if let Some(at) = queue.iter().position(|waiter| waiter.request_id == request_id) {
            let waiter = queue.remove(at).unwrap();
            waiter.reply.send(Problem::cancelled().into());
        }
        self.ended.entry(request_id.to_owned()).or_insert("cancelled");
        let body = CancelBody { cancelled: true, repeated: false, revision: None };
        Outcome::Cancelled { request_id: Some(request_id.to_owned()), body }
    }

    fn status(&self, key: &ResourceName) -> Outcome {
        let queue_length = self.queues.get(key.as_str()).map_or(0, VecDeque::len) as u64;
        let status = match self.held.get(key.as_str()) {
            None => ListedBody { queue_length, ..ListedBody::default() },
            Some(lease) => ListedBody {
                held: true,
                holder: Some(lease.owner.clone()),
                fencing_token: Some(lease.token),
                remaining_ms: Some(in_ms(lease.ends_at - Instant::now())),
                queue_length,
                ..ListedBody::default()
            },
        };
        Outcome::Status(Box::new(StatusBody { status, ..StatusBody::default() }))
    }
}

impl Waiter {
    fn is_attached(&self) -> bool {
        !self.reply.answers.is_closed()
    }
}

fn lease_ended(code: Code, how: &str) -> Outcome {
    Problem { reason: Some(how.to_owned()), ..Problem::new(code, "the lease has ended") }.into()
}

fn released(already: bool) -> Outcome {
    Outcome::Released(ReleaseBody { released: true, already, revision: None })
}

/// How long a lease lasts: 30 s where the call leaves it to the policy.
fn lasting(ttl: Option<kunci_types::Ttl>) -> Duration {
    ttl.map_or(Duration::from_secs(30), |ttl| Duration::from_millis(ttl.as_ms()))
}

fn in_ms(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap()
}
