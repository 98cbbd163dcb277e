//! `PUBLISH` and `PUBSUB`, and the commands that only answer a text.
//!
//! A message is a put of the channel's key. Several messages of one script or transaction are put together, as a list.

use crate::redis::answer::RedisAnswer;
use crate::redis::draft::KeyDraft;
use crate::redis::fault::{CommandFault, CommandResult};
use crate::redis::glob::Glob;
use crate::redis::limits::MESSAGE_LIFE_MS;
use crate::redis::names::channel_name;
use crate::redis::value::{RedisType, parts, value};
use bytes::Bytes;
use kunci_core::key::KeyLife;
use kunci_types::{KeyValue, Ttl, ValueForm};

pub(super) fn publish(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let name = channel_name(&words[0])?;
    let message = match draft.footprint.written.get(&name) {
        None | Some(None) => value(ValueForm::Message, &words[1])?,
        Some(Some((earlier, _))) => {
            RedisType::List.of_parts(&[messages_of(earlier), vec![words[1].clone()]].concat())?
        }
    };
    draft.put(&name, message, KeyLife::For(Ttl::from_ms(MESSAGE_LIFE_MS)))?;
    Ok(RedisAnswer::number(draft.context.subscribers.receivers(&words[0])))
}

/// The messages in the key of a channel. A client of another protocol may put a key or a lease under that name, which has none.
pub(crate) fn messages_of(value: &KeyValue) -> Vec<Bytes> {
    match value.form() {
        ValueForm::Message => vec![Bytes::copy_from_slice(value.as_bytes())],
        ValueForm::List => parts(value),
        ValueForm::Plain | ValueForm::Hash => Vec::new(),
    }
}

/// `PUBSUB`. It shows nothing of channels for which the client has no right.
pub(super) fn about_subscribers(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let subscribers = draft.context.subscribers;
    match (words[0].to_ascii_lowercase().as_slice(), &words[1..]) {
        (b"numpat", []) => {
            draft.count_work(usize::MAX).map(|()| RedisAnswer::number(subscribers.pattern_count()))
        }
        (b"numsub", channels) => {
            let counts = channels.iter().flat_map(|channel| {
                let count = if may_read(draft, channel) { subscribers.of_channel(channel) } else { 0 };
                [RedisAnswer::Text(channel.clone()), RedisAnswer::number(count)]
            });
            Ok(RedisAnswer::List(counts.collect()))
        }
        (b"channels", pattern @ ([] | [_])) => {
            let pattern = pattern.first().map_or(Ok(Glob::ALL), Glob::parse)?;
            draft.count_work(usize::MAX)?;
            let mut channels = subscribers.channels();
            channels.retain(|channel| pattern.matches(channel) && may_read(draft, channel));
            draft.count_answer(RedisAnswer::List(RedisAnswer::texts(channels)))
        }
        _ => Err(CommandFault::unknown("subcommand", &words[0])),
    }
}

fn may_read(draft: &KeyDraft<'_>, channel: &[u8]) -> bool {
    channel_name(channel).is_ok_and(|name| draft.may_read(&name))
}

pub(super) fn ping(_: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    Ok(words.first().map_or(RedisAnswer::status("PONG"), RedisAnswer::text))
}

pub(super) fn echo(_: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    Ok(RedisAnswer::Text(words[0].clone()))
}
