//! The task that connects a link, and reconnects it when it breaks.

use crate::links::choice::{Health, LinkId};
use crate::links::cluster_view::{ClusterView, Welcome};
use crate::links::conversation::{Conversation, ConversationEnd};
use crate::links::link_request::LinkRequest;
use crate::links::link_status::{LinkStatus, Source};
use crate::network::call_error::CallError;
use crate::network::connector::NodeConnector;
use kunci_process::{sleep_until, timeout};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::Instant;

/// How long a connection may take to be made.
const CONNECT_WITHIN: Duration = Duration::from_secs(1);
/// How long TLS and the server's answer to the hello (its welcome) may take. A server that accepts a connection and stays
/// silent doesn't count as up.
const WELCOME_WITHIN: Duration = Duration::from_millis(2_500);
/// A broken connection is tried again this often.
const RETRY_EVERY: Duration = Duration::from_secs(3);
/// The time from the start of one connect to the next, while an acquire tries to get back into its queue.
const RETRY_FOR_WAITER_EVERY: Duration = Duration::from_secs(1);
/// When every connection is broken, a request causes a new try at once, but not more often than this.
const RETRY_AT_ONCE_EVERY: Duration = Duration::from_millis(100);

pub(super) struct LinkTask {
    pub(super) id: LinkId,
    pub(super) address: Arc<str>,
    pub(super) connector: NodeConnector,
    pub(super) cluster_view: Arc<ClusterView>,
    pub(super) status: Arc<LinkStatus>,
}

impl LinkTask {
    pub(super) async fn run(self, mut orders: mpsc::Receiver<LinkRequest>) {
        let mut first = None;
        // Only one pause in a row is skipped, because a token file may change at every read.
        let mut may_skip_pause = true;
        loop {
            self.status.set(Health::Connecting);
            let token = self.connector.secret.current();
            let (began_at, mut has_lasted) = (kunci_process::now(), false);
            let (why, not_before): (Arc<str>, _) = match self.open().await {
                Ok(conversation) => {
                    may_skip_pause = true;
                    self.cluster_view.record_connect();
                    self.status.set(Health::Up);
                    self.cluster_view.wake_unsent();
                    let end = self.converse(conversation, first.take(), &mut orders).await;
                    self.cluster_view.forget_term(self.id);
                    self.cluster_view.record_disconnect(&self.address);
                    has_lasted = kunci_process::now() >= began_at + RETRY_EVERY;
                    match end {
                        ConversationEnd::Unwanted => return,
                        ConversationEnd::Broken(why) | ConversationEnd::Silent(why) => {
                            let why = format!("the connection to {} broke: {why}", self.address).into();
                            // A connection that has worked may be made again at once.
                            (why, began_at + RETRY_AT_ONCE_EVERY)
                        }
                    }
                }
                Err(why) => {
                    let why = format!("can't connect to {}: {why}", self.address).into();
                    (why, kunci_process::now() + RETRY_AT_ONCE_EVERY)
                }
            };
            tracing::debug!("{why}");
            // The node may only have refused the old access token, so requests wait for a connection with the new one.
            if std::mem::replace(&mut may_skip_pause, true) && self.connector.secret.current() != token {
                may_skip_pause = false;
                continue;
            }
            self.status.set_down(&why);
            self.cluster_view.record_failure();
            if not_before > kunci_process::now() {
                // The requests that waited for this connection fail now, instead of waiting for the next connect.
                let queued = std::iter::from_fn(|| orders.try_recv().ok());
                first.take().into_iter().chain(queued).for_each(|order| {
                    order.fail(CallError::NotSent(why.clone()));
                });
            }
            // No request would make a discovered connection connect again, so one that has worked does it by itself.
            if has_lasted && self.status.source() == Source::Discovered {
                continue;
            }
            let retry_at = if self.cluster_view.has_absent_waiter() {
                not_before.max(began_at + RETRY_FOR_WAITER_EVERY)
            } else {
                kunci_process::now() + RETRY_EVERY
            };
            match self.pause(&mut orders, &why, not_before, retry_at).await {
                PauseEnd::Over(order) => first = order,
                PauseEnd::Unwanted => return,
            }
        }
    }

