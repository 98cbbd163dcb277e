//! Keeps a member that has lost its data from running a second cluster beside its own.
//!
//! An empty directory doesn't say whether the node is new. The other members do: they keep calling its peer address.

use kunci_process::timeout;
use kunci_replica::{Replica, ReplicaConfig, StrayCall, StrayCalls};
use std::path::Path;
use std::time::Duration;

/// How long to listen for a leader, which calls a member that is away at each heartbeat.
pub(super) fn called_within(config: &ReplicaConfig) -> Duration {
    config.heartbeat * 3
}

/// How long to listen for members that have no leader, which call at each election.
pub(super) fn called_without_leader_within(config: &ReplicaConfig) -> Duration {
    config.election * 4
}

/// Waits for a call from another cluster that comes while this node is the only member of its own.
pub(super) async fn while_alone(mut stray_calls: StrayCalls, replica: &Replica) -> StrayCall {
    loop {
        let call = stray_calls.next().await;
        if call.cluster_id() != replica.cluster_id() && is_alone(replica) {
            return call;
        }
    }
}

/// The call for a node that has reopened a cluster of one, if its other cluster runs.
pub(super) async fn at_start(
    stray_calls: StrayCalls,
    replica: &Replica,
    within: Duration,
) -> Option<StrayCall> {
    match is_alone(replica) {
        true => timeout(within, while_alone(stray_calls, replica)).await.ok(),
        false => None,
    }
}

pub(super) fn is_alone(replica: &Replica) -> bool {
    replica.status().members.len() == 1
}

/// Why a node ends that another cluster misses.
pub(super) fn two_clusters(call: StrayCall, replica: &Replica, data: &Path) -> String {
    format!(
        "{call}, but {} holds cluster {}, and two clusters would grant the same lock, so this node ends. If it has started without \
         its data, start it with that data, or with an empty directory. If the caller is left over from an earlier cluster, stop that \
         node for good. If this is a new cluster, give it another --peer",
        data.display(),
        replica.cluster_id()
    )
}

/// Why a node that another cluster misses forms no cluster when it is asked to.
pub(super) fn refusal_to_form(call: StrayCall) -> String {
    format!(
        "{call}, and a second cluster would grant the same locks: take this node back with `kunci cluster repair --after 0s` at a \
         member, or stop the nodes of that cluster for good, and ask again"
    )
}
