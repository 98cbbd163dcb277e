//! Chooses the member that all Redis sentinels name as the master.
//!
//! When that name changes, clients such as Redisson close their connections, and send the commands that were under way again. So the
//! master stays for as long as it serves, whoever leads. The leader checks it whenever a sentinel is asked, and tells all members when it
//! chooses another. A new leader first collects what the members know, so the choice needs no log entry.

use super::KeyRoute;
use super::single::post;
use crate::http_format::response::HttpRefusal;
use crate::routing::context::RoutingContext;
use crate::routing::link::LeaderLink;
use crate::service::{NamedMaster, Service};
use axum::extract::Request;
use futures::future::join_all;
use http::StatusCode;
use http_body_util::{BodyExt as _, Limited};
use kunci_process::{now, since, timeout, timeout_at};
use kunci_replica::Lead;
use kunci_types::NodeId;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// A sentinel asks the leader. The response is an optional [`NamedMaster`], as JSON.
pub(in crate::routing) const ASK_PATH: &str = "/link/redis-master";
const ASK_URI: &str = "http://leader/link/redis-master";
/// The leader tells a member an optional [`NamedMaster`], and gets a [`MemberAnswer`].
pub(super) const TELL_PATH: &str = "/link/known-redis-master";
const TELL_URI: &str = "http://member/link/known-redis-master";
const MESSAGE_BYTES_MAX: usize = 1 << 10;
/// How long the leader waits for a member.
const TOLD_WITHIN: Duration = Duration::from_millis(500);
/// How long a sentinel waits for the leader, which may call the members three times.
const ANSWERED_WITHIN: Duration = Duration::from_secs(2);
/// The leader checks the master at most this often, because anybody may ask a sentinel.
const CHECKED_EVERY: Duration = Duration::from_millis(20);

#[derive(Deserialize, Serialize)]
struct MemberAnswer {
    known: Option<NamedMaster>,
    serves_redis: bool,
}

impl KeyRoute {
    /// Has the leader check the master. Returns whether the master that this node now knows was just seen to serve.
    pub(crate) async fn confirm_master(&self, service: &Service, lead: &Lead) -> bool {
        let named = match lead {
            Lead::Here => self.check_master(service).await,
            Lead::At { node_id, .. } => {
                call(&self.0.link, service, (*node_id, ASK_URI), None, ANSWERED_WITHIN).await.flatten()
            }
            Lead::Nobody { .. } => None,
        };
        service.redis_masters().learn(named);
        named.is_some()
    }

    /// The master, at the leader. `None` while it is open whether the last master is gone.
    async fn check_master(&self, service: &Service) -> Option<NamedMaster> {
        let masters = service.redis_masters();
        let mut checked = masters.checked.lock().await;
        if checked.is_none_or(|at| since(at) >= CHECKED_EVERY) {
            let (began, term) = (now(), service.cluster_ids().term.get());
            match masters.known().filter(|known| known.term >= term) {
                Some(known) if self.tell(service, known.node_id()).await == Some(true) => {
                    service.proves_lead().await.then_some(())?;
                }
                Some(_) | None => self.choose_master(service, term).await?,
            }
            *checked = Some(began);
        }
        masters.known()
    }

    /// Keeps the last master that any member knows, or replaces it if it is gone.
    async fn choose_master(&self, service: &Service, term: u64) -> Option<()> {
        let (masters, members) = (service.redis_masters(), service.status_of_node().members);
        let answers =
            members.iter().map(async |member| Some((member.id, self.tell(service, member.id).await?)));
        let serves: BTreeMap<_, _> = join_all(answers).await.into_iter().flatten().collect();
        service.proves_lead().await.then_some(())?;
        let last = masters.known().map(NamedMaster::node_id);
        if let Some(silent) = last.filter(|last| !serves.contains_key(last))
            && !is_gone(service, silent).await
        {
            return None;
        }
        let preferred = last.into_iter().chain([service.cluster_ids().node_id]);
        let node_id = preferred.chain(serves.keys().copied()).find(|id| serves.get(id) == Some(&true))?.get();
        let (term, number) = masters.known().map_or((term, 0), |last| (term.max(last.term), last.number + 1));
        masters.learn(Some(NamedMaster { term, number, node_id }));
        join_all(serves.keys().map(|id| self.tell(service, *id))).await;
        Some(())
    }

    /// Exchanges the known master with a member. Returns whether that member serves Redis clients, or `None` without an answer.
    async fn tell(&self, service: &Service, id: NodeId) -> Option<bool> {
        let masters = service.redis_masters();
        if id == service.cluster_ids().node_id {
            return Some(masters.answer_check());
        }
        let link = LeaderLink::new(&self.0.limits);
        let answer: MemberAnswer = call(&link, service, (id, TELL_URI), masters.known(), TOLD_WITHIN).await?;
        masters.learn(answer.known);
        Some(answer.serves_redis)
    }
}

/// Whether a master that didn't answer is gone. One that is only busy, or is sending its last answers before a stop, isn't.
async fn is_gone(service: &Service, id: NodeId) -> bool {
    !service.status_of_node().members.iter().any(|member| member.id == id && member.healthy)
        || timeout(TOLD_WITHIN, service.is_refused_by(id)).await == Ok(true)
}

async fn call<T: DeserializeOwned>(
    link: &LeaderLink,
    service: &Service,
    (id, uri): (NodeId, &'static str),
    known: Option<NamedMaster>,
    within: Duration,
) -> Option<T> {
    let (call, end) = (post(uri, serde_json::to_vec(&known).ok()?.into()), now() + within);
    let answered = async {
        let response = link.call(id, call, service.open_calls(id), end).await.ok();
        let body = response.filter(|response| response.status().is_success())?.into_body();
        serde_json::from_slice(&Limited::new(body, MESSAGE_BYTES_MAX).collect().await.ok()?.to_bytes()).ok()
    };
    timeout_at(end, answered).await.ok()?
}

pub(super) async fn answer_question(context: RoutingContext) -> Vec<u8> {
    serde_json::to_vec(&context.key_route().check_master(&context.service).await).unwrap_or_default()
}

pub(super) async fn answer_leader(
    context: RoutingContext,
    request: Request,
) -> Result<(StatusCode, Vec<u8>), HttpRefusal> {
    let ((parts, body), masters) = (request.into_parts(), context.service.redis_masters());
    let told = context.read(&parts, body, MESSAGE_BYTES_MAX).await?;
    masters.learn(serde_json::from_slice(&told).unwrap_or_default());
    // A stopping node takes no new clients, but its old ones still wait for answers.
    let status = if context.stop.is_cancelled() { StatusCode::SERVICE_UNAVAILABLE } else { StatusCode::OK };
    let answer = MemberAnswer { known: masters.known(), serves_redis: masters.answer_check() };
    Ok((status, serde_json::to_vec(&answer).unwrap_or_default()))
}
