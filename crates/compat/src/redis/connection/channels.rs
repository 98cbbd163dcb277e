//! `SUBSCRIBE` and `UNSUBSCRIBE`, with which Redisson's waiters learn of a release.
//!
//! A message is a put of the channel's key and a subscription is a watch, so a message reaches the subscribers of every node. No
//! message is skipped: a subscriber that falls too far behind is disconnected, as in Redis.

use super::waiting::watch_changes;
use super::{Hangup, RedisConnection, Served};
use crate::redis::answer::{RedisAnswer, RespVersion};
use crate::redis::fault::CommandFault;
use crate::redis::limits::{EVENTS_AT_ONCE_MAX, WATCHES_MAX};
use crate::redis::names::channel_name;
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{FutureExt as _, StreamExt as _};
use kunci_core::key::KeyEvent;
use kunci_types::ValueForm;
use std::collections::VecDeque;
use std::task::Poll;

/// The channels of one connection, each with its stream of messages. A `None` in a stream means that its watch has ended.
#[derive(Default)]
pub(super) struct Subscriptions(VecDeque<(Bytes, BoxStream<'static, Option<Bytes>>)>);

impl Subscriptions {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The next message. Without channels it never comes.
    pub(super) async fn next(&mut self) -> Result<RedisAnswer, Hangup> {
        std::future::poll_fn(|context| {
            for _ in 0..self.0.len() {
                // In turn, so that a busy channel doesn't hold up the others.
                self.0.rotate_left(1);
                let (channel, messages) = &mut self.0[0];
                if let Poll::Ready(message) = messages.poll_next_unpin(context) {
                    let message = message.flatten().ok_or(Hangup::WatchEnded)?;
                    let parts = [Bytes::from_static(b"message"), channel.clone(), message];
                    return Poll::Ready(Ok(RedisAnswer::Push(parts.map(RedisAnswer::Text).into())));
                }
            }
            Poll::Pending
        })
        .await
    }
}

impl RedisConnection {
    /// Whether the connection takes only the commands of a subscriber: RESP2 can't tell a message from an answer.
    pub(super) fn only_listens(&self) -> bool {
        self.wire.version == RespVersion::Two && !self.subscriptions.is_empty()
    }

    pub(super) async fn subscribe(&mut self, channels: &[Bytes]) -> Served<()> {
        for channel in channels {
            if !self.subscriptions.0.iter().any(|(known, _)| known == channel) {
                if self.subscriptions.0.len() >= WATCHES_MAX {
                    let too_many =
                        format!("a connection can SUBSCRIBE to {WATCHES_MAX} channels: open another");
                    return Err(CommandFault::refused(too_many).into());
                }
                let changes = watch_changes(&*self.user.keys, channel_name(channel)?).await?;
                let messages = changes.filter_map(|change| {
                    std::future::ready(change.map_or(Some(None), |change| message_of(change).map(Some)))
                });
                self.subscriptions.0.push_back((channel.clone(), messages.boxed()));
            }
            self.confirm("subscribe", Some(channel));
        }
        Ok(())
    }

    /// `UNSUBSCRIBE` from these channels, or from all if none is named.
    pub(super) fn unsubscribe(&mut self, channels: &[Bytes]) {
        let all: Vec<Bytes> = self.subscriptions.0.iter().map(|(channel, _)| channel.clone()).collect();
        let channels = if channels.is_empty() { &all } else { channels };
        if channels.is_empty() {
            self.confirm("unsubscribe", None);
        }
        for channel in channels {
            self.subscriptions.0.retain(|(known, _)| known != channel);
            self.confirm("unsubscribe", Some(channel));
        }
    }

    pub(super) fn deliver_ready_messages(&mut self) -> Result<(), Hangup> {
        for _ in 0..EVENTS_AT_ONCE_MAX {
            let Some(message) = self.subscriptions.next().now_or_never() else { break };
            self.wire.answer(&message?);
        }
        Ok(())
    }

    fn confirm(&mut self, what: &str, channel: Option<&Bytes>) {
        let count = RedisAnswer::number(self.subscriptions.0.len());
        self.wire.answer(&RedisAnswer::Push(vec![
            RedisAnswer::text(what),
            RedisAnswer::text_or_nil(channel),
            count,
        ]));
    }
}

/// The answer to `PING` while a connection only listens.
pub(super) fn pong(text: Option<&Bytes>) -> RedisAnswer {
    RedisAnswer::List(vec![RedisAnswer::text("pong"), RedisAnswer::Text(text.cloned().unwrap_or_default())])
}

/// The message that a change carries. A client of another protocol may put a key or a lease under a channel's name.
fn message_of(change: KeyEvent) -> Option<Bytes> {
    let value = change.after?.value;
    (value.form() == ValueForm::Message).then(|| Bytes::copy_from_slice(value.as_bytes()))
}
