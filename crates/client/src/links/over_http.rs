//! A link over HTTP: each request is a call of its own.
//!
//! Owns: the state of the server, derived from the results of its calls. Never: repeats a call.

use super::choice::Health;
use super::cluster_view::ClusterView;
use super::link::{CallError, LinkOutcome, LinkRequest, LinkStatus};
use crate::decision::Answered;
use crate::http::HttpServer;
use futures::stream::{FuturesUnordered, StreamExt as _};
use kunci_process::sleep;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// How often a server that didn't answer is asked whether it is alive.
const RETRY_EVERY: Duration = Duration::from_secs(3);

pub(super) struct HttpLinkKeeper {
    pub(super) server: HttpServer,
    pub(super) cluster_view: Arc<ClusterView>,
    pub(super) status: Arc<LinkStatus>,
}

impl HttpLinkKeeper {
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
                // Another caller may have waited in vain.
                Ok(()) = changes.changed() => {}
                () = sleep(RETRY_EVERY), if self.status.is_down() => if self.server.lives().await {
                    self.status.heard_now();
                    self.status.set(Health::Up);
                },
            }
        }
    }

    async fn carry(&self, order: LinkRequest) {
        let LinkRequest { request, mut reply } = order;
        let answered = tokio::select! {
            biased;
            // The caller has gone: the call ends, and its waiter is detached.
            () = reply.closed() => return,
            answered = self.server.ask(&request) => answered,
        };
        let outcome = match answered {
            Ok((decision, cluster)) => {
                self.status.heard_now();
                if self.status.is_down() {
                    self.status.set(Health::Up);
                }
                if let Some(cluster) = cluster {
                    self.cluster_view.is_of(cluster);
                }
                LinkOutcome::Answered(Answered::Decided(decision))
            }
            Err(error) => {
                let (CallError::NotSent(why) | CallError::NoAnswer(why) | CallError::Silence(why)) = &error;
                self.status.set_down(why);
                LinkOutcome::Failed(error)
            }
        };
        LinkRequest::answer(reply, outcome);
    }
}
