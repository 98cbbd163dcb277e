//! The replication mode that nodes report, and the messages about best effort.
//!
//! A cluster is "best effort" if it serves without a quorum, so that a lock may get two holders. An unknown mode counts
//! as best effort.

use kunci_types::ReplicationMode;

/// The message that explains best effort to a user.
pub const BEST_EFFORT: &str = "this cluster serves without a quorum, so a lock may get two holders when a node dies or the network splits";

/// The advice on when to accept a best-effort cluster. Each client appends the name of its option for that.
pub const BEST_EFFORT_FIX: &str = "if the lock only saves work, or a fence protects the data, set";

/// Whether this replication mode promises less than a quorum does. True for an unknown mode.
pub fn is_best_effort(mode: &str) -> bool {
    ReplicationMode::parse(mode) != Some(ReplicationMode::Quorum)
}
