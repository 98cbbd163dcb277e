//! The commands on plain values: `SET`, `GET` and their variants.
//!
//! Expiry at a time of day isn't supported, because no lock depends on a wall clock.

use super::{TimeUnit, invalid_life, is, value};
use crate::redis::answer::RedisAnswer;
use crate::redis::draft::{KeyDraft, Occupant};
use crate::redis::fault::{CommandFault, CommandResult};
use bytes::Bytes;
use kunci_core::key::KeyLife;
use kunci_types::{ResourceName, Ttl, ValueForm};

/// The options of `SET`.
#[derive(Default)]
struct SetOptions<'a> {
    if_free: bool,
    if_held: bool,
    answers_old: bool,
    keeps_life: bool,
    life: Option<(TimeUnit, &'a Bytes)>,
}

impl<'a> SetOptions<'a> {
    fn parse(words: &'a [Bytes]) -> CommandResult<Self> {
        let (mut options, mut words) = (Self::default(), words.iter());
        while let Some(word) = words.next() {
            match word.to_ascii_lowercase().as_slice() {
                b"nx" if !options.if_held => options.if_free = true,
                b"xx" if !options.if_free => options.if_held = true,
                b"get" => options.answers_old = true,
                b"keepttl" if options.life.is_none() => options.keeps_life = true,
                b"ex" | b"px" if !options.keeps_life => {
                    let unit = if is(word, "ex") { TimeUnit::Seconds } else { TimeUnit::Milliseconds };
                    if options.life.is_some_and(|(earlier, _)| earlier != unit) {
                        return Err(CommandFault::syntax());
                    }
                    options.life = Some((unit, words.next().ok_or_else(CommandFault::syntax)?));
                }
                b"exat" | b"pxat" => {
                    return Err(CommandFault::refused(
                        "a life is a duration, not a time of day: use EX or PX",
                    ));
                }
                _ => return Err(CommandFault::syntax()),
            }
        }
        Ok(options)
    }
}

pub(super) fn set(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let options = SetOptions::parse(&words[2..])?;
    let life = match options.life {
        Some((unit, word)) => life(unit, word, "set")?,
        None if options.keeps_life => KeyLife::Kept,
        None => KeyLife::Longest,
    };
    let name = draft.name(&words[0])?;
    let value = value(ValueForm::Plain, &words[1])?;
    let old = if options.answers_old { Some(plain(draft, &name)?) } else { None };
    if (options.if_free || options.if_held) && draft.look(&name)?.is_some() != options.if_held {
        return Ok(old.unwrap_or(RedisAnswer::Nil));
    }
    draft.put(&name, value, life)?;
    Ok(old.unwrap_or(RedisAnswer::OK))
}

pub(super) fn get(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let name = draft.name(&words[0])?;
    plain(draft, &name)
}

pub(super) fn setnx(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let answer = set(draft, &[words[0].clone(), words[1].clone(), Bytes::from_static(b"nx")])?;
    Ok(RedisAnswer::number(answer == RedisAnswer::OK))
}

pub(super) fn setex(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    set_for(draft, words, life(TimeUnit::Seconds, &words[1], "setex")?)
}

pub(super) fn psetex(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    set_for(draft, words, life(TimeUnit::Milliseconds, &words[1], "psetex")?)
}

pub(super) fn getset(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    set(draft, &[words[0].clone(), words[1].clone(), Bytes::from_static(b"get")])
}

pub(super) fn getdel(draft: &mut KeyDraft<'_>, words: &[Bytes]) -> CommandResult {
    let name = draft.name(&words[0])?;
    let old = plain(draft, &name)?;
    if old != RedisAnswer::Nil {
        draft.delete(&name)?;
    }
    Ok(old)
}

fn set_for(draft: &mut KeyDraft<'_>, words: &[Bytes], life: KeyLife) -> CommandResult {
    let name = draft.name(&words[0])?;
    draft.put(&name, value(ValueForm::Plain, &words[2])?, life)?;
    Ok(RedisAnswer::OK)
}

fn plain(draft: &mut KeyDraft<'_>, name: &ResourceName) -> CommandResult {
    match draft.look(name)? {
        None => Ok(RedisAnswer::Nil),
        Some(Occupant::Key(value) | Occupant::Native(value)) if value.form() == ValueForm::Plain => {
            Ok(RedisAnswer::text(value.as_bytes()))
        }
        Some(_) => Err(CommandFault::wrong_type()),
    }
}

fn life(unit: TimeUnit, word: &[u8], command: &str) -> CommandResult<KeyLife> {
    match u64::try_from(unit.ms(word, command)?) {
        Ok(ms @ 1..) => Ok(KeyLife::For(Ttl::from_ms(ms))),
        _ => Err(invalid_life(command)),
    }
}
