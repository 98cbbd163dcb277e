//! The reference model of the lock table. It is deliberately naive, and written from the specified behaviour.
//!
//! It shares no code with the real table except the types of commands and answers.

mod clock;
mod closures;
mod commands;
pub(crate) mod fixture;
mod grants;
pub(crate) mod history;
mod leases;
mod limits;
pub(crate) mod paths;
mod requests;
mod time;
mod views;

use kunci_core::RequestKey;
use kunci_core::command::{Command, Entry};
use kunci_core::event::{Event, EventKind, Requester, ResourceChange, Span, SpanOf};
use kunci_core::reply::{AcquireReply, LeaseEnd, Reply};
use kunci_types::{
    Attempt, Caller, ClientAddress, ClosureId, ClusterPolicy, ClusterTime, FencingToken, LeaseId, LockDelay,
    LockSet, Metadata, Owner, Reason, ResourceName, ResourceScope, Revision, Ttl,
};
use paths::Path;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

const DAY_MS: u64 = 24 * 3_600_000;

/// All locks, queues and records.
#[derive(Clone, Default)]
pub(crate) struct Reference {
    now: u64,
    pub(crate) revision: u64,
    term: u64,
    presence_until: Option<u64>,
    policy: ClusterPolicy,
    policy_revision: u64,
    level: u32,
    clock: Option<clock::TimeOfDay>,
    leases: Vec<Lease>,
    delays: Vec<Delay>,
    closures: BTreeMap<ClosureId, Closure>,
    pub(crate) records: Vec<Record>,
    answers: Vec<WaiterAnswer>,
    events: Vec<Event>,
    /// The client address of the command that is being applied.
    address: Option<ClientAddress>,
    /// Every lease that there ever was, for the clients to pick from.
    granted: Vec<Lease>,
    pub(crate) reached: RefCell<BTreeSet<Path>>,
}

/// The network of a client: all of an IPv4 address, the first half of an IPv6 one.
type From = Option<Vec<u8>>;

fn network(address: Option<ClientAddress>) -> From {
    Some(match address?.ip() {
        IpAddr::V4(ip) => ip.octets().to_vec(),
        IpAddr::V6(ip) => ip.octets()[..8].to_vec(),
    })
}

/// An answer to a waiting call, and the revision after it.
pub(crate) type WaiterAnswer = (Attempt, AcquireReply, u64);

/// The output of one entry, without the step numbers that the real table adds.
pub(crate) struct Outcome {
    pub(crate) replies: Vec<(Reply, u64)>,
    pub(crate) answers: Vec<WaiterAnswer>,
    pub(crate) events: Vec<Event>,
}

#[derive(Clone)]
struct Lease {
    terms: Terms,
    token: u64,
    epoch: u64,
    since: u64,
    until: u64,
    /// From when the hold limit counts: the first grant, which from level 9 on a transfer keeps.
    first_since: u64,
    hold_until: u64,
    /// The call that is to receive the grant, and the leader's term at the time. `None` once the holder is known to have the
    /// grant.
    unseen: Option<(Attempt, u64)>,
    graced: bool,
}

/// The time for which an ended lease keeps its resources closed.
#[derive(Clone)]
struct Delay {
    lease: Lease,
    until: u64,
    by_release: bool,
    /// The time of day at which a closing time ends, unless `until` comes first.
    day_end: Option<u64>,
    /// Until when the holder of a forced lease may work, unless it has let go.
    works_until: u64,
}

#[derive(Clone)]
struct Closure {
    scope: ResourceScope,
    reason: Reason,
    until: Option<u64>,
}

#[derive(Clone)]
struct Terms {
    request: RequestKey,
    caller: Caller,
    locks: LockSet,
    owner: Owner,
    ttl: u64,
    delay: u64,
    metadata: Option<Metadata>,
    id: LeaseId,
    server_made: bool,
    /// The client's network in the request's first call.
    from: From,
    address: Option<ClientAddress>,
}

impl Terms {
    fn is_on(&self, resource: &ResourceName) -> bool {
        self.locks.resources().contains(resource)
    }
}

#[derive(Clone)]
pub(crate) struct Record {
    request: RequestKey,
    caller: Caller,
    locks: LockSet,
    /// The first resource that it waits for, or that it has got.
    first: ResourceName,
    /// The client's network in the request's first call.
    from: From,
    arguments: Arguments,
    state: State,
}

