//! A link over HTTP: each request is a call of its own.
//!
//! The server's health is derived from the results of the calls. No call is repeated here.

use super::choice::Health;
use super::cluster_view::ClusterView;
use super::given::{GivenAddresses, NamedCluster, Reached};
use super::link_request::{LinkOutcome, LinkRequest};
use super::link_status::LinkStatus;
use crate::network::call_error::CallError;
use crate::network::http::HttpServer;
use crate::protocol::request::Request;
use crate::protocol::response::Answered;
use futures::stream::{FuturesUnordered, StreamExt as _};
use kunci_process::sleep;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::mpsc;

/// How often a server that didn't answer is asked whether it is alive.
const RETRY_EVERY: Duration = Duration::from_secs(3);

pub(super) struct HttpLinkTask {
    pub(super) server: HttpServer,
    pub(super) cluster_view: Arc<ClusterView>,
    pub(super) status: Arc<LinkStatus>,
    /// Whether the server's cluster has been compared with those of the other servers since its last failure.
    pub(super) is_confirmed: AtomicBool,
}

impl HttpLinkTask {
    /// Carries requests until the client is gone.
    pub(super) async fn run(self, mut orders: mpsc::Receiver<LinkRequest>) {
        // There is no connection to wait for. The first call shows whether the server answers.
        self.status.set(Health::Up);
        let mut changes = self.status.turns.subscribe();
        let mut under_way = FuturesUnordered::new();
        let mut answering = std::pin::pin!(self.answer_comparisons());
        loop {
            tokio::select! {
                biased;
                () = &mut answering => {}
                Some(()) = under_way.next() => {}
                order = orders.recv() => match order {
                    Some(order) => under_way.push(self.carry(order)),
                    None => return,
                },
                // A caller whose request timed out may have marked the server as down. The loop then starts the liveness check.
                Ok(()) = changes.changed() => {}
                is_alive = self.is_alive_after_a_pause(), if self.status.is_down() => if is_alive {
                    self.status.mark_heard();
                    self.status.set(Health::Up);
                },
            }
        }
    }

    /// Finds out the server's cluster whenever another link waits for that. It never returns.
    async fn answer_comparisons(&self) {
        loop {
            self.cluster_view.given.awaited(&self.server.url()).await;
            drop(identify(&self.cluster_view.given, &self.server).await);
        }
    }

    /// Keeps a request from a server whose cluster the client mustn't take.
    async fn confirm_cluster(&self, request: &Request) -> Result<(), CallError> {
        let takes_any_cluster = matches!(request, Request::Call(call) if call.takes_any_cluster);
        if !self.is_confirmed.load(Ordering::Relaxed) && !takes_any_cluster {
            let is_confirmed = compare(&self.cluster_view.given, &self.server).await?;
            self.is_confirmed.store(is_confirmed, Ordering::Relaxed);
        }
        Ok(())
    }

    async fn is_alive_after_a_pause(&self) -> bool {
        sleep(RETRY_EVERY).await;
        self.server.is_alive().await
    }

    async fn carry(&self, order: LinkRequest) {
        let LinkRequest { request, mut reply, .. } = order;
        let asked = async {
            self.confirm_cluster(&request).await?;
            self.server.ask(&request).await.inspect_err(|_| {
                self.is_confirmed.store(false, Ordering::Relaxed);
                self.cluster_view.given.record(&self.server.url(), Reached::Unknown);
            })
        };
        let answered = tokio::select! {
            biased;
            // The caller has gone, so the call is dropped. The server skips a queued acquire whose call has closed.
            () = reply.closed() => return,
            answered = asked => answered,
        };
        let outcome = match answered {
            Ok((decision, cluster)) => {
                self.status.mark_heard();
                if self.status.is_down() {
                    self.status.set(Health::Up);
                }
                if let Some(cluster) = cluster {
                    self.cluster_view.record_cluster(cluster);
                }
                LinkOutcome::Answered(Answered::Decided(decision))
            }
            Err(error) => {
                self.status.set_down(&error.to_string().into());
                LinkOutcome::Failed(error)
            }
        };
        LinkRequest::answer(reply, outcome);
    }
}

