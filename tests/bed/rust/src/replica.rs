//! Replicas for tests: on loopback, in directories that the test made.

use crate::{ELECTION_TIMEOUT, HANG};
use kunci_replica::{Member, OpenError, PeerEndpoint, PeerSecurity, Replica, ReplicaConfig};
use std::path::Path;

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

/// The usual settings, with the fixtures' election timeout. Heartbeats keep their rate, so members learn news as quickly as usual.
/// In virtual time no node stalls, so there the product's timeout stays.
pub fn config(data: &Path, member: Member) -> ReplicaConfig {
    let usual = ReplicaConfig::new(data, member);
    let is_virtual = kunci_process::Process::current().is_some();
    ReplicaConfig { election: if is_virtual { usual.election } else { ELECTION_TIMEOUT }, ..usual }
}

/// Starts the node whose data is in `config.data`, or the only node of a new cluster.
pub async fn alone(config: ReplicaConfig) -> Result<Replica, OpenError> {
    open_or_form(config, endpoint().await.0).await
}

/// The same with the usual settings, once it serves.
pub async fn serving(data: &Path) -> Replica {
    serving_at(config(data, Member::default()), endpoint().await.0).await
}

/// Like [`alone`] at this endpoint, once it serves.
pub(crate) async fn serving_at(config: ReplicaConfig, endpoint: PeerEndpoint) -> Replica {
    let replica = open_or_form(config, endpoint).await.unwrap();
    assert!(replica.serving(HANG).await, "the replica doesn't serve");
    replica
}

async fn open_or_form(config: ReplicaConfig, endpoint: PeerEndpoint) -> Result<Replica, OpenError> {
    if Replica::has_identity(&config.data) {
        Replica::open(config, endpoint).await
    } else {
        Replica::form(config, endpoint, None).await
    }
}

pub async fn until(what: &str, mut is_so: impl FnMut() -> bool) {
    crate::eventually(what, async || is_so()).await;
}
