//! Bugs outside of the lock table: in the log on disk, and in the leader's background tasks.

use super::{InjectedBug, as_drawn, cut_power};
use crate::simulation::Simulation;
use kunci_replica::injected::{Bug, inject_bug};
use std::time::Duration;
use tokio::time::sleep;

pub(super) static ALL: &[InjectedBug] = &[
    InjectedBug {
        name: "acknowledged_before_sync",
        what: "followers say that an entry is on their disks before it is",
        breaks: &["s4_quorum"],
        aim: as_drawn,
        begin: || inject_bug(Bug::AcknowledgedBeforeSync),
    },
    InjectedBug {
        name: "page_cache_trusted",
        what: "a node that starts after a failed sync takes all that it can read of its log for durable",
        breaks: &["s4_quorum"],
        aim: |plan| plan.fault_every = Duration::from_millis(500),
        begin: || inject_bug(Bug::PageCacheTrusted),
    },
    InjectedBug {
        name: "vote_not_durable",
        what: "a vote is kept in memory alone, so that a node that died gives another one in the same term",
        breaks: &["one_leader"],
        // The provoked election has to be the first one, and a new file of the log would begin with the current vote.
        aim: |plan| (plan.fault_every, plan.log_file_records_max) = (Duration::from_secs(20), 50_000),
        begin: || inject_bug(Bug::VoteForgotten),
    },
    InjectedBug {
        name: "expiry_late",
        what: "a leader looks after what is due only once a second",
        breaks: &["l1_hand_over"],
        aim: as_drawn,
        begin: || inject_bug(Bug::ExpiryLate),
    },
    InjectedBug {
        name: "cluster_clock_slewed",
        what: "the leader counts time by a clock that time daemons slew",
        breaks: &["s7_lease_time", "one_believes", "renewing_holder"],
        aim: |plan| plan.storm = Duration::from_secs(60),
        begin: || inject_bug(Bug::ClockSlewed),
    },
    InjectedBug {
        name: "take_over_late",
        what: "a new leader serves only after some seconds",
        breaks: &["l4_new_leader"],
        aim: as_drawn,
        begin: || inject_bug(Bug::TakeOverLate),
    },
    InjectedBug {
        name: "level_raised_unasked",
        what: "a leader raises the feature level without asking the other members what they know",
        breaks: &["node_lives"],
        aim: |plan| plan.upgrades = true,
        begin: || inject_bug(Bug::LevelRaisedUnasked),
    },
    InjectedBug {
        name: "lone_voter_behind_clock",
        what: "a node that is alone continues with the tokens in its directory, which may be an old copy",
        breaks: &["tokens_at_clock"],
        aim: |plan| (plan.tokens_follow_clock, plan.has_old_data, plan.priority) = (true, false, None),
        begin: || inject_bug(Bug::LoneVoterBehindClock),
    },
    InjectedBug {
        name: "low_level_served",
        what: "a leader serves at the feature level of old data, without raising it",
        breaks: &["level_served"],
        aim: |plan| plan.has_old_data = true,
        begin: || inject_bug(Bug::LowLevelServed),
    },
    InjectedBug {
        name: "late_write_carried_out",
        what: "a node that has stood still carries out the writes that have waited in its sockets",
        breaks: &["s11_late_writes"],
        aim: |plan| plan.storm = Duration::from_secs(1),
        begin: || inject_bug(Bug::LateWriteCarriedOut),
    },
    InjectedBug {
        name: "ticket_overlooked",
        what: "a node doesn't find a write whose answer was lost in its log, and sends it again",
        breaks: &["key_written_once"],
        aim: |plan| (plan.storm, plan.has_keys) = (Duration::from_secs(1), true),
        begin: || inject_bug(Bug::TicketOverlooked),
    },
    InjectedBug {
        name: "link_delay_forgotten",
        what: "the leader counts the delay of a forwarded write only from its arrival",
        breaks: &["s11_late_writes"],
        aim: |plan| plan.storm = Duration::from_secs(1),
        begin: || inject_bug(Bug::LinkDelayForgotten),
    },
    InjectedBug {
        name: "forwarder_without_quorum",
        what: "a follower that forwards a read confirms the leader, although the two are a minority",
        breaks: &["s8_reads", "key_reads", "znode_reads"],
        aim: |plan| {
            (plan.nodes, plan.has_keys, plan.fault_every) = (5, true, Duration::from_secs(20));
            (plan.heartbeat, plan.election) = (Duration::from_millis(50), Duration::from_millis(200));
        },
        begin: || inject_bug(Bug::ForwarderWithoutQuorum),
    },
];

/// Causes an election, and cuts the power as soon as a node has won it, so that no log has an entry of that term. With such an
/// entry, a node that has forgotten its vote would end at the consensus library's own check, before it could vote again.
pub(super) async fn interrupt_an_election(sim: &Simulation) {
    let terms = || sim.watched().leaders.len();
    sleep(Duration::from_secs(1)).await;
    let (before, names) = (terms(), sim.names());
    cut_power(sim, &names).await;
    while !sim.is_calm() {
        if terms() > before {
            // The first node usually wins, and would win again.
            return cut_power(sim, &names[1..]).await;
        }
        sleep(Duration::from_millis(1)).await;
    }
}
