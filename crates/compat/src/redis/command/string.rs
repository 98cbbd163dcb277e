//! The commands on strings: `SET`, `GET` and their variants.

use super::expiry::{Expiry, persist};
use super::{is, span};
use crate::redis::answer::RedisAnswer;
use crate::redis::draft::KeyDraft;
use crate::redis::fault::{CommandFault, CommandResult};
use crate::redis::number::integer;
use crate::redis::value::{RedisType, value};
use bytes::Bytes;
use kunci_core::key::{KeyLife, ValueTag};
use kunci_types::{KeyValue, ResourceName, ValueForm};
use twox_hash::XxHash3_64;

/// When `SET` or `DELEX` takes effect.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Condition<'a> {
    Free,
    Held,
    /// `IFEQ` or `IFNE`.
    Value(&'a [u8], Comparison),
    /// `IFDEQ` or `IFDNE`.
    Digest(&'a [u8], Comparison),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Comparison {
    Equal,
    Different,
}

impl<'a> Condition<'a> {
    /// The condition that compares with `given`.
    fn comparing(word: &[u8], given: &'a [u8]) -> Option<Self> {
        Some(match word.to_ascii_lowercase().as_slice() {
            b"ifeq" => Self::Value(given, Comparison::Equal),
            b"ifne" => Self::Value(given, Comparison::Different),
            b"ifdeq" => Self::Digest(given, Comparison::Equal),
            b"ifdne" => Self::Digest(given, Comparison::Different),
            _ => return None,
        })
    }

    fn holds(self, draft: &mut KeyDraft<'_>, name: &ResourceName) -> CommandResult<bool> {
        let (is_equal, comparison) = match self {
            Self::Free | Self::Held => return Ok(draft.look(name)?.is_some() == (self == Self::Held)),
            Self::Value(given, comparison) => {
                (read(draft, name)?.is_some_and(|old| old.as_bytes() == given), comparison)
            }
            Self::Digest(given, comparison) => {
                (read(draft, name)?.is_some_and(|old| is(given, &digest_of(&old))), comparison)
            }
        };
        Ok(is_equal == (comparison == Comparison::Equal))
    }
}

#[derive(Default)]
struct SetOptions<'a> {
    condition: Option<Condition<'a>>,
    answers_old: bool,
    keeps_life: bool,
    expiry: Option<(Expiry, &'a Bytes)>,
}

impl<'a> SetOptions<'a> {
    fn parse(words: &'a [Bytes]) -> CommandResult<Self> {
        let (mut options, mut words) = (Self::default(), words.iter());
        while let Some(word) = words.next() {
            let mut operand = || words.next().ok_or_else(CommandFault::syntax);
            let conflicts = if is(word, "nx") {
                options.replace_condition(Condition::Free)
            } else if is(word, "xx") {
                options.replace_condition(Condition::Held)
            } else if is(word, "get") {
                options.answers_old = true;
                false
            } else if is(word, "keepttl") {
                options.keeps_life = true;
                false
            } else if let Some(expiry) = Expiry::named(word) {
                options.expiry.replace((expiry, operand()?)).is_some_and(|(earlier, _)| earlier != expiry)
            } else {
                Condition::comparing(word, operand()?)
                    .is_none_or(|condition| options.replace_condition(condition))
            };
            if conflicts || (options.keeps_life && options.expiry.is_some()) {
                return Err(CommandFault::syntax());
            }
        }
        Ok(options)
    }

    /// Sets the condition, and says whether another one was given before.
    fn replace_condition(&mut self, condition: Condition<'a>) -> bool {
        self.condition.replace(condition).is_some_and(|earlier| earlier != condition)
    }
}

pub(super) fn set(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let options = SetOptions::parse(&words[2..])?;
    let life = match options.expiry {
        Some((expiry, word)) => expiry.life(draft, word, "set")?,
        None if options.keeps_life => Some(KeyLife::Kept),
        None => Some(KeyLife::Endless),
    };
    let name = draft.name(&words[0])?;
    let value = value(ValueForm::Plain, &words[1])?;
    let old = if options.answers_old { Some(get(draft, words)?) } else { None };
    if let Some(condition) = options.condition
        && !condition.holds(draft, &name)?
    {
        return Ok(old.unwrap_or(RedisAnswer::Nil));
    }
    draft.footprint.has_set_if_held |= options.condition == Some(Condition::Held);
    let value = if life == Some(KeyLife::Endless) { ValueTag::MAY_BE_LOCK.on(value) } else { value };
    draft.put_or_delete(&name, value, life)?;
    Ok(old.unwrap_or(RedisAnswer::OK))
}

pub(super) fn get(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let value = read(draft, &draft.name(&words[0])?)?;
    Ok(RedisAnswer::text_or_nil(value.as_ref().map(KeyValue::as_bytes)))
}

pub(super) fn setnx(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let answer = set(draft, &[words[0].clone(), words[1].clone(), Bytes::from_static(b"nx")])?;
    Ok(RedisAnswer::number(answer == RedisAnswer::OK))
}

pub(super) fn setex(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    set_for(draft, words, Expiry::Ex.life(draft, &words[1], "setex")?)
}

pub(super) fn psetex(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    set_for(draft, words, Expiry::Px.life(draft, &words[1], "psetex")?)
}

pub(super) fn getset(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    set(draft, &[words[0].clone(), words[1].clone(), Bytes::from_static(b"get")])
}

pub(super) fn getdel(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let old = get(draft, words)?;
    if old != RedisAnswer::Nil {
        draft.delete(&draft.name(&words[0])?)?;
    }
    Ok(old)
}

pub(super) fn getex(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let expiry = match &words[1..] {
        [] => return get(draft, words),
        [option] if is(option, "persist") => None,
        [option, time] => Some((Expiry::named(option).ok_or_else(CommandFault::syntax)?, time)),
        _ => return Err(CommandFault::syntax()),
    };
    let name = draft.name(&words[0])?;
    let Some(value) = read(draft, &name)? else { return Ok(RedisAnswer::Nil) };
    match expiry {
        Some((expiry, time)) => {
            draft.put_or_delete(&name, value.clone(), expiry.life(draft, time, "getex")?)?;
        }
        None => drop(persist(draft, words)?),
    }
    Ok(RedisAnswer::text(value.as_bytes()))
}

/// `DELEX key [IFEQ value | IFNE value | IFDEQ digest | IFDNE digest]`
pub(super) fn delex(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let condition = match &words[1..] {
        [] => Condition::Held,
        [word, given] => Condition::comparing(word, given).ok_or_else(CommandFault::syntax)?,
        _ => return Err(CommandFault::arguments("delex")),
    };
    delete_if(draft, &words[0], condition)
}

/// Valkey's name for `DELEX key IFEQ value`.
pub(super) fn delifeq(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    delete_if(draft, &words[0], Condition::Value(&words[1], Comparison::Equal))
}

pub(super) fn digest(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    Ok(RedisAnswer::text_or_nil(read(draft, &draft.name(&words[0])?)?.as_ref().map(digest_of)))
}

pub(super) fn mget(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let values = words.iter().map(|key| {
        let value = draft.value(&draft.name(key)?)?.filter(|value| RedisType::of(value) == RedisType::String);
        draft.count_answer(RedisAnswer::text_or_nil(value.as_ref().map(KeyValue::as_bytes)))
    });
    values.collect::<CommandResult<_>>().map(RedisAnswer::List)
}

pub(super) fn mset(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let (pairs, []) = words.as_chunks::<2>() else { return Err(CommandFault::arguments("mset")) };
    pairs.iter().try_for_each(|pair| set(draft, pair).map(drop))?;
    Ok(RedisAnswer::OK)
}

pub(super) fn msetnx(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let (pairs, []) = words.as_chunks::<2>() else { return Err(CommandFault::arguments("msetnx")) };
    for [key, _] in pairs {
        if draft.look(&draft.name(key)?)?.is_some() {
            return Ok(RedisAnswer::Integer(0));
        }
    }
    mset(draft, words).map(|_| RedisAnswer::Integer(1))
}

pub(super) fn length(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    Ok(RedisAnswer::number(read(draft, &draft.name(&words[0])?)?.map_or(0, |value| value.as_bytes().len())))
}

pub(super) fn append(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let name = draft.name(&words[0])?;
    let old = read(draft, &name)?;
    let bytes = [old.as_ref().map_or(&[][..], KeyValue::as_bytes), &words[1]].concat();
    draft.put(&name, value(ValueForm::Plain, &bytes)?, KeyLife::Kept)?;
    Ok(RedisAnswer::number(bytes.len()))
}

pub(super) fn getrange(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let (first, last) = (integer(&words[1])?, integer(&words[2])?);
    let value = read(draft, &draft.name(&words[0])?)?;
    let bytes = value.as_ref().map_or(&[][..], KeyValue::as_bytes);
    // Unlike for a list, an end before the beginning means the first byte.
    let is_before =
        last < 0 && last.saturating_add_unsigned(bytes.len() as u64) < 0 && (first >= 0 || first <= last);
    Ok(RedisAnswer::text(&bytes[span(bytes.len(), first, if is_before { 0 } else { last })]))
}

/// The string under a name.
pub(super) fn read(draft: &mut KeyDraft<'_>, name: &ResourceName) -> CommandResult<Option<KeyValue>> {
    match draft.value(name)? {
        Some(value) if value.form() != ValueForm::Plain => Err(CommandFault::wrong_type()),
        value => Ok(value),
    }
}

fn set_for(draft: &mut KeyDraft<'_>, words: &[Bytes], life: Option<KeyLife>) -> CommandResult {
    let name = draft.name(&words[0])?;
    draft.put_or_delete(&name, value(ValueForm::Plain, &words[2])?, life)?;
    Ok(RedisAnswer::OK)
}

fn delete_if(draft: &mut KeyDraft<'_>, key: &[u8], condition: Condition<'_>) -> CommandResult {
    let name = draft.name(key)?;
    let is_met = draft.look(&name)?.is_some() && condition.holds(draft, &name)?;
    if is_met {
        draft.delete(&name)?;
    }
    Ok(RedisAnswer::number(is_met))
}

fn digest_of(value: &KeyValue) -> String {
    format!("{:016x}", XxHash3_64::oneshot(value.as_bytes()))
}
