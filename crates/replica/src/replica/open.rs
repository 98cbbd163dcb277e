//! Opens the replica of an existing node, of the first node of a new cluster, or of a node that a leader has asked to join.

use crate::config::{OpenError, ReplicaConfig};
use crate::leadership::Leadership;
use crate::leadership::clock_check::ClockCheck;
use crate::members::FOUNDER;
use crate::mode::{Founded, ReplicationInputs};
use crate::replica::{Replica, ReplicaResources};
use crate::replica_parts::log_length::LogLength;
use crate::replica_parts::{ReplicaParts, SlowRequests};
use crate::replication::Replication;
use crate::requests::batcher::Batcher;
use crate::state_machine::{MachineState, StateMachine};
use crate::storage::backup::{give_id, has_never_run};
use crate::storage::data_directory::{DataDirectory, Expected, Stores, inspect};
use crate::storage::disk::DiskHealth;
use crate::storage::identity::{Identity, identity_file};
use futures::future::BoxFuture;
use kunci_process::files;
use kunci_transport::{
    Dialer, Incoming, IncomingConnections, Invited, LocalNode, PeerEndpoint, PeerSecurity, Roster,
};
use kunci_types::{NodeId, Revision};
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use tokio::sync::mpsc;

/// The most incoming connections of other members that wait to be served. The same limit applies to connections for forwarded
/// calls.
const INCOMING_MAX: usize = 64;

impl Replica {
    /// Whether the directory already holds a node's identity.
    pub fn has_identity(data: &Path) -> bool {
        files::current().exists(&identity_file(data))
    }

    /// Starts the node that lives in the data directory.
    ///
    /// # Errors
    /// When there is none, or the directory can't be used as it is.
    pub async fn open(config: ReplicaConfig, endpoint: PeerEndpoint) -> Result<Self, OpenError> {
        let mut directory = DataDirectory::open_existing(&config.data)?;
        let node_id = id_at_start(&config, endpoint.security(), directory.identity())?;
        if node_id != directory.identity().node_id {
            give_id(&mut directory, node_id).await?;
        }
        endpoint.check_is_for(directory.identity().id_in_certificate)?;
        start(config, endpoint, directory, Founded::Earlier).await
    }

    /// Runs the checks of [`Self::open`], or those of a new node's directory, and changes nothing. A node may be running there.
    ///
    /// # Errors
    /// The error with which the directory or the certificate would be refused.
    pub fn check_opens(config: &ReplicaConfig, security: &PeerSecurity) -> Result<(), OpenError> {
        inspect(&config.data)?.map_or(Ok(()), |identity| id_at_start(config, security, &identity).map(drop))
    }

    /// The id that this node takes in a restored directory: its place in a priority cluster, or else the id in its certificate.
    ///
    /// # Errors
    /// When it has no such place, or no certificate for that id.
    pub fn id_after_restore(config: &ReplicaConfig, security: &PeerSecurity) -> Result<NodeId, OpenError> {
        let node_id = config.id_by_peers()?.map_or_else(|| security.named_id(FOUNDER), Ok)?;
        security.check_names(node_id)?;
        Ok(node_id)
    }

    /// Forms a new cluster, whose tokens are all larger than `token_floor`, with this node as its first member.
    ///
    /// # Errors
    /// When a node lives in the directory already, or the directory can't be used as it is. Without a floor, also when the tokens
    /// are to begin at the clock, and that can't be right.
    pub async fn form(
        config: ReplicaConfig,
        endpoint: PeerEndpoint,
        token_floor: Option<Revision>,
    ) -> Result<Self, OpenError> {
        let node_id = config.id_by_peers()?.unwrap_or(FOUNDER);
        endpoint.check_is_for(node_id)?;
        let token_floor = config.floor_of_new_cluster(token_floor)?;
        let replication = Some(config.replication.name());
        let expected = Expected { node_id: Some(node_id), token_floor, replication, ..Expected::default() };
        let directory = new_directory(&config.data, expected).await?;
        start(config, endpoint, directory, Founded::Now).await
    }

    /// Joins a cluster with an empty log. The leader's invitation says which cluster, and gives this node its id.
    ///
    /// # Errors
    /// When a node lives in the directory already, or the directory can't be used as it is.
    pub async fn join(
        config: ReplicaConfig,
        endpoint: PeerEndpoint,
        invited: Invited,
    ) -> Result<Self, OpenError> {
        endpoint.check_is_for(invited.certificate_of.unwrap_or(invited.node_id))?;
        let expected = Expected {
            node_id: Some(invited.node_id),
            cluster_id: Some(invited.cluster_id),
            certificate_of: invited.certificate_of,
            token_floor: None,
            replication: Some(config.replication.name()),
        };
        let directory = new_directory(&config.data, expected).await?;
        let replica = start(config, endpoint, directory, Founded::Earlier).await?;
        invited.accept();
        Ok(replica)
    }
}

async fn new_directory(data: &Path, expected: Expected) -> Result<DataDirectory, OpenError> {
    if Replica::has_identity(data) {
        let directory = DataDirectory::open_existing(data)?;
        let identity = directory.identity();
        return Err(OpenError::Occupied {
            directory: data.to_owned(),
            node_id: identity.node_id,
            cluster_id: identity.cluster_id,
        });
    }
    Ok(DataDirectory::open(data, expected).await?)
}

