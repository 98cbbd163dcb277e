//! Replicas for tests: on loopback, in directories that the test made.

use kunci_replica::{Member, OpenError, PeerEndpoint, PeerSecurity, Replica, ReplicaConfig};
use std::path::Path;
use std::time::Duration;

/// Sends the replicas' log to the output of a failing test. `RUST_LOG` sets the level.
pub fn log() {
    let filter = tracing_subscriber::EnvFilter::from_default_env();
    // Fails harmlessly if another test in this process has already done it.
    drop(tracing_subscriber::fmt().with_env_filter(filter).with_test_writer().try_init());
}

/// An endpoint on a free port of loopback, and a member record that names it.
pub async fn endpoint() -> (PeerEndpoint, Member) {
    let loopback = std::net::SocketAddr::from(([127, 0, 0, 1], 0));
    let endpoint = PeerEndpoint::new(kunci_process::listen(loopback).unwrap(), PeerSecurity::Plain);
    let peer = endpoint.local_address().to_string();
    let member = Member { address: format!("clients of {peer}"), peer, ..Member::default() };
    (endpoint, member)
}

/// Starts the node whose data is in `config.data`, or the only node of a new cluster.
pub async fn alone(config: ReplicaConfig) -> Result<Replica, OpenError> {
    let (endpoint, _) = endpoint().await;
    if Replica::has_identity(&config.data) {
        Replica::open(config, endpoint).await
    } else {
        Replica::form(config, endpoint, None).await
    }
}

/// The same with the usual settings, once it serves.
pub async fn serving(data: &Path) -> Replica {
    let replica = alone(ReplicaConfig::new(data, Member::default())).await.unwrap();
    assert!(replica.serving(Duration::from_secs(5)).await, "the replica doesn't serve");
    replica
}

pub async fn until(what: &str, mut is_so: impl FnMut() -> bool) {
    for _ in 0..600 {
        if is_so() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(25)).await;
    }
    panic!("15 s passed, and still not: {what}");
}
