//! Panics when the lock table finds its own state inconsistent.

/// Stops the replica: its state can't be trusted.
#[expect(clippy::panic, reason = "a replica with a broken invariant must stop before it answers")]
pub(crate) fn broken(what: &str) -> ! {
    panic!("invariant broken: {what}; this is a bug in kunci: keep the data directory and report it")
}