impl Record {
    fn ended_at(&self) -> Option<u64> {
        match self.state {
            State::Waiting(_) | State::Granted => None,
            State::Ended { at, .. } | State::TimedOut { at } | State::Cancelled { at } => Some(at),
        }
    }

    /// Whether a command may refer to this request by `resource`. After a request for several resources has ended, any name
    /// matches, and so it does once that of a pool no longer waits.
    fn is_named_by(&self, resource: &ResourceName) -> bool {
        self.locks.resources().contains(resource)
            || (self.locks.is_several() && self.ended_at().is_some())
            || (self.locks.is_of_pool() && !matches!(self.state, State::Waiting(_)))
    }
}

/// What a retry has to repeat.
#[derive(Clone, PartialEq)]
enum Arguments {
    /// The cancel came before the acquire.
    Unseen,
    Acquire(Option<Ttl>, LockDelay, Option<Metadata>),
    Transfer(Owner, Option<Ttl>),
}

#[derive(Clone)]
enum State {
    Waiting(Box<Waiting>),
    Granted,
    Ended { at: u64, how: LeaseEnd, token: u64, id: LeaseId },
    TimedOut { at: u64 },
    Cancelled { at: u64 },
}

#[derive(Clone)]
struct Waiting {
    terms: Terms,
    place: u64,
    since: u64,
    until: u64,
    call: Call,
}

#[derive(Clone, Copy, PartialEq)]
enum Call {
    Open { attempt: Attempt, term: u64 },
    Away { until: u64 },
}

impl Reference {
    pub(crate) fn new() -> Self {
        Self { level: 1, ..Self::default() }
    }

    pub(crate) fn apply(&mut self, entry: &Entry) -> Outcome {
        self.now = self.now.max(entry.now.as_ms());
        entry.commands.iter().for_each(|command| self.read_clock(command));
        let before_time = |command: &&Command| {
            matches!(command, Command::Renew(_) | Command::TakeOver | Command::RaiseRevision(_))
        };
        let run = |reference: &mut Self, is_early: bool| -> Vec<(Reply, u64)> {
            let commands = entry.commands.iter().enumerate();
            let chosen = commands.filter(|(_, command)| before_time(command) == is_early);
            chosen
                .map(|(at, command)| {
                    reference.address = entry.provenance.origin(at).address;
                    reference.command(command)
                })
                .collect()
        };
        let early = run(self, true);
        self.pass_time();
        let late = run(self, false);
        let (mut early, mut late) = (early.into_iter(), late.into_iter());
        let in_order = |command| if before_time(&command) { early.next() } else { late.next() };
        Outcome {
            replies: entry.commands.iter().filter_map(in_order).collect(),
            answers: std::mem::take(&mut self.answers),
            events: std::mem::take(&mut self.events),
        }
    }

    fn record(&self, request: &RequestKey) -> Option<Record> {
        self.records.iter().find(|record| record.request == *request).cloned()
    }

    fn record_mut(&mut self, request: &RequestKey) -> &mut Record {
        self.records.iter_mut().find(|record| record.request == *request).unwrap()
    }

    /// Adds one event for each resource, or one for a pool. `ended` is the start time and the kind of the wait or lease that the event ends.
    fn happened(&mut self, terms: &Terms, change: &ResourceChange, ended: Option<(u64, SpanOf)>) {
        for resource in terms.locks.resources().iter().take(terms.locks.pool().map_or(usize::MAX, |_| 1)) {
            self.happened_kind(EventKind::Resource {
                resource: resource.clone(),
                owner: terms.owner.clone(),
                mode: terms.locks.mode(),
                change: change.clone(),
                span: ended.map(|(since, of)| Span { ms: self.now - since, of }),
                requester: Requester::Request {
                    request: terms.request.clone(),
                    lease_id: terms.id,
                    address: terms.address,
                    session: None,
                },
            });
        }
    }

    fn happened_kind(&mut self, kind: EventKind) {
        self.revision += 1;
        let revision = Revision::new(self.revision).unwrap();
        self.events.push(Event { revision, at: ClusterTime::from_ms(self.now), place: 0, kind });
    }
}

fn fence(token: u64) -> FencingToken {
    Revision::new(token).unwrap().token()
}
