//! The settings of the consensus library.

use crate::config::ReplicaConfig;
use kunci_transport::LocalNode;
use kunci_types::NodeId;
use openraft::SnapshotPolicy;
use std::time::Duration;

/// This node's range of election timeouts, in milliseconds. Without a leader, a node waits one timeout before it may vote for
/// another, and one more before it stands for election. Each node has its own range, within the middle half of the span from
/// `election` to twice that.
///
/// Two members that stand at the same time split the votes, and everybody waits once more. Multiples of the golden ratio lie far
/// apart for any few numbers, so the members' ranges rarely overlap, whatever their ids. The lowest quarter is left out so that a
/// leader survives a stall of half a second, and the highest so that a dead leader is replaced soon.
fn election_window(election: Duration, node_id: NodeId) -> (u64, u64) {
    const GOLDEN_PERMILLE: u64 = 618;
    let (begin, span) = (millis(election) * 5 / 4, millis(election) / 2);
    let width = span / 10;
    let slot = (span - width) * (node_id.get() % 1_000 * GOLDEN_PERMILLE % 1_000) / 1_000;
    (begin + slot, begin + slot + width)
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

pub(super) fn settings(config: &ReplicaConfig, me: LocalNode) -> Result<openraft::Config, String> {
    let (election_min, election_max) = election_window(config.election, me.node_id);
    let settings = openraft::Config {
        cluster_name: me.cluster_id.to_string(),
        heartbeat_interval: millis(config.heartbeat),
        election_timeout_min: election_min,
        election_timeout_max: election_max,
        enable_pre_vote: Some(true),
        // A leader that can send but not receive stops sending by itself: after a second without answers its
        // connections are dropped, and a new handshake needs both directions (see `transport`).
        quorum_loss_probe_interval: None,
        // A leader that restarts waits like any other member. Otherwise it would stand for election at once, even if it has lost
        // the end of its log (see `abstention`).
        enable_leader_restore: Some(false),
        // The replica triggers snapshots and purges itself (see `log_length`): snapshots by bytes, since an entry may hold one
        // command or thousands, and purges in small steps.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX,
        max_payload_entries: 1_024,
        // A member whose disk lost the end of its log gets it again.
        allow_log_reversion: Some(true),
        ..openraft::Config::default()
    };
    settings.validate().map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_stand_for_election_one_after_the_other() {
        let windows: Vec<(u64, u64)> = (1..=50)
            .map(|node_id| election_window(Duration::from_millis(200), NodeId::new(node_id)))
            .collect();
        assert!(
            windows.iter().all(|(begin, end)| 250 <= *begin && begin < end && *end <= 350),
            "{windows:?}"
        );
        // Compare any three members whose ids are consecutive, or have one gap from a replaced member.
        for (index, (one, _)) in windows.iter().enumerate() {
            for (other, _) in windows.iter().skip(index + 1).take(3) {
                assert!(one.abs_diff(*other) >= 10, "node {}: {one} and {other} ms", index + 1);
            }
        }
    }
}