/// The id with which the node runs on a directory with this identity.
///
/// The settings must match the directory's replication mode and node id, which never change once a node has run. A member of a quorum
/// that served alone would break every guarantee, and a node at another position in `peers` would grant another node's tokens.
fn id_at_start(
    config: &ReplicaConfig,
    security: &PeerSecurity,
    identity: &Identity,
) -> Result<NodeId, OpenError> {
    let (directory, expected) = (config.data.clone(), config.replication.name());
    if identity.replication != expected {
        return Err(OpenError::OtherReplicationMode { directory, found: identity.replication, expected });
    }
    let fits = match config.id_by_peers()? {
        Some(place) if place != identity.node_id => {
            Err(OpenError::OtherPlace { directory, found: identity.node_id, place })
        }
        Some(_) | None => security.check_names(identity.id_in_certificate).map_err(OpenError::from),
    };
    match fits {
        Ok(()) => Ok(identity.node_id),
        Err(_) if has_never_run(&config.data) => Replica::id_after_restore(config, security),
        Err(error) => Err(error),
    }
}

/// Returns a boxed future, and has no type parameter, to keep builds short. The compiler treats an `async fn` like a generic
/// function: it is compiled again in each crate that awaits it, with all that it awaits or spawns. With the box, both
/// replication modes and the consensus library are compiled once, in this crate and at this crate's optimisation level.
/// `cargo llvm-lines` shows when a crate compiles another crate's futures.
fn start(
    config: ReplicaConfig,
    endpoint: PeerEndpoint,
    directory: DataDirectory,
    founded: Founded,
) -> BoxFuture<'static, Result<Replica, OpenError>> {
    Box::pin(async move {
        let identity = directory.identity();
        let me = LocalNode { cluster_id: identity.cluster_id, node_id: identity.node_id };
        let dialer = endpoint.dialer(me, Roster::among(config.replication.peers().cloned()));
        let ((members, members_here), thread) = (mpsc::channel(INCOMING_MAX), config.thread.clone());
        let replica = thread.run(Box::pin(build(config, dialer, members_here, directory, founded))).await?;
        // Anybody can cause a handshake, so those stay off the replication thread.
        let guard = endpoint.open(me, replica.parts.roster.clone(), replica.parts.member.clone(), members);
        *replica.resources.endpoint.lock().unwrap_or_else(PoisonError::into_inner) = Some(guard);
        Ok(replica)
    })
}

async fn build(
    config: ReplicaConfig,
    dialer: Dialer,
    members: mpsc::Receiver<Incoming>,
    directory: DataDirectory,
    founded: Founded,
) -> Result<Replica, OpenError> {
    let identity = *directory.identity();
    let Stores { log, snapshots } = directory.open_stores(&config.log).await?;
    let (version, observer) = (config.member.version.clone(), config.observer.clone());
    let state_machine = StateMachine::observed(snapshots.clone(), identity.replication, version, observer);
    let state_machine = state_machine.map_err(OpenError::State)?;
    let machine = state_machine.machine();
    let log = log.counting_reads(Arc::clone(&machine.measures.entries_read));
    let log_end =
        log.last().map_err(OpenError::State)?.map(|last| machine.index_of(last)).unwrap_or_default();
    machine.starts_with(log_end);
    if let Some(observer) = &config.observer {
        let index = machine.view(MachineState::applied_index);
        observer.shares_lock(directory.lock());
        observer.begins(identity.node_id, identity.cluster_id, index, log_end);
    }
    let me = LocalNode { cluster_id: identity.cluster_id, node_id: identity.node_id };
    let (calls, calls_here) = mpsc::channel(INCOMING_MAX);
    let disk = DiskHealth::new(Arc::clone(snapshots.files()), config.data.clone(), log.syncs());
    let parts = Arc::new(ReplicaParts {
        me,
        member: config.member.clone(),
        leadership: Arc::new(Leadership::new(Arc::clone(&machine), identity.token_floor)),
        log_length: LogLength::new(
            &config,
            me.node_id,
            Arc::clone(&machine),
            snapshots.clone(),
            disk.clone(),
        ),
        machine,
        tasks: Arc::default(),
        roster: dialer.roster().clone(),
        dialer,
        member_health: Arc::default(),
        disk,
        tokens_follow_clock: config.tokens_follow_clock,
        forms_by_itself: config.forms_by_itself,
        large_request_names: config.large_request_names,
        clocks: ClockCheck::default(),
        slow_requests: SlowRequests::new(config.slow_request),
        snapshots,
    });
    let log_watch = log.watch();
    let incoming = IncomingConnections { members, calls, stop: parts.tasks.stopped.clone() };
    let inputs = ReplicationInputs {
        parts: Arc::clone(&parts),
        config: &config,
        log,
        state_machine,
        incoming,
        founded,
    };
    let replication = Replication::start(inputs).await.map_err(OpenError::Start)?;
    parts.tasks.fail_on(log_watch.failed());
    let batcher = Arc::new(Batcher::start(&parts.machine, &parts.leadership, replication.clone(), &config));
    let resources = Arc::new(ReplicaResources {
        log: log_watch,
        calls: Mutex::new(Some(calls_here)),
        endpoint: Mutex::default(),
        directory: Mutex::new(Some(directory)),
    });
    Ok(Replica { parts, replication, batcher, resources })
}
