//! The supported methods of etcd's services `Maintenance`, `Cluster` and `Auth`. None of them changes the cluster.

use crate::ClusterFacts;
use crate::etcd::call::EtcdCall;
use crate::etcd::refusal::{self, AUTH_NOT_ENABLED, WRONG_PASSWORD};
use crate::etcd::wire::{
    AlarmAction, AlarmRequest, AuthenticateRequest, AuthenticateResponse, EtcdMember, HeaderResponse,
    MemberListResponse, StatusResponse,
};
use kunci_api::wire::{AccessToken, Code};
use kunci_types::{NodeId, Revision};
use tonic::Status;

/// The etcd version whose API this is. Clients choose their URL paths by it, and with `RejectOldCluster` Go's client refuses a
/// version that is more than one release behind its own.
pub(crate) const ETCD_VERSION: &str = "3.6.0";

impl EtcdCall {
    /// The cluster as this node knows it.
    pub(crate) fn facts(&self) -> Result<ClusterFacts, Status> {
        self.keys.cluster().map_err(|problem| self.refusal(&problem))
    }

    /// `Alarm`: there never is one.
    pub(crate) fn alarm(&self, request: &AlarmRequest) -> Result<HeaderResponse, Status> {
        if request.action != AlarmAction::Get as i32 {
            return Err(refusal::not_served("alarms can only be read: watch the node's metrics"));
        }
        Ok(HeaderResponse { header: self.header(self.facts()?.revision) })
    }

    /// `Status`.
    pub(crate) fn status(&self) -> Result<StatusResponse, Status> {
        let facts = self.facts()?;
        let db_size = facts.state_bytes.max(1).cast_signed();
        Ok(StatusResponse {
            db_size,
            db_size_in_use: db_size,
            raft_applied_index: facts.revision.get(),
            header: self.header(facts.revision),
            version: ETCD_VERSION.to_owned(),
            leader: facts.leader.map_or(0, NodeId::get),
            raft_index: facts.revision.get(),
            raft_term: facts.ids.term.get(),
        })
    }

    /// `MemberList`.
    pub(crate) fn member_list(&self) -> Result<MemberListResponse, Status> {
        let facts = self.facts()?;
        let members = facts.members.iter().map(|(id, url)| EtcdMember {
            id: id.get(),
            name: format!("kunci-{id}"),
            client_urls: vec![url.clone()],
        });
        Ok(MemberListResponse { header: self.header(facts.revision), members: members.collect() })
    }

    /// `Authenticate`. The returned token is the access token itself, so it is valid at every node until that is revoked.
    pub(crate) async fn authenticate(
        &self,
        request: AuthenticateRequest,
    ) -> Result<AuthenticateResponse, Status> {
        let mut call = self.clone();
        call.keys = self.node.keys_for(&self.peer.client, Some(&request.password));
        match call.keys.authenticate().await {
            Err(problem) if problem.code == Code::Unauthenticated => Err(WRONG_PASSWORD.into()),
            Err(problem) => Err(self.refusal(&problem)),
            // Access control is off, and a password that was meant for etcd may not fit into a header. After this error, clients
            // continue without a token.
            Ok(()) if AccessToken::parse(&request.password).is_err() => Err(AUTH_NOT_ENABLED.into()),
            Ok(()) => {
                let revision = call.facts().map_or(Revision::ZERO, |facts| facts.revision);
                Ok(AuthenticateResponse { header: call.header(revision), token: request.password })
            }
        }
    }
}
