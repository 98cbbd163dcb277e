//! The commands on the TTL of a key, and `TIME`.
//!
//! No key depends on a wall clock: a time of day is converted to a duration once, by the cluster's time of day.

use super::is;
use crate::redis::answer::RedisAnswer;
use crate::redis::clock::ClockUse;
use crate::redis::draft::KeyDraft;
use crate::redis::fault::{CommandFault, CommandResult, shown};
use crate::redis::number::integer;
use bytes::Bytes;
use kunci_core::key::{KeyLife, ValueTag};
use kunci_types::Ttl;

/// How a command states when a key ends: in seconds or milliseconds, from now or from 1970.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Expiry {
    Ex,
    Px,
    ExAt,
    PxAt,
}

impl Expiry {
    /// The option of `SET` or `GETEX` with this name.
    pub(super) fn named(word: &[u8]) -> Option<Self> {
        let all = [("ex", Self::Ex), ("px", Self::Px), ("exat", Self::ExAt), ("pxat", Self::PxAt)];
        all.into_iter().find(|(name, _)| is(word, name)).map(|(_, expiry)| expiry)
    }

    /// The TTL that an option of `SET` or `GETEX` gives; `None` if that time has passed.
    pub(super) fn life(
        self,
        draft: &KeyDraft<'_>,
        word: &[u8],
        command: &str,
    ) -> CommandResult<Option<KeyLife>> {
        if integer(word)? <= 0 {
            return Err(invalid(command));
        }
        self.ms_from_now(draft, word, command).map(life_of)
    }

    fn ms_from_now(self, draft: &KeyDraft<'_>, word: &[u8], command: &str) -> CommandResult<i64> {
        let ms = integer(word)?.checked_mul(self.unit_ms());
        let from_now = match self {
            Self::Ex | Self::Px => ms.filter(|ms| ms.checked_add(now_ms(draft, ClockUse::None)).is_some()),
            Self::ExAt | Self::PxAt => ms.map(|ms| ms.saturating_sub(now_ms(draft, ClockUse::Converts))),
        };
        from_now.ok_or_else(|| invalid(command))
    }

    const fn unit_ms(self) -> i64 {
        if matches!(self, Self::Ex | Self::ExAt) { 1_000 } else { 1 }
    }
}

/// `EXPIRE`, `PEXPIRE`, `EXPIREAT` and `PEXPIREAT`.
pub(super) fn expire(draft: &mut KeyDraft<'_>, words: &[Bytes], expiry: Expiry) -> CommandResult {
    let [endless, ending, longer, shorter] = conditions(&words[2..])?;
    let command = match expiry {
        Expiry::Ex => "expire",
        Expiry::Px => "pexpire",
        Expiry::ExAt => "expireat",
        Expiry::PxAt => "pexpireat",
    };
    let ms = expiry.ms_from_now(draft, &words[1], command)?;
    let name = draft.name(&words[0])?;
    let Some(value) = draft.value(&name)? else { return Ok(RedisAnswer::Integer(0)) };
    if words.len() > 2 {
        // The client doesn't know of a TTL that a node of 0.4.0 gave the key.
        let left =
            if ValueTag::of(&value).has(ValueTag::WITHOUT_TTL) { None } else { draft.remaining_ms(&name)? };
        let is_met = match left.map(i128::from) {
            None => !ending && !longer,
            Some(left) => !endless && (!longer || left < ms.into()) && (!shorter || left > ms.into()),
        };
        if !is_met {
            return Ok(RedisAnswer::Integer(0));
        }
    }
    draft.put_or_delete(&name, value, life_of(ms))?;
    Ok(RedisAnswer::Integer(1))
}

/// `TTL`, `PTTL`, `EXPIRETIME` and `PEXPIRETIME`.
pub(super) fn left(draft: &mut KeyDraft<'_>, words: &[Bytes], expiry: Expiry) -> CommandResult {
    let name = draft.name(&words[0])?;
    if draft.look(&name)?.is_none() {
        draft.footprint.has_missed_ttl |= draft.is_in_script;
        return Ok(RedisAnswer::Integer(-2));
    }
    let Some(left) = draft.remaining_ms(&name)? else { return Ok(RedisAnswer::Integer(-1)) };
    let from = if matches!(expiry, Expiry::Ex | Expiry::Px) { 0 } else { now_ms(draft, ClockUse::Converts) };
    Ok(RedisAnswer::Integer((from + expiry.unit_ms() / 2).saturating_add_unsigned(left) / expiry.unit_ms()))
}

pub(super) fn persist(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let name = draft.name(&words[0])?;
    let Some(value) = draft.value(&name)? else { return Ok(RedisAnswer::Integer(0)) };
    let has_end = draft.remaining_ms(&name)?.is_some();
    if has_end {
        draft.put(&name, value, KeyLife::Endless)?;
    }
    Ok(RedisAnswer::number(has_end))
}

pub(super) fn time(draft: &mut KeyDraft<'_>, _: &[Bytes]) -> CommandResult {
    let now = draft.time_of_day(ClockUse::Reads);
    let parts = [now.as_secs(), now.subsec_micros().into()];
    Ok(RedisAnswer::List(parts.map(|part| RedisAnswer::text(part.to_string())).into()))
}

fn now_ms(draft: &KeyDraft<'_>, used: ClockUse) -> i64 {
    i64::try_from(draft.time_of_day(used).as_millis()).unwrap_or_default()
}

fn life_of(ms: i64) -> Option<KeyLife> {
    u64::try_from(ms).ok().filter(|ms| *ms > 0).map(|ms| KeyLife::For(Ttl::from_ms(ms)))
}

fn invalid(command: &str) -> CommandFault {
    CommandFault::mistake(format_args!("invalid expire time in '{command}' command"))
}

/// Which of `NX`, `XX`, `GT` and `LT` are given.
fn conditions(words: &[Bytes]) -> CommandResult<[bool; 4]> {
    let mut given = [false; 4];
    for word in words {
        let index = ["nx", "xx", "gt", "lt"].iter().position(|condition| is(word, condition));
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
