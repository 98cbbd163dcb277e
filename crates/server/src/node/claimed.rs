//! Keeps a member that has lost its data from running a second cluster beside its own.
//!
//! An empty directory doesn't say whether the node is new. The other members do: they keep calling its peer address.

use kunci_process::timeout;
use kunci_replica::{Claim, Claims, Replica, ReplicaConfig};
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

/// Waits for a claim of another cluster that comes while this node is the only member of its own.
pub(super) async fn while_alone(mut claims: Claims, replica: &Replica) -> Claim {
    loop {
        let claim = claims.next().await;
        if claim.cluster_id() != replica.cluster_id() && is_alone(replica) {
            return claim;
        }
    }
}

/// The claim on a node that has reopened a cluster of one, if its other cluster runs.
pub(super) async fn at_start(claims: Claims, replica: &Replica, within: Duration) -> Option<Claim> {
    match is_alone(replica) {
        true => timeout(within, while_alone(claims, replica)).await.ok(),
        false => None,
    }
}

fn is_alone(replica: &Replica) -> bool {
    replica.status().members.len() == 1
}

/// Why a claimed node ends.
pub(super) fn two_clusters(claim: Claim, replica: &Replica, data: &Path) -> String {
    format!(
        "{claim}, but {} holds cluster {}, and two clusters would grant the same lock, so this node ends. If it has started without \
         its data, start it with that data, or with an empty directory. If the caller is left over from an earlier cluster, stop that \
         node for good. If this is a new cluster, give it another --peer",
        data.display(),
        replica.cluster_id()
    )
}

/// Why a claimed node forms no cluster when it is asked to.
pub(super) fn refusal_to_form(claim: Claim) -> String {
    format!(
        "{claim}, and a second cluster would grant the same locks: take this node back with `kunci cluster repair --after 0s` at a \
         member, or stop the nodes of that cluster for good, and ask again"
    )
}
