//! `/cluster/init`: asks a node that belongs to no cluster to form one. No other call changes such a node.

use super::answer::{Answer, ok};
use super::connections::HttpConnections;
use super::form_request::FormRequest;
use crate::http_format::response::HttpRefusal;
use crate::service::{CallSource, Service, Stamped};
use axum::extract::{Request, State};
use kunci_api::wire::{Code, InitBody, InitRequest, Invalid, Problem};
use kunci_process::sleep;
use kunci_types::ShownToken;
use std::time::Duration;
use tokio::sync::oneshot;

/// Once the node has a cluster, how long to wait for confirmation that this call formed it.
const OUTCOME_WITHIN: Duration = Duration::from_millis(500);

/// Form a cluster with this node, which belongs to none, as its first member.
#[cfg_attr(test, utoipa::path(
    post, path = "/cluster/init", tag = "cluster",
    request_body = InitRequest,
    responses(
        (status = 200, description = "Formed. The others are added to it, one by one; those of a priority cluster join by themselves.", body = InitBody),
        (status = 409, description = "This node belongs to a cluster: `already_formed`."),
    )
))]
pub(super) async fn init(
    State(shared): State<HttpConnections>,
    from: CallSource,
    request: Request,
) -> Answer {
    let body: InitRequest = shared.json(request).await?;
    let token_floor = body.read().map_err(|invalid| shared.refuse(invalid))?;
    let admin_token = body.admin_token().map_err(|invalid| shared.refuse(invalid))?;
    check_founder(&shared, &from, admin_token.is_some())?;
    if shared.service.initialized() {
        return Err(already(&shared));
    }
    let (outcome, mut formed) = oneshot::channel();
    if shared.forming.try_send(FormRequest { token_floor, admin_token, outcome }).is_err() {
        let detail = "many ask this node to form a cluster: see with GET /cluster what came of it";
        return Err(shared.refuse(Problem::new(Code::Overloaded, detail)));
    }
    let otherwise = async {
        shared.service.wait().await;
        sleep(OUTCOME_WITHIN).await;
    };
    let outcome = tokio::select! {
        biased;
        outcome = &mut formed => outcome,
        () = otherwise => return Err(already(&shared)),
        () = shared.stop.cancelled() => return Err(stopping(&shared)),
    };
    match outcome {
        Ok(Ok(())) => ok(Ok(formed_body(shared.service.wait().await))),
        Ok(Err(why)) => Err(shared.refuse(Problem::new(Code::NoLeader, why))),
        Err(_) if shared.service.initialized() => Err(already(&shared)),
        Err(_) => Err(stopping(&shared)),
    }
}

/// Checks that the client may form the cluster, which it will then control. If other machines can reach the node, the client must
/// be on this machine or present the node token, and must send the first access token.
fn check_founder(
    shared: &HttpConnections,
    from: &CallSource,
    has_admin_token: bool,
) -> Result<(), HttpRefusal> {
    if !shared.limits.proof.must_prove {
        return Ok(());
    }
    let is_node_token = matches!(from.credentials.token, Some(ShownToken::Node { .. }));
    if !from.is_this_machine() && !is_node_token {
        let detail =
            "a cluster is formed from the node's own machine, or with the secret in its --node-token-file";
        return Err(shared.refuse(Problem::new(Code::Unauthenticated, detail)));
    }
    if !has_admin_token {
        let text = "other machines can reach this node: send the first access token, as \
                    `kunci cluster form --admin-token-file FILE` does, or start it with --without-access";
        return Err(shared.refuse(Invalid::Value { field: "adminToken".to_owned(), text: text.to_owned() }));
    }
    Ok(())
}

fn formed_body(service: &Service) -> Stamped<InitBody> {
    let status = service.status_of_node();
    let body = InitBody {
        cluster_id: status.cluster_id.to_string(),
        agreement: status.replication.as_str().into(),
        node_id: status.node_id.get(),
        revision: status.revision.get(),
    };
    Stamped { body, position: service.position() }
}

fn already(shared: &HttpConnections) -> HttpRefusal {
    let cluster = shared.service.get().map(|service| service.cluster_id().to_string()).unwrap_or_default();
    let detail = format!("this node belongs to cluster {cluster}: expected a node of no cluster");
    shared.refuse(Problem::new(Code::AlreadyFormed, detail))
}

fn stopping(shared: &HttpConnections) -> HttpRefusal {
    shared.refuse(Problem::new(Code::NoLeader, "this node stops, and has formed no cluster"))
}
