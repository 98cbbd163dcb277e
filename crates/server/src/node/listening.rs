//! Binds the addresses that a node listens on, before anything else starts, and works out how others reach the node.

use super::inputs::{Founding, NodeInputs};
use super::secrets;
use crate::audit::Audit;
use crate::certificates::Certificates;
use crate::clients::ClientTls;
use crate::config::Settings;
use crate::protocols::{ClientProtocol, EnabledProtocols};
use kunci_api::wire::BEST_EFFORT;
use kunci_process::TaskThread;
use kunci_replica::{Member, PeerEndpoint, PeerSecurity, ReplicaConfig, TlsError};
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use tracing::{info, warn};

/// Why a node can't listen on an address.
#[derive(Debug, thiserror::Error)]
pub(super) enum ListenError {
    #[error(
        "listen for clients on {address}: {source}; end what listens there, or choose another address with --listen"
    )]
    Clients { address: SocketAddr, source: io::Error },
    #[error(
        "listen for the other members on {address}: {source}; end what listens there, or choose another address with --peer"
    )]
    Peers { address: SocketAddr, source: io::Error },
    #[error("start the replication thread: {0}; raise the limit of tasks or of open files")]
    Thread(io::Error),
}

/// Reads the TLS files for clients, and those for members.
pub(super) fn tls(settings: &Settings) -> Result<(Option<ClientTls>, PeerSecurity), TlsError> {
    Ok((client_tls(settings)?, security(settings)?))
}

/// The security of connections between members, from the settings.
fn security(settings: &Settings) -> Result<PeerSecurity, TlsError> {
    let Some(files) = &settings.peer_tls else { return Ok(PeerSecurity::Plain) };
    secrets::look_at(&files.key, &[&files.cert, &files.ca]);
    files.load().map(PeerSecurity::Tls)
}

/// The TLS for clients, from the settings.
fn client_tls(settings: &Settings) -> Result<Option<ClientTls>, TlsError> {
    let Some(files) = &settings.client_tls else { return Ok(None) };
    let public: Vec<&Path> =
        [Some(&files.cert), files.client_ca.as_ref()].into_iter().flatten().map(PathBuf::as_path).collect();
    secrets::look_at(&files.key, &public);
    ClientTls::load_for(files.clone(), Some(&settings.address(settings.listen))).map(Some)
}

/// Binds the addresses.
pub(super) fn open(
    settings: &Settings,
    certificates: Certificates,
    security: PeerSecurity,
    audit: Option<Audit>,
) -> Result<NodeInputs, ListenError> {
    let refused = |source| ListenError::Clients { address: settings.listen, source };
    let listener = kunci_process::listen(settings.listen).map_err(refused)?;
    let listen = listener.address();
    let founding = founding(settings, &security);
    let peers = kunci_process::listen(settings.peer)
        .map(|listener| PeerEndpoint::new(listener, security))
        .map_err(|source| ListenError::Peers { address: settings.peer, source })?;
    let me = Member {
        peer: settings.peer_address(peers.local_address()),
        address: settings.address(listen),
        zone: settings.zone.clone(),
        priority: settings.priority,
        tls: settings.client_tls.is_some(),
        must_prove: settings.http_limits.proof.must_prove,
        ..Member::default()
    };
    log_addresses(settings, listen, &me);
    Ok(NodeInputs {
        listener,
        certificates,
        peers,
        replica: ReplicaConfig {
            replication: settings.replication.clone(),
            tokens_follow_clock: !settings.small_tokens,
            forms_by_itself: founding.is_by_itself() && !settings.expect_data,
            queued_commands_max: settings.queued_commands_max,
            slow_request: settings.slow_request,
            thread: TaskThread::start("replication").map_err(ListenError::Thread)?,
            ..ReplicaConfig::new(&settings.data, me).with_election_timeout(settings.election_timeout)
        },
        audit,
        protocols: settings.protocols.clone(),
        http_limits: settings.http_limits.clone(),
        native_limits: settings.native_limits.clone(),
        founding,
    })
}

/// What the node does if its data directory is empty.
pub(super) fn founding(settings: &Settings, security: &PeerSecurity) -> Founding {
    // A node with TLS between members and a node token waits to be given a cluster even on loopback, so that a local rehearsal
    // starts as production does.
    let awaits_operator = !security.can_be_first_node()
        || (settings.peer_tls.is_some() && settings.http_limits.proof.node_token_file.is_some());
    match (settings.wait_for_cluster || awaits_operator, settings.is_on_loopback()) {
        // A node of a priority cluster always waits: its peers may already have issued the tokens that it would start with.
        _ if settings.replication.peers().is_some() => Founding::WhenAsked,
        (true, _) => Founding::WhenAsked,
        (false, true) if settings.peer.port() == 0 => Founding::AtOnce,
        (false, true) => Founding::UnlessMissed,
        (false, false) => Founding::WhenAskedSinceReachable,
    }
}

fn log_addresses(settings: &Settings, listen: SocketAddr, me: &Member) {
    let over = |is_tls| if is_tls { "over TLS" } else { "in plain text" };
    let (clients, members) = (over(settings.client_tls.is_some()), over(settings.peer_tls.is_some()));
    info!("clients on {listen}, reached at {}, {clients}; members at {}, {members}", me.address, me.peer);
    if settings.protocols.open.has(ClientProtocol::Http) {
        info!("dashboard at {}://{}/", if me.tls { "https" } else { "http" }, me.address);
    }
    if let Some(peers) = settings.replication.peers() {
        warn!("replication mode priority, in the order {peers}: {BEST_EFFORT}; see docs/availability.md");
    }
    if settings.protocols.open != EnabledProtocols::default() {
        info!("enabled protocols: {}", settings.protocols.open);
    }
    if !listen.ip().is_loopback() && !settings.http_limits.proof.must_prove {
        warn!(
            "{listen} is open to other machines without access: while the cluster's mode is open, anybody who can reach it may \
             take and end every lock"
        );
    }
    if settings.peer_tls.is_none() && !settings.peer.ip().is_loopback() {
        warn!(
            "{}, for the other members, is open to other machines without TLS: anybody who can reach it may pass for a \
             member",
            settings.peer
        );
    }
}
