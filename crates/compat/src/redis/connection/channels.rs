//! Subscriptions to channels and patterns, with which waiters learn of a release.
//!
//! A message is a put of the channel's key and a subscription is a watch, so a message reaches the subscribers of every node. No
//! message is skipped: a subscriber that falls too far behind is disconnected, as in Redis.

use super::discovery::is_sentinel_channel;
use super::pushes::{Push, PushSource, changes_of};
use super::{Hangup, RedisConnection, Served};
use crate::redis::answer::{RedisAnswer, RespVersion};
use crate::redis::command::messages_of;
use crate::redis::fault::{CommandFault, CommandResult, shown};
use crate::redis::glob::Glob;
use crate::redis::limits::WATCHES_MAX;
use crate::redis::names::{channel_name, channel_of};
use crate::redis::subscribers::{Subscribed, Topic};
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{StreamExt as _, stream};
use kunci_api::Code;
use kunci_core::key::{KeyEvent, KeySelection};
use std::collections::BTreeMap;

/// The beginnings of the channels on which Redis itself publishes.
const OF_SERVER: [&str; 4] = ["__keyspace@", "__keyevent@", "__redis__:", "__sentinel__:"];

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum TopicKind {
    Channel,
    Pattern,
}

impl TopicKind {
    /// Refuses a topic that asks for Redis' own messages, which would never come.
    fn check_served(self, word: &[u8]) -> CommandResult<()> {
        let text = String::from_utf8_lossy(word);
        let after_wildcards = text.trim_start_matches(['*', '?', '_']);
        let literal = text.split(['*', '?', '[', '\\']).next().unwrap_or_default();
        let aims_at = |own: &str| match literal {
            "" | "_" => after_wildcards.starts_with(own.trim_start_matches('_').trim_end_matches('@')),
            _ => own.starts_with(literal),
        };
        if OF_SERVER.iter().any(|own| text.starts_with(own) || (self == Self::Pattern && aims_at(own))) {
            return Err(CommandFault::refused(format_args!(
                "no notifications are sent on {}: use CLIENT TRACKING or `kunci watch`",
                shown(word)
            )));
        }
        Ok(())
    }

    fn topic(self, word: &Bytes) -> CommandResult<(Topic, KeySelection)> {
        Ok(match self {
            Self::Channel => (Topic::Channel(word.clone()), KeySelection::One(channel_name(word)?)),
            Self::Pattern => {
                let pattern = Glob::parse(word)?;
                let keys = KeySelection::WithoutSession(pattern.prefix().into());
                (Topic::Pattern(pattern), keys)
            }
        })
    }
}

/// The channels and patterns of one connection.
pub(super) type Subscriptions = BTreeMap<(TopicKind, Bytes), (PushSource, Option<Subscribed>)>;

impl RedisConnection {
    /// Whether the connection takes only the commands of a subscriber: RESP2 can't tell a message from an answer.
    pub(super) fn only_listens(&self) -> bool {
        self.wire.version == RespVersion::Two && !self.subscriptions.is_empty()
    }

    /// `SUBSCRIBE` and `PSUBSCRIBE`. They write their answers themselves.
    pub(super) async fn subscribe(
        &mut self,
        kind: TopicKind,
        words: &[Bytes],
    ) -> Served<Option<RedisAnswer>> {
        words.iter().try_for_each(|word| kind.check_served(word))?;
        for word in words {
            if !self.subscriptions.contains_key(&(kind, word.clone())) {
                if self.subscriptions.len() >= WATCHES_MAX {
                    let too_many =
                        format!("a connection can SUBSCRIBE to {WATCHES_MAX} channels: open another");
                    return Err(CommandFault::refused(too_many).into());
                }
                let (pushes, subscribed) = self.listen(kind, word).await?;
                let source = self.pushes.add(pushes);
                self.subscriptions.insert((kind, word.clone()), (source, subscribed));
            }
            self.confirm(kind, "subscribe", Some(word));
        }
        self.user.server.subscribers.reported().await;
        Ok(None)
    }

    async fn listen(
        &mut self,
        kind: TopicKind,
        word: &Bytes,
    ) -> Served<(BoxStream<'static, Push>, Option<Subscribed>)> {
        if kind == TopicKind::Channel && is_sentinel_channel(word) {
            return Ok((self.listen_to_sentinel(word), None));
        }
        let (topic, keys) = kind.topic(word)?;
        let watch = match self.user.keys.watch(keys, None).await {
            // A client that subscribes again after a reconnect doesn't retry after an error, only after the next reconnect.
            Err(problem) if matches!(problem.code, Code::NoLeader | Code::NoQuorum | Code::RateLimited) => {
                kunci_process::sleep(super::pace::PAUSE_MAX).await;
                return Err(Hangup::WatchEnded.into());
            }
            watch => watch?,
        };
        let of_moves = self.pushes_of_moves(&topic, watch.revision)?;
        let subscribed = self.user.server.subscribers.subscribe(topic.clone());
        let messages = changes_of(watch).flat_map(move |change| stream::iter(pushes_of(change, &topic)));
        Ok((stream::select(messages, of_moves).boxed(), Some(subscribed)))
    }

    /// `UNSUBSCRIBE` and `PUNSUBSCRIBE` from these topics, or from all of the kind if none is named.
    pub(super) async fn unsubscribe(
        &mut self,
        kind: TopicKind,
        words: &[Bytes],
    ) -> Served<Option<RedisAnswer>> {
        let all = self.subscriptions.keys().filter(|(own, _)| *own == kind).map(|(_, word)| word.clone());
        let words = if words.is_empty() { all.collect() } else { words.to_vec() };
        if words.is_empty() {
            self.confirm(kind, "unsubscribe", None);
        }
        for word in words {
            self.subscriptions.remove(&(kind, word.clone()));
            self.confirm(kind, "unsubscribe", Some(&word));
        }
        self.user.server.subscribers.reported().await;
        Ok(None)
    }

    fn confirm(&mut self, kind: TopicKind, what: &str, word: Option<&Bytes>) {
        let what = RedisAnswer::text([if kind == TopicKind::Pattern { "p" } else { "" }, what].concat());
        let count = RedisAnswer::number(self.subscriptions.len());
        self.wire.answer(&RedisAnswer::Push(vec![what, RedisAnswer::text_or_nil(word), count]));
    }
}

/// The answer to `PING` while a connection only listens.
pub(super) fn pong(text: Option<&Bytes>) -> RedisAnswer {
    RedisAnswer::List(vec![RedisAnswer::text("pong"), RedisAnswer::Text(text.cloned().unwrap_or_default())])
}

/// What a change of a key means for a subscriber of `topic`.
fn pushes_of(change: Option<KeyEvent>, topic: &Topic) -> Vec<Push> {
    let Some(change) = change else { return vec![Push::Missed] };
    let Some((key, channel)) = change.after.as_ref().and_then(|key| Some((key, channel_of(&key.name)?)))
    else {
        return Vec::new();
    };
    let head = match topic {
        Topic::Channel(whole) => vec![RedisAnswer::text("message"), RedisAnswer::Text(whole.clone())],
        Topic::Pattern(pattern) if pattern.matches(channel.as_bytes()) => {
            vec![
                RedisAnswer::text("pmessage"),
                RedisAnswer::Text(pattern.as_bytes().clone()),
                RedisAnswer::text(channel),
            ]
        }
        Topic::Pattern(_) => return Vec::new(),
    };
    let push = |message| RedisAnswer::Push([&head[..], &[RedisAnswer::Text(message)]].concat());
    messages_of(&key.value).into_iter().map(push).map(Push::Message).collect()
}
