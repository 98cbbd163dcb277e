//! Follows the native sessions of a quorum cluster through its log, with no code of the lock table, and checks each entry.
//!
//! `session_time`: a session expires neither before nor after its TTL has passed since its last keep. A new leader adds the
//! failover grace. Its leases end with it, and expire earlier only at their hold limit.
//!
//! `session_ends`: an ended session is never kept, begun again or granted a lease. A guardian's end hits all sessions with its
//! guard, and no other.
#![cfg_attr(not(kunci_inject), expect(dead_code, reason = "only the nodes' hooks report entries"))]

use crate::report::{FederationStep, RarePath};
use crate::simulation::Simulation;
use crate::workload::{HOLD_MS_MIN, SESSION_HOLDS};
use kunci_core::cell::{CellCommand, MigrationCommand};
use kunci_core::command::Command;
use kunci_core::event::{Event, EventKind, Requester, ResourceChange};
use kunci_core::reply::{AppliedEntry, Reply};
use kunci_core::session::{SessionChange, SessionCommand, SessionEnding, SessionReply};
use kunci_core::{LockTable, RequestKey};
use kunci_types::{ClusterPolicy, LogIndex, SecretHash, SessionId};
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::Instant;

/// The sessions so far. Its times in ms are cluster time.
#[derive(Default)]
pub(crate) struct SessionLedger {
    /// The last entry that any node has applied.
    applied: LogIndex,
    now_ms: u64,
    take_over_ms: u64,
    open: BTreeMap<SessionId, OpenSession>,
    ended: BTreeSet<SessionId>,
    /// The ended sessions that may still have leases.
    ending: Vec<SessionId>,
    /// When the session with each secret ended.
    ended_secrets: BTreeMap<SecretHash, u64>,
    /// The session of each request that waits in one.
    waiting: BTreeMap<RequestKey, SessionId>,
    /// How the leases of the programs with sessions have ended, by token.
    lease_ends: BTreeMap<u64, LeaseEnd>,
    /// The native requests that a fault has sent a second time.
    duplicates: String,
}

struct OpenSession {
    ttl_ms: u64,
    kept_ms: u64,
    /// When a moved lease last joined it again, or 0. That may extend it as a keep would.
    rejoined_ms: u64,
    /// The first change of leader since its last keep.
    take_over_ms: Option<u64>,
    secret: Option<SecretHash>,
    guard: Option<SecretHash>,
}

#[derive(Clone, Copy)]
pub(super) struct LeaseEnd {
    /// When it was first applied.
    pub(super) at: Instant,
    /// Whether an operator ended the lease or its session.
    pub(super) is_forced: bool,
    /// Whether its lock stays closed for its holder all the same.
    pub(super) is_awaited: bool,
}

