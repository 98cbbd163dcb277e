//! Passes the counts of Redis subscribers between members, on links of their own that are open only while there are subscribers.

use super::KeyRoute;
use super::single::post;
use crate::http_format::response::HttpRefusal;
use crate::routing::Routing;
use crate::routing::context::RoutingContext;
use crate::routing::link::LeaderLink;
use crate::service::Service;
use axum::extract::{Request, State};
use futures::future::join_all;
use http::StatusCode;
use kunci_compat::redis::{SubscriberReport, Subscribers};
use kunci_process::{now, timeout, timeout_at};
use kunci_types::NodeId;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The request's body is a report. The status is 409 if the member needs all counts.
pub(super) const PATH: &str = "/link/subscribers";
const URI: &str = "http://member/link/subscribers";
/// More than the topics of all watches that a node may have.
const REPORT_BYTES_MAX: usize = 32 << 20;
/// The time for a member to take a short report. A longer one gets a millisecond more for each [`BYTES_PER_MS`].
const HEARD_WITHIN: Duration = Duration::from_millis(500);
const BYTES_PER_MS: usize = 10_000;

/// Another member.
struct Listener {
    link: LeaderLink,
    /// Whether it has heard the last report.
    is_current: bool,
    /// After a failure it is left out until then, so that subscribers don't wait for it each time.
    retry_at: Instant,
}

impl KeyRoute {
    /// The subscribers of the cluster, as this node knows them.
    pub(crate) fn subscribers(&self) -> Arc<Subscribers> {
        Arc::clone(&self.0.subscribers)
    }

    /// Reports this node's subscribers to the other members, until the node stops.
    pub(crate) async fn report_subscribers(self) {
        let reporting = async {
            let (service, subscribers) = (self.entered().await, &self.0.subscribers);
            let mut listeners = BTreeMap::new();
            loop {
                let Some(report) = subscribers.next_report() else {
                    if timeout(Subscribers::REPORT_EVERY, subscribers.changed()).await.is_err() {
                        listeners.clear();
                        subscribers.changed().await;
                    }
                    continue;
                };
                let (me, members) = (service.cluster_ids().node_id, service.status_of_node().members);
                listeners.retain(|id, _| members.iter().any(|member| member.id == *id));
                for member in members.iter().filter(|member| member.id != me) {
                    let new = || Listener {
                        link: LeaderLink::new(&self.0.limits),
                        is_current: false,
                        retry_at: now(),
                    };
                    listeners.entry(member.id).or_insert_with(new);
                }
                join_all(
                    listeners
                        .iter_mut()
                        .map(|(id, listener)| listener.tell(service, subscribers, *id, &report)),
                )
                .await;
                subscribers.note_sent(&report);
                drop(timeout(Subscribers::REPORT_EVERY, subscribers.changed()).await);
            }
        };
        self.stopping().run_until_cancelled(reporting).await;
    }
}

impl Listener {
    async fn tell(
        &mut self,
        service: &Service,
        subscribers: &Subscribers,
        id: NodeId,
        report: &SubscriberReport,
    ) {
        let me = service.cluster_ids().node_id;
        while now() >= self.retry_at {
            let body = if self.is_current {
                Subscribers::encode_changes(me, report)
            } else {
                subscribers.encode_whole(me, report)
            };
            let end = now() + HEARD_WITHIN + Duration::from_millis((body.len() / BYTES_PER_MS) as u64);
            let answered =
                timeout_at(end, self.link.call(id, post(URI, body), service.open_calls(id), end)).await;
            let status = answered.ok().and_then(Result::ok).map(|response| response.status());
            let was_current = std::mem::replace(&mut self.is_current, status == Some(StatusCode::OK));
            if self.is_current {
                return;
            }
            if !(was_current && status == Some(StatusCode::CONFLICT)) {
                self.retry_at = now() + Subscribers::REPORT_EVERY;
            }
        }
    }
}

pub(super) async fn hear(
    State(routing): State<Routing>,
    context: RoutingContext,
    request: Request,
) -> Result<StatusCode, HttpRefusal> {
    let (parts, body) = request.into_parts();
    let report = context.read(&parts, body, REPORT_BYTES_MAX).await?;
    Ok(routing.subscribers.hear(&report).map_or(StatusCode::CONFLICT, |()| StatusCode::OK))
}
