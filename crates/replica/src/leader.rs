//! The duties of a leader that are the same under both agreements: the entries of its own, and the end of its term.

use crate::raft_types::EntryBytes;
use crate::replica_parts::ReplicaParts;
use crate::term::LeaderPhase;
use kunci_core::command::{Command, Entry, Provenance};
use kunci_types::ClusterTime;

/// While a deadline is pending, the log's time is at most this far behind, so that a leader change costs no more.
pub(crate) const TIME_COMMITTED_EVERY_MS: u64 = 1_000;

/// An entry with commands that no client has sent.
pub(crate) fn own_entry(now: ClusterTime, commands: Vec<Command>) -> EntryBytes {
    let provenance = Provenance::new(kunci_process::wall_time(), Vec::new());
    EntryBytes(Entry { now, commands, provenance }.encode().into())
}

impl ReplicaParts {
    /// Asks for an entry that carries the time, if one is due. To be called every [`crate::clock::SAMPLE_EVERY`].
    pub(crate) fn keep_time(&self) {
        // The clock is sampled each time, so that an idle log isn't taken for a stalled machine.
        let Some(now) = self.term.now() else { return };
        let (deadline, committed) =
            self.machine.view(|state| (state.table.next_deadline(), state.table.now()));
        let behind = now.ms_since(committed) >= TIME_COMMITTED_EVERY_MS;
        #[cfg(kunci_plants)]
        let deadline = crate::planted::looked_after(deadline);
        if deadline.is_some_and(|deadline| deadline <= now || behind) {
            // If one is asked for already, it serves both.
            self.time_is_due.notify_one();
        }
    }

    /// Stops serving, and ends the calls that wait here with a retriable error.
    pub(crate) fn end_term(&self, phase: LeaderPhase) {
        self.term.end(phase);
        self.machine.pending_calls.end_all();
    }
}
