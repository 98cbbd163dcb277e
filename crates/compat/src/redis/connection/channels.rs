//! Subscriptions to channels and patterns, with which waiters learn of a release.
//!
//! A message is a put of the channel's key and a subscription is a watch, so a message reaches the subscribers of every node. No
//! message is skipped: a subscriber that falls too far behind is disconnected, as in Redis.

use super::pushes::{Push, PushSource, changes_of};
use super::{Hangup, RedisConnection, Served};
use crate::redis::answer::{RedisAnswer, RespVersion};
use crate::redis::command::messages_of;
use crate::redis::fault::{CommandFault, CommandResult, shown};
use crate::redis::glob::Glob;
use crate::redis::limits::{STRANGERS_TOPICS_MAX, WATCHES_MAX};
use crate::redis::names::{channel_name, channel_of, start_of_channel_names};
use crate::redis::sentinel::{is_sentinel_channel, matches_sentinel_channel};
use crate::redis::subscribers::{Subscribed, Topic};
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{StreamExt as _, stream};
use kunci_api::wire::Code;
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

    /// Whether the topic covers a channel of a sentinel's events.
    pub(super) fn has_events(self, word: &Bytes) -> bool {
        match self {
            Self::Channel => is_sentinel_channel(word),
            Self::Pattern => Glob::parse(word).is_ok_and(|pattern| matches_sentinel_channel(&pattern)),
        }
    }

    fn topic(self, word: &Bytes) -> CommandResult<(Topic, KeySelection)> {
        Ok(match self {
            Self::Channel => (Topic::Channel(word.clone()), KeySelection::One(channel_name(word)?)),
            Self::Pattern => {
                let pattern = Glob::parse(word)?;
                let keys = KeySelection::WithoutSession(start_of_channel_names(pattern.prefix()).into());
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
        words
            .iter()
            .try_for_each(|word| kind.check_served(word).inspect_err(|_| self.expect_polling(word)))?;
        let topics_max = if self.stranger_until.is_some() { STRANGERS_TOPICS_MAX } else { WATCHES_MAX };
        for word in words {
            kunci_process::fair::yield_if_due().await;
            if !self.subscriptions.contains_key(&(kind, word.clone())) {
                if self.subscriptions.len() >= topics_max {
                    let too_many =
                        format!("a connection can SUBSCRIBE to {topics_max} channels: open another");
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

    /// Remembers the key of a refused topic such as `__keyspace@0__:key`, because its client may now ask for it without a pause.
    fn expect_polling(&self, word: &[u8]) {
        let key = word.splitn(2, |byte| *byte == b':').nth(1);
        let name = key.and_then(|key| self.user.database.name(key).ok());
        if let Some(name) = name.filter(|name| self.user.keys.may_read(name)) {
            self.user.server.polled.remember(name);
        }
    }

    async fn listen(
        &mut self,
        kind: TopicKind,
        word: &Bytes,
    ) -> Served<(BoxStream<'static, Push>, Option<Subscribed>)> {
        let (topic, keys) = kind.topic(word)?;
        let mut events = stream::empty().boxed();
        if kind.has_events(word) {
            events = self.listen_to_sentinel(topic.clone());
            // `*` is also about the channels of clients, but `[-+]sdown` isn't.
            let mut is_wider = word.iter().any(|byte| b"*?".contains(byte));
            // So is a channel without a sign, unless the client has no right to it.
            if let (KeySelection::One(name), Some(b'a'..=b'z')) = (&keys, word.first()) {
                is_wider = self.stranger_until.is_some() || self.user.keys.may_read(name);
            }
            if !is_wider || self.stranger_until.is_some() {
                self.discovery.lacks_watch |= is_wider;
                return Ok((events, None));
            }
        }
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
        Ok((stream::select(messages, stream::select(of_moves, events)).boxed(), Some(subscribed)))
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
    if matches!(topic, Topic::Pattern(pattern) if !pattern.matches(&channel)) {
        return Vec::new();
    }
    messages_of(&key.value).into_iter().map(|text| message(topic, &channel, text)).collect()
}

/// A message on `channel`, as a subscriber of `topic` gets it.
pub(super) fn message(topic: &Topic, channel: impl AsRef<[u8]>, text: Bytes) -> Push {
    let words = match topic {
        Topic::Channel(whole) => vec!["message".into(), whole.clone(), text],
        Topic::Pattern(pattern) => {
            vec![
                "pmessage".into(),
                pattern.as_bytes().clone(),
                Bytes::copy_from_slice(channel.as_ref()),
                text,
            ]
        }
    };
    Push::Message(RedisAnswer::Push(RedisAnswer::texts(words)))
}