/// Compares the server's cluster with those of the given addresses. Returns `false` if it has no cluster yet.
///
/// # Errors
/// When the server doesn't answer, or the client mustn't take its cluster.
pub(super) async fn compare(given: &GivenAddresses, server: &HttpServer) -> Result<bool, CallError> {
    if !given.are_several() {
        return Ok(true);
    }
    let Some(cluster) = Box::pin(identify(given, server)).await? else { return Ok(false) };
    given.confirm(&server.url(), &cluster).await.map_err(|why| CallError::NotSent(why.into()))?;
    Ok(true)
}

/// HTTP has no welcome, so a call without effect shows the server's cluster.
async fn identify(given: &GivenAddresses, server: &HttpServer) -> Result<Option<NamedCluster>, CallError> {
    // A response doesn't name its federation, so all cells count as related.
    let named = server.cluster().await.map(|cluster| {
        cluster.map(|cluster| NamedCluster { id: cluster.id, federation: cluster.is_cell.then(String::new) })
    });
    let cluster = named.as_ref().ok().cloned().flatten();
    given.record(&server.url(), cluster.map_or(Reached::NoCluster, Reached::Cluster));
    named
}

#[cfg(test)]
mod tests {
    use super::super::choice::LinkId;
    use super::super::link::Link;
    use super::*;
    use crate::network::access_secret::AccessSecret;
    use crate::network::connector::NodeConnector;
    use crate::protocol::response::Decision;
    use futures::future::BoxFuture;
    use kunci_api::wire::{Proof, Renewed, parse_lease_id};
    use kunci_process::{Network, SimulatedNetwork, Stream};
    use kunci_types::ResourceName;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio_util::sync::CancellationToken;

    const ANSWERS_AFTER: Duration = Duration::from_secs(7);

    /// A server that answers every call late, with the response to a renewal.
    #[derive(Debug)]
    struct SlowServer;

    impl SimulatedNetwork for SlowServer {
        fn connect<'a>(&'a self, _: &'a str) -> BoxFuture<'a, std::io::Result<Stream>> {
            let (near, mut far) = tokio::io::duplex(4_096);
            kunci_process::spawn(async move {
                sleep(ANSWERS_AFTER).await;
                let body = r#"{"renewed":true,"remainingMs":60000}"#;
                let answer = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}", body.len());
                far.write_all(answer.as_bytes()).await?;
                far.read_to_end(&mut Vec::new()).await
            });
            Box::pin(async move { Ok(Stream::simulated(near, None)) })
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_server_is_left_and_its_late_renewal_counts_at_once() {
        let connector = NodeConnector::new(Network::simulated(SlowServer), None, AccessSecret::default());
        let server = HttpServer::new("http://a:1", connector);
        let link = Link::over_http(LinkId(0), server, Arc::default(), CancellationToken::new());
        let proof = Proof::LeaseId(parse_lease_id("AAAAAAAAAAAAAAAAAAAAAA").unwrap());
        let renewed = Renewed { resource: ResourceName::parse("r").unwrap(), proof, ttl: None };
        let sent_at = kunci_process::now();

        let response = link
            .call(&Request::Renew(renewed), Some(Duration::from_secs(2)), None, std::future::pending())
            .await;
        let LinkOutcome::NotYet { late, .. } = response else { panic!("{response:?}") };
        assert_eq!(link.health(), Health::Down);

        let answer = late.answer().await;
        assert!(matches!(answer, Some(Answered::Decided(Decision::Renewed(_)))), "{answer:?}");
        assert!(kunci_process::now() < sent_at + ANSWERS_AFTER + Duration::from_secs(1));
    }
}