/// One result of an entry.
enum Step<'a> {
    Changed(&'a SessionChange),
    Happened(&'a Event),
    Answered(&'a Command, &'a Reply),
}

impl SessionLedger {
    /// How the lease with this token ended, if that is known.
    pub(super) fn end_of(&self, token: u64) -> Option<LeaseEnd> {
        self.lease_ends.get(&token).copied()
    }

    /// Notes native requests that a fault sends a second time.
    pub(crate) fn note_duplicate(&mut self, said: &[u8]) {
        self.duplicates.push_str(&String::from_utf8_lossy(said));
    }

    /// Whether a fault may have sent an acquire of this session a second time.
    pub(super) fn has_duplicates(&self, id: SessionId) -> bool {
        self.duplicates.contains(&format!("session={id}"))
    }

    /// Checks an entry when the first node has applied it.
    pub(super) fn check_entry(
        &mut self,
        sim: &Simulation,
        index: LogIndex,
        commands: &[Command],
        results: &AppliedEntry,
        table: &LockTable,
    ) {
        if index <= self.applied {
            return;
        }
        (self.applied, self.now_ms) = (index, table.now().as_ms());
        let changes = results.sessions.iter().map(|change| (change.place, Step::Changed(change)));
        let events = results.events.iter().map(|event| (event.place, Step::Happened(event)));
        let replies = commands.iter().zip(&results.replies);
        let replies = replies.map(|(command, reply)| (reply.place, Step::Answered(command, &reply.value)));
        let mut steps: Vec<_> = changes.chain(events).chain(replies).collect();
        // The sort is stable, so within one place a session's change comes before its events and its reply.
        steps.sort_by_key(|(place, _)| *place);
        for (_, step) in steps {
            match step {
                Step::Changed(change) => self.changed(sim, change, commands),
                Step::Happened(event) => self.happened(sim, event),
                Step::Answered(command, reply) => self.answered(sim, command, reply),
            }
        }
        // Only a large table has more to end than one entry can.
        if sim.plan().table_leases == 0 || !table.is_behind() {
            self.check_nothing_overdue(sim, table);
        }
    }

    fn changed(&mut self, sim: &Simulation, change: &SessionChange, commands: &[Command]) {
        let (id, now_ms) = (change.id, self.now_ms);
        let Some(ending) = &change.ending else {
            let ttl_ms = change.ttl.as_ms();
            self.open.insert(
                id,
                OpenSession {
                    ttl_ms,
                    kept_ms: now_ms,
                    rejoined_ms: 0,
                    take_over_ms: None,
                    secret: None,
                    guard: None,
                },
            );
            return sim.tell(|| format!("session {id} of {} begins, for {ttl_ms} ms", change.owner));
        };
        sim.tell(|| format!("session {id} of {} ends at cluster time {now_ms} ms: {ending:?}", change.owner));
        let Some(session) = self.open.remove(&id) else {
            return sim.broken("session_ends", || format!("session {id} ends, and isn't open"));
        };
        self.ended.insert(id);
        self.ending.push(id);
        self.ended_secrets.extend(session.secret.map(|secret| (secret, now_ms)));
        let waiters = self.waiting.values().filter(|of| **of == id).count();
        sim.counts().add_path(RarePath::WaiterOfEndedSession, waiters as u64);
        let path = match ending {
            SessionEnding::Released => RarePath::SessionReleased,
            SessionEnding::Forced(..) => RarePath::SessionForced,
            SessionEnding::Expired => {
                let until_ms = session.until_ms(session.take_over_ms, sim.plan().constants.failover_grace_ms);
                if now_ms < until_ms {
                    sim.broken("session_time", || {
                        format!("session {id} expires at {now_ms} ms: expected {until_ms} ms")
                    });
                }
                sim.counts().add_path(RarePath::SessionGraced, u64::from(session.is_in_grace(until_ms)));
                RarePath::SessionExpired
            }
            SessionEnding::Exited => {
                let of_its_guardian =
                    session.guard.map(|guard| Command::Session(SessionCommand::EndGuarded(guard)));
                if of_its_guardian.is_none_or(|command| !commands.contains(&command)) {
                    sim.broken("session_ends", || {
                        format!("session {id} is ended by a guardian that isn't its own")
                    });
                }
                RarePath::SessionExited
            }
        };
        sim.counts().add_path(path, 1);
    }

    fn happened(&mut self, sim: &Simulation, event: &Event) {
        let EventKind::Resource { resource, change, span, requester, .. } = &event.kind else { return };
        let Requester::Request { request, session, .. } = requester else { return };
        if !resource.as_str().starts_with(SESSION_HOLDS) {
            return;
        }
        // A move takes a waiter out of its session.
        let session = self.waiting.remove(request).filter(|_| sim.plan().cells.is_none()).or(*session);
        match (change, change.token()) {
            (ResourceChange::Queued, _) => self.waiting.extend(session.map(|id| (request.clone(), id))),
            (ResourceChange::Granted { token, .. }, _) => {
                if let Some(id) = session.filter(|id| !self.open.contains_key(id)) {
                    sim.broken("session_ends", || {
                        format!("token {token} is granted to the ended session {id}")
                    });
                }
            }
            (_, Some(token)) => {
                let is_forced = matches!(change, ResourceChange::Forced { .. });
                let is_awaited = matches!(change, ResourceChange::Forced { closed_ms: Some(_), .. });
                self.lease_ends.insert(token.get(), LeaseEnd { at: Instant::now(), is_forced, is_awaited });
                let is_early = matches!(change, ResourceChange::Expired { .. })
                    && span.is_some_and(|held| held.ms < HOLD_MS_MIN);
                if let Some(id) = session.filter(|id| is_early && self.open.contains_key(id)) {
                    sim.broken("session_time", || format!("token {token} expires before its session {id}"));
                }
            }
            (_, None) => {}
        }
    }

    fn answered(&mut self, sim: &Simulation, command: &Command, reply: &Reply) {
        let now_ms = self.now_ms;
        match (command, reply) {
            (Command::TakeOver, _) => {
                self.take_over_ms = now_ms;
                for session in self.open.values_mut() {
                    session.take_over_ms.get_or_insert(now_ms);
                }
            }
            (Command::Cell(command), _) => {
                if let CellCommand::Migrate(MigrationCommand::Rejoin(id, _)) = &**command
                    && let Some(session) = self.open.get_mut(id)
                {
                    session.rejoined_ms = now_ms;
                    sim.counts().add_cell_step(FederationStep::LeaseRejoined);
                }
            }
            (Command::Session(SessionCommand::EndGuarded(guard)), _) => {
                for (id, _) in self.open.iter().filter(|(_, session)| session.guard == Some(*guard)) {
                    sim.broken("session_ends", || format!("session {id} outlives its guardian's end"));
                }
            }
            (Command::Session(command), Reply::Session(SessionReply::Kept(kept))) => {
                let id = kept.id;
                let Some(session) = self.open.get_mut(&id).filter(|_| !self.ended.contains(&id)) else {
                    return sim.broken("session_ends", || format!("session {id} is kept after its end"));
                };
                sim.counts().add_path(RarePath::SessionGraced, u64::from(session.is_in_grace(now_ms)));
                (session.kept_ms, session.take_over_ms) = (now_ms, None);
                let SessionCommand::Begin(begin) = command else { return };
                (session.secret, session.guard) = (Some(begin.secret), begin.guard);
                let window_ms = sim.plan().constants.retry_window_ms;
                if self
                    .ended_secrets
                    .remove(&begin.secret)
                    .is_some_and(|ended_ms| now_ms < ended_ms + window_ms)
                {
                    sim.broken("session_ends", || {
                        format!("an ended session begins again as {id}, within the retry window")
                    });
                }
            }
            _ => {}
        }
    }

    fn check_nothing_overdue(&mut self, sim: &Simulation, table: &LockTable) {
        let (now_ms, grace_ms) = (self.now_ms, ClusterPolicy::default().failover_grace_ms);
        for (id, session) in &self.open {
            let until_ms =
                session.until_ms(Some(self.take_over_ms), grace_ms).max(session.rejoined_ms + session.ttl_ms);
            if now_ms >= until_ms {
                sim.broken("session_time", || {
                    format!("session {id} is open at {now_ms} ms: expected its end by {until_ms} ms")
                });
            }
        }
        for id in self.ending.drain(..) {
            if let Some(lease) = table.session_leases(id, None, 1).first() {
                sim.broken("session_time", || format!("{lease:?} outlives its session {id}"));
            }
        }
    }
}

impl OpenSession {
    /// Whether it can last until `at_ms` only by the failover grace.
    fn is_in_grace(&self, at_ms: u64) -> bool {
        self.take_over_ms.is_some() && at_ms > self.kept_ms + self.ttl_ms
    }

    /// When it expires, given a change of leader and the failover grace.
    fn until_ms(&self, take_over_ms: Option<u64>, grace_ms: u64) -> u64 {
        let graced_ms = take_over_ms.map_or(0, |at_ms| at_ms + grace_ms.min(self.ttl_ms));
        graced_ms.max(self.kept_ms + self.ttl_ms)
    }
}
