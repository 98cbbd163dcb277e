//! The effects of one entry, gathered while it is applied, and the revisions that its events get.
//!
//! An entry is applied in steps: one for each command, and one for each change that time causes, such as an expiry.

use crate::broken::broken;
use crate::records::event::{Event, EventKind, Requester, ResourceChange, Span};
use crate::records::reply::{AcquireReply, Placed, WaiterAnswer};
use crate::records::request::{LeaseTerms, NO_CALL};
use crate::records::session::SessionChange;
use crate::state::budget::DueBudget;
use crate::state::table::LockTable;
use alloc::vec::Vec;
use kunci_types::{Attempt, FencingToken, LeaseId, Revision};

/// Answers and events, and the step that they belong to.
pub(crate) struct Effects {
    pub(crate) answers: Vec<WaiterAnswer>,
    pub(crate) events: Vec<Event>,
    pub(crate) sessions: Vec<SessionChange>,
    pub(crate) moved_away: Vec<(FencingToken, LeaseId)>,
    /// Steps taken so far.
    pub(crate) steps: u32,
    pub(crate) late_renewals: u32,
    /// How many more queues this entry may serve, of those that still wait for it after the end of a closure or a
    /// session, or a policy change.
    pub(crate) hand_offs: DueBudget,
}

impl Effects {
    /// With capacity for the usual effects of `commands` commands.
    pub(crate) fn with_capacity(commands: usize, due_max: usize) -> Self {
        let events = Vec::with_capacity(commands);
        Self {
            answers: Vec::new(),
            events,
            sessions: Vec::new(),
            moved_away: Vec::new(),
            steps: 0,
            late_renewals: 0,
            hand_offs: DueBudget::new(due_max),
        }
    }

    /// Begins the next step.
    pub(crate) fn step(&mut self) {
        self.steps = self.steps.saturating_add(1);
    }

    /// Tags a value with the current step.
    pub(crate) fn placed<T>(&self, value: T, revision: Revision) -> Placed<T> {
        Placed { value, place: self.place(), revision }
    }

    pub(crate) fn answer(&mut self, attempt: Attempt, reply: AcquireReply, revision: Revision) {
        if attempt != NO_CALL {
            let reply = self.placed(reply, revision);
            self.answers.push(WaiterAnswer { attempt, reply });
        }
    }

    /// The index of the current step, from 0.
    pub(crate) fn place(&self) -> u32 {
        self.steps.saturating_sub(1)
    }
}

impl LockTable {
    /// The revision that the next event will have.
    pub(crate) fn next_revision(&self) -> Revision {
        self.revision_after(self.head.revision)
    }

    /// The revision of the event that follows one with this revision.
    pub(crate) fn revision_after(&self, revision: Revision) -> Revision {
        let next = self.federation().map_or(revision.next(), |view| view.me.revision_after(revision));
        next.unwrap_or_else(|| broken("I2: the revision reached 2^53 - 1: no token is left"))
    }

    /// Gives an event the next revision and adds it to the effects.
    pub(crate) fn add_event(&mut self, effects: &mut Effects, kind: EventKind) -> Revision {
        let revision = self.next_revision();
        self.head.revision = revision;
        effects.events.push(Event { revision, at: self.now(), place: effects.place(), kind });
        revision
    }

    /// Adds one event for each resource of a request. A wait for a pool has only the event of its first member.
    pub(crate) fn add_events(
        &mut self,
        effects: &mut Effects,
        terms: &LeaseTerms,
        change: &ResourceChange,
        span: Option<Span>,
    ) {
        let count = if terms.locks.pool().is_some() { 1 } else { terms.locks.count() };
        for resource in &terms.locks.resources()[..count] {
            let kind = EventKind::Resource {
                resource: resource.clone(),
                owner: terms.owner.clone(),
                mode: terms.locks.mode(),
                change: change.clone(),
                span,
                requester: Requester::Request {
                    request: terms.request.clone(),
                    lease_id: terms.lease_id,
                    address: terms.address,
                    session: terms.session,
                },
            };
            self.add_event(effects, kind);
        }
    }
}
