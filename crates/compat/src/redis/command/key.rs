//! The commands on a key of any type: whether it exists, its type, its name, its deletion and its fencing token.

use crate::redis::answer::RedisAnswer;
use crate::redis::draft::{KeyDraft, Occupant};
use crate::redis::fault::{CommandFault, CommandResult};
use crate::redis::value::{RedisType, parts};
use bytes::Bytes;
use kunci_core::key::{KeyLife, ValueTag};
use kunci_types::Ttl;

pub(super) fn delete(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let mut count = 0;
    for key in words {
        let name = draft.name(key)?;
        if draft.look(&name)?.is_some() {
            draft.delete(&name)?;
            count += 1;
        }
    }
    Ok(RedisAnswer::Integer(count))
}

pub(super) fn exists(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let mut count = 0;
    for key in words {
        count += i64::from(draft.look(&draft.name(key)?)?.is_some());
    }
    Ok(RedisAnswer::Integer(count))
}

pub(super) fn type_of(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let value = draft.value(&draft.name(&words[0])?)?;
    Ok(RedisAnswer::status(value.map_or("none", |value| RedisType::of(&value).as_str())))
}

pub(super) fn rename(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let (from, to) = (draft.name(&words[0])?, draft.name(&words[1])?);
    let value = draft.value(&from)?.ok_or_else(no_such_key)?;
    if from != to {
        let left =
            if ValueTag::of(&value).has(ValueTag::WITHOUT_TTL) { None } else { draft.remaining_ms(&from)? };
        draft.delete(&from)?;
        draft.replace(
            &to,
            value,
            left.map_or(KeyLife::Endless, |ms| KeyLife::For(Ttl::from_ms(ms.max(1)))),
        )?;
    }
    Ok(RedisAnswer::OK)
}

pub(super) fn renamenx(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    draft.look(&draft.name(&words[0])?)?.ok_or_else(no_such_key)?;
    if draft.look(&draft.name(&words[1])?)?.is_some() {
        return Ok(RedisAnswer::Integer(0));
    }
    rename(draft, words).map(|_| RedisAnswer::Integer(1))
}

/// `KUNCI.TOKEN`: the key's fencing token. The client must name its value, or its field of a hash; otherwise it could get the
/// token of the next holder.
pub(super) fn token(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let name = draft.name(&words[0])?;
    let Some(Occupant::Key(value)) = draft.look(&name)? else { return Ok(RedisAnswer::Nil) };
    let is_holder = match RedisType::of(&value) {
        RedisType::String => value.as_bytes() == words[1],
        RedisType::Hash => parts(&value).iter().step_by(2).any(|field| *field == words[1]),
        RedisType::List | RedisType::Set | RedisType::SortedSet => false,
    };
    Ok(if is_holder { RedisAnswer::number(draft.token(&name)?.get()) } else { RedisAnswer::Nil })
}

pub(super) fn no_such_key() -> CommandFault {
    CommandFault::mistake("no such key")
}
