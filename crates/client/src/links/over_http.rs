//! A link over HTTP: each request is a call of its own.
//!
//! The server's health is derived from the results of the calls. No call is repeated here.

use super::choice::Health;
use super::cluster_view::ClusterView;
use super::given::{COMPARED_WITHIN, GivenAddresses, NamedCluster, Reached};
use super::link_request::{LinkOutcome, LinkRequest};
use super::link_status::LinkStatus;
use crate::network::http::HttpServer;
use crate::protocol::response::Answered;
use futures::future::join_all;
use futures::stream::{FuturesUnordered, StreamExt as _};
use kunci_process::{sleep, timeout};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// How often a server that didn't answer is asked whether it is alive.
const RETRY_EVERY: Duration = Duration::from_secs(3);

pub(super) struct HttpLinkTask {
    pub(super) server: HttpServer,
    pub(super) cluster_view: Arc<ClusterView>,
    pub(super) status: Arc<LinkStatus>,
}

impl HttpLinkTask {
    /// Carries requests until the client is gone.
    pub(super) async fn run(self, mut orders: mpsc::Receiver<LinkRequest>) {
        // There is no connection to wait for. The first call shows whether the server answers.
        self.status.set(Health::Up);
        let mut changes = self.status.turns.subscribe();
        let mut under_way = FuturesUnordered::new();
        loop {
            tokio::select! {
                biased;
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

    async fn is_alive_after_a_pause(&self) -> bool {
        sleep(RETRY_EVERY).await;
        self.server.is_alive().await
    }

    async fn carry(&self, order: LinkRequest) {
        let LinkRequest { request, mut reply, .. } = order;
        let answered = tokio::select! {
            biased;
            // The caller has gone, so the call is dropped. The server skips a queued acquire whose call has closed.
            () = reply.closed() => return,
            answered = self.server.ask(&request) => answered,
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

/// Checks that the servers belong to one cluster. Any of them may get a call, so a majority isn't enough.
pub(super) async fn compare(servers: &[HttpServer]) -> Result<(), String> {
    let given = GivenAddresses::new(servers.iter().map(|server| server.url().to_string()));
    let ask = async |server: &HttpServer| {
        let answered = timeout(COMPARED_WITHIN, server.cluster()).await.ok().flatten();
        // A response doesn't name its federation, so all cells count as related.
        let cluster = answered
            .map(|cluster| NamedCluster { id: cluster.id, federation: cluster.is_cell.then(String::new) });
        given.record(&server.url(), cluster.clone().map_or(Reached::NoCluster, Reached::Cluster));
        cluster.map(|cluster| (server.url(), cluster))
    };
    for (url, cluster) in join_all(servers.iter().map(ask)).await.into_iter().flatten() {
        given.confirm(&url, &cluster).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::choice::LinkId;
    use super::super::link::Link;
    use super::*;
    use crate::network::access_secret::AccessSecret;
    use crate::network::connector::NodeConnector;
    use crate::protocol::request::Request;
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
