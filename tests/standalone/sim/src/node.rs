//! A simulated machine, which runs the product's own node on a simulated disk and network.

use crate::disk::Disk;
use crate::network::{CLIENTS, Network, PEER};
use crate::plan::{Plan, PriorityPlan};
use crate::randomness::seeded_host;
use crate::workload::REDLOCK;
use futures::stream::poll_fn;
use kunci_process::Process;
use kunci_replica::log_store::LogOptions;
use kunci_replica::{
    Member, NodeVersion, PeerEndpoint, PeerSecurity, PrioritySettings, Replica, ReplicaConfig,
    ReplicationSettings,
};
use kunci_server::Certificates;
use kunci_server::node::{Founding, NodeEnd, NodeInputs, StopSignals, live};
use kunci_server::protocols::{EnabledProtocols, KeyPatterns, ProtocolSettings};
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::mpsc;

/// The number of SIGTERM.
const TERM: i32 = 15;

/// A machine with a node.
pub struct Machine {
    /// Its name on the network.
    pub name: String,
    pub disk: Disk,
    /// The rate error of its clock, in millionths.
    pub rate_ppm: i32,
    /// How much faster a time daemon lets its clocks go, in millionths.
    pub slew_ppm: i32,
    /// How far its wall clock is ahead when a process starts, in ms.
    pub wall_skew_ms: i64,
    /// How long a hypervisor has frozen it, in all.
    pub frozen_for: Duration,
    /// The number of its processes so far, and of those of earlier machines with its name.
    pub starts: u64,
    /// The current process, which may be paused.
    pub process: Option<NodeProcess>,
    /// Whether a fault uses it, so that no other fault may.
    pub is_claimed: bool,
    /// Whether its process may end by itself, because its disk was made to fail.
    pub may_end: bool,
    /// The release of its last process.
    pub version: NodeVersion,
    /// Whether its next process may run the old release, from before the upgrade.
    pub may_go_back: bool,
}

#[derive(Clone)]
pub struct NodeProcess {
    pub process: Process,
    /// Its number on its machine.
    pub number: u64,
    replica: Arc<Mutex<Option<Replica>>>,
    signals: mpsc::Sender<i32>,
}

impl NodeProcess {
    /// Its replica, once it belongs to a cluster.
    pub fn replica(&self) -> Option<Replica> {
        self.replica.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Asks it to stop in good order.
    pub fn ask_to_stop(&self) {
        // This is SIGTERM. If it is sent a second time, the node stops at once.
        let _ = self.signals.try_send(TERM);
    }

    /// Drops the dead replica, to free its memory.
    pub fn forget(&self) {
        *self.replica.lock().unwrap_or_else(PoisonError::into_inner) = None;
    }
}

/// How a node is reached.
pub fn member(name: &str) -> Member {
    let address = |port: u16| format!("{name}:{port}");
    Member { peer: address(PEER), address: address(CLIENTS), zone: None, priority: 100, ..Member::default() }
}

/// A node's replication settings: quorum, or priority with the machines that the run begins with as its fixed peers.
fn replication(plan: &Plan) -> ReplicationSettings {
    let peers: Vec<String> = (1..=plan.nodes).map(|number| member(&format!("n{number}")).peer).collect();
    match (plan.priority, peers.join(",").parse()) {
        (Some(PriorityPlan { preempt_after, flush_every, .. }), Ok(peers)) => {
            ReplicationSettings::Priority(PrioritySettings { peers, preempt_after, flush_every })
        }
        _ => ReplicationSettings::Quorum,
    }
}

impl Machine {
    /// A machine that is off.
    pub fn new(name: &str, disk: Disk) -> Self {
        Self {
            name: name.to_owned(),
            disk,
            rate_ppm: 0,
            slew_ppm: 0,
            wall_skew_ms: 0,
            frozen_for: Duration::ZERO,
            starts: 0,
            process: None,
            is_claimed: false,
            may_end: false,
            version: NodeVersion::default(),
            may_go_back: false,
        }
    }

    /// Starts a process of the node. Calls `entered` with its replica, and `ended` at its end, both in that process.
    pub fn start(
        &mut self,
        plan: &Plan,
        network: &Network,
        founding: Founding,
        entered: impl FnOnce(&Replica) + Send + 'static,
        ended: impl FnOnce(NodeEnd) + Send + 'static,
    ) -> NodeProcess {
        self.version = crate::upgrade::version_at_start(plan, self);
        self.starts += 1;
        let name = format!("{}.{}", self.name, self.starts);
        let host = seeded_host(plan.seed, &name).with_network(network.attach_host(&self.name));
        let process = host.with_files(self.disk.mount()).start(name);
        process.set_rate(self.rate_ppm + crate::bugs::node_rate_ppm());
        process.set_slew(self.slew_ppm);
        process.step_wall(self.wall_skew_ms);
        let (signals, mut received) = mpsc::channel(2);
        let node = NodeProcess { process, number: self.starts, replica: Arc::default(), signals };
        let inputs = node.process.enter(|| self.inputs(plan, founding));
        let replica = Arc::clone(&node.replica);
        node.process.spawn(async move {
            let keep = move |new: &Replica| {
                *replica.lock().unwrap_or_else(PoisonError::into_inner) = Some(new.clone());
                entered(new);
            };
            let Ok(inputs) = inputs else { return ended(NodeEnd::NotStarted) };
            let stops = StopSignals::new(poll_fn(move |context| received.poll_recv(context)));
            ended(live(inputs, stops, Box::new(keep)).await);
        });
        self.process = Some(node.clone());
        node
    }

    fn inputs(&self, plan: &Plan, founding: Founding) -> io::Result<NodeInputs> {
        let listen = |port| kunci_process::listen(SocketAddr::from(([127, 0, 0, 1], port)));
        Ok(NodeInputs {
            listener: listen(CLIENTS)?,
            certificates: Certificates::new(None, PeerSecurity::Plain),
            peers: PeerEndpoint::new(listen(PEER)?, PeerSecurity::Plain),
            replica: ReplicaConfig {
                replication: replication(plan),
                tokens_follow_clock: plan.tokens_follow_clock,
                heartbeat: plan.heartbeat,
                election: plan.election,
                snapshot_every_bytes: plan.snapshot_every_bytes,
                entries_kept: plan.entries_kept,
                entries_purged_min: plan.entries_purged_min,
                queued_commands_max: plan.constants.queued_commands_max,
                // No simulated request is really large.
                large_request_names: if plan.seed % 4 == 3 { 1 } else { kunci_core::LARGE_REQUEST_NAMES },
                batch: plan.constants.batch,
                digest_every: plan.constants.digest_every,
                log: LogOptions {
                    file_records_max: plan.log_file_records_max,
                    file_bytes_max: plan.constants.log_file_bytes_max,
                    cache_bytes_max: plan.constants.log_cache_bytes_max,
                },
                ..ReplicaConfig::new("/data", Member { version: self.version.clone(), ..member(&self.name) })
            },
            // The audit log needs a thread and real files, which a run doesn't have.
            audit: None,
            protocols: ProtocolSettings {
                redis_redlock: KeyPatterns::parse(REDLOCK).unwrap_or_default(),
                zookeeper_local_reads: plan.has_local_reads,
                ..ProtocolSettings::of(EnabledProtocols::ALL)
            },
            http_limits: plan.constants.http.clone(),
            native_limits: plan.constants.native.clone(),
            founding,
        })
    }
}
