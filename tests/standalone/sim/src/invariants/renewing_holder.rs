//! A holder that renews keeps its lock through stalls and elections. The server never ends a lease before the holder's
//! own deadline, and a holder that the cluster serves renews in time.
//!
//! This is checked during faults, too: a program that holds a lock for long also reads its status from its endpoints, on
//! other connections. If these reads succeed for longer than any election takes, the client must have renewed
//! meanwhile. A program whose machine was frozen has its deadline too late, so the server may end its lease before.

use crate::simulation::Simulation;
use kunci_client::{Ending, Loss};
use std::time::Duration;

/// If the cluster answered a program's status reads for this long without a gap, its client must have renewed. This allows for an
/// election, and for attempts at some nodes that don't answer.
pub(crate) const SERVED_FOR: Duration = Duration::from_secs(6);

/// The facts about a lost lock.
pub(crate) struct LostLock<'a> {
    pub(crate) who: &'a str,
    pub(crate) resource: &'a str,
    pub(crate) token: u64,
    pub(crate) loss: Loss,
    /// Whether this is a long lease that was granted after all faults had ended.
    pub(crate) was_well: bool,
    /// Its machine was frozen since it asked for the lock.
    pub(crate) was_frozen: bool,
    /// How long the cluster had served the holder without a gap before the loss.
    pub(crate) served_for: Duration,
}

/// Checks a lost lock. A priority cluster may lose a lease at any fault, and a lost cell loses all.
pub(crate) fn check(sim: &Simulation, lost: &LostLock<'_>) {
    if sim.plan().priority.is_some() || sim.ledger().was_lost(lost.token) {
        return;
    }
    let LostLock { who, resource, token, loss, was_well, was_frozen, served_for } = lost;
    let why = if matches!(loss, Loss::Ended(Ending::Expired | Ending::Abandoned | Ending::Unknown)) {
        // A lease whose grant reached its holder is never abandoned.
        if *was_frozen && *loss != Loss::Ended(Ending::Abandoned) {
            return;
        }
        "before its own deadline".to_owned()
    } else if *loss == Loss::HoldLimit {
        // The policy's limit on how long a lease may be held ended it, which is correct.
        return;
    } else if *was_well {
        "though nothing was at fault".to_owned()
    } else if *served_for >= SERVED_FOR {
        format!("though the cluster had served it for {served_for:?}")
    } else {
        return;
    };
    sim.broken("renewing_holder", || format!("{who} lost {resource} with token {token} {why}: {loss}"));
}
