//! The cluster's status, and changes of its members.

use super::answer::{Answer, ok};
use super::connections::HttpConnections;
use super::context::HandlerContext;
use crate::certificates::Certificates;
use crate::logged_errors::LOGGED_ERRORS;
use crate::service::{CallSource, Stamped};
use crate::wall_clock;
use axum::extract::{Request, State};
#[cfg(test)]
use kunci_api::wire::{AddBody, RaiseLevelBody, RemoveBody, ReplaceBody, TransferBody};
use kunci_api::wire::{
    AddRequest, ClusterBody, NodeBody, RaiseLevelRequest, RemoveRequest, ReplaceRequest, TransferRequest,
    VerdictBody,
};
use kunci_core::FeatureLevel;
use kunci_replica::{Position, Removal};
use kunci_types::NodeId;

/// Show whether locks are granted, and the cluster and its nodes, as this node knows them. No quorum is asked.
///
/// A node that belongs to no cluster yet lists only itself, with role `new` and id 0.
#[cfg_attr(test, utoipa::path(
    get, path = "/cluster", tag = "cluster",
    responses((status = 200, description = "What this node knows.", body = ClusterBody))
))]
pub(super) async fn cluster(State(shared): State<HttpConnections>, from: CallSource) -> Answer {
    let Some(service) = shared.service.get() else {
        return ok(Ok(Stamped { body: of_no_cluster(&shared), position: Position::default() }));
    };
    let Stamped { body, position } = service.cluster(&certificates_left_ms(&shared), &from)?;
    ok(Ok(Stamped { body: with_own_state(body, &shared), position }))
}

/// For whom this node has certificates, and the time until each one ends.
fn certificates_left_ms(shared: &HttpConnections) -> Vec<(&'static str, u64)> {
    let ends = shared.certificates.get().map(Certificates::ends).unwrap_or_default();
    let left_ms = |end: u64| end.saturating_mul(1_000).saturating_sub(wall_clock::now_ms());
    ["clients", "members"]
        .into_iter()
        .zip(ends)
        .filter_map(|(whom, end)| Some((whom, left_ms(end?))))
        .collect()
}

fn with_own_state(mut cluster: ClusterBody, shared: &HttpConnections) -> ClusterBody {
    cluster.recent = shared.sample().map(|now| {
        let mut recent = shared.samples.increases(&now);
        recent.errors = LOGGED_ERRORS.current();
        recent
    });
    if let Some(certificates) = shared.certificates.get() {
        cluster.peer_authorities = certificates.members().authorities();
        cluster.own_peer_authorities = certificates.members().own_authorities();
    }
    cluster
}

fn of_no_cluster(shared: &HttpConnections) -> ClusterBody {
    let me = &shared.me;
    ClusterBody {
        cluster_id: None,
        agreement: shared.replication.as_str().into(),
        leader: None,
        nodes: vec![NodeBody {
            id: 0,
            role: NodeBody::ROLE_NEW.into(),
            pending: None,
            peer: me.peer.clone(),
            address: me.address.clone(),
            zone: me.zone.clone(),
            priority: me.priority,
            tls: me.tls,
            must_prove: me.must_prove,
            version: Some(me.version.number.clone()),
            feature_level: Some(me.version.feature_level.get()),
            healthy: true,
            disk: None,
            applied_index: 0,
        }],
        node_id: None,
        next_node_id: None,
        feature_level: None,
        warnings: Vec::new(),
        revision: 0,
        cluster_time_ms: 0,
        verdict: VerdictBody::without_cluster(),
        recent: None,
        peer_authorities: Vec::new(),
        own_peer_authorities: Vec::new(),
    }
}

