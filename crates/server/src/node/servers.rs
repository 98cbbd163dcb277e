//! Runs a node's servers for clients, and stops them and the replica in the right order.

use super::NodeEnd;
use super::inputs::StopSignals;
use crate::audit::Audit;
use crate::certificates::Certificates;
use crate::clients::{self, ClientTls};
use crate::http::{HttpLimits, HttpServer};
use crate::native::{NativeLimits, NativeServer};
use crate::protocols::ProtocolSettings;
use crate::service::Service;
use crate::signals;
use kunci_process::Listener;
use kunci_process::{sleep, timeout};
use kunci_replica::{Lead, Replica, ReplicaConfig};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

/// How long a stop of the replica may take before the process ends without it; its disk is as after a crash then.
const STOP_WITHIN: Duration = Duration::from_secs(5);

/// How long a stop waits for the last lines of the audit log.
const AUDITED_WITHIN: Duration = Duration::from_secs(2);

/// How long a node keeps serving after it has transferred leadership. The other members learn of the new leader from its
/// heartbeats, and until then they forward calls to this node, which sends them back.
const HEARD_WITHIN: Duration = Duration::from_millis(250);

/// How long the master of Redis sentinels stays away after its stop. Redisson asks for the master once a second. If the old one were
/// back before that, Redisson would return to it, and then repeat the commands that its move to the new one interrupts.
const MASTER_AWAY_FOR: Duration = Duration::from_secs(3);

/// The servers for HTTP and the native protocol. Clones share their state.
#[derive(Clone)]
pub(super) struct Servers {
    pub(super) http: HttpServer,
    pub(super) native: NativeServer,
    /// The audit log, if one is kept.
    pub(super) audit: Option<Audit>,
    service: Arc<OnceLock<Service>>,
}

impl Servers {
    /// Makes the servers serve the replica's cluster from now on.
    pub(super) fn enter(&self, replica: &Replica) {
        let service = Service::audited(replica.clone(), self.audit.clone());
        self.http.enter(service.clone());
        self.native.enter(service.clone());
        self.service.get_or_init(|| service);
    }
}

/// The servers and their tasks.
pub(super) struct RunningServers {
    pub(super) servers: Servers,
    stop: CancellationToken,
    served: JoinSet<()>,
}

impl RunningServers {
    pub(super) fn new(
        http_limits: HttpLimits,
        native_limits: NativeLimits,
        config: &ReplicaConfig,
        certificates: &Certificates,
        audit: Option<Audit>,
    ) -> Self {
        let (me, replication) = (&config.member, config.replication.name());
        let servers = Servers {
            http: HttpServer::new(http_limits, me.clone(), replication),
            native: NativeServer::new(native_limits, me.clone(), replication),
            audit,
            service: Arc::default(),
        };
        servers.http.shows(&servers.native, certificates.clone());
        Self { servers, stop: CancellationToken::new(), served: JoinSet::new() }
    }

    pub(super) fn serve(&mut self, listener: Listener, tls: Option<ClientTls>, protocols: ProtocolSettings) {
        let Servers { http, native, .. } = self.servers.clone();
        kunci_process::spawn_into(
            &mut self.served,
            clients::serve(listener, tls, protocols, http, native, self.stop.clone()),
        );
    }

    /// Waits until the servers end unexpectedly, and returns the reason.
    pub(super) async fn ended(&mut self) -> String {
        match self.served.join_next().await {
            Some(ended) => format!("{ended:?}"),
            None => std::future::pending().await,
        }
    }

    /// Stops after a signal: gracefully, unless a second signal comes.
    pub(super) async fn stop(
        mut self,
        replica: Option<&Replica>,
        signal: i32,
        signals: &mut StopSignals,
    ) -> NodeEnd {
        info!("{} received: stopping; a second signal stops at once", signals::name(signal));
        match signals.or_else(self.leave(replica)).await {
            Ok(()) => NodeEnd::Stopped,
            Err(signal) => NodeEnd::AtOnce(signal),
        }
    }

    /// Readiness drops first, leadership moves, every open request gets its answer (from the new leader if need be), and
    /// then the replica ends. Each step is bounded.
    async fn leave(&mut self, replica: Option<&Replica>) {
        self.servers.http.drain();
        let is_left_by_clients = self.servers.service.get().is_some_and(Service::is_redis_master_in_use)
            && replica.is_some_and(|replica| replica.status().members.len() > 1);
        if let Some(replica) = replica {
            let is_asked_by_others = replica.lead() == Lead::Here && replica.status().members.len() > 1;
            replica.hand_over().await;
            if is_asked_by_others {
                sleep(HEARD_WITHIN).await;
            }
        }
        self.close().await;
        let Some(replica) = replica else { return info!("stopped") };
        let is_stopped = timeout(STOP_WITHIN, replica.stop()).await.is_ok();
        if let Some(audit) = &self.servers.audit {
            // Records that aren't written by then are written after the next start, from the log.
            audit.stop(AUDITED_WITHIN).await;
        }
        if !is_stopped {
            warn!("the replica didn't stop within {} s: left as it is", STOP_WITHIN.as_secs());
            return;
        }
        if is_left_by_clients {
            sleep(MASTER_AWAY_FOR).await;
        }
        info!("stopped");
    }

    /// Sends the responses that are in progress. Each server limits the time for this itself.
    pub(super) async fn close(&mut self) {
        self.stop.cancel();
        while self.served.join_next().await.is_some() {}
    }
}
