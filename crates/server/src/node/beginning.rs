//! Gives a starting node its cluster: the node reopens its own, forms a new one, or is invited to one.
//!
//! Exactly one of the three happens. A node that may be meant for another cluster never forms one by itself (contributing/design.md).

use super::inputs::Founding;
use super::missed;
use super::servers::Servers;
use super::systemd;
use crate::config::Settings;
use futures::FutureExt as _;
use kunci_core::command::{AccessChange, ChangeAccess, Command};
use kunci_process::timeout;
use kunci_replica::{Invited, PeerEndpoint, Refusal, Replica, ReplicaConfig};
use kunci_types::{
    AccessMode, AccessTokenHash, AccessTokenId, AccessTokenKind, AccessTokenRecord, CallerName, CallerRecord,
    ReplicationMode, RoleName,
};
use std::path::Path;
use std::time::Duration;
use tracing::{info, warn};

/// A starting node that has bound its addresses and has no replica yet.
pub(super) struct Beginning<'a> {
    pub(super) config: ReplicaConfig,
    pub(super) founding: Founding,
    pub(super) peers: PeerEndpoint,
    /// The servers for clients, which are given the cluster as soon as there is one.
    pub(super) servers: &'a Servers,
}

impl Beginning<'_> {
    /// Listens for a moment before an empty node forms a cluster by itself. Returns the invitation that came meanwhile.
    pub(super) async fn listen_first(&mut self) -> Option<Invited> {
        if self.founding != Founding::UnlessMissed || Replica::has_identity(&self.config.data) {
            return None;
        }
        let mut stray_calls = self.peers.stray_calls();
        let invited =
            timeout(missed::called_within(&self.config), self.peers.invitation(&self.config.member, None))
                .await
                .ok();
        if invited.is_none()
            && let Some(call) = stray_calls.next().now_or_never()
        {
            self.founding = Founding::WhenAskedSinceMissed(call);
        }
        invited
    }

    /// Whether the node must wait until it is given a cluster.
    pub(super) fn awaits_cluster(&self) -> bool {
        self.founding.awaits_cluster(&self.config.data)
    }

    /// Reopens this node's data, joins the cluster that has invited it, or forms a cluster of its own in an empty directory.
    pub(super) async fn at_once(self, invited: Option<Invited>) -> Result<Replica, String> {
        let (data, stray_calls) = (self.config.data.clone(), self.peers.stray_calls());
        let within = missed::called_within(&self.config);
        let replica = if let Some(invited) = invited {
            join(self.config, self.peers, invited).await?
        } else if Replica::has_identity(&data) {
            let (forms_by_itself, may_be_missed) =
                (self.config.forms_by_itself, self.founding.may_be_missed(&self.config));
            let replica = Replica::open(self.config, self.peers).await.map_err(|why| why.to_string())?;
            let (directory, cluster) = (data.display(), replica.cluster_id());
            info!("data directory {directory}: node {} of cluster {cluster}", replica.node_id());
            if forms_by_itself && !missed::is_alone(&replica) {
                warn!(
                    "this node is one of several members: always start it with --wait-for-cluster, or it may form a second \
                     cluster when its data directory is empty"
                );
            }
            if may_be_missed && let Some(call) = missed::at_start(stray_calls, &replica, within).await {
                return Err(missed::two_clusters(call, &replica, &data));
            }
            replica
        } else {
            let replica =
                Replica::form(self.config, self.peers, None).await.map_err(|why| why.to_string())?;
            info!(
                "{}. It knows no earlier holder. From the next start on, --expect-data guards against a missing volume",
                formed(&data, &replica)
            );
            replica
        };
        self.servers.enter(&replica);
        Ok(replica)
    }

    /// Waits until a client asks this node to form a cluster, or a member invites it.
    pub(super) async fn wait(self) -> Result<Replica, String> {
        self.log_what_is_awaited();
        if matches!(self.founding, Founding::WhenAskedSinceMissed(_)) {
            systemd::tell_awaiting().await;
        }
        let Self { config, mut peers, servers, .. } = self;
        let (data, me, replication) =
            (config.data.clone(), config.member.clone(), config.replication.clone());
        let mut stray_calls = peers.stray_calls();
        // A request that the clock or another cluster doesn't allow is refused, and the node waits on.
        let asked_to_form = async {
            loop {
                let asked = servers.http.asked_to_form().await;
                // Only a node that was missed before listens whether that goes on.
                let call = match stray_calls.next().now_or_never() {
                    Some(_) => {
                        timeout(missed::called_without_leader_within(&config), stray_calls.next()).await.ok()
                    }
                    None => None,
                };
                match (call, config.floor_of_new_cluster(asked.token_floor)) {
                    (None, Ok(_)) => break asked,
                    (Some(call), _) => asked.failed(missed::refusal_to_form(call)),
                    (None, Err(why)) => asked.failed(why.to_string()),
                }
            }
        };
        tokio::select! {
            biased;
            asked = asked_to_form => {
                match Replica::form(config, peers, asked.token_floor).await {
                    Ok(replica) => {
                        info!("{}", formed(&data, &replica));
                        // Require authentication before any client is served, so that the cluster is never open to everybody.
                        if let Some(admin) = asked.admin_token
                            && let Err(why) = require_access(&replica, admin).await
                        {
                            asked.failed(format!(
                                "the cluster is formed, and this node can't write down its first access token ({why}): empty its \
                                 data directory and ask again"
                            ));
                            return Ok(replica);
                        }
                        servers.enter(&replica);
                        asked.formed();
                        Ok(replica)
                    }
                    Err(why) => {
                        asked.failed(format!("this node can't form a cluster, and ends: {why}"));
                        Err(why.to_string())
                    }
                }
            }
            invited = peers.invitation(&me, replication.peers()) => {
                let replica = join(config, peers, invited).await?;
                servers.enter(&replica);
                Ok(replica)
            }
        }
    }

    fn log_what_is_awaited(&self) {
        let address = &self.config.member.address;
        if self.config.replication.name() == ReplicationMode::Priority {
            return info!(
                "data directory {} is empty: this node waits until the leader among its peers takes it in. Only if none of them \
                 has ever had a cluster, form one at any one node: \
                 kunci cluster form --admin-token-file FILE --endpoints {address}",
                self.config.data.display()
            );
        }
        if let Founding::WhenAskedSinceMissed(call) = self.founding {
            return warn!(
                "data directory {} is empty, but {call}: it waits. Start it with its data, or take it back as a new member: \
                 kunci cluster repair --after 0s --endpoints <a member>",
                self.config.data.display()
            );
        }
        info!(
            "data directory {} is empty, and this node doesn't form a cluster by itself{}: it waits. If other nodes have a \
             cluster, take it in: kunci cluster add {} --endpoints <a member>. Only if all nodes are new, form one, and name \
             all of them: kunci cluster form --admin-token-file FILE --endpoints {address},<the others>",
            self.config.data.display(),
            if self.founding == Founding::WhenAsked { "" } else { ", since other machines can reach it" },
            self.config.member.peer
        );
    }
}

