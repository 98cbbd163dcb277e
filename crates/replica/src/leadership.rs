//! The leader's work that both replication modes share: it tracks the term, publishes who leads, and requests the empty
//! entries that advance cluster time.

pub(crate) mod clock;
pub(crate) mod clock_check;
pub(crate) mod term;

use crate::lead::{Lead, LeadInTerm, NoLead};
use crate::leadership::term::{LeaderPhase, LeaderTerm};
use crate::raft_types::EntryBytes;
use crate::state_machine::Machine;
use kunci_core::command::{Command, Entry, Provenance};
use kunci_types::{ClusterTime, RaftTerm, Revision};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::{Mutex, Notify, watch};

/// While a deadline is pending, the leader commits cluster time at least this often, so that a leader change loses no more than
/// this much cluster time.
pub(crate) const TIME_COMMITTED_EVERY_MS: u64 = 1_000;

/// An entry with commands that no client has sent.
pub(crate) fn own_entry(now: ClusterTime, commands: Vec<Command>) -> EntryBytes {
    let provenance = Provenance::new(kunci_process::wall_time(), Vec::new());
    EntryBytes(Entry { now, commands, provenance }.encode().into())
}

/// This node's part in leading its cluster.
pub(crate) struct Leadership {
    pub(crate) term: Arc<LeaderTerm>,
    /// Asks the batcher for an entry that carries the time, with or without commands.
    pub(crate) time_is_due: Notify,
    /// Held during a hand-over of leadership, so that only one runs at a time.
    pub(crate) handing_over: Mutex<()>,
    /// Every token of the cluster is larger than this.
    pub(crate) token_floor: Revision,
    is_time_held: AtomicBool,
    lead: watch::Sender<Lead>,
    lead_in_term: watch::Sender<Option<LeadInTerm>>,
    machine: Arc<Machine>,
}

impl Leadership {
    pub(crate) fn new(machine: Arc<Machine>, token_floor: Revision) -> Self {
        Self {
            term: LeaderTerm::new(),
            time_is_due: Notify::new(),
            handing_over: Mutex::default(),
            token_floor,
            is_time_held: AtomicBool::new(false),
            lead: watch::Sender::new(Lead::Nobody { why: NoLead::Electing, since: kunci_process::now() }),
            lead_in_term: watch::Sender::new(None),
            machine,
        }
    }

    /// The current leader, as far as this node knows.
    pub(crate) fn lead(&self) -> Lead {
        self.lead.borrow().clone()
    }

    /// Who leads, and each change of it.
    pub(crate) fn lead_changes(&self) -> watch::Receiver<Lead> {
        self.lead.subscribe()
    }

    /// Publishes who leads. Unless that is this node, `otherwise` computes the answer from the previous one.
    pub(crate) fn publish_lead(&self, otherwise: impl FnOnce(&Lead) -> Lead) {
        self.lead.send_if_modified(|lead| {
            let seen = match self.term.phase() {
                LeaderPhase::Serving => Lead::Here,
                LeaderPhase::HandingOver => lead.then_nobody(NoLead::HandingOver),
                LeaderPhase::WithoutQuorum => lead.then_nobody(NoLead::NoQuorum),
                LeaderPhase::NotLeading => otherwise(lead),
            };
            let changes = *lead != seen;
            if changes {
                self.machine.measures.lead_changed(lead, &seen);
            }
            *lead = seen;
            changes
        });
    }

    /// The leader with its term, and each change of either.
    pub(crate) fn term_changes(&self) -> watch::Receiver<Option<LeadInTerm>> {
        self.lead_in_term.subscribe()
    }

    /// Publishes the leader with its term. `followed` is the other member that this node follows, if any.
    pub(crate) fn publish_term(&self, followed: Option<Lead>, followed_in: RaftTerm) {
        self.lead_in_term.send_if_modified(|published| {
            let seen = if self.term.phase() == LeaderPhase::Serving {
                Some(LeadInTerm { lead: Lead::Here, term: self.term.served_in() })
            } else {
                followed.map(|lead| LeadInTerm { lead, term: followed_in })
            };
            let changes = *published != seen;
            *published = seen;
            changes
        });
    }

    /// Stops the clock of a restored cell that isn't confirmed, so that its closure and its delays count from when it serves.
    pub(crate) fn hold_time_until_confirmed(&self) {
        let is_held = self.machine.view(|state| state.table.awaits_confirmation());
        #[cfg(kunci_inject)]
        let is_held = is_held && !crate::injected::is(crate::injected::Bug::ClockRunsBeforeJoin);
        let was_held = self.is_time_held.swap(is_held, Ordering::Relaxed);
        if let Some(clock) = self.term.clock().as_mut().filter(|_| is_held || was_held) {
            clock.set_frozen(is_held);
        }
    }

    /// Asks for an entry that carries the time, if one is due. To be called every [`crate::leadership::clock::SAMPLE_EVERY`].
    pub(crate) fn keep_time(&self) {
        if self.is_time_held.load(Ordering::Relaxed) {
            self.hold_time_until_confirmed();
        }
        // The clock is sampled each time, so that an idle log isn't taken for a stalled machine.
        let Some(now) = self.term.now() else { return };
        let (deadline, committed) =
            self.machine.view(|state| (state.table.next_deadline(), state.table.now()));
        let behind = now.ms_since(committed) >= TIME_COMMITTED_EVERY_MS;
        #[cfg(kunci_inject)]
        let deadline = crate::injected::looked_after(deadline);
        if deadline.is_some_and(|deadline| deadline <= now || behind) {
            // If an entry is already requested, that one serves both purposes.
            self.time_is_due.notify_one();
        }
    }

    /// Whether a hand-over holds [`Self::handing_over`].
    pub(crate) fn is_hand_over_running(&self) -> bool {
        self.handing_over.try_lock().is_err()
    }

    /// Stops serving, and ends the calls that wait here with a retriable error.
    pub(crate) fn end_term(&self, phase: LeaderPhase) {
        self.term.end(phase);
        self.machine.pending_calls.end_all();
    }
}