    /// Carries requests until the connection ends. A silent connection is kept until a new one replaces it, because the
    /// network may only be slow.
    async fn converse(
        &self,
        mut conversation: Conversation,
        first: Option<LinkRequest>,
        orders: &mut mpsc::Receiver<LinkRequest>,
    ) -> ConversationEnd {
        let mut end = conversation.run(first, orders).await;
        while let ConversationEnd::Silent(why) = &end {
            self.status.set(Health::Down);
            tokio::select! {
                biased;
                opened = self.open() => match opened {
                    Ok(next) => {
                        std::mem::replace(&mut conversation, next).await_late_answers(why);
                        self.status.set(Health::Up);
                        end = conversation.run(None, orders).await;
                    }
                    Err(_) => {
                        conversation.await_late_answers(why);
                        break;
                    }
                },
                ended = conversation.run(None, orders) => end = ended,
            }
        }
        end
    }

    async fn say_hello(&self) -> Result<(Conversation, Option<Welcome>), String> {
        let connecting =
            kunci_process::timeout_after_lookup(CONNECT_WITHIN, self.connector.connect(&self.address)).await;
        let stream = match connecting {
            Ok(Ok(stream)) => stream,
            Ok(Err(error)) => return Err(error.to_string()),
            Err(_) => return Err(format!("no connection within {CONNECT_WITHIN:?}")),
        };
        let welcomed = async {
            let secured = self.connector.secure(&self.address, stream).await;
            let stream = secured.map_err(|error| error.to_string())?;
            let link = (self.id, self.address.clone());
            Conversation::open(stream, link, self.status.clone(), self.cluster_view.clone(), &self.connector)
                .await
        };
        timeout(WELCOME_WITHIN, welcomed)
            .await
            .map_err(|_| format!("connected, and no welcome within {WELCOME_WITHIN:?}"))?
    }

    async fn open(&self) -> Result<Conversation, String> {
        let answered = self.say_hello().await;
        let welcome = answered.as_ref().ok().and_then(|(_, welcome)| welcome.as_ref());
        self.cluster_view.compare_welcome(&self.address, welcome).await?;
        let (conversation, welcome) = answered?;
        // This connection may replace a silent one.
        self.cluster_view.forget_term(self.id);
        if let Some(mut welcome) = welcome {
            let announced = welcome.announced.take();
            let welcomed = self.cluster_view.record_welcome(&self.address, self.status.source(), welcome);
            self.status.set_of_other_cell(self.cluster_view.is_of_other_cell(&self.address));
            welcomed?;
            if let Some(leader) = announced {
                self.cluster_view.record_announcement(self.id, &self.address, leader);
            }
        } else if self.status.source() == Source::Discovered {
            // It may be a node of another cluster, which would refuse every request that it is given.
            return Err("it refuses the client's credentials, and so names no cluster".to_owned());
        }
        Ok(conversation)
    }

    /// Whether a broken connection is made again although no request needs it.
    fn connects_unasked(&self) -> bool {
        !self.status.is_of_other_cell() && !self.cluster_view.is_replaced.load(Ordering::Relaxed)
    }

    /// Waits until `retry_at`. A request that comes after `not_before` ends the wait at once; an earlier one fails.
    async fn pause(
        &self,
        orders: &mut mpsc::Receiver<LinkRequest>,
        why: &Arc<str>,
        not_before: Instant,
        retry_at: Instant,
    ) -> PauseEnd {
        loop {
            tokio::select! {
                biased;
                () = sleep_until(retry_at), if self.connects_unasked() => if self.connects_unasked() {
                    return PauseEnd::Over(None);
                },
                () = self.status.wanted.notified() => if kunci_process::now() >= not_before {
                    return PauseEnd::Over(None);
                },
                () = self.cluster_view.given.awaited(&self.address) => return PauseEnd::Over(None),
                order = orders.recv() => match order {
                    None => return PauseEnd::Unwanted,
                    // A caller that has stopped waiting needs no connection.
                    Some(order) if order.reply.is_closed() => {}
                    Some(order) if kunci_process::now() >= not_before => return PauseEnd::Over(Some(order)),
                    Some(order) => order.fail(CallError::NotSent(why.clone())),
                },
            }
        }
    }
}

enum PauseEnd {
    Over(Option<LinkRequest>),
    /// The client is gone, so no more requests can come.
    Unwanted,
}