async fn join(config: ReplicaConfig, peers: PeerEndpoint, invited: Invited) -> Result<Replica, String> {
    let then = match config.replication.name() {
        ReplicationMode::Quorum => "a learner until it has caught up, then a voter",
        ReplicationMode::Priority => "it can lead once it has caught up",
    };
    let replica = Replica::join(config, peers, invited).await.map_err(|why| why.to_string())?;
    info!("joined cluster {} as node {}: {then}", replica.cluster_id(), replica.node_id());
    Ok(replica)
}

/// How long a new cluster of one may take until it serves.
const SERVES_WITHIN: Duration = Duration::from_secs(10);

/// Creates the caller `admin` with this access token, and turns access control on.
async fn require_access(
    replica: &Replica,
    (id, hash): (AccessTokenId, AccessTokenHash),
) -> Result<(), Refusal> {
    let caller = CallerName::from_log("admin");
    let record = CallerRecord { roles: vec![RoleName::from_log("admin")], ..CallerRecord::default() };
    let token = AccessTokenRecord {
        caller: caller.clone(),
        hash,
        kind: AccessTokenKind::Issued,
        ends_at: None,
        note: None,
    };
    let changes = vec![
        AccessChange::PutCaller { caller, record },
        AccessChange::PutToken { id, record: token },
        AccessChange::SetMode(AccessMode::Required),
    ];
    replica.serving(SERVES_WITHIN).await;
    replica.propose(Command::ChangeAccess(ChangeAccess { replaces: None, changes })).await.map(drop)
}

fn formed(data: &Path, replica: &Replica) -> String {
    let (directory, cluster) = (data.display(), replica.cluster_id());
    let which = if replica.status().members.len() > 1 { "first" } else { "only" };
    format!(
        "data directory {directory} was empty: formed cluster {cluster}, with this node as its {which} member"
    )
}

/// Fails when the settings say that this node has data, and there is none.
pub(super) fn check_has_data(settings: &Settings) -> Result<(), String> {
    if settings.expect_data && !Replica::has_identity(&settings.data) {
        return Err(format!(
            "data directory {} has no data of a node, and --expect-data says that it has: is its volume mounted? A node that \
             began anew would grant locks that are still held. If it is to join a cluster as a new \
             member, as after a restore, start it this once as `kunci server --expect-data=false --wait-for-cluster`, with its other \
             settings. If it was the only node: \"Lose a single node's data\" in docs/lost-quorum.md",
            settings.data.display()
        ));
    }
    Ok(())
}
