//! Limits the work that the passing of time causes in one log entry, such as expiries, so that it doesn't delay commands.

/// The most changes that the passing of time may cause in one entry.
///
/// These count together: leases that get the failover grace, waiters that are checked after a leader change, waits, leases,
/// delays and access tokens that end, and requests that are forgotten. After the end of a closure or of a session, one entry
/// also serves at most this many queues.
///
/// The value is at least twice the number of commands in the largest entry, so that expiries keep up with new leases. It must be equal on
/// every replica.
pub const DUE_PER_ENTRY_MAX: usize = 4_096;

/// How many changes may still be made in this entry.
pub(crate) struct DueBudget(usize);

impl DueBudget {
    pub(crate) fn of(max: usize) -> Self {
        Self(max)
    }

    pub(crate) fn count(&self) -> usize {
        self.0
    }

    /// Counts one change, and returns whether it may be made.
    pub(crate) fn take(&mut self) -> bool {
        let some = self.0 > 0;
        self.0 = self.0.saturating_sub(1);
        some
    }

    /// Counts the waiters that one change has answered, except the first. One expiry can grant a thousand shared leases.
    pub(crate) fn count_answers(&mut self, answers: usize) {
        self.0 = self.0.saturating_sub(answers.saturating_sub(1));
    }
}