/// Add a node that belongs to no cluster to this cluster.
///
/// It starts as a learner, and becomes a voter automatically once it has caught up, which `GET /cluster` shows. Adding a node
/// that is already a member changes nothing.
#[cfg_attr(test, utoipa::path(
    post, path = "/cluster/add", tag = "cluster",
    request_body = AddRequest,
    responses(
        (status = 200, description = "It is a member.", body = AddBody),
        (status = 409, description = "Not now, or not this node: `change_in_progress`, `other_cluster`, `version_too_old` or `not_ready`."),
        (status = 503, description = "It doesn't answer: `peer_unreachable`."),
    )
))]
pub(super) async fn add(context: HandlerContext, from: CallSource, request: Request) -> Answer {
    let body: AddRequest = context.json(request).await?;
    let peer = body.read().map_err(|invalid| context.refuse(invalid))?;
    ok(context.service.add_member(&peer, &from).await)
}

/// Replace a member with a node that belongs to no cluster. They swap in one step, once the new node has caught up.
#[cfg_attr(test, utoipa::path(
    post, path = "/cluster/replace", tag = "cluster",
    request_body = ReplaceRequest,
    responses(
        (status = 200, description = "It is a learner, and will take the other one's place.", body = ReplaceBody),
        (status = 409, description = "Not now, or not these nodes: `change_in_progress`, `unknown_node`, `other_cluster`, `version_too_old` or `not_ready`."),
        (status = 503, description = "The new node doesn't answer: `peer_unreachable`."),
    )
))]
pub(super) async fn replace(context: HandlerContext, from: CallSource, request: Request) -> Answer {
    let body: ReplaceRequest = context.json(request).await?;
    let (node_id, peer) = body.read().map_err(|invalid| context.refuse(invalid))?;
    ok(context.service.replace_member(NodeId::new(node_id), &peer, &from).await)
}

/// Remove a member from the cluster. Its id is never used again, and a node with its data can't rejoin.
#[cfg_attr(test, utoipa::path(
    post, path = "/cluster/remove", tag = "cluster",
    request_body = RemoveRequest,
    responses(
        (status = 200, description = "It is no member.", body = RemoveBody),
        (status = 409, description = "Not now, or never: `change_in_progress`, `unsafe_change` or `unknown_node`."),
    )
))]
pub(super) async fn remove(context: HandlerContext, from: CallSource, request: Request) -> Answer {
    let body: RemoveRequest = context.json(request).await?;
    let (node_id, force) = body.read().map_err(|invalid| context.refuse(invalid))?;
    let removal = if force { Removal::Forced } else { Removal::Safe };
    ok(context.service.remove_member(NodeId::new(node_id), removal, &from).await)
}

/// Transfer leadership to another member.
#[cfg_attr(test, utoipa::path(
    post, path = "/cluster/transfer", tag = "cluster",
    request_body = TransferRequest,
    responses(
        (status = 200, description = "It leads.", body = TransferBody),
        (status = 409, description = "That member can't lead: `not_ready` or `unknown_node`."),
    )
))]
pub(super) async fn transfer(context: HandlerContext, from: CallSource, request: Request) -> Answer {
    let body: TransferRequest = context.json(request).await?;
    let to = body.read().map_err(|invalid| context.refuse(invalid))?;
    ok(context.service.transfer_lead(to.map(NodeId::new), &from).await)
}

/// Raise the feature level, which ends an upgrade. No node can go back to a release below it afterwards.
#[cfg_attr(test, utoipa::path(
    post, path = "/cluster/raise-level", tag = "cluster",
    request_body = RaiseLevelRequest,
    responses(
        (status = 200, description = "It is in force.", body = RaiseLevelBody),
        (status = 409, description = "A member doesn't know it: `version_too_old`."),
        (status = 503, description = "A member doesn't answer: `peer_unreachable`."),
    )
))]
pub(super) async fn raise_level(context: HandlerContext, from: CallSource, request: Request) -> Answer {
    let body: RaiseLevelRequest = context.json(request).await?;
    let level = body.read().map_err(|invalid| context.refuse(invalid))?;
    ok(context.service.raise_feature_level(FeatureLevel::new(level), &from).await)
}
