//! The limit on work that no single command has asked for, so that it doesn't delay the commands.

/// The most changes that the passing of time causes in one entry: leases that get grace, waiters that are checked, waits,
/// leases and delays that end, access tokens that end, and requests that are forgotten, all together. As many queues get their
/// hand-off after the end of a closure. Twice the number of commands in the largest entry, so that time keeps up with them. It
/// must be equal on every replica.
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

    /// Counts the waiters that a hand-off has answered, except the first, because one lease may end and a thousand begin.
    pub(crate) fn count_answers(&mut self, answers: usize) {
        self.0 = self.0.saturating_sub(answers.saturating_sub(1));
    }
}
