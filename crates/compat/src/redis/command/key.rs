//! The commands on a key of any type: whether it exists, its TTL, its deletion and its fencing token.

use super::{TimeUnit, parts};
use crate::redis::answer::RedisAnswer;
use crate::redis::draft::{KeyDraft, Occupant};
use crate::redis::fault::{CommandFault, CommandResult, shown};
use bytes::Bytes;
use kunci_core::key::KeyLife;
use kunci_types::{Ttl, ValueForm};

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

pub(super) fn form(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    Ok(RedisAnswer::status(match draft.look(&draft.name(&words[0])?)? {
        None => "none",
        Some(Occupant::Key(value) | Occupant::Native(value)) => match value.form() {
            ValueForm::Plain | ValueForm::Message => "string",
            ValueForm::Hash => "hash",
            ValueForm::List => "list",
        },
    }))
}

pub(super) fn ttl(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    Ok(match pttl(draft, words)? {
        RedisAnswer::Integer(ms @ 0..) => RedisAnswer::Integer(ms.saturating_add(500) / 1_000),
        other => other,
    })
}

pub(super) fn pttl(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let name = draft.name(&words[0])?;
    if draft.look(&name)?.is_none() {
        return Ok(RedisAnswer::Integer(-2));
    }
    Ok(draft.remaining_ms(&name)?.map_or(RedisAnswer::Integer(-1), RedisAnswer::number))
}

pub(super) fn expire(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    set_life(draft, words, TimeUnit::Seconds.ms(&words[1], "expire")?)
}

pub(super) fn pexpire(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    set_life(draft, words, TimeUnit::Milliseconds.ms(&words[1], "pexpire")?)
}

pub(super) fn persist(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let name = draft.name(&words[0])?;
    let Some(Occupant::Key(value) | Occupant::Native(value)) = draft.look(&name)? else {
        return Ok(RedisAnswer::Integer(0));
    };
    let has_end = draft.remaining_ms(&name)?.is_some();
    if has_end {
        draft.put(&name, value, KeyLife::Endless)?;
    }
    Ok(RedisAnswer::number(has_end))
}

/// `KUNCI.TOKEN`: the key's fencing token. The client must name its value, or its field of a hash; otherwise it could get the
/// token of the next holder.
pub(super) fn token(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let name = draft.name(&words[0])?;
    let Some(Occupant::Key(value)) = draft.look(&name)? else { return Ok(RedisAnswer::Nil) };
    let is_holder = match value.form() {
        ValueForm::Plain => value.as_bytes() == words[1],
        ValueForm::Hash => parts(&value).iter().step_by(2).any(|field| *field == words[1]),
        ValueForm::List | ValueForm::Message => false,
    };
    Ok(if is_holder { RedisAnswer::number(draft.token(&name)?.get()) } else { RedisAnswer::Nil })
}

fn set_life(draft: &mut KeyDraft<'_>, words: &[Bytes], ms: i64) -> CommandResult {
    let [endless, ending, longer, shorter] = conditions(&words[2..])?;
    let name = draft.name(&words[0])?;
    let Some(Occupant::Key(value) | Occupant::Native(value)) = draft.look(&name)? else {
        return Ok(RedisAnswer::Integer(0));
    };
    if words.len() > 2 {
        let is_met = match draft.remaining_ms(&name)?.map(i128::from) {
            None => !ending && !longer,
            Some(left) => !endless && (!longer || left < ms.into()) && (!shorter || left > ms.into()),
        };
        if !is_met {
            return Ok(RedisAnswer::Integer(0));
        }
    }
    match u64::try_from(ms) {
        Ok(ms @ 1..) => draft.put(&name, value, KeyLife::For(Ttl::from_ms(ms)))?,
        _ => draft.delete(&name)?,
    }
    Ok(RedisAnswer::Integer(1))
}

/// Which of `NX`, `XX`, `GT` and `LT` are given.
fn conditions(words: &[Bytes]) -> CommandResult<[bool; 4]> {
    let mut given = [false; 4];
    for word in words {
        let index = ["nx", "xx", "gt", "lt"].iter().position(|condition| super::is(word, condition));
        given[index
            .ok_or_else(|| CommandFault::mistake(format_args!("Unsupported option {}", shown(word))))?] =
            true;
    }
    match given {
        [true, xx, gt, lt] if xx || gt || lt => {
            Err(CommandFault::mistake("NX and XX, GT or LT options at the same time are not compatible"))
        }
        [_, _, true, true] => {
            Err(CommandFault::mistake("GT and LT options at the same time are not compatible"))
        }
        _ => Ok(given),
    }
}
