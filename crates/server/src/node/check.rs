//! Runs the checks of a node's start, without starting the node.
//!
//! It keeps neither a port of the node nor its data directory, because a node may be running there.

use super::listening::{self, ListenError};
use super::{beginning, log};
use crate::config::Settings;
use kunci_replica::{Member, PeerSecurity, Replica, ReplicaConfig};
use kunci_types::NodeId;
use rustix::fs::{Access, access, statvfs};
use std::fs::{File, TryLockError};
use std::io::{self, ErrorKind};
use std::net::TcpListener;
use std::path::Path;

/// Checks what [`Settings::check`] can't: the files, the addresses and the data directory. Returns the faults with which a node
/// would still start.
///
/// # Errors
/// The error with which a node would refuse to start. Also a node token's file that exists and has no token, which a running
/// node would notice only when the token is needed.
pub fn check_start(settings: &Settings) -> Result<Vec<String>, String> {
    let (security, mut warnings) = check_machine(settings)?;
    if let Some(file) = &settings.http_limits.proof.node_token_file {
        match crate::credentials::read_node_token(file) {
            Ok(_) => {}
            // Operators remove the file once the cluster is formed.
            Err(error) if error.kind() == ErrorKind::NotFound => {
                warnings.push(format!("the node accepts no node token while {} is missing", file.display()));
            }
            Err(error) => return Err(format!("read --node-token-file {}: {error}", file.display())),
        }
    }
    beginning::check_has_data(settings)?;
    let opens = Replica::check_opens(&replica_config(settings), &security).map_err(|error| error.to_string());
    if let Err(why) = opens.and_then(|()| check_may_write(&settings.data)) {
        // A node that waits for a cluster opens its directory only when it gets one.
        if !listening::founding(settings, &security).awaits_cluster(&settings.data) {
            return Err(why);
        }
        warnings.push(format!("the node starts, but can't form or join a cluster: {why}"));
    }
    Ok(warnings)
}

/// As [`check_start`], for a node whose data directory is about to be restored. Also returns the id that the node will take.
///
/// # Errors
/// The error with which the node would refuse to start from that directory.
pub fn check_start_after_restore(settings: &Settings) -> Result<(NodeId, Vec<String>), String> {
    let (security, warnings) = check_machine(settings)?;
    let node_id = Replica::id_after_restore(&replica_config(settings), &security);
    Ok((node_id.map_err(|error| error.to_string())?, warnings))
}

/// Checks all that a start needs beside the data directory.
fn check_machine(settings: &Settings) -> Result<(PeerSecurity, Vec<String>), String> {
    log::check_collector(settings.otlp.as_deref()).map_err(|error| error.to_string())?;
    let (clients, security) = listening::tls(settings).map_err(|error| error.to_string())?;
    let uncovered = clients.and_then(|tls| tls.check_host().err()).map(|error| error.to_string());
    Ok((security, uncovered.into_iter().chain(check_addresses(settings)?).collect()))
}

fn replica_config(settings: &Settings) -> ReplicaConfig {
    let member = Member { peer: settings.peer_address(settings.peer), ..Member::default() };
    ReplicaConfig { replication: settings.replication.clone(), ..ReplicaConfig::new(&settings.data, member) }
}

/// Binds the node's addresses for a moment. Returns a warning if it can't tell whether the node could.
fn check_addresses(settings: &Settings) -> Result<Option<String>, String> {
    let (address, peer) = (settings.listen, settings.peer);
    let clients = TcpListener::bind(address)
        .map_err(|source| (source.kind(), ListenError::Clients { address, source }));
    let peers = TcpListener::bind(peer)
        .map_err(|source| (source.kind(), ListenError::Peers { address: peer, source }));
    let mut warning = None;
    for (kind, error) in [clients, peers].into_iter().filter_map(Result::err) {
        match kind {
            ErrorKind::AddrInUse if is_in_use(&settings.data) => {}
            ErrorKind::AddrInUse if Replica::has_identity(&settings.data) => return Err(error.to_string()),
            ErrorKind::AddrNotAvailable => return Err(error.to_string()),
            // A node that waits for a cluster doesn't lock its directory, and a service may have the right to low ports.
            _ => warning = warning.or(Some(format!("the node may not start: {error}"))),
        }
    }
    Ok(warning)
}

/// Whether a running node has locked this data directory.
fn is_in_use(data: &Path) -> bool {
    File::open(data.join("lock"))
        .is_ok_and(|file| matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock)))
}

/// Checks that this account may write the node's files, or make the directory for them.
fn check_may_write(data: &Path) -> Result<(), String> {
    let existing = data.ancestors().find(|path| path.exists()).unwrap_or(Path::new("."));
    let own = ["lock", "log", "snapshots"].map(|name| data.join(name));
    for path in own.iter().map(AsRef::<Path>::as_ref).filter(|path| path.exists()).chain([existing]) {
        access(path, Access::WRITE_OK).map_err(|error| {
            let (path, error) = (path.display(), io::Error::from(error));
            format!(
                "write to {path}: {error}; the node's account needs a data directory that it may write to"
            )
        })?;
    }
    // A file system may keep some blocks for root, or not know its size.
    let is_root = rustix::process::geteuid().is_root();
    if statvfs(existing)
        .is_ok_and(|disk| disk.f_blocks > 0 && 0 == if is_root { disk.f_bfree } else { disk.f_bavail })
    {
        return Err(format!("the disk of {} is full; a node needs free space to start", existing.display()));
    }
    if existing.is_dir() { Ok(()) } else { Err(format!("{} is no directory", existing.display())) }
}
