//! The commands that wake waiting clients: short lists of signals, and published messages. Both are stored in keys.

use super::{read_parts, value, write_parts};
use crate::redis::answer::RedisAnswer;
use crate::redis::draft::KeyDraft;
use crate::redis::fault::{CommandFault, CommandResult};
use crate::redis::limits::MESSAGE_LIFE_MS;
use crate::redis::names::channel_name;
use bytes::Bytes;
use kunci_core::key::KeyLife;
use kunci_types::{Ttl, ValueForm};

pub(super) fn push_front(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    push(draft, &words[0], |list| words[1..].iter().rev().cloned().chain(list).collect())
}

pub(super) fn push_back(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    push(draft, &words[0], |list| [&list, &words[1..]].concat())
}

pub(super) fn pop(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let name = draft.name(&words[0])?;
    let list = read_parts(draft, &name, ValueForm::List)?;
    let Some((first, rest)) = list.split_first() else { return Ok(RedisAnswer::Nil) };
    write_parts(draft, &name, ValueForm::List, rest)?;
    Ok(RedisAnswer::Text(first.clone()))
}

/// `BLPOP` without the wait: pops from the first of `keys` that has an element, and answers that key and the element.
pub(crate) fn pop_first(draft: &mut KeyDraft<'_>, keys: &[Bytes]) -> CommandResult {
    for key in keys {
        if let element @ RedisAnswer::Text(_) = pop(draft, std::slice::from_ref(key))? {
            return Ok(RedisAnswer::List(vec![RedisAnswer::Text(key.clone()), element]));
        }
    }
    Ok(RedisAnswer::NilList)
}

pub(super) fn length(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let name = draft.name(&words[0])?;
    Ok(RedisAnswer::number(read_parts(draft, &name, ValueForm::List)?.len()))
}

/// Answers 0 for the number of receivers: no node knows who subscribes at the others.
pub(super) fn publish(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let name = channel_name(&words[0])?;
    if draft.footprint.written.contains_key(&name) {
        return Err(CommandFault::refused("one step publishes twice on a channel: expected one message"));
    }
    draft.put(&name, value(ValueForm::Message, &words[1])?, KeyLife::For(Ttl::from_ms(MESSAGE_LIFE_MS)))?;
    Ok(RedisAnswer::Integer(0))
}

fn push(
    draft: &mut KeyDraft<'_>,
    key: &[u8],
    longer: impl FnOnce(Vec<Bytes>) -> Vec<Bytes>,
) -> CommandResult {
    let name = draft.name(key)?;
    let list = longer(read_parts(draft, &name, ValueForm::List)?);
    write_parts(draft, &name, ValueForm::List, &list)?;
    Ok(RedisAnswer::number(list.len()))
}
