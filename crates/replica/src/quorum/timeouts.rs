//! The time limits of a quorum that depend on its election timeout.
//!
//! An election timeout has room for four heartbeats or round trips. Each limit also has a floor, for slow disks and busy machines.

use std::time::Duration;

/// How long a member waits for the others.
#[derive(Clone, Copy, Debug)]
pub(super) struct QuorumTimeouts {
    /// A leader without answers from a quorum for this long acknowledges nothing, and counts a silent member as down. Answers to
    /// entries wait for the members' disks, so this is longer than a slow sync.
    pub(super) member_silent: Duration,
    /// A leader that was silent for this long may not lead any more, whatever the library last knew.
    pub(super) leader_silent: Duration,
    /// After this time without a leader the cause isn't an election any more, but a missing quorum.
    pub(super) leaderless: Duration,
    /// How long the first steps of a term may take before they are tried again.
    pub(super) take_over: Duration,
    /// How long each step of a hand-over may take: copying the entries in flight, asking the target, and its election.
    pub(super) hand_over_step: Duration,
    /// How long a member may take to answer a health report.
    pub(super) report: Duration,
}

impl QuorumTimeouts {
    pub(super) fn new(election: Duration) -> Self {
        let at_least = |floor_ms, elections| Duration::from_millis(floor_ms).max(election * elections);
        Self {
            member_silent: at_least(1_000, 1),
            leader_silent: at_least(500, 1),
            leaderless: at_least(2_000, 4),
            take_over: at_least(1_000, 2),
            hand_over_step: at_least(500, 2),
            report: at_least(700, 1),
        }
    }
}
